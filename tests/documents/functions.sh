# shellcheck shell=bash
# Functions for documents_test.py and for the hooks of all guides. They are defined in the shell that runs a guide.

# eventually COMMAND...: repeats the command until it succeeds, and fails after 60 seconds.
eventually() {
  local deadline=$((SECONDS + 60))
  until "$@"; do
    ((SECONDS < deadline)) || return
    sleep 0.05
  done
}

# Runs after each command. A person types more slowly than the nodes connect and exchange a block, so the guides do not
# wait for that. The test does, if `mesh` has several nodes and hq is running.
wait_for_nodes() {
  [ -v skips_waiting ] || [ ! -e mesh/hq/tallyd.pid ] || [ ! -d mesh/coop ] || (unset TALLYMESH_AS && eventually nodes_agree)
}
nodes_agree() { tally status && tally compare; }

# For a guide in which `nodes_agree` cannot succeed from here on.
stop_waiting_for_nodes() { skips_waiting=yes; }

# For a guide that stops nodes: other tests must not take their ports meanwhile.
reserve_ports() { /usr/bin/python3 "$TESTS/end_to_end/reserve_ports.py" mesh $$; }

why_says() { tally shell --all -c why | grep -q "$1"; }
all_nodes_vote() { why_says '4 of 4 nodes take part'; }
