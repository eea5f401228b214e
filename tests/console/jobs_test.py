#!/usr/bin/python3 -B
"""The limits and rights of jobs, at real nodes. Times are reported, not checked."""
import ctypes
import errno
import http.client
import io
import json
import os
import select
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from browser import Browser
from mesh import Mesh, run_tests, wait_for

HERE = Path(__file__).resolve().parent
ENDLESS = {"query": "select count(*) from " + ", ".join(f"shop.many {x}" for x in "abcde")}
CLERKS = [f"clerk-{i}" for i in range(10)]


def new_mesh(name):
    made = Mesh(options.programs, scratch / name)
    made.tally("init", made.directory, "--contract", HERE / "shop.lua")
    unittest.addModuleCleanup(made.tally, "down", "--force")
    return made


def setUpModule():
    global scratch, mesh
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    mesh = new_mesh("mesh")
    config = mesh.directory / "hq/node.toml"
    config.write_text(config.read_text().replace('role = "read"', 'role = "control"'))
    mesh.tally("up", "--timeout", "120")
    for name in CLERKS:
        mesh.tally("account", "add", name, "--scope", mesh.ALL_SCOPES, "--save")
    mesh.store("many", *({"id": str(i)} for i in range(1000)))


def start(kind, request, file=b"", headers=None, account="admin"):
    return mesh.request("POST", f"/v1/jobs/{kind}", headers or mesh.bearer(account=account), json.dumps(request).encode() + b"\n" + file)


def outcome(response):
    """The code of the error, or "result"."""
    last = json.loads(response.read().strip().splitlines()[-1])
    return "result" if "result" in last else last.get("error", last)["code"]


def processes():
    """Of the jobs at hq."""
    found = []
    for each in Path("/proc").glob("[0-9]*"):
        try:
            if str((each / "cwd").readlink()).startswith(str(mesh.directory / "hq/data/jobs")):
                found.append(each)
        except OSError:
            pass
    return found


class Jobs(unittest.TestCase):
    def setUp(self):
        self.addCleanup(self.check_nothing_is_left)

    def check_nothing_is_left(self):
        wait_for(lambda: not processes() and not list(mesh.directory.glob("hq/data/jobs/*")), lambda: "a job or its files are left")

    def start_endless(self, **more):
        response = self.enterContext(start("sql", ENDLESS, **more))
        return response, wait_for(processes)[0]

    def test_an_endless_query_ends_at_its_time_limit(self):
        self.assertEqual(outcome(start("sql?timeout_ms=500", ENDLESS)), "job_too_slow")

    def test_a_job_ends_with_its_connection(self):
        response, process = self.start_endless()
        wait_for(lambda: "Seccomp:\t2" in (process / "status").read_text())
        response.close()

    def test_a_crash_is_an_error(self):
        response, process = self.start_endless()
        os.kill(int(process.name), signal.SIGKILL)
        self.assertEqual(outcome(response), "job_crashed")

    def test_jobs_end_with_their_actor_and_their_node(self):
        for restart in (
            lambda: mesh.tally("shell", "hq", "-c", "restart jobs"),
            lambda: (mesh.tally("down", "--force"), mesh.tally("up", "--timeout", "120")),
        ):
            self.start_endless()
            restart()
            self.check_nothing_is_left()
            wait_for(lambda: outcome(start("sql", {"query": "select 1"})) == "result")

    def test_the_token_of_a_job_has_few_rights_and_a_short_life(self):
        session = mesh.request("POST", "/v1/session", {**mesh.bearer(), "Sec-Fetch-Site": "same-origin"})
        cookie = {"Cookie": session.headers["Set-Cookie"].split(";")[0], "Sec-Fetch-Site": "same-origin"}
        self.assertEqual(start("sql", ENDLESS, headers=cookie).status, 401)  # without the proof
        _, process = self.start_endless(headers=cookie | {"Tallymesh-Proof": json.load(session)["proof"]})
        environment = dict(x.split("=") for x in (process / "environ").read_text().split("\0") if x)
        address = (process / "cmdline").read_text().split("http://")[1].rstrip("\0")

        def status(method, path, token=environment["TALLYMESH_TOKEN"], at=address):
            connection = http.client.HTTPConnection(at)
            connection.request(method, path, headers={"Authorization": f"Bearer {token}"})
            return connection.getresponse().status

        rows = "/v1/tables/shop.many/rows"
        self.assertEqual(status("GET", rows), 200)
        self.assertEqual(status("GET", rows, at=mesh.address()), 401)
        self.assertEqual(status("GET", rows, token=mesh.token()), 401)
        for request in (
            "POST /v1/operations",
            "POST /v1/import",
            "POST /v1/jobs/store",
            "POST /v1/session/link",
            "POST /v1/session",
            "POST /v1/accounts/admin/token",
            "GET /v1/webhooks",
            "DELETE /v1/session",
        ):
            self.assertEqual(status(*request.split()), 403, request)
        mesh.request("DELETE", "/v1/session", cookie)
        self.assertEqual(status("GET", rows), 401)

    def test_a_file_of_2_gb_is_refused_early(self):
        connection = http.client.HTTPConnection(mesh.address())
        connection.request("POST", "/v1/jobs/compare", b"{}\n", mesh.bearer() | {"Content-Length": 2 << 30})
        sent = 0
        while not select.select([connection.sock], [connection.sock], [])[0]:
            sent += connection.sock.send(bytes(1 << 16))
        self.assertEqual(outcome(connection.getresponse()), "file_too_large")
        self.assertLess(sent, 200 << 20)

    def test_fifty_jobs_take_turns_or_are_refused(self):
        def write_ms():
            times = []
            for i in range(30):
                began = time.monotonic()
                body = json.dumps({"contract": "shop", "action": "store", "arguments": {"table": "items", "row": {"id": "W", "count": i}}})
                receipt = mesh.request("POST", "/v1/operations?wait=finalized", mesh.bearer() | {"Content-Type": "application/json"}, body)
                self.assertTrue(json.load(receipt)["ok"])
                times.append(1000 * (time.monotonic() - began))
            return f"p50 {statistics.median(times):.0f} ms, longest {max(times):.0f} ms"

        before = write_ms()
        with ThreadPoolExecutor(50) as pool:
            responses = [self.enterContext(x) for x in pool.map(lambda name: start("sql", ENDLESS, account=name), CLERKS * 5)]
        self.assertEqual([outcome(x) for x in responses if x.status != 200], ["too_many_jobs"] * 18)
        wait_for(lambda: len(processes()) == 3)
        print(f"\n  measured: writes beside 50 jobs {write_ms()}; before {before}", file=sys.stderr)
        self.assertEqual(len(processes()), 3)
        for each in responses:
            each.close()

    def test_an_account_runs_one_job_and_others_pass_it(self):
        responses = [self.enterContext(start("sql", ENDLESS)) for _ in range(5)]
        self.assertEqual([x.status for x in responses], [200] * 4 + [429])
        self.assertEqual(json.loads(responses[1].readline()), {"waiting": True})
        self.assertEqual(outcome(start("sql", {"query": "select 1"}, account=CLERKS[0])), "result")
        for each in responses:
            each.close()


