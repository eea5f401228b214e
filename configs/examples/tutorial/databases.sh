# shellcheck shell=bash disable=SC2034 # the tutorial uses these variables
# For the tutorial: `source databases.sh` starts a MariaDB and a PostgreSQL server in a temporary directory. They end
# with this shell. It needs the packages mariadb-server-core, mariadb-client-core and postgresql.

servers=$(mktemp -d)
postgres_bin=$(dirname "$(printf '%s\n' /usr/lib/postgresql/*/bin/initdb | sort --version-sort | tail -n 1)")
ERP="mysql://unix_socket=$servers/maria.socket db=erp"
REPORTS="postgresql://host=$servers dbname=postgres user=tally"
erp() { mariadb --no-defaults --socket "$servers/maria.socket" erp --execute "$1"; }
reports() { "$postgres_bin/psql" --no-psqlrc --host "$servers" --username tally postgres --command "$1"; }

start_servers() {
  local run=(env -C / LC_ALL=C)
  mkdir -p "$servers/maria/erp"
  if [ "$(id -u)" -eq 0 ]; then # servers refuse to run as root
    chown -R nobody "$servers"
    run+=(setpriv --reuid nobody --regid nogroup --clear-groups)
  fi
  "${run[@]}" "$postgres_bin/initdb" --pgdata "$servers/pg" --username tally --auth trust --encoding UTF8 --no-sync || return
  "${run[@]}" "$postgres_bin/postgres" -D "$servers/pg" -k "$servers" -h '' &
  server_pids=($!)
  "${run[@]}" /usr/sbin/mariadbd --no-defaults --datadir "$servers/maria" --socket "$servers/maria.socket" \
    --skip-networking --skip-grant-tables --innodb-log-file-size 4M &
  server_pids+=($!)
  trap 'kill "${server_pids[@]}"; wait "${server_pids[@]}"; rm -rf -- "$servers"' EXIT
  until erp 'select 1' && reports 'select 1'; do
    kill -0 "${server_pids[0]}" && kill -0 "${server_pids[1]}" && sleep 0.1 || return
  done
}
start_servers > "$servers/log" 2>&1 || cat "$servers/log"
