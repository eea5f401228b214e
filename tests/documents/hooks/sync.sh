# shellcheck shell=bash
# Hooks of SYNC.md: the servers that the reader has, which end with the shell, and time that passes.

before 'tally init mesh' start_postgresql
before 'tally sync status coop.toml' under 'Check the result' wait_for_report
before 'tally sync adopt --kafka' start_kafka
before 'tally sync adopt --kafka' write_snapshot_of_connector

postgres_bin=$(pg_config --bindir)
as_server=(env -C / LC_ALL=C)

# psql reaches the server as its superuser. Connections by TCP need a password, so the guide's user has only the rights
# that the guide grants.
start_postgresql() {
  PGHOST=$(mktemp --directory --tmpdir=/tmp) # only our own user can enter $TMPDIR
  PGPORT=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
  export PGHOST PGPORT PGUSER=postgres
  if [ "$(id -u)" -eq 0 ]; then # the server refuses to run as root
    chown nobody "$PGHOST"
    as_server+=(setpriv --reuid nobody --regid nogroup --clear-groups)
  fi
  trap stop_postgresql EXIT
  "${as_server[@]}" "$postgres_bin/initdb" -D "$PGHOST/data" -U postgres -E UTF8 --auth-local trust --auth-host scram-sha-256 --no-sync &&
    "${as_server[@]}" "$postgres_bin/pg_ctl" start -D "$PGHOST/data" -l "$PGHOST/log" \
      -o "-k $PGHOST -h 127.0.0.1 -F -c wal_level=logical -c max_slot_wal_keep_size=1GB"
}

stop_postgresql() {
  "${as_server[@]}" "$postgres_bin/pg_ctl" stop -D "$PGHOST/data" --mode immediate > /dev/null
  rm -rf "$PGHOST"
}

# A node waits two seconds before it reports that a process has stopped, so that a restart adds no block.
wait_for_report() { eventually hq_is_reported_as_stopped; }
hq_is_reported_as_stopped() { grep -q '^hq/.* stopped ' <(tally status); }

# A mock cluster at $BROKERS. It has the topics that the guide reads and writes, with one partition each.
start_kafka() {
  mkfifo brokers
  setpriv --pdeathsig TERM mock_kafka erp.main.items:1 mesh.{shop_orders,tally_topics}:1 > brokers &
  read -r BROKERS < brokers
}

# Writes two rows of `items` as Debezium would. We borrow the functions of the Kafka scenarios, in a subshell, where
# `scenario` does nothing so that none of them runs.
# shellcheck disable=SC2034,SC2317 # kafka.sh uses the variables and the function
write_snapshot_of_connector() (
  scenario() { :; }
  parts=1 partitions=1 brokers=$BROKERS
  # shellcheck source=/dev/null
  source "$TESTS/end_to_end/sync/kafka.sh" && emit_snapshot 1 2
)
