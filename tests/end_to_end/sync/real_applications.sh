# shellcheck shell=bash disable=SC2154 # shares variables with `applications`
# Scenarios of `applications` with the programs of PowerDNS, FreeRADIUS and Wagtail on PostgreSQL, and of Trac on SQLite.
# They run only if they are named, and use only the commands of SYNC.md.

# python_packages NAME REQUIREMENT...: installs them once, below the build directory, and sets python_bin to their programs.
python_packages() {
  local prefix
  prefix=$(realpath "${tally%/*}/..")/python/$1
  python_bin=$prefix/bin
  mkdir -p "${prefix%/*}"
  (
    flock 9
    [ ! -e "$prefix/complete" ] || exit 0
    rm -rf "$prefix"
    expect 0 /usr/bin/python3 -m venv "$prefix"
    expect 0 "$python_bin/pip" install --no-compile "${@:2}"
    touch "$prefix/complete"
  ) 9> "$prefix.lock" || fail "cannot install ${*:2}"
}

unpacked_libraries() { echo "$unpacked"/{usr/,}lib/*-linux-gnu "$unpacked/usr/lib/freeradius" | tr ' ' :; }
unpacked_program() { LD_LIBRARY_PATH=$(unpacked_libraries) "$unpacked/usr/$1" "${@:2}"; }
load_schema() { { echo 'set client_min_messages = warning;' && cat "$1"; } | postgresql_script; }
copy_schema_to_partner() { "$postgres_bin/pg_dump" -h "$scratch/pg" -U erp --schema-only "${shared}_hq" | at coop postgresql_script > /dev/null; }

# --- PowerDNS. It reloads a zone by deleting all its records, and inserting them with new keys, in one transaction.

pdnsutil() { unpacked_program bin/pdnsutil --config-dir "$1" "${@:2}"; }

# load_zone SIDE SERIAL: more records than max_deletes allows to lose.
load_zone() {
  { echo "@ 60 IN SOA ns admin $2 3600 600 86400 60" && echo '@ 60 IN NS ns' && seq -f "host%g 60 IN TXT \"$2\"" 600; } > "$1/zone"
  pdnsutil "$1" load-zone example.org "$1/zone"
}

# reload_until_refused SIDE: `serial` has that of the last reload that has succeeded.
reload_until_refused() {
  local serial
  while serial=$(($(< serial) + 1)) && load_zone "$1" $serial &> reload.log; do
    echo $serial > serial.new && mv serial.new serial
    sleep 1 # the rate of the load
  done
  file_has reload.log read-only
}
has_serial() { [ "$(< serial)" -ge "$1" ]; }
serves_last_zone() { [ "$(pdnsutil "$1" list-zone example.org | grep -c "TXT.\"$(< serial)\"")" -eq 600 ]; }

powerdns() {
  local side from=hq to=coop version loader
  unpack_packages pdns-server pdns-backend-pgsql libboost-program-options1.74.0 libluajit-5.1-2 libsodium23
  for side in "${sides[@]}"; do
    mkdir "$side"
    lines launch=gpgsql "module-dir=$(echo "$unpacked"/usr/lib/*/pdns)" "gpgsql-host=$scratch/pg" gpgsql-user=erp \
      "gpgsql-dbname=${shared}_$side" > "$side/pdns.conf"
    at "$side" load_schema "$unpacked/usr/share/pdns-backend-pgsql/schema/schema.pgsql.sql"
  done
  echo 1 > serial
  expect 0 load_zone hq 1
  share --except cryptokeys,tsigkeys
  for side in "${sides[@]}"; do run_sync "$side"; done

  for version in 2 3; do
    reload_until_refused $from &
    loader=$! background+=($!)
    soon has_serial $(($(< serial) + 2))
    at $from on 0 hand-over --to $to --yes
    vote "$shared-$version.lua"
    at $to on 0 take-over
    wait "$loader"
    serves_last_zone $to || fail "$to lacks the last zone that $from has loaded"
    side=$from from=$to to=$side
  done
  echo 1000 > serial
  expect 0 load_zone hq 1000
  become_equal
  serves_last_zone coop || fail 'coop lacks the last zone'
  stop_syncs
}

