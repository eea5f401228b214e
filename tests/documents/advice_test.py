#!/usr/bin/python3
"""Each piece of advice has a test that follows it and sees the problem end, or is listed here with the reason. Prints them all.

    advice_test.py BIN_DIRECTORY

The program list_codes knows the codes. A test names the one that it follows:

- A finding of `why`, in the shell or the console: one test has `advised CODE` and `ended CODE`; see tests/end_to_end/lib.sh.
- A command that a screen of `tally sync` prints with a comment: `take_advice EXIT_CODE CODE`.
- A failed precondition: `status_advises CODE` or `check_advises CODE`.
- Other advice of `tally sync`: `out_advises CODE` or `err_advises CODE`.
"""
import collections, pathlib, re, subprocess, sys

SOURCE = pathlib.Path(__file__).resolve().parents[2]

# These findings only say what happens by itself, or what to avoid meanwhile.
NOTHING_TO_DO = """actor_down bootstrapping catching_up converting erasure_awaits_archive erasure_awaits_backup erasure_excepts erasure_rewrites
    erasure_rows fetching fetching_history few_copies joining queue_full""".split()

# These failed preconditions only say what is not supported or wrong, and name no remedy.
NO_REMEDY = """events_from_chain hidden_key inexact_key invalid_mapping log_encoding no_local_table no_log no_logical_messages not_innodb
    partitions_without_key publication_refuses_writes unenforced_key unlogged_table unreadable_gaps unreadable_record""".split()

TESTS = {
    str(path.relative_to(SOURCE)): re.sub(r"(?m)^ *#.*", "", path.read_text(encoding="utf-8"))
    for folder in ("console", "end_to_end", "upgrade")
    for path in sorted((SOURCE / "tests" / folder).rglob("*"))
    if path.is_file() and path.suffix in ("", ".sh", ".py")
}


def tests_with(*patterns):
    return [name for name, text in TESTS.items() if all(re.search(pattern, text, re.M) for pattern in patterns)]


def judge(codes, listed, tests_of):
    """`listed`: the codes that need no test."""
    for code in sorted(codes.union(listed)):
        tests = tests_of(code)
        if code not in codes:
            yield "WRONG", code, "it is listed, but has no advice"
        elif bool(tests) == (code in listed):
            yield "WRONG", code, "it is followed, but listed" if tests else "no test follows it"
        else:
            yield "followed" if tests else "nothing to do", code, " ".join(tests)


def findings(known):
    codes = {code for kind, code, advice in known if kind in ("node_finding", "shell_finding") and advice}
    codes |= set(re.findall(r"'advice\.(\w+)'", (SOURCE / "actors/gateway/console/web/texts/screens.js").read_text(encoding="utf-8")))
    return judge(codes, NOTHING_TO_DO, lambda code: tests_with(*(rf'{step}(?: |\("){code}\b' for step in ("advised", "ended"))))


def sync_advice(known):
    codes = {code for kind, code, _ in known if kind == "sync_advice"}
    call = r"\b(?:take_advice \d|(?:status|check|out|err)_advises) "
    yield from judge(codes, NO_REMEDY, lambda code: tests_with(rf"{call}{code}\b"))
    for name, text in TESTS.items():
        for code in sorted(set(re.findall(rf"{call}([^\s;]+)", text)) - codes):
            yield "WRONG", code, f"{name} names it, but there is no such code"


if __name__ == "__main__":
    lines = subprocess.check_output([pathlib.Path(sys.argv[1]) / "list_codes"], encoding="utf-8").splitlines()
    problems = []
    for check in findings, sync_advice:
        rows = list(check([line.split("\t") for line in lines]))
        print(f"\n{check.__name__}:", dict(collections.Counter(state for state, _, _ in rows)))
        for state, name, detail in rows:
            print(f"  {state:14}{name}: {detail}")
        problems += [f"{name}: {detail}" for state, name, detail in rows if state == "WRONG"]
    sys.exit("\n".join(problems) or None)
