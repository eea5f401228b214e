# shellcheck shell=bash
# Hooks of configs/examples/carrier/README.md.

before 'tally init mesh' keep_four_nodes

# 42 nodes are too many to run beside other tests. We keep one system of level 1, two provinces and the service node.
keep_four_nodes() {
  awk -v level1=1 -v provinces=2 -f "$TESTS/end_to_end/part_of_carrier.awk" parties.csv > part.csv && mv part.csv parties.csv
}