# --- FreeRADIUS. Each of two servers stores the sessions that it hears of. One can end at the other server.

# start_radius SIDE
start_radius() {
  local address
  mkdir "$1"
  address=$(free_address)
  echo "$address" > "$1/address"
  cat > "$1/radiusd.conf" <<- END
	libdir = $unpacked/usr/lib/freeradius
	run_dir = $PWD/$1
	logdir = $PWD/$1
	client test {
	  ipaddr = 127.0.0.1
	  secret = test
	}
	modules {
	  expr {
	  }
	  sql {
	    dialect = postgresql
	    driver = rlm_sql_postgresql
	    radius_db = "host=$scratch/pg user=erp dbname=${shared}_$1"
	    $(grep '^\s*[a-z_]*\(table[12]\?\|attribute\) = ' "$unpacked/etc/freeradius/3.0/mods-available/sql")
	    \$INCLUDE $unpacked/etc/freeradius/3.0/mods-config/sql/main/postgresql/queries.conf
	  }
	}
	server default {
	  listen {
	    type = acct
	    ipaddr = 127.0.0.1
	    port = ${address#*:}
	  }
	  preacct {
	    update request {
	      &Acct-Unique-Session-Id := "%{Acct-Session-Id}"
	    }
	  }
	  accounting {
	    sql
	  }
	}
	END
  LD_LIBRARY_PATH=$(unpacked_libraries) "$unpacked/usr/sbin/freeradius" -f -l stdout -d "$1" -n radiusd -D "$unpacked/usr/share/freeradius" &> "$1/log" &
  radius_pids+=($!) background+=($!)
  within "$deadline_s" grep -qs 'Ready to process\|Error' "$1/log"
  file_has "$1/log" 'Ready to process'
}

# account SIDE Start|Interim-Update|Stop SECONDS PREFIX: for twenty sessions.
account() {
  local session
  for session in $(seq 20); do
    lines "Acct-Status-Type = $2" "Acct-Session-Id = $4$session" "User-Name = user$session" 'NAS-IP-Address = 192.0.2.1' \
      "Framed-IP-Address = 10.0.0.$session" "Event-Timestamp = $((1800000000 + $3))" "Acct-Session-Time = $3" "Acct-Input-Octets = $(($3 * 100))" ''
  done | unpacked_program bin/radclient -q -t 20 -d "$1" -D "$unpacked/usr/share/freeradius" "$(< "$1/address")" acct test || fail "$(cat "$1/log")"
}

freeradius() {
  local side radius_pids=()
  unpack_packages freeradius freeradius-{common,config,postgresql,utils} libfreeradius3 libtalloc2 libpcap0.8 libpcre3
  for side in "${sides[@]}"; do
    at "$side" load_schema "$unpacked/etc/freeradius/3.0/mods-config/sql/main/postgresql/schema.sql"
    start_radius "$side"
  done
  account hq Start 0 early
  share --tables radacct --writers coop
  for side in "${sides[@]}"; do run_sync "$side"; done
  for side in "${sides[@]}"; do account "$side" Start 0 "$side" && account "$side" Interim-Update 60 "$side"; done
  become_equal
  account hq Stop 120 coop && account coop Stop 120 hq && account coop Stop 120 early
  become_equal
  each_side db_gives 'select count(*), count(acctstoptime), sum(acctinputoctets) from radacct' '60|60|720000'
  stop_process "${radius_pids[@]}"
  stop_syncs
}

# --- Trac. Its table of permissions declares no key, and a right that is revoked must not stay at the partner.

trac_admin() { "$python_bin/trac-admin" "$@"; }

trac() {
  local side
  python_packages trac Trac==1.6 'setuptools<80'
  expect 0 trac_admin hq initenv Project "sqlite:$scratch/${shared}_hq.db"
  cp -r hq coop
  sed -i "s/${shared}_hq/${shared}_coop/" coop/conf/trac.ini
  at hq db .schema | at coop sqlite_script
  expect 0 trac_admin hq permission add ann TICKET_ADMIN WIKI_ADMIN
  share --key permission=username,action --key wiki=name,version --key session=sid,authenticated \
    --key session_attribute=sid,authenticated,name --key enum=type,name --key ticket_custom=ticket,name
  for side in "${sides[@]}"; do run_sync "$side"; done
  expect 0 trac_admin coop permission export
  out_has ann,TICKET_ADMIN,WIKI_ADMIN
  expect 0 trac_admin hq permission remove ann TICKET_ADMIN
  become_equal
  expect 0 trac_admin coop permission export
  out_has ann,WIKI_ADMIN
  out_lacks ann,TICKET_ADMIN
  stop_syncs
}

# --- Wagtail. Between 5.2 and 7.0 it drops a column that needs a value, and adds columns and tables.

# wagtail_at SIDE VERSION ARGUMENT...
wagtail_at() { DJANGO_DATABASE=${shared}_$1 "${wagtail_bins[$2]}/django-admin" "${@:3}" --pythonpath . --settings settings; }
publish_page() {
  expect 0 wagtail_at "$1" "$2" shell -c "
from wagtail.models import Page
Page.objects.get(depth=2).add_child(instance=Page(title='$3')).save_revision(log_action=True).publish()"
}
# has_pages SIDE VERSION TITLE...
has_pages() {
  expect 0 wagtail_at "$1" "$2" shell -c "
from wagtail.models import Page
print(*(page.live_revision.as_object().title for page in Page.objects.live().filter(depth=3)))"
  out_has "${*:3}"
}

wagtail() {
  local -A wagtail_bins
  python_packages wagtail-5.2 'wagtail==5.2.*' psycopg2-binary && wagtail_bins[5.2]=$python_bin
  python_packages wagtail-7.0 'wagtail==7.0.*' psycopg2-binary && wagtail_bins[7.0]=$python_bin
  cat > settings.py <<- END
	import os
	SECRET_KEY, STATIC_URL, USE_TZ, WAGTAILADMIN_BASE_URL = 'only for this test', '/static/', True, 'http://localhost'
	INSTALLED_APPS = ['wagtail', 'wagtail.admin', 'wagtail.users', 'wagtail.documents', 'wagtail.images', 'wagtail.search', 'taggit',
	                  'django.contrib.auth', 'django.contrib.contenttypes']
	DATABASES = {'default': {'ENGINE': 'django.db.backends.postgresql', 'HOST': '$scratch/pg', 'USER': 'erp', 'NAME': os.environ['DJANGO_DATABASE']}}
	END
  expect 0 wagtail_at hq 5.2 migrate
  copy_schema_to_partner
  "$postgres_bin/pg_dump" -h "$scratch/pg" -U erp --data-only -t django_migrations "${shared}_hq" | at coop postgresql_script > /dev/null
  publish_page hq 5.2 Old
  share --except django_migrations

  expect 0 wagtail_at hq 7.0 migrate
  at hq on 0 draft
  vote "$shared-2.lua"
  at hq on 0 accept --yes
  publish_page hq 7.0 New
  at hq once

  # The partner still has the old release, and does what `status` says.
  at coop once 1
  at coop on 1 status -o json
  at coop db "$(out_value '.statements | join(";")')"
  at coop on 1 accept --yes
  at coop once 1
  out_satisfies '.rejected == 0'
  has_pages coop 5.2 Old New

  expect 0 wagtail_at coop 7.0 migrate
  at coop on 0 accept --yes
  publish_page hq 7.0 Last
  at hq once
  at coop once
  has_pages coop 7.0 Old New Last
  each_side on 0 verify
}
