# shellcheck shell=bash
# What the reader of SYNC.md has: a PostgreSQL server that psql reaches as its superuser. It ends with the shell.
# Connections by TCP need a password, so the guide's user has only the rights that the guide grants.

postgres_bin=$(pg_config --bindir)
PGHOST=$(mktemp --directory)
PGPORT=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
export PGHOST PGPORT PGUSER=postgres

as_server=(env -C / LC_ALL=C)
if [ "$(id -u)" -eq 0 ]; then # the server refuses to run as root
  chown nobody "$PGHOST"
  as_server+=(setpriv --reuid nobody --regid nogroup --clear-groups)
fi

stop_postgresql() {
  "${as_server[@]}" "$postgres_bin/pg_ctl" stop -D "$PGHOST/data" --mode immediate > /dev/null
  rm -rf "$PGHOST"
}
trap stop_postgresql EXIT

# What the administrators of the nodes do with the open proposal.
vote() {
  local proposal node
  proposal=$(tally contract status -o json | jq -r '.[] | select(.state == "voting") | .id')
  for node in hq coop platform; do tally contract approve "$proposal" --node $node || return; done
}

"${as_server[@]}" "$postgres_bin/initdb" -D "$PGHOST/data" -U postgres -E UTF8 --auth-local trust --auth-host scram-sha-256 --no-sync &&
  "${as_server[@]}" "$postgres_bin/pg_ctl" start -D "$PGHOST/data" -l "$PGHOST/log" \
    -o "-k $PGHOST -h 127.0.0.1 -F -c wal_level=logical -c max_slot_wal_keep_size=1GB"
