# shellcheck shell=bash
# Hidden steps of CONTRACTS.md: the edits that the reader makes by hand, and waiting for the nodes.

# edit_as_shown [GUIDE FILE]: applies the next `diff` block of the guide to the file. A line `@@` separates the places of a block.
edits_made=0
edit_as_shown() {
  python3 - "$TESTS/../${1:-CONTRACTS.md}" $((edits_made++)) "${2:-supply.lua}" << 'END'
import pathlib, re, sys

block = re.findall(r"^```diff\n(.*?)^```$", pathlib.Path(sys.argv[1]).read_text(encoding="utf-8"), re.M | re.S)[int(sys.argv[2])]
contract = pathlib.Path(sys.argv[3])
source = contract.read_text(encoding="utf-8")
for hunk in block.split("@@\n"):
    old, new = ("".join(line[1:] for line in hunk.splitlines(keepends=True) if line[0] != other) for other in "+-")
    if source.count(old) != 1:
        sys.exit(f"{contract} does not have this exactly once:\n{old}")
    source = source.replace(old, new)
contract.write_text(source, encoding="utf-8")
END
}

# Sets ID to the open proposal, and waits for the verdicts of all four nodes.
await_verdicts() {
  ID=$(tally contract status | grep -oE '\b[0-9a-f]{32}\b') || return
  eventually has_all_verdicts
}
has_all_verdicts() { [ "$(tally list mesh.verdicts | grep -c "$ID")" = 4 ]; }

await_floor() { eventually has_floor; }
has_floor() { tally tables supply.shipments | grep -E '[0-9]{4}-[0-9]{2}-[0-9]{2}'; }
