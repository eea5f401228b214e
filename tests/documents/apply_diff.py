"""Edits a file as the reader of a `diff` block does. The block is on the standard input.

    apply_diff.py FILE

The blocks in the guides have no line numbers. A line `@@` separates the hunks, and each must fit exactly one place.
"""
import pathlib, sys

file = pathlib.Path(sys.argv[1])
text = file.read_text(encoding="utf-8")
for hunk in sys.stdin.read().split("@@\n"):
    lines = hunk.splitlines(keepends=True)
    old = "".join(line[1:] for line in lines if line[0] != "+")
    new = "".join(line[1:] for line in lines if line[0] != "-")
    if text.count(old) != 1:
        sys.exit(f"{file} does not have this exactly once:\n{old}")
    text = text.replace(old, new)
file.write_text(text, encoding="utf-8")
