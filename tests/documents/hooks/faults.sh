# shellcheck shell=bash
# Hooks of FAULTS.md: time passes, in which the nodes connect and notice a fault.

before "tally shell hq -c 'tree" wait_until_healthy
before 'tally shell --all -c why' wait_until_cut_is_noticed

wait_until_healthy() { eventually is_healthy; }
is_healthy() { all_nodes_vote && tally shell --all -c why; }

# The guide has also killed an actor of hq, which must take part again.
wait_until_cut_is_noticed() { eventually is_cut_noticed; }
is_cut_noticed() { all_nodes_vote && why_says 'no link to coop'; }
