#!/usr/bin/python3 -B
"""Four nodes under load roll to the release in the directory $NEXT_RELEASE, while a synchronisation and a browser run."""
import fcntl
import itertools
import json
import os
import re
import signal
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "console"))
from browser import Browser
from mesh import Mesh, run_tests, wait_for

NODES = ["hq", "coop", "platform", "service"]
STREETS = 20_000


class Load:
    """Writes one row after the other at each node that is not being restarted."""

    def __init__(self, mesh):
        self.mesh, self.numbers, self.waits, self.is_running = mesh, itertools.count(STREETS), [], True
        self.locks, self.paused = {node: threading.Lock() for node in NODES}, set()
        self.written = dict.fromkeys(NODES, 0)
        self.writers = [ThreadPoolExecutor(1).submit(self.write_at, node) for node in NODES]

    def write_at(self, node):
        while self.is_running:
            time.sleep(0.02)  # the rate
            with self.locks[node]:
                if node in self.paused:
                    continue
                row = {"code": f"{next(self.numbers):09}", "name": node, "areaCode": "110101", "cityCode": "1101", "provinceCode": "11"}
                body = json.dumps({"contract": "divisions", "action": "store", "arguments": {"table": "streets", "row": row}})
                began = time.monotonic()
                response = self.mesh.request(
                    "POST", "/v1/operations?wait=finalized", {**self.mesh.bearer(node), "Content-Type": "application/json"}, body, node
                )
                assert response.status == 200, response.read()
                self.waits.append(time.monotonic() - began)
                self.written[node] += 1

    def goes_on(self):
        """Waits until each node that is not paused has finalized five more writes."""
        goals = {node: count + 5 for node, count in self.written.items() if node not in self.paused}
        wait_for(
            lambda: all(self.written[node] >= goal for node, goal in goals.items()) or any(writer.done() for writer in self.writers),
            lambda: f"the writes are {self.written}, not {goals}",
        )
        for writer in self.writers:
            if writer.done():
                writer.result()

    @contextmanager
    def without(self, node):
        self.paused.add(node)
        with self.locks[node]:
            yield
        self.paused.remove(node)
        self.goes_on()

    def stop(self):
        self.is_running = False
        for writer in self.writers:
            writer.result()


