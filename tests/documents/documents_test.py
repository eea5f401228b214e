#!/usr/bin/python3
"""Runs the commands of the documents as they are printed, and follows their links.

    tests/documents/documents_test.py BIN_DIRECTORY links|security|translation|readme|tutorial|GUIDE.md [ROOT]

ROOT is the directory with the documents: by default the repository, or else an installed copy.
README.md in this folder says which blocks are run, and what hooks are.
"""
import dataclasses, itertools, pathlib, re, shlex, subprocess, sys, tempfile, textwrap

SOURCE = pathlib.Path(__file__).resolve().parents[2]
TESTS = SOURCE / "tests"
FENCED_BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.M | re.S)
INDENTED_BLOCK = re.compile(r"(?<=\n\n)(?: {4}.*\n+)+")
HEADING_OR_BLOCK = re.compile(r"^#+ (.*?)$|" + FENCED_BLOCK.pattern, re.M | re.S)
HOOK = re.compile(r"^(?:before|after) .*\n", re.M)
FILE_NAME = re.compile(r"(?:#|//|--|<!--) ([\w./-]+\.\w+)(?: -->)?")
DEADLINE_S = 480
# What differs from run to run.
UNSTABLE = re.compile(
    "|".join(
        [
            r"^\d+ (?=\d{4}-\d\d-\d\d \d\d:)",  # the height in a history
            r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d (?:UTC|[+-]\d\d:\d\d)",
            r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z",
            r"\b(?:[0-9a-f]{12}|[0-9a-f]{32}|[0-9a-f]{64})\b",
            r"height(?: |\":)\d+",
            r"\d+ http://127\.0\.0\.1:\d+",  # process id and port
            r"in [\d.,]+ m?s, [\d,]+ a second",
        ]
    )
)


@dataclasses.dataclass
class Command:
    text: str
    shown_lines: list
    heading: str = ""

    def exit_code(self):
        comment = re.search(r"# exit code (\d+)$", self.text)
        return int(comment[1]) if comment else 0


def read(path):
    return (SOURCE / path).read_text(encoding="utf-8")


def parse(document):
    """Returns the commands of a document."""
    commands = []
    heading, contract = "", None
    for new_heading, language, block in HEADING_OR_BLOCK.findall(read(document)):
        block = textwrap.dedent(block)
        lines = block.replace("\\\n", "").splitlines()
        here_document = f"<< 'END_OF_FILE'\n{block}END_OF_FILE"
        if new_heading:
            heading = new_heading
        elif language == "console":
            for line in lines:
                if line.startswith("$ "):
                    commands.append(Command(line[2:], [], heading))
                else:
                    commands[-1].shown_lines.append(line)
        elif language == "diff":
            commands.append(Command(f'python3 "$TESTS/documents/apply_diff.py" {contract} {here_document}', [], heading))
        elif name := FILE_NAME.fullmatch(lines[0]):
            commands.append(Command(f"cat > {name[1]} {here_document}", [], heading))
            if language == "lua":
                contract = name[1]
        elif language == "sh":
            commands += [Command(line, ["..."], heading) for line in lines if line]
    if not commands:
        sys.exit(f"{document} has no commands")
    return commands


def with_hooks(commands, script):
    """Returns the commands with the hooks of the script between them. The rest of the script comes first, to define the functions."""
    source = read(script)
    hooks = {"before": [[] for _ in commands], "after": [[] for _ in commands]}
    for line in HOOK.findall(source):
        match shlex.split(line):
            case [when, start, function]:
                heading = None
            case [when, start, "under", heading, function]:
                pass
            case _:
                sys.exit(f"{script}: expected before|after COMMAND [under HEADING] FUNCTION:\n{line}")
        found = [i for i, command in enumerate(commands) if command.text.startswith(start) and heading in (None, command.heading)]
        if len(found) != 1:
            sys.exit(f"{script}: this must match one command of the guide, but matches {len(found)}:\n{line}")
        hooks[when][found[0]].append(Command(function, ["..."]))
    # The definitions must print nothing, so a misspelt `before` fails as an unknown command.
    steps = [Command(HOOK.sub("", source) + "true", [])]  # a script may define nothing
    for before, command, after in zip(hooks["before"], commands, hooks["after"]):
        steps += [*before, command, *after]
    return steps


