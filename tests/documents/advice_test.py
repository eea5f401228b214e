#!/usr/bin/python3
"""Each piece of advice has a test that follows it and sees the problem end, or is listed here with the reason. Prints them all.

- A finding of `why`, in the shell or the console: one test has `advised CODE` and `ended CODE`; see tests/end_to_end/lib.sh.
- A command that a screen of `tally sync` prints with a comment: a test has `take_advice EXIT_CODE COMMENT`.
- A command in another text that `tally sync status` can show: SYNC_TEXTS names the test.
- Other advice in a failed precondition: a test has `status_says TEXT...` or `error_says TEXT...` with parts of the message.
"""
import collections, pathlib, re, shlex, sys

SOURCE = pathlib.Path(__file__).resolve().parents[2]

# These only say what happens by itself, or what to avoid meanwhile.
NOTHING_TO_DO = """actor_down bootstrapping catching_up converting erasure_awaits_archive erasure_awaits_backup erasure_excepts erasure_rewrites
    erasure_rows fetching fetching_history few_copies joining queue_full""".split()

# By source in tools/sync and advised command: a function of tests/end_to_end/sync.
SYNC_TEXTS = {
    ("commands/file_target.cpp", "discard"): "lost_blocks_are_kept_aside",
    ("commands/process/origin.cpp", "promote"): "a_promoted_copy_takes_the_place_of_the_original",
    ("commands/process/origin.cpp", "run"): "a_database_is_set_up_before_it_is_promoted",
    ("commands/process/process.cpp", "check"): "an_administrator_does_a_set_up_that_the_server_refuses",
    ("commands/process/process.cpp", "discard"): "a_mirror_with_lost_rows_is_not_changed_unasked",
    ("sources/log/slot.cpp", "promote"): "a_restored_log_waits_for_a_person",
    ("sources/stream_position.cpp", "remove"): "the_advice_ends_failed_preconditions_of_our_state",
    ("commands/trial.cpp", "check"): "an_administrator_does_a_set_up_that_the_server_refuses",
    ("outbox/declared_keys.cpp", "verify"): "declared_keys",
    ("outbox/entries.cpp", "verify"): "a_change_that_the_trigger_could_not_read_is_repaired",
    ("planning/plan.cpp", "check"): "an_administrator_sets_up_an_ordinary_user",
    ("planning/planner.cpp", "remove"): "a_database_can_start_again_with_another_mesh",
    ("planning/publications.cpp", "remove"): "the_triggers_are_removed_before_the_log_is_read",
    ("planning/table_plans.cpp", "accept"): "accept_agrees_to_a_range_of_keys",
    ("targets/topics/publisher.cpp", "discard"): "lost_blocks_wait_for_a_person",
    ("verification/eraser.cpp", "verify"): "a_comparison_ends_an_erasure_whose_delete_has_no_event",
    ("sources/topics/positions.cpp", "remove"): "the_advice_ends_failed_preconditions_of_topics",
    ("sources/topics/topic_source.cpp", "promote"): "another_cluster_needs_a_promotion",
}


def code_of(path):
    """With adjacent string literals joined."""
    return re.sub(r'"\s+"', "", (SOURCE / path).read_text(encoding="utf-8"))


TESTS = {
    str(path.relative_to(SOURCE)): re.sub(r"(?m)^ *#.*", "", path.read_text(encoding="utf-8"))
    for folder in ("console", "end_to_end", "upgrade")
    for path in sorted((SOURCE / "tests" / folder).rglob("*"))
    if path.is_file() and path.suffix in ("", ".sh", ".py")
}


def tests_with(*patterns):
    return [name for name, text in TESTS.items() if all(re.search(pattern, text, re.M) for pattern in patterns)]


