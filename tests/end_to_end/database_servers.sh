# shellcheck shell=bash disable=SC2154 # lib.sh sets these variables
# Database servers for the shell tests, after lib.sh. Each listens only on a socket in the scratch directory, and
# ends with the test. With TALLYMESH_MYSQLD, that program of MySQL stands in for MariaDB. For programs that need TCP,
# PGPORT and mysql_port add a port of loopback.

postgres_bin=$(pg_config --bindir)
# Where the functions below connect, and as whom. To use something else once: `db_name=copy postgresql SQL`.
# The user tally is a superuser in PostgreSQL. In MariaDB it has all rights to the database erp, and no others.
postgresql_server=pg db_name='' db_user=''

# server_directory NAME: creates it, and sets as_server to the command that runs a program as its owner.
server_directory() {
  as_server=(env -C / LC_ALL=C)
  mkdir -p "$scratch/$1"
  if [ "$(id -u)" -eq 0 ]; then # servers refuse to run as root
    chmod o+x "$scratch"
    chown nobody "$scratch/$1"
    as_server+=(setpriv --reuid nobody --regid nogroup --clear-groups)
  fi
}

is_gone() { [[ $(ps -o stat= -p "$1") != [^Z]* ]]; }

# Each server can be killed and started again.
start_postgresql() {
  local data=$scratch/$postgresql_server
  server_directory "$postgresql_server"
  if [ ! -e "$data/base" ]; then
    expect 0 "${as_server[@]}" "$postgres_bin/initdb" -D "$data" -U tally -A trust -E UTF8 --no-sync
    printf '%s\n' 'wal_level = logical' 'max_slot_wal_keep_size = 1GB' >> "$data/postgresql.conf"
  fi
  # A test can put locales of its own there.
  LOCPATH=$scratch/locales "${as_server[@]}" "$postgres_bin/postgres" -D "$data" -k "$data" -h "${PGPORT:+127.0.0.1}" -F > "$data.log" 2>&1 &
  postgresql_pid=$!
  background+=($!)
  within "$deadline_s" "$postgres_bin/pg_isready" -q -h "$data" -U tally -d postgres
}
stop_postgresql() {
  kill -INT "$postgresql_pid"
  within "$deadline_s" is_gone "$postgresql_pid"
}
kill_postgresql() {
  local each all
  kill -STOP "$postgresql_pid"
  mapfile -t all < <(pgrep -P "$postgresql_pid")
  kill -KILL "$postgresql_pid" "${all[@]}"
  wait "$postgresql_pid" 2> /dev/null || true
  for each in "${all[@]}"; do within "$deadline_s" is_gone "$each"; done
}
# DATABASE_script reads statements from its input; DATABASE SQL runs those given.
postgresql_script() {
  PGCLIENTENCODING=UTF8 "$postgres_bin/psql" -qXAt -v ON_ERROR_STOP=1 -h "$scratch/$postgresql_server" \
    -U "${db_user:-tally}" -d "${db_name:-postgres}" "$@"
}
postgresql() { postgresql_script -c "$1"; }
postgresql_target() { echo "postgresql://host=$scratch/$postgresql_server dbname=${db_name:-postgres} user=${db_user:-tally}"; }

start_mariadb() {
  server_directory maria
  local options=(--no-defaults --datadir="$scratch/maria/data" --tmpdir="$scratch/maria" --innodb-flush-log-at-trx-commit=2) server
  local set_up='create database if not exists erp; create user if not exists tally; grant all on erp.* to tally;'
  if [ -n "${TALLYMESH_MYSQLD:-}" ]; then
    # With a binary log, only this option lets an ordinary user create triggers.
    # If its files vanish while it shuts down, it would write errors for ever.
    server=(setpriv --pdeathsig KILL "$TALLYMESH_MYSQLD" "${options[@]}" --mysqlx=off --sync-binlog=0 --log-bin-trust-function-creators)
    set_up+='grant select on performance_schema.events_transactions_current to tally;'
    set_up+='grant session_variables_admin on *.* to tally' # for very wide mirrors
    [ -e "$scratch/maria/data" ] || expect 0 "${as_server[@]}" "${server[@]}" --initialize-insecure
  else
    options+=(--innodb-log-file-size=4M --debug-no-sync)
    server=(/usr/sbin/mariadbd "${options[@]}")
    [ -e "$scratch/maria/data" ] ||
      expect 0 "${as_server[@]}" mariadb-install-db "${options[@]}" --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve
  fi
  if [ -n "${mysql_port:-}" ]; then server+=(--bind-address=127.0.0.1 --port="$mysql_port"); else server+=(--skip-networking); fi
  "${as_server[@]}" "${server[@]}" --socket="$scratch/maria/socket" > "$scratch/maria.log" 2>&1 &
  mariadb_pid=$!
  background+=($!)
  db_user=root within "$deadline_s" mariadb_client -e "$set_up" 2> /dev/null
}
kill_mariadb() {
  kill -KILL "$mariadb_pid"
  wait "$mariadb_pid" 2> /dev/null || true
}
mariadb_client() { command mariadb --no-defaults -S "$scratch/maria/socket" -u "${db_user:-root}" --default-character-set=utf8mb4 -NB "$@"; }
mariadb_script() { mariadb_client --unbuffered "${db_name:-erp}"; }
mariadb() { mariadb_client "${db_name:-erp}" -e "set sql_mode = '', time_zone = '+00:00'; $1"; }
mariadb_target() { echo "mysql://unix_socket=$scratch/maria/socket db=${db_name:-erp} user=${db_user:-tally}"; }

sqlite_script() { sqlite3 -bail -cmd '.timeout 60000' -cmd 'pragma foreign_keys = on' "$scratch/${db_name:-erp}.db" "$@"; }
sqlite() { sqlite_script "$1"; }
sqlite_target() { echo "sqlite3://$scratch/${db_name:-erp}.db"; }
