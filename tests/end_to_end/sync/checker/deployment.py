"""A mesh of one node, and the sites: each has a database, a process of `tally sync`, and a reader."""
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from contextlib import closing
from pathlib import Path

from history import Violation
from judge import Judge, index

COMMAND_TIMEOUT_S = 300
SIGTERM_LIMIT_S = 15


class Mesh:
    def __init__(self, programs, directory):
        self.program, self.directory, self.path = programs / "tally", directory, directory / "mesh"
        self.environment = os.environ | {"TALLYMESH_MESH": str(self.path), "SSL_CERT_FILE": "/dev/null", "NO_COLOR": "1"}

    def tally(self, *arguments, must_succeed=True, prefix=(), directory=None):
        result = subprocess.run(
            [*prefix, self.program, *arguments],
            cwd=directory or self.directory,
            env=self.environment,
            text=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=COMMAND_TIMEOUT_S,
        )
        if result.returncode < 0 or must_succeed and result.returncode:
            raise RuntimeError(f'exit {result.returncode} of tally {" ".join(map(str, arguments))}:\n{result.stdout}')
        return result

    def create(self):
        self.tally("init", self.path, "--nodes", "hq:level1")
        subprocess.run([sys.executable, "-IS", Path(__file__).parents[2] / "reserve_ports.py", self.path, str(os.getpid())], check=True)
        self.start()

    def start(self):
        self.tally("up", "--timeout", str(COMMAND_TIMEOUT_S))

    def stop(self):
        self.tally("down", "--timeout", "10", "--force", must_succeed=False)

    def signal(self, number):
        os.kill(int((self.path / "hq/tallyd.pid").read_text()), number)

    def install(self, contract_file, wait_until):
        proposal = re.search("[0-9a-f]{32}", self.tally("contract", "propose", contract_file).stdout)[0]

        def has_verdict():
            verdicts = json.loads(self.tally("contract", "status", proposal, "-o", "json").stdout)["node_verdicts"]
            return any(verdict["good"] for verdict in verdicts)

        if not wait_until(has_verdict):
            raise RuntimeError(f"the node does not accept {contract_file}")
        self.tally("contract", "approve", proposal)

    def amounts_at(self, height, tables):
        query = " union all ".join(f"select '{table}' as name, id, amount from shop.{table}" for table in tables)
        lines = self.tally("sql", query, "--at", str(height), "-o", "csv").stdout
        return {(table, int(key)): int(amount) for table, key, amount in re.findall(r"^(\w+),(\d+),(\d+)$", lines, re.M)}

    def rows(self, table):
        return [each["row"] for each in json.loads(self._request(f"/v1/tables/{table}/rows?limit=1000"))["rows"]]

    def changes(self, table):
        """As the text of the answer."""
        return self._request(f"/v1/tables/{table}/changes?limit=1000").decode()

    def version_of(self, contract):
        return json.loads(self._request(f"/v1/contracts/{contract}"))["version"]

    def open_transactions(self):
        """The state of each one of a site: open or expired. Those of another client can have a later deadline."""
        return [row["state"] for row in self.rows("distribution.open_transactions") if row["account"].startswith("sync-")]

    def stores(self, text):
        """Whether any operation has brought it, also one that was refused. With --null-data, grep skips the holes of the stores."""
        return subprocess.run(["grep", "--recursive", "--null-data", "--quiet", "--fixed-strings", text, self.path]).returncode == 0

    def has_row(self, row):
        try:
            return bool(self._request(f"/v1/tables/shop.{row[0]}/rows/{row[1]}"))
        except urllib.error.HTTPError as error:
            if error.code != 404:
                raise
            return False

    def import_operations(self, operations):
        """Returns the bytes that were sent."""
        body = "".join(json.dumps(operation) + "\n" for operation in operations).encode()
        self._request("/v1/import", body)
        return len(body)

    def _request(self, path, body=None):
        address = re.search(r'(?s)\[gateway\].*?\nlisten = "(.*?)"', (self.path / "hq/node.toml").read_text())[1]
        headers = {"Authorization": "Bearer " + (self.path / "hq/admin.token").read_text().strip(), "Content-Type": "application/x-ndjson"}
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(urllib.request.Request(f"http://{address}{path}", body, headers), timeout=COMMAND_TIMEOUT_S) as response:
            return response.read()


