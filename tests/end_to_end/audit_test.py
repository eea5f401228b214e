#!/usr/bin/python3
"""The audit log of real nodes, and its anchors on the chain. Each test reads at coop, with an account of its own."""
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.append(str(HERE.parent / "console"))
from mesh import DEADLINE_S, Mesh, run_tests, wait_for

CUSTOMERS = [{"id": f"key{i:04}", "plan": "gold" if i == 7 else "basic", "phone": f"1385555{i:04}"} for i in range(750)]
ROWS = "/v1/tables/crm.customers/rows"
ANCHOR_INTERVAL_S = 0.3


def setUpModule():
    global mesh, scratch, log
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    mesh = Mesh(options.programs, scratch / "mesh")
    log = mesh.directory / "coop/data/audit"
    mesh.tally("init", mesh.directory, "--nodes", "hq:level1,coop:level2,platform:level3,service:service", "--contract", HERE / "audit.lua")
    config = mesh.directory / "coop/node.toml"
    config.write_text(
        config.read_text()
        .replace('role = "read"', 'role = "control"')
        .replace("[gateway]\n", '[gateway]\nwebhook_targets = ["127.0.0.1"]\ntrusted_proxies = ["127.0.0.1"]\n')
        + f'\n[audit]\nanchor_interval_ms = {int(ANCHOR_INTERVAL_S * 1000)}\naccount_bytes_per_day = 100000\nsyslog = "{scratch}/syslog"\n'
    )
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")
    mesh.call("crm.store", {"table": "plans", "row": {"id": "gold"}}, *({"table": "customers", "row": row} for row in CUSTOMERS))
    mesh.tally("account", "add", "zhao", "--role", "auditor", "--node", "coop", "--save")


def run(*words):
    return subprocess.run([mesh.programs / "tally", *words], env={"TALLYMESH_MESH": mesh.directory}, capture_output=True, text=True)


def audit(*words):
    return json.loads(mesh.tally("audit", *words, "--node", "coop", "--as", "zhao", "-o", "json"))


def log_text():
    return "".join(file.read_text() for file in sorted(log.iterdir()))


def keys_in(entries):
    return sorted(key for entry in entries for key in entry.get("decrypted", {}).get("keys", []))


def kill_coop():
    pid = int((mesh.directory / "coop/tallyd.pid").read_text().split()[0])
    os.kill(pid, signal.SIGKILL)
    mesh.tally("down", "--node", "coop")


