#!/usr/bin/python3 -B
"""This build reads the data directory, backup, proofs and synchronised database of each release, and answers as that release did."""
import json
import re
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from contextlib import chdir, closing, contextmanager
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "console"))
from interface import interface
from mesh import Mesh, run_tests

ADDRESS = re.compile(r"127\.0\.0\.1:\d+")
MOVING = {"/height", "/as_of"}  # of the state that a response shows


def differences(recorded, now, with_values, path=""):
    if isinstance(recorded, dict) and isinstance(now, dict):
        for name in recorded:
            yield from differences(recorded[name], now[name], with_values, f"{path}/{name}") if name in now else [
                f"{path}/{name} is missing"
            ]
    elif isinstance(recorded, list) and isinstance(now, list) and not (with_values and len(recorded) != len(now)):
        for index, pair in enumerate(zip(recorded, now) if with_values else zip(recorded[:1], now)):
            yield from differences(*pair, with_values, f"{path}/{index}")
    elif recorded != now if with_values and path not in MOVING else recorded is not None and type(recorded) is not type(now):
        yield f"{path} was {recorded!r}, and is {now!r}"


class Compatibility(unittest.TestCase):
    def releases(self):
        """Yields the recorded responses of each release, with its files in the working directory."""
        self.mesh = Mesh(options.programs, "mesh")
        folders = [each.parent for each in HERE.glob("*/files.tar.xz")]
        self.assertTrue(folders)
        for folder in folders:
            self.enterContext(chdir(self.enterContext(tempfile.TemporaryDirectory())))
            subprocess.run(["tar", "--extract", "--no-same-owner", "--file", folder / "files.tar.xz"], check=True)
            self.names = set((folder / "interface.txt").read_text().splitlines())
            yield json.loads((folder / "responses.json").read_text())

    @contextmanager
    def running(self):
        self.mesh.tally("init", "spare", "--nodes", "hq")  # finds free ports
        addresses = [
            dict.fromkeys(ADDRESS.findall(Path(name, "genesis.toml").read_text() + Path(name, "hq/node.toml").read_text()))
            for name in ("mesh", "spare")
        ]
        free = dict(zip(*addresses, strict=True))
        for file in map(Path, ("mesh/genesis.toml", "mesh/hq/node.toml")):
            file.write_text(ADDRESS.sub(lambda found: free[found[0]], file.read_text()))
        try:
            self.mesh.tally("up", "--timeout", "120")
            yield
        finally:
            self.mesh.tally("down", "--force")

    def check_responses(self, responses):
        for kind, recorded in responses.items():
            for path, response in recorded.items():
                self.assertEqual(list(differences(response, self.mesh.get(path), kind == "values")), [], path)

    def test_a_node_goes_on_with_an_old_data_directory(self):
        for responses in self.releases():
            with self.running():
                self.check_responses(responses)
                self.mesh.call("sample.visit", {"id": "4"})
                self.mesh.tally("sync", "promote", "sync.toml", "--yes")  # it has moved
                self.mesh.tally("sync", "run", "sync.toml", "--once")
                self.assertIn("not sent yet", self.mesh.tally("get", "sample.notes", "1"))
                with closing(sqlite3.connect("local.db")) as database:
                    self.assertEqual(database.execute("select count(*) from notes").fetchone(), (100,))

    def test_an_old_backup_is_restored(self):
        for responses in self.releases():
            shutil.rmtree("mesh")
            self.mesh.tally("backup", "restore", "backup")
            with self.running():
                self.check_responses(responses)

    def test_commands_options_exit_codes_settings_and_metrics_stay(self):
        for _ in self.releases():
            with self.running():
                self.mesh.tally("sync", "promote", "sync.toml", "--yes")
                self.mesh.tally("sync", "run", "sync.toml", "--once")  # for its metrics
                self.assertEqual(self.names - interface(self.mesh), set())

    def test_old_proofs_are_verified(self):
        for _ in self.releases():
            for name in ("row", "operation", "table", "erasure"):
                self.mesh.tally("verify", f"proofs/{name}", "--trust", "mesh.trust", "--allow-few-voters")


if __name__ == "__main__":
    run_tests()