class Host:
    """Where a process of `tally sync` runs: a directory with its files and, if the system allows it, a host name."""

    def __init__(self, directory, name=None):
        self.directory, self.prefix = directory, []
        directory.mkdir()
        unshare = ["unshare", "--uts"] + ["--map-root-user"] * (os.getuid() != 0)
        prefix = [*unshare, "sh", "-c", f'hostname {name} && exec "$@"', "sh"]
        if name and subprocess.run([*prefix, "true"], stderr=subprocess.DEVNULL).returncode == 0:
            self.prefix = prefix


class Site:
    def __init__(self, name, mesh, database, *, writes=False, is_mirror=False):
        self.name, self.mesh, self.database, self.writes, self.is_mirror = name, mesh, database, writes, is_mirror
        self.file, self.log = f"{name}.toml", mesh.directory / f"{name}.log"
        self.host, self.other_host = Host(mesh.directory / name), None
        self.process, self.reader = None, None
        self._started = []

    def sync(self, *arguments, must_succeed=True):
        return self.mesh.tally("sync", *arguments, must_succeed=must_succeed, prefix=self.host.prefix, directory=self.host.directory)

    def status(self):
        return self.sync("status", self.file, must_succeed=False)

    def start(self):
        with open(self.log, "a") as log:
            self.process = subprocess.Popen(
                [*self.host.prefix, self.mesh.program, "sync", "run", self.file],
                cwd=self.host.directory,
                env=self.mesh.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        self._started.append(self.process)

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.process = None

    def terminate(self):
        process, self.process = self.process, None
        process.terminate()
        try:
            code = process.wait(SIGTERM_LIMIT_S)
        except subprocess.TimeoutExpired:
            raise Violation(Violation.BOUNDED, f"the process of {self.name} still runs {SIGTERM_LIMIT_S} s after SIGTERM") from None
        if code < 0 and code != -signal.SIGTERM:
            raise RuntimeError(f"the process of {self.name} has crashed with signal {-code} after SIGTERM")

    def start_standby(self):
        """On the other host, which has the settings but its own state. Commands go there from now on. Returns the first process."""
        if not self.other_host:
            self.other_host = Host(self.mesh.directory / f"{self.name}_standby", "standby")
            for path in (self.host.directory / self.file, *self.host.directory.glob("*.token")):
                shutil.copy(path, self.other_host.directory)
        first, self.host, self.other_host = self.process, self.other_host, self.host
        self.start()
        return first

    def check_process(self):
        if self.process and self.process.poll() is not None:
            raise Violation(Violation.EQUAL, f"the process of {self.name} has ended by itself, with the code {self.process.returncode}")

    def peak_memory_bytes(self):
        return 1024 * int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())[1])

    def close(self):
        for process in self._started:
            process.kill()
            process.wait()
        self.database.drop()


class Reader(threading.Thread):
    """Takes snapshots of all tables of a site, each in one statement, and has them judged. `lock` guards the history."""

    def __init__(self, site, tables, history, lock):
        super().__init__(daemon=True)
        self.database, self.judge, self.lock = site.database, Judge(history, site.name), lock
        self.query = " union all ".join(f"select '{table}', id, amount, note, parent from {table}" for table in tables)
        self.failure, self.snapshots = None, 0
        self.read_at_s = 0  # when the last judged snapshot began, by time.monotonic
        self.turn = threading.Lock()  # held from a snapshot to its judgement
        self._is_stopping = threading.Event()

    def snapshot(self):
        """For other threads."""
        with closing(self.database.connect()) as session:
            return session(self.query)

    def images(self):
        return index(self.snapshot())

    def claim(self):
        """The height that a mirror claims, or None, and the amounts that it has at the same moment."""
        with closing(self.database.connect()) as session:
            lines = session(
                f"{self.query} union all select 'height', 0, cast(value as integer), null, null from tally_state where name = 'height'"
            )
        amounts = {line[:2]: line[2] for line in lines}
        return amounts.pop(("height", 0), None), amounts

    def shows(self, transaction):
        return transaction in self.judge.shown

    def run(self):
        try:
            with closing(self.database.connect()) as session:
                self._read(session)
        except Exception as failure:  # the main thread raises it
            self.failure = failure

    def _read(self, session):
        previous, pause_s, statement = None, 0, self.database.prepare(session, self.query)
        while not self._is_stopping.wait(pause_s):
            began_s = time.thread_time()
            with self.turn:
                read_at_s = time.monotonic()
                snapshot = session(statement)
                if snapshot != previous:
                    with self.lock:
                        self.judge.check(snapshot)
            previous, self.read_at_s = snapshot, read_at_s
            self.snapshots += 1
            pause_s = 0.01 + 8 * (time.thread_time() - began_s)  # leaves the processor to the programs under test

    def stop(self):
        self._is_stopping.set()
        self.join()
