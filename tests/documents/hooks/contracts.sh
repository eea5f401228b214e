# shellcheck shell=bash
# Hooks of CONTRACTS.md: the reader copies an id, and time passes.

before 'tally contract status' under 'Propose or change a contract' copy_id_and_wait_for_verdicts
before 'tally contract status' under 'Migrations' copy_id_and_wait_for_verdicts
before "printf 'day,id" wait_for_floor

# Sets ID to the open proposal, and waits until all four nodes have verified it.
copy_id_and_wait_for_verdicts() {
  ID=$(tally contract status | grep -oE '\b[0-9a-f]{32}\b') && eventually has_all_verdicts
}
has_all_verdicts() { [ "$(tally list mesh.verdicts | grep -c "$ID")" = 4 ]; }

# The table gets its first floor shortly after the version is in force. Until then, it would accept the old row.
wait_for_floor() { eventually has_floor; }
has_floor() { tally tables supply.shipments | grep -E '[0-9]{4}-[0-9]{2}-[0-9]{2}'; }
