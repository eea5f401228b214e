# shellcheck shell=bash
# Hooks of configs/examples/tickets/README.md.

# From here on, `tally` addresses a second mesh, which at first does not exist.
before 'export TALLYMESH_MESH=rehearsal' stop_waiting_for_nodes
