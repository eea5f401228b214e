"""The names that scripts rely on: commands with their options, exit codes, settings and metrics."""
import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

FOR_PEOPLE = {"bench", "faults", "shell", "simulate"}  # the promise leaves them out


def command_names(programs, *words):
    text = subprocess.run([programs / words[0], *words[1:], "--help"], capture_output=True, text=True, check=True).stdout
    command = " ".join(words)
    names = [command] + [f"{command} {option}" for option in re.findall(r"^  (?:-\w,)?(--[\w-]+)", text, re.M)]
    if len(words) == 1:
        names += [f"exit code {code} of {command}" for code in re.findall(r"(?:: |; |^  )(\d+) ", text.partition("Exit codes")[2], re.M)]
    if "[COMMAND]" not in text:
        return names
    commands = set(re.findall(r"^  ([a-z][\w-]*)(?:  +[A-Z`]|$)", text, re.M)) - FOR_PEOPLE
    with ThreadPoolExecutor(2) as pool:
        return sum(pool.map(lambda name: command_names(programs, *words, name), commands), names)


def interface(mesh):
    """Of a mesh whose node hq is running."""
    settings = json.loads(mesh.tally("shell", "hq", "-o", "json", "-c", "config"))["hq"]["values"]
    metrics = mesh.request("GET", "/metrics", mesh.bearer()).read().decode()
    return {
        *command_names(mesh.programs, "tally"),
        *command_names(mesh.programs, "tallyd"),
        *(f"setting {each['key']}" for each in settings),
        *(f"metric {name}" for name in re.findall(r"^# TYPE (.*)", metrics, re.M)),
    }
