"""Compiles each source on its own, for `tools/lint standalone`.

    lint_standalone.py BUILD_DIRECTORY JOBS REGEX

Most of the time goes into headers of other projects. So sources that include the same large ones share a precompiled
header. It has only headers that each of them includes anyway, so it cannot hide a missing include.
"""
import collections
import concurrent.futures
import functools
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys

LARGE = {
    "boost/json.hpp",
    "boost/json/value.hpp",
    "boost/test/unit_test.hpp",
    "boost/container/small_vector.hpp",
    "caf/all.hpp",
    "spdlog/spdlog.h",
    "filesystem",
    "functional",
}
MIN_GROUP = 3
build, jobs, only = pathlib.Path(sys.argv[1]), int(sys.argv[2]), sys.argv[3]


@functools.cache
def foreign_headers(path):
    found = set()
    if not os.path.isfile(path):  # generated, or not named from the root
        return frozenset()
    for bracket, name in re.findall(r'^#include ([<"])([^>"]+)', pathlib.Path(path).read_text("utf-8"), re.MULTILINE):
        found |= {name} if bracket == "<" else foreign_headers(name)
    return frozenset(found)


def precompile(number, sources):
    """Returns the options that use the header."""
    if len(sources) < MIN_GROUP:
        return []
    header = build / f"group_{number}.hpp"
    header.write_text("".join(f"#include <{name}>\n" for name in sorted(frozenset.intersection(*map(foreign_headers, sources)))))
    first = commands[sources[0]]
    common = [word for word in first if not word.startswith("-D") or all(word in commands[each] for each in sources)]
    subprocess.run([*common, "-w", "-fpch-instantiate-templates", "-xc++-header", header, "-o", f"{header}.pch"], check=True)
    return ["-include-pch", f"{header}.pch"]


def compiles(source, options):
    # A function that no header declares must be local, or the check `unity` would miss it. The route table declares its handlers itself.
    prototypes = [] if re.match("tests/|actors/gateway/rest/", source) else ["-Wmissing-prototypes"]
    return subprocess.run([*commands[source], *options, *prototypes, "-fsyntax-only", source], check=False).returncode == 0


commands = {}
for entry in json.loads((build / "compile_commands.json").read_text("utf-8")):
    source, words = os.path.relpath(entry["file"]), shlex.split(entry["command"])
    if re.search(only, source) and not source.startswith(("build/", "../")):
        commands.setdefault(source, words[: words.index("-o")])
groups = collections.defaultdict(list)
for source, words in commands.items():
    other_options = tuple(word for word in words if word.startswith(("-f", "-O", "-pthread", "-std")))
    groups[foreign_headers(source) & LARGE, other_options].append(source)
with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
    headers = list(pool.map(precompile, range(len(groups)), groups.values()))
    results = [pool.submit(compiles, source, options) for sources, options in zip(groups.values(), headers) for source in sources]
sys.exit(not all(each.result() for each in results))