def stable_part(line):
    return UNSTABLE.sub("*", " ".join(line.split())) + "\n"


def matches(shown_lines, output):
    pattern = "".join(r"(?:.*\n)*" if line == "..." else re.escape(stable_part(line)).replace("…", ".*") for line in shown_lines)
    return re.fullmatch(pattern, "".join(map(stable_part, output.splitlines())))


def run(commands, bin_directory, path="/usr/bin:/bin"):
    """Runs the commands in one shell, in a directory that looks like a built repository. Yields the first problem."""
    with tempfile.TemporaryDirectory() as scratch:
        scratch = pathlib.Path(scratch)
        (scratch / "build/dev").mkdir(parents=True)
        (scratch / "build/dev/bin").symlink_to(bin_directory)
        for folder in "configs", "contracts", "tests", "tools":
            (scratch / folder).symlink_to(SOURCE / folder)
        script = ['source "$TESTS/documents/functions.sh"']
        for number, command in enumerate(commands):
            script += [f"{{ {command.text}\n}} &> {scratch}/{number}.out", f"echo $? > {scratch}/{number}.code"]
            script += ["wait_for_nodes &> /dev/null || exit"]
        try:
            subprocess.run(
                ["bash", "-c", "\n".join(script)],
                cwd=scratch,
                stdin=subprocess.DEVNULL,
                timeout=DEADLINE_S,
                env={"PATH": path, "LC_ALL": "C.UTF-8", "PYTHONDONTWRITEBYTECODE": "1", "TESTS": TESTS},
            )
        finally:
            for genesis in scratch.glob("**/genesis.toml"):
                subprocess.run([bin_directory / "tally", "down", genesis.parent, "--force"], capture_output=True)
        for number, command in enumerate(commands):
            output, code = read(scratch / f"{number}.out"), int(read(scratch / f"{number}.code"))
            if code != command.exit_code() or not matches(command.shown_lines, output):
                yield "\n".join([f"$ {command.text}", *command.shown_lines, f"--- but the exit code is {code}, and the output:", output])
                return


def check_readme(bin_directory):
    commands = parse("README.md")
    # These scripts run this test, so it only looks them up in their help.
    scripts = [command for command in commands if command.text.startswith("tools/")]
    for script in scripts:
        usage = subprocess.run([SOURCE / script.text.split()[0], "--help"], capture_output=True, text=True).stdout
        if f"  {script.text}  " not in usage:
            yield f"--help does not know `{script.text}`"
    for step in re.findall(r"^== (.*)", read("README.md"), re.M):
        if step not in read("tools/demo").replace("$victim", "coop"):
            yield f"the demo has no step `{step}`"
    yield from run([command for command in commands if command not in scripts], bin_directory)


def check_tutorial(bin_directory):
    yield from run(parse("TUTORIAL.md"), bin_directory)


def check_guide(bin_directory):
    guide = pathlib.Path(sys.argv[2])
    name = guide.parent.name if guide.name == "README.md" else guide.stem.lower()
    script = TESTS / "documents/hooks" / f"{name}.sh"
    commands = with_hooks(parse(guide), script) if script.exists() else parse(guide)
    # Some guides work in `mktemp -d`, and `run` stops only the meshes below its own directory.
    yield from run([Command("export TMPDIR=$PWD", []), *commands], bin_directory, f"{bin_directory}:/usr/bin:/bin")


def prose(document):
    return FENCED_BLOCK.sub("", read(document))