def without(*more):
    """Returns a function that takes these system calls from a process, and all that Linux 4.19 does not have."""

    def install_filter():
        seccomp = ctypes.CDLL("libseccomp.so.2")
        seccomp.seccomp_init.restype = ctypes.c_void_p
        allow, fail = 0x7FFF0000, 0x00050000
        rules = ctypes.c_void_p(seccomp.seccomp_init(allow))
        for number in (*range(424, 512), *(seccomp.seccomp_syscall_resolve_name(name.encode()) for name in more)):
            assert seccomp.seccomp_rule_add(rules, fail | errno.ENOSYS, number, 0) == 0
        assert seccomp.seccomp_load(rules) == 0

    return install_filter


class OldKernel(unittest.TestCase):
    def start_node(self, name, kernel):
        old = new_mesh(name)
        subprocess.run([old.programs / "tally", "up", old.directory], preexec_fn=kernel, check=True, stdout=subprocess.DEVNULL)
        return old

    @unittest.skipIf(subprocess.run(["unshare", "--map-root-user", "--mount", "true"]).returncode, "no user namespaces")
    def test_jobs_run_in_namespaces(self):
        old = self.start_node("old", without())
        old.store("items", {"id": "A", "count": "1"})
        request = {
            "name": "items.csv",
            "encoding": "GB18030",
            "zone": "Asia/Shanghai",
            "table": "shop.items",
            "rules": [{"field": "id", "column": "编号"}, {"field": "count", "column": "数量"}],
        }
        body = json.dumps(request).encode() + "\n编号,数量\nA,2\n".encode("gb18030")
        self.assertEqual(outcome(old.request("POST", "/v1/jobs/compare", old.bearer(), body)), "result")

        process = Path("/proc", (old.directory / "hq/tallyd.pid").read_text().strip())
        subprocess.run([old.programs / "tally", "down", old.directory], preexec_fn=without(), check=True, stdout=subprocess.DEVNULL)
        self.assertFalse((process / "cwd").exists())

    def test_without_namespaces_jobs_are_off_and_all_say_why(self):
        old = self.start_node("older", without("unshare"))
        refusal = json.load(old.request("POST", "/v1/jobs/sql", old.bearer(), "{}"))
        self.assertEqual(refusal["code"], "no_sandbox")
        for node in old.get("/v1/nodes")["nodes"]:  # `up` waits only for a quorum, and `why` fails while a link is missing
            wait_for(lambda: all(peer["up"] for peer in old.get("/v1/nodes", node["node"])["nodes"]))
        for text in (refusal["detail"], old.tally("shell", "--all", "-c", "why"), (old.directory / "hq/tallyd.log").read_text()):
            self.assertRegex(text, "creating a user namespace failed.*user.max_user_namespaces")
        browser = Browser(scratch)
        self.addCleanup(browser.driver.quit)
        browser.open(old.link())
        browser.find("main", "user namespaces")

    def test_a_job_does_not_run_unconfined(self):
        for call in ("unshare", "mount", "pivot_root", "umount2", "capset"):
            done = subprocess.run(
                [mesh.programs / "tally", "job", "sql", scratch, "--url", "http://127.0.0.1:1"],
                preexec_fn=without(call),
                capture_output=True,
            )
            self.assertEqual(outcome(io.BytesIO(done.stdout)), "no_sandbox", call)


if __name__ == "__main__":
    run_tests()
