# shellcheck shell=bash disable=SC2154 # lib.sh sets these variables
# Database servers for the shell tests, after lib.sh. Each listens only on a socket in the scratch directory, and
# ends with the test. With TALLYMESH_MYSQLD, that program of MySQL stands in for MariaDB.

readonly postgres_bin=/usr/lib/postgresql/15/bin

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
  server_directory pg
  [ -e "$scratch/pg/base" ] || expect 0 "${as_server[@]}" $postgres_bin/initdb -D "$scratch/pg" -U tally -A trust -E UTF8 --no-sync
  "${as_server[@]}" $postgres_bin/postgres -D "$scratch/pg" -k "$scratch/pg" -h '' -F > "$scratch/pg.log" 2>&1 &
  postgresql_pid=$!
  background+=($!)
  within "$deadline_s" $postgres_bin/pg_isready -q -h "$scratch/pg" -U tally -d postgres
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
  PGCLIENTENCODING=UTF8 $postgres_bin/psql -qXAt -v ON_ERROR_STOP=1 -h "$scratch/pg" -U tally -d postgres "$@"
}
postgresql() { postgresql_script -c "$1"; }
postgresql_target() { printf 'postgresql://host=%s dbname=postgres user=tally\n' "$scratch/pg"; }

start_mariadb() {
  server_directory maria
  local server=(/usr/sbin/mariadbd --no-defaults --datadir="$scratch/maria" --innodb-log-file-size=4M)
  if [ -n "${TALLYMESH_MYSQLD:-}" ]; then
    server=("$TALLYMESH_MYSQLD" --no-defaults --datadir="$scratch/maria/data" --mysqlx=off)
    [ -e "$scratch/maria/data" ] || expect 0 "${as_server[@]}" "${server[@]}" --initialize-insecure
  fi
  "${as_server[@]}" "${server[@]}" --socket="$scratch/maria/socket" --skip-networking --skip-grant-tables > "$scratch/maria.log" 2>&1 &
  mariadb_pid=$!
  background+=($!)
  within "$deadline_s" mariadb_client -e 'create database if not exists erp' 2> /dev/null
}
kill_mariadb() {
  kill -KILL "$mariadb_pid"
  wait "$mariadb_pid" 2> /dev/null || true
}
mariadb_client() { command mariadb --no-defaults -S "$scratch/maria/socket" --default-character-set=utf8mb4 -NB "$@"; }
mariadb_script() { mariadb_client --unbuffered erp; }
mariadb() { mariadb_client erp -e "set sql_mode = '', time_zone = '+00:00'; $1"; }
mariadb_target() { printf 'mysql://unix_socket=%s db=erp user=tally\n' "$scratch/maria/socket"; }

sqlite_script() { sqlite3 -bail -cmd '.timeout 60000' "$scratch/erp.db" "$@"; }
sqlite() { sqlite_script "$1"; }
sqlite_target() { printf 'sqlite3://%s\n' "$scratch/erp.db"; }
