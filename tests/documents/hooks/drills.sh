# shellcheck shell=bash
# Hooks of configs/examples/drills/README.md.

# The drills run commands while a node is down, and have their own function to wait with.
before 'tally init mesh' stop_waiting_for_nodes
after 'tally init mesh' reserve_ports
after 'PORT=' choose_free_port

# The port in the guide may be taken. `tally init` finds a free one.
# shellcheck disable=SC2034 # the guide uses it
choose_free_port() { PORT=$(tally init spare --nodes solo -o json | jq '.nodes[0].link_port'); }
