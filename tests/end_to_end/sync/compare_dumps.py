"""For the test `generated`: the partner has the owner's rows, except those that tally sync reports.

    compare_dumps.py SEED...

Reads the dumps, the statuses, the outbox, the held rows of the log and the inbox from the working directory. Names failing seeds on the standard error.
"""
import collections
import json
import sys

from generated import has_odd_values


def read_rows(path):
    with open(path, encoding="utf-8", errors="surrogateescape", newline="\n") as file:
        return [line.rstrip("\n").split("\t") for line in file]


def read_dump(path):
    rows = collections.defaultdict(list)
    for table, key, shared, local in read_rows(path):
        if table != "local":
            rows[table, key].append((shared, local))
    return rows


def decode_key(text):
    """The generated keys are one text, or positive integers."""
    if not text.startswith("80"):
        return bytes.fromhex(text)[:-1].decode()
    return ",".join(str(int(text[i : i + 16], 16) - 2**63) for i in range(0, len(text), 16))


def read_reports():
    """The reason for each (table, key). The key None stands for all rows."""
    reports = {}
    for table, reason, *images in read_rows("outbox"):
        for row in (json.loads(image, strict=False) for image in images if image.startswith("{")):
            key = ",".join("0" if row[part] is None else str(row[part]) for part in ("id", "part") if part in row)
            reports[table, key] = f"outbox: {reason}"
    for place in ("held", "inbox"):
        for row_key, status in read_rows(place):
            table, key = row_key.removeprefix("app.").split(":")
            reports[table, None if table.endswith("_log") else decode_key(key)] = f"{place}: {status}"
    for side in ("owner", "partner"):
        with open(f"{side}.json", encoding="utf-8", errors="replace") as file:
            status = json.load(file)
        reports |= {(table, None): f"{side}: {why}" for table, why in status["unverified"].items()}
    return reports


def compare(seeds):
    owner, partner, reports = read_dump("owner.dump"), read_dump("partner.dump"), read_reports()
    equal, reported = collections.Counter(), collections.Counter()
    for table, key in sorted(owner.keys() | partner.keys()):
        seed = int(table[1 : table.index("_")])
        ours, theirs = ([shared for shared, _ in side[table, key]] for side in (owner, partner))
        if any(local not in ("", "NULL") for _, local in partner[table, key]):
            yield f"seed {seed}: the partner has a value of a local column, in {table} {key}"
        if sorted(ours) == sorted(theirs):
            equal[seed] += 1
        elif reason := reports.get((table, key)) or reports.get((table, None)):
            reported[seed] += 1
            if not has_odd_values(seed) and reported[seed] == 1:
                print(f"  seed {seed} has only usual values, but {table} {key} is reported by the {reason}")
        else:
            yield f"seed {seed}: {table} {key} differs, and is not reported:\n  owner   {ours!a:.400}\n  partner {theirs!a:.400}"
    print(f"  {equal.total()} rows are equal, and {reported.total()} are reported")

    # Reports must not excuse everything. One odd value can hold back the other rows of its seed.
    usual = [seed for seed in seeds if not has_odd_values(seed)]
    if usual and sum(equal[seed] for seed in usual) <= 4 * sum(reported[seed] for seed in usual):
        yield f"seeds {[seed for seed in usual if reported[seed]] or usual}: too few rows have arrived"


if __name__ == "__main__":
    for failure in compare([int(seed) for seed in sys.argv[1:]]):
        print(failure, file=sys.stderr)
