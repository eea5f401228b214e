# shellcheck shell=bash
# What happens between the commands of OPERATIONS.md: time passes, and the reader copies an id from an output.
# documents_test.py stops the nodes.

# The guide stops nodes, and other tests must not take their ports meanwhile.
reserve_ports() { /usr/bin/python3 "$TESTS/end_to_end/reserve_ports.py" mesh $$; }

is_healthy() { tally shell --all -c why | grep -q 'No problems found'; }
all_vote() { tally shell --all -c why | grep -q '4 of 4 nodes take part'; }
first_id() { grep -oE '\b[0-9a-f]{32}\b' | head -n 1; }
restart_hq() { tally down mesh hq && tally up mesh hq; }

# Stands for the ten minutes after which a node anchors its audit log.
wait_for_anchor() {
  cp mesh/hq/node.toml node.toml.original
  printf '\n[audit]\nanchor_interval_ms = 100\n' >> mesh/hq/node.toml
  restart_hq && eventually tally audit verify --as zhao && mv node.toml.original mesh/hq/node.toml && restart_hq
}

has_all_verdicts() { [ "$(tally contract status "$ID" | grep -c ' good ')" -eq 4 ]; }
copy_proposal_id() { ID=$(tally contract status | first_id) && eventually has_all_verdicts; }

copy_erasure_id() {
  OPERATION=$(tally export erasure.erasures | first_id) && eventually tally erase --certificate "$OPERATION"
}

copy_fingerprint() {
  # shellcheck disable=SC2034 # the guide uses it
  FINGERPRINT=$(tally node recover accept hq.statement coop.statement --dry-run | sed -n 's/^Fingerprint: //p')
}

free_port() { tally init spare --nodes solo -o json | jq '.nodes[0].link_port'; }