def findings():
    table = re.search(r"wordings\[\] = \{(.*?)\n\};", code_of("actors/machines/health/finding.cpp"), re.S)[1]
    codes = set(re.findall(r'^ *\{"(\w+)",\s*"[^"]*",', table, re.M))
    codes |= set(re.findall(r"'advice\.(\w+)'", code_of("actors/gateway/console/web/texts/screens.js")))
    for code in sorted(codes.union(NOTHING_TO_DO)):
        tests = tests_with(*(rf'{step}(?: |\("){code}\b' for step in ("advised", "ended")))
        if code not in codes:
            yield "WRONG", code, "it is listed, but has no advice"
        elif bool(tests) == (code in NOTHING_TO_DO):
            yield "WRONG", code, "it is followed, but listed" if tests else f"no test has `advised {code}` and `ended {code}`"
        else:
            yield "followed" if tests else "nothing to do", code, " ".join(tests)


def sync_commands():
    for effect in sorted(set(re.findall(r'\{"\w+",\s*"(?: [^"]*)?",\s*"([^"]+)"\}', code_of("tools/sync/commands/status/screens.cpp")))):
        tests = tests_with(rf"take_advice \d (?:'{re.escape(effect)}'|{re.escape(effect)}(?: |$))")
        yield "followed" if tests else "WRONG", effect, " ".join(tests) or "no test has `take_advice` with this comment"


def sync_texts():
    folder = SOURCE / "tools/sync"
    of_other_commands = ("commands/adoption.cpp", "commands/commands.cpp", "commands/common.cpp", "commands/status/screens.cpp")
    found = {
        (str(path.relative_to(folder)), command)
        for path in folder.rglob("*.cpp")
        for command in re.findall(r"(?:(?:run|with) `|need: )tally sync (\w+)", code_of(path))
    }
    found = {(source, command) for source, command in found if source not in of_other_commands}
    for key in sorted(found | SYNC_TEXTS.keys()):
        name, test = " ".join(key), SYNC_TEXTS.get(key)
        if test is None or key not in found:
            yield "WRONG", name, "SYNC_TEXTS and the sources disagree"
        else:
            exists = tests_with(rf"{test}\(\)", rf"\b(?:on \d|sync|take_advice_in \w+ \d) {key[1]}\b")
            yield "followed" if exists else "WRONG", name, test if exists else f"there is no test {test} with this command"


def advising_messages():
    """The string literals of each statement that builds a failed precondition, if they have a second clause or a demand."""
    for path in sorted((SOURCE / "tools/sync").rglob("*.cpp")):
        builds = r"failed_precondition =|refuse\("
        if path.parent.name == "planning" or path.name in ("decoder.cpp", "local_database.cpp"):
            builds = r"return\b|problems\.push_back"
        for statement in re.sub(r"// .*", "", code_of(path)).split(";\n"):
            text = "...".join(re.findall(r'"((?:[^"\\\n]|\\.)*)"', statement)).replace('\\"', '"')
            if re.search(builds, statement) and re.search(r"; [\w`]|\. [A-Z]|server needs|contract must", text):
                yield path.name, text


def sync_preconditions():
    messages = [(source, text) for source, text in advising_messages() if not re.search(r"(run|with) `tally sync", text)]
    followed = {}
    for name, test in TESTS.items():
        for call in re.findall(r"(?m)\b(?:status|error)_says (.*)", test):
            fitting = [message for message in messages if all(text in message[1] for text in shlex.split(call))]
            if fitting:  # A call counts for one message, so that a new one with similar words needs its own.
                followed[min(fitting, key=lambda message: len(message[1]))] = name
    for message in messages:
        yield "followed" if message in followed else "WRONG", " ".join(message), followed.get(message, "no test has `status_says` for it")


if __name__ == "__main__":
    problems = []
    for check in findings, sync_commands, sync_texts, sync_preconditions:
        rows = list(check())
        print(f"\n{check.__name__}:", dict(collections.Counter(state for state, _, _ in rows)))
        for state, name, detail in rows:
            print(f"  {state:14}{name}: {detail}")
        problems += [f"{name}: {detail}" for state, name, detail in rows if state == "WRONG"]
        if not rows:
            problems.append(f"{check.__name__}: found no advice")
    sys.exit("\n".join(problems) or None)