def link_targets(document):
    text = re.sub(r"`[^`\n]*`", "", prose(document))
    return ["".join(groups) for groups in re.findall(r'\]\(([^)\s]+)\)|<img src="([^"]+)"|^\[[\w-]+\]: (\S+)', text, re.M)]


def anchors(document):
    """As GitHub makes them from headings."""
    headings = re.findall(r"^#+ (.*)", prose(document), re.M)
    return {re.sub(r"[^\w -]", "", re.sub(r"\]\(.*?\)", "", heading).lower()).replace(" ", "-") for heading in headings}


def check_links(_):
    folders = [folder for folder in SOURCE.iterdir() if folder.is_dir() and folder.name not in ("build", "mesh", ".git")]
    for document in [*SOURCE.glob("*.md"), *(path for folder in folders for path in folder.rglob("*.md"))]:
        for target in link_targets(document):
            if re.match(r"[a-z]+:", target):
                continue
            path, _, anchor = target.partition("#")
            file = document.parent / path if path else document
            if not file.exists() or (anchor and anchor not in anchors(file)):
                yield f"{document.relative_to(SOURCE)}: {target} does not exist"


def check_security(_):
    """Each "cannot" names tests that exist."""
    sources = "".join(read(path) for pattern in ("*.cpp", "*_test.py") for path in (SOURCE / "tests").rglob(pattern))
    tests = set(re.findall(r"(?:TEST_CASE\(\s*|def )(\w+)", sources))
    for claim in re.findall(r"^- \*\*Cannot\*\*.*(?:\n  .*)*", read("SECURITY.md"), re.M):
        named = re.findall(r"`(\w+)`", claim.partition("*Tests:*")[2])
        if not named or not tests.issuperset(named):
            yield f"SECURITY.md: this names no test, or one that does not exist:\n{claim}"


def code_lines(document):
    """The lines of all fenced blocks, and then of all indented ones, without comments."""
    for language, block in FENCED_BLOCK.findall(read(document)) + [("", block) for block in INDENTED_BLOCK.findall(prose(document))]:
        comment = r"(^|\s)(#|//|--)\s.*" if language in ("lua", "sql") else r"(^|\s)(#|//)\s.*"
        yield from filter(None, (re.sub(comment, "", line).strip() for line in block.splitlines()))


def check_translation(_):
    for translation in sorted(map(str, [*SOURCE.glob("*.zh-CN.md"), *SOURCE.glob("configs/examples/*/*.zh-CN.md")])):
        original = translation.replace(".zh-CN", "")
        for english, chinese in itertools.zip_longest(code_lines(original), code_lines(translation), fillvalue="(no more code)"):
            if english != chinese:
                yield f"{original} and {translation} have different code:\n{english}\n{chinese}"
                break

    def outline(document):
        links = [target for target in link_targets(document) if not target.startswith("#")]  # headings are translated
        return {
            "code in the text": re.findall(r"`([^`\n]+)`", prose(document)),
            "links": [target.replace(".zh-CN", "") for target in links if not target.startswith("README")],
            "headings, list items and table rows": re.findall(r"^(#+|-|\|) ", prose(document), re.M),
        }

    for name in "README", "PATENT", "COMPARISON":
        english, chinese = outline(f"{name}.md"), outline(f"{name}.zh-CN.md")
        for part in english:
            if english[part] != chinese[part]:
                yield f"{name}.md and {name}.zh-CN.md have different {part}:\n{english[part]}\n{chinese[part]}"


if __name__ == "__main__":
    if len(sys.argv) > 3:
        SOURCE = pathlib.Path(sys.argv[3]).resolve(strict=True)
    checks = {
        "links": check_links,
        "security": check_security,
        "translation": check_translation,
        "readme": check_readme,
        "tutorial": check_tutorial,
    }
    problems = list(checks.get(sys.argv[2], check_guide)(pathlib.Path(sys.argv[1]).resolve()))
    sys.exit("\n".join(problems) or None)
