# Makes a smaller mesh from configs/examples/carrier/parties.csv. Keeps the first `level1` systems of level 1, the first
# `provinces` provinces, the service node, and all parties that these host.
BEGIN { FS = "," }
NR == 1 || $3 in kept { print }
$3 == "" && ($2 == "service" || ($2 == "level1" && level1-- > 0) || ($2 == "level3" && provinces-- > 0)) {
  kept[$1]
  print
}