class Audit(unittest.TestCase):
    accounts = 0

    def setUp(self):
        Audit.accounts += 1
        self.account = f"clerk{Audit.accounts}"
        self.at_coop = ("--node", "coop", "--as", self.account)
        mesh.tally("account", "add", self.account, "--scope", mesh.ALL_SCOPES, "--node", "coop", "--save")

    def request(self, path, status=200, body=None, **headers):
        response = mesh.request(
            "POST" if body else "GET",
            path,
            {**mesh.bearer("coop", self.account), "Content-Type": "application/json", **headers},
            body and json.dumps(body),
            "coop",
        )
        content = response.read().decode()
        self.assertEqual(response.status, status, content)
        return content

    def entries(self, *words):
        return audit("log", *words, "--by", self.account, "--limit", "1000")["entries"]

    def activity(self, *words):
        return json.loads(mesh.tally("audit", "activity", "crm.customers", "--by", self.account, "--node", "hq", "-o", "json", *words))

    def test_sql_is_logged_with_the_decrypted_keys_but_without_values(self):
        mesh.tally("sql", "select phone from crm.customers where phone <> '13855550001' and length(id) < 77 -- 13855550002", *self.at_coop)
        self.assertEqual(run("sql", 'select 1 from crm.customers where plan = "gold"', *self.at_coop).returncode, 2)
        self.request(f"{ROWS}?13855550003=gold", 400)
        self.request("/v1/tables/13855550004/rows", 404, **{"Tallymesh-Purpose": "sql select%2013855550005"})
        self.request("/v1/search?q=13855550006")
        entries = self.entries("crm.customers", "--kind", "sql")
        self.assertEqual(keys_in(entries), [row["id"] for row in CUSTOMERS])
        self.assertEqual([entry["rows"] for entry in entries], [750])
        self.assertEqual(
            {entry["selection"].split(";")[0] for entry in entries}, {"select phone from crm.customers where phone <> ? and length(id) < ?"}
        )
        self.assertNotRegex(log_text(), "1385555|gold")

    def test_a_customer_is_named_only_if_the_account_got_the_number(self):
        self.request(f"{ROWS}?plan=gold", **{"X-Forwarded-For": "192.0.2.66, 192.0.2.7"})
        self.request(f"{ROWS}/key0001/access")
        self.request(f"{ROWS}/key0001/deliveries")
        mesh.tally("proof", "row", "crm.customers", "key0001", "--to", scratch / "proof", *self.at_coop)
        self.assertEqual(keys_in(self.entries()), ["key0007"])
        (entry,) = self.entries("crm.customers", "key0007")
        self.assertEqual(
            [entry[x] for x in ("address", "interface", "selection", "rows", "outcome")], ["192.0.2.7", "rest", "plan = ?", 1, "ok"]
        )
        self.assertEqual(self.entries("crm.customers", "key0007", "--until", "1h"), [])
        for question in (
            ["crm.plans", "gold"],
            ["crm.customer"],
            ["crm.customers", "key"],
            ["--by", "nobody"],
        ):  # an empty answer would mislead
            self.assertEqual(run("audit", "log", *question, "--node", "coop", "--as", "zhao").returncode, 2)

    def test_a_guess_of_an_encrypted_value_is_logged(self):
        for query, row in zip(("dry_run=true", "prepare=true"), CUSTOMERS):
            self.request(
                f"/v1/operations?{query}", body={"contract": "crm", "action": "store", "arguments": {"table": "customers", "row": row}}
            )
        self.assertEqual(keys_in(self.entries()), ["key0000", "key0001"])

    def test_streams_and_webhooks_are_logged(self):
        stream = mesh.request(
            "GET", "/v1/events?after=0-0&table=crm.customers&record=key0003", mesh.bearer("coop", self.account), node="coop"
        )
        next(line for line in stream if b"13855550003" in line)
        stream.close()
        self.assertEqual(keys_in(self.entries("--kind", "subscription")), ["key0003"])
        with socket.create_server(("127.0.0.1", 0)) as receiver:
            receiver.settimeout(DEADLINE_S)
            query = f"url=http://127.0.0.1:{receiver.getsockname()[1]}/&after=0-0&table=crm.customers&record=key0004"
            hook = json.load(mesh.request("POST", f"/v1/webhooks?{query}", mesh.bearer("coop"), node="coop"))
            with receiver.accept()[0]:
                mesh.request("DELETE", f"/v1/webhooks/{hook['id']}", mesh.bearer("coop"), node="coop")
        self.assertIn("webhook", [entry["interface"] for entry in audit("log", "crm.customers", "key0004")["entries"]])

    def test_refusals_are_logged(self):
        self.request("/v1/tables/crm.salaries/rows", 403)
        self.assertEqual(
            [(entry["table"], entry["outcome"]) for entry in self.entries("--kind", "refusal")], [("crm.salaries", "forbidden")]
        )
        for _ in range(50):
            mesh.request("GET", ROWS, {"Authorization": "Bearer wrong"}, node="coop")
        self.assertEqual(sum(entry["requests"] for entry in audit("log", "--kind", "refusal")["entries"] if not entry["account"]), 50)

    def test_actions_of_the_shell_are_logged(self):
        mesh.tally("shell", "coop", "-c", "log info")
        self.assertEqual({entry["action"] for entry in audit("log", "--kind", "shell")["entries"]}, {"connect", "log info"})

    def test_only_an_auditor_reads_the_log_and_it_changes_nothing(self):
        for account in ("admin", self.account):
            self.assertIn("no auditor", run("audit", "log", "--node", "coop", "--as", account).stderr)
        self.assertIn("only auditors", run("audit", "activity", *self.at_coop).stderr)
        self.assertEqual(mesh.get("/v1/tables/audit.activity/rows?node=coop", "platform").get("rows", []), [])
        (scratch / "plans.csv").write_text("id\nsilver\n")
        refused = run("store", scratch / "plans.csv", "--table", "crm.plans", "--node", "coop", "--as", "zhao")
        self.assertIn("role auditor", refused.stderr + refused.stdout)
        self.assertEqual([x["right"] for x in mesh.get("/v1/tables/crm.plans/access", "coop", "zhao")["rights"] if x["given"]], ["read"])
        anchor = {
            "file": "20260101T000000000Z.jsonl",
            "start": 0,
            "size_bytes": 1,
            "lines": 1,
            "sha256": "00" * 32,
            "keep_days": 1,
            "activity": [],
        }
        forged = self.request(
            "/v1/operations?wait=finalized", body={"contract": "audit", "action": "anchor", "arguments": anchor}, **mesh.bearer("coop")
        )
        self.assertIn('"forbidden"', forged)

    def test_headquarters_sees_who_has_exported_and_compared(self):
        (scratch / "own.csv").write_text("id,plan\n" + "".join(f"{row['id']},basic\n" for row in CUSTOMERS))
        self.assertEqual(run("reconcile", "crm.customers", scratch / "own.csv", "--record", "november", *self.at_coop).returncode, 1)
        self.assertEqual(set(keys_in(self.entries())), {"key0007"}, "only the row that differs has left the node")
        mesh.tally("export", "crm.customers", *self.at_coop)
        (exported,) = wait_for(lambda: self.activity("--kind", "export"))
        self.assertEqual([exported[x] for x in ("node", "rows", "decrypted")], ["coop", 750, 750])
        (compared,) = wait_for(lambda: [total for total in self.activity() if "result" in total])
        self.assertEqual([compared[x] for x in ("name", "result", "rows", "differences")], ["november", "different", 750, 1])
        self.assertNotIn("key0", mesh.tally("export", "audit.activity"))

    def test_another_organisation_notices_a_rewritten_log(self):
        for row in CUSTOMERS[:3]:
            self.request(f"{ROWS}/{row['id']}")
        wait_for(lambda: sum(total["rows"] for total in self.activity()) == 3)
        self.assertEqual(audit("verify")["mismatches"], [])
        copy = scratch / "copy"
        height = audit("export", copy)["height"]
        verify = lambda: run("audit", "verify", copy, "--of", "coop", "--at", str(height), "--node", "platform").returncode
        self.assertEqual(verify(), 0)
        file = max(copy.iterdir())
        lines = file.read_text().splitlines(keepends=True)
        at = next(i for i, line in enumerate(lines) if f'"{self.account}@coop"' in line and "key0000" in line)
        before, line, after = lines[:at], lines[at], lines[at + 1 :]
        for name, edited in {
            "changed": [*before, line.replace("key0000", "key0009"), *after],
            "removed": before + after,
            "reordered": [*before, after[0], line, *after[1:]],
            "cut off": before,
        }.items():
            file.write_text("".join(edited))
            self.assertEqual(verify(), 1, name)
        file.unlink()
        self.assertEqual(verify(), 1)

    def test_what_a_client_has_received_survives_a_kill(self):
        mesh.tally("export", "crm.plans", *self.at_coop)
        self.request("/v1/tables/crm.plans/rows", Accept="application/x-ndjson", **{"Tallymesh-Purpose": "sql"})
        self.request(f"{ROWS}/key0005")
        kill_coop()
        mesh.tally("up", "--timeout", "120")
        self.assertEqual(len(self.entries("crm.plans", "--kind", "export")), 2)
        self.assertEqual(keys_in(self.entries()), ["key0005"])
        wait_for(self.activity)

    def test_without_a_log_secrets_and_exports_are_refused_and_voting_goes_on(self):
        def advised(code):
            wait_for(lambda: code in json.dumps(mesh.get("/v1/why", "coop")))

        def ended(code):
            wait_for(lambda: code not in json.dumps(mesh.get("/v1/why", "coop")["findings"]))

        log.rename(scratch / "moved")
        log.touch()
        try:
            for path in (f"{ROWS}/key0001", "/v1/tables/crm.plans/snapshot"):
                self.assertIn("audit_unavailable", self.request(path, 503))
            events = self.request("/v1/events?after=0-0&table=crm.customers")
            self.assertIn("audit_unavailable", events)
            self.assertNotIn("1385555", events)
            self.request("/v1/tables/crm.plans/rows/gold")
            mesh.call("crm.store", {"table": "plans", "row": {"id": "bronze"}}, node="coop")
            advised("audit_log_failing")
        finally:
            os.replace(log, scratch / "obstacle")
            shutil.copytree(scratch / "moved", log, dirs_exist_ok=True)
        self.request(f"{ROWS}/key0002")
        ended("audit_log_failing")
        self.assertEqual(keys_in(self.entries()), ["key0002"])
        self.assertEqual(len(self.entries("crm.plans", "--kind", "read")), 1)

    def test_one_account_cannot_fill_the_disk(self):
        wait_for(lambda: mesh.get(f"{ROWS}?limit=1000", "coop", self.account).get("code") == "audit_quota")
        self.assertIn("row", mesh.get(f"{ROWS}/key0001", "coop"))
        mesh.tally("account", "grant", self.account, "auditor", "--node", "coop")  # its operations end before their encryption
        right_guess = {"contract": "crm", "action": "store", "arguments": {"table": "customers", "row": CUSTOMERS[0]}}
        self.request("/v1/operations?unchanged=skip", 403, right_guess, **{"Content-Type": "application/x-ndjson"})

    def test_the_result_of_an_action_is_logged(self):
        self.assertIn("gold", mesh.tally("call", "crm", "list_plans", *self.at_coop))
        self.assertIn("result of an action", [entry["selection"] for entry in self.entries()])

    def test_backdated_entries_are_noticed(self):
        self.request(f"{ROWS}/key0001")
        month_ago_s = int(time.time()) - 30 * 86400
        forged = {**self.entries()[0], "time_ms": month_ago_s * 1000, "kind": "export"}
        (log / time.strftime("%Y%m%dT000000000Z.jsonl", time.gmtime(month_ago_s))).write_text(json.dumps(forged) + "\n")
        wait_for(lambda: self.activity("--kind", "export"))
        self.assertEqual(self.activity("--until", "3d"), [])
        self.assertEqual(audit("verify")["late_entries"], 1)

    def test_an_idle_mesh_with_a_synchronisation_adds_no_block(self):
        mesh.tally(
            "sync",
            "join",
            "crm",
            "--tables",
            "plans",
            "--db",
            f"sqlite3://{scratch}/own.db",
            "--file",
            scratch / "sync.toml",
            *self.at_coop,
        )
        process = self.enterContext(
            subprocess.Popen([mesh.programs / "tally", "sync", "run", scratch / "sync.toml"], stderr=subprocess.DEVNULL)
        )
        self.addCleanup(process.terminate)
        self.enterContext(mesh.request("GET", "/v1/events", mesh.bearer("coop", "zhao"), node="coop"))  # gets the anchors
        wait_for(lambda: [sync for sync in mesh.get("/v1/syncs", "coop") if sync["state"] == "running"])
        first_seen = {}

        def is_idle():
            self.request("/metrics")
            self.request("/v1/deliveries?wait_ms=100")
            return time.monotonic() - first_seen.setdefault(mesh.get("/v1/status")["height"], time.monotonic()) > 20 * ANCHOR_INTERVAL_S

        wait_for(is_idle, lambda: log_text()[-2000:])

    def test_entries_reach_syslog_and_backups(self):
        self.request(f"{ROWS}/key0006")
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as daemon:  # it starts late, and still gets the entry
            daemon.bind(str(scratch / "syslog"))
            daemon.settimeout(DEADLINE_S)
            while f'"account":"{self.account}@coop"' not in (message := daemon.recv(65536).decode()):
                pass
        line = message.removeprefix("<86>tallyd-audit: ")
        mesh.tally("backup", "create", scratch / "backup", "--node", "coop")
        mesh.tally("backup", "restore", scratch / "backup", "--mesh", scratch / "restored")
        self.assertIn(line, max((scratch / "restored/coop/data/audit").iterdir()).read_text())


if __name__ == "__main__":
    run_tests()