class Rolling(unittest.TestCase):
    def setUp(self):
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        self.old, self.new = (Mesh(programs, self.scratch / "mesh") for programs in (options.programs, os.environ["NEXT_RELEASE"]))
        self.old.tally("init", self.old.directory, "--contract", HERE.parents[1] / "contracts/library/divisions.lua")
        self.addCleanup(self.old.tally, "down", "--force")
        self.old.tally("up", "--timeout", "120")
        streets = self.scratch / "streets.csv"
        streets.write_text(
            "code,name,areaCode,cityCode,provinceCode\n"
            + "".join(f"{i:09},{os.urandom(32).hex()},110101,1101,11\n" for i in range(STREETS))
        )
        self.old.tally("store", streets, "--table", "divisions.streets")
        self.sync_file = self.scratch / "sync.toml"
        self.old.tally(
            "sync",
            "init",
            self.sync_file,
            "--db",
            f"sqlite3://{self.scratch}/erp.db",
            "--node",
            "coop",
            "--mirror",
            "divisions.streets",
            "--both-ways",
            "provinces=divisions.provinces",
        )
        self.old.tally("sync", "run", self.sync_file, "--once")
        self.sync = None
        self.addCleanup(self.run_sync, None)
        self.run_sync(self.old)
        self.browser = Browser(self.scratch)
        self.addCleanup(self.browser.driver.quit)
        self.browser.open(self.old.link("hq"))
        self.browser.prefer("en", "light")
        self.browser.go("mesh")
        self.load = Load(self.old)
        self.addCleanup(self.load.stop)

    def run_sync(self, release):
        if self.sync:
            self.sync.terminate()
            self.assertEqual(self.sync.wait(), 0)
        self.sync = release and subprocess.Popen([release.programs / "tally", "sync", "run", self.sync_file])

    def sql(self, statement):
        with closing(sqlite3.connect(self.scratch / "erp.db", timeout=60)) as database, database:
            return database.execute(statement).fetchall()

    def install(self, release, node):
        with self.load.without(node):
            release.tally("down", "--node", node)
            self.load.goes_on()
            release.tally("up", "--node", node, "--timeout", "120")
            wait_for(lambda: all(member["votes"] for member in release.get("/v1/nodes", node)["nodes"]))

    def log(self, node):
        return (self.old.directory / node / "tallyd.log").read_text()

    def refusal(self, *command):
        done = subprocess.run(command, capture_output=True, text=True, timeout=60)
        self.assertNotEqual(done.returncode, 0)
        return done.stdout + done.stderr

    def has_new_sync_tables(self):
        return bool(self.sql("select 1 from sqlite_master where name = 'tally_next'"))

    def roll(self):
        self.assertNotIn("Mesh version", self.old.tally("status"))
        self.assertIn("tally node upgrade --to 2", self.new.tally("node", "upgrade", "--check"))
        self.install(self.new, "service")
        self.install(self.new, "coop")
        self.run_sync(self.new)
        self.sql("insert into provinces (code, name) values ('11', 'before the vote')")
        self.browser.find(".card", "Version 2 needs a newer release on hq and platform.")
        self.browser.find(".tile", "+next")
        for release in (self.old, self.new):
            self.assertIn("Version 2 waits for a newer release on hq, platform.", release.tally("status"))
        self.new.tally("backup", "create", self.scratch / "before", "--node", "service")

    def go_back(self):
        self.install(self.old, "coop")
        self.run_sync(self.old)
        self.assertFalse(self.has_new_sync_tables())
        self.sql("insert into provinces (code, name) values ('12', 'back')")
        self.browser.find(".card", "Version 2 needs a newer release on hq, coop, and platform.")

    def vote_and_kill(self):
        """While another process has its ledger open, as a backup would, the conversion of platform cannot end."""
        wait_for(lambda: "All nodes support version 2" in self.new.tally("status"))
        with open(self.old.directory / "platform/data/ledger/data.mdb") as ledger:
            fcntl.flock(ledger, fcntl.LOCK_SH)
            self.assertIn("In force: ", self.new.tally("node", "upgrade", "--to", "2"))
            wait_for(lambda: "platform converts its stores: 100 % of a file, 2 left" in self.new.tally("status"))
            with self.load.without("platform"):
                os.kill(int((self.old.directory / "platform/tallyd.pid").read_text()), signal.SIGKILL)
                self.new.tally("down", "--node", "platform")
                self.load.goes_on()
                self.new.tally("up", "--node", "platform", "--timeout", "120")
        wait_for(lambda: all("converted the stores for mesh version 2" in self.log(node) for node in NODES))
        first, resumed = map(int, re.findall(r"(\d+) % of a file, 2 left", self.log("platform")))
        self.assertTrue(first < 50 < resumed, (first, resumed))

    def test_no_write_is_lost_and_the_copies_are_identical(self):
        self.roll()
        self.go_back()
        for node in ("coop", "platform", "hq"):
            self.install(self.new, node)
        self.run_sync(self.new)
        self.vote_and_kill()
        wait_for(self.has_new_sync_tables)
        self.sql("insert into provinces (code, name) values ('13', 'after the vote')")
        self.load.stop()

        longest_ms = round(1000 * max(self.load.waits))
        print(f"measured: the slowest of {len(self.load.waits)} writes took {longest_ms} ms")
        if options.max_wait_ms:  # only on a machine that runs nothing else
            self.assertLessEqual(longest_ms, options.max_wait_ms)
        self.run_sync(None)
        self.new.tally("sync", "run", self.sync_file, "--once")
        self.assertEqual(self.sql("select count(*) from divisions_streets"), [(STREETS + len(self.load.waits),)])
        self.assertEqual(len(self.new.get("/v1/tables/divisions.provinces/rows?consistency=latest")["rows"]), 3)
        self.assertIn("identical", self.new.tally("compare"))
        for node in NODES:
            self.assertNotIn("invalid", self.log(node))

        # There is no way back, but a backup from before still works.
        self.assertIn("install that release again", self.refusal(self.old.programs / "tally", "sync", "run", self.sync_file, "--once"))
        self.new.tally("down", "--node", "service")
        self.assertIn(
            "install that release again", self.refusal(self.old.programs / "tallyd", "--config", self.old.directory / "service/node.toml")
        )
        (self.old.directory / "service").rename(self.scratch / "lost")
        self.new.tally("backup", "restore", self.scratch / "before")
        self.new.tally("up", "--node", "service", "--timeout", "120")
        wait_for(lambda: "converted the stores" in self.log("service"))
        self.assertIn("identical", self.new.tally("compare"))


if __name__ == "__main__":
    run_tests(**{"max-wait-ms": 0})
