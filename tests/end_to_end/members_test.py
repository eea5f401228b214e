#!/usr/bin/python3
"""What accounts, sessions and members cannot do, at real nodes. SECURITY.md names these tests."""
import base64
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.append(str(HERE.parent / "console"))
from mesh import Mesh, run_tests, totp, wait_for

SAME_ORIGIN = {"Sec-Fetch-Site": "same-origin"}
PASSWORD = "correct horse 42 staple"


def setUpModule():
    global mesh, scratch
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    mesh = Mesh(options.programs, scratch / "mesh")
    mesh.tally(
        "init",
        mesh.directory,
        "--nodes",
        "hq:level1,coop:level2,platform:level3,service:service",
        "--contract",
        HERE / "members.lua",
        "--contract",
        HERE / "sets.lua",
    )
    config = mesh.directory / "hq/node.toml"
    config.write_text(config.read_text() + "\n[audit]\naccount_bytes_per_day = 100000\nanchor_interval_ms = 300\n")
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")
    mesh.tally("settle", "currency", "CNY", "--decimals", "2", "--limit", "100000")
    mesh.tally("settle", "open", "2026-11")
    mesh.tally("account", "add", "zhao", "--role", "auditor", "--save")
    mesh.call("bank.store", *({"table": "people", "row": {"id": i, "balance": 70, "phone": f"555-{i:04}"}} for i in range(900)))


def run(*words):
    return subprocess.run([mesh.programs / "tally", *words], env={"TALLYMESH_MESH": mesh.directory}, capture_output=True, text=True)


def ask(headers, method, path, body=None, node="hq"):
    response = mesh.request(method, path, {**headers, "Content-Type": "application/json"}, None if body is None else json.dumps(body), node)
    content = response.read()
    return json.loads(content) if content.startswith((b"{", b"[")) else {"status": response.status}


def step(name, /, **arguments):
    contract, action = name.split(".")
    return {"contract": contract, "action": action, "arguments": arguments}


def send(headers, operation, query="wait=finalized", node="hq"):
    return ask(headers, "POST", f"/v1/operations?{query}", operation, node)


def outcome(answer):
    return answer.get("result") or answer.get("code")


def rows(table, node="hq"):
    return [entry["row"] for entry in mesh.get(f"/v1/tables/{table}/rows?consistency=latest&limit=1000", node)["rows"]]


def open_routes(headers, *codes):
    """The routes that do not refuse this sender with one of these codes, apart from the steps of a login."""
    routes = [
        (method.upper(), re.sub("{[^}]*}", "1", path), route["operationId"])
        for path, methods in mesh.get("/v1/openapi.json")["paths"].items()
        for method, route in methods.items()
        if not path.startswith("/v1/login/")
    ]
    assert len(routes) > 70

    def is_refused(method, path):
        response = mesh.request(
            method, path, {**headers, **SAME_ORIGIN, "Content-Type": "application/json"}, "{}" if method == "POST" else None
        )
        return response.status >= 400 and re.search("|".join(codes).encode(), response.read())

    return {name for method, path, name in routes if not is_refused(method, path)}


class WithAccounts(unittest.TestCase):
    accounts = 0

    def add(self, *options):
        """Returns the headers of a new account of hq, whose name is then `self.name`."""
        WithAccounts.accounts += 1
        self.name = f"user{WithAccounts.accounts}"
        mesh.tally("account", "add", self.name, "--save", *options)
        return mesh.bearer("hq", self.name)


class Scopes(WithAccounts):
    def assert_needs(self, scope, headers, operation):
        """Runs the command that the refusal names."""
        refusal = send(headers, operation)
        self.assertEqual(outcome(refusal), "missing_scope", refusal)
        command = re.search("`tally (.*)`", refusal.get("description") or refusal["detail"])[1].split()
        self.assertEqual(command[-1], scope)
        mesh.tally(*command)

    def test_a_new_account_reads_without_decrypting(self):
        clerk = self.add()
        self.assertEqual(
            ask(clerk, "GET", "/v1/tables/bank.people/rows/1")["row"], {"id": "1", "balance": "70", "phone": {"encrypted": "no_scope"}}
        )
        self.assertEqual(outcome(ask(clerk, "GET", "/v1/tables/bank.people/rows/1/disclosure?field=phone")), "missing_scope")
        self.assertIn("needs the scope decrypt", mesh.tally("get", "bank.people", "1", "--as", self.name))
        self.assertIn("no: needs the scope write:bank", mesh.tally("account", "explain", self.name + "@hq", "bank.people"))
        self.assert_needs("write:bank", clerk, step("bank.store", table="people", row={"id": 1000}))
        guess = step("bank.store", table="people", row={"id": 1, "balance": 71}, expect={"phone": "555-0001"})
        self.assert_needs("decrypt:bank", clerk, guess)
        self.assertEqual(outcome(send(clerk, guess)), "done")

    def test_an_action_needs_the_scopes_for_what_it_does(self):
        clerk = self.add("--scope", "write")
        for scope, call in (("settle:bank", step("bank.pay")), ("erase:bank", step("bank.forget", id=2))):
            self.assert_needs(scope, clerk, call)
            self.assertEqual(outcome(send(clerk, call)), "done")
        self.assertRegex(mesh.tally("account", "list"), f"{self.name}@hq .* write, settle:bank, erase:bank")
        self.assert_needs("settle:settlement", clerk, step("settlement.transfer", to="coop", amount="1"))

    def test_a_scope_for_one_contract_shows_nothing_of_others(self):
        clerk = self.add("--scope", "write:sets")
        for path in ("rows", "rows/1", "rows/1/history", "rows/1/proof", "changes", "snapshot"):
            self.assertEqual(outcome(ask(clerk, "GET", f"/v1/tables/bank.people/{path}")), "missing_scope", path)
        self.assertEqual(outcome(ask(clerk, "GET", "/v1/tables/settlement.entries/rows")), "missing_scope")
        for path in ("/v1/events/page?contract=bank", "/v1/deliveries?table=bank.people"):
            self.assertEqual(outcome(ask(clerk, "GET", path)), "missing_scope", path)
        foreign = f"/v1/operations/{send(mesh.bearer(), step('bank.pay'))['id']}?author=admin@hq"
        self.assertEqual(
            ["paid" in json.dumps(ask(reader, "GET", foreign)) for reader in (mesh.bearer("hq", "zhao"), clerk)], [True, False]
        )
        self.assertIn("identical", mesh.tally("compare", "--as", self.name))
        for path in ("/v1/search?q=1", "/v1/tables"):
            self.assertNotIn('"bank.people"', json.dumps(ask(clerk, "GET", path)), path)

    def test_a_proof_has_no_events_that_the_receipt_withholds(self):
        path = f"/v1/operations/{send(mesh.bearer(), step('bank.pay'))['id']}/proof?author=admin@hq"

        def shows_event(reader):
            proof = wait_for(lambda: ask(reader, "GET", path).get("proof"))
            return b"paid" in base64.b64decode(re.search("^extra (.*)", proof, re.M)[1])

        self.assertTrue(shows_event(self.add("--scope", "read")))
        self.assertFalse(shows_event(self.add("--scope", "read:bank")))

    def test_an_open_import_loses_a_revoked_scope(self):
        def parts():
            yield json.dumps(step("bank.store", table="people", row={"id": 3000})).encode() + b"\n" * (2 << 20)
            wait_for(lambda: "row" in mesh.get("/v1/tables/bank.people/rows/3000"))
            mesh.tally("account", "revoke", self.name, "--scope", "decrypt")
            yield json.dumps(step("bank.store", table="people", row={"id": 7}, expect={"phone": "555-0007"})).encode()

        report = mesh.request(
            "POST", "/v1/import", {**self.add("--scope", "write,decrypt"), "Content-Type": "application/x-ndjson"}, parts()
        )
        self.assertEqual([refused.get("code") for refused in json.load(report)["refusals"]], ["missing_scope"])

    def test_a_scope_is_revoked_wholly_or_not_at_all(self):
        clerk = self.add("--scope", "write,write:bank")
        self.assertIn("would keep this scope", run("account", "revoke", self.name, "--scope", "write:bank").stderr)
        self.assertIn("a scope is metrics", run("account", "grant", self.name, "--scope", "wirte").stderr)
        mesh.tally("account", "revoke", self.name, "--scope", "write")
        self.assertEqual(ask(clerk, "GET", "/v1/session")["scopes"], [])

    def test_each_route_refuses_an_account_without_its_scope(self):
        monitor, nobody = self.add("--scope", "metrics"), self.add("--scope", "metrics")
        mesh.tally("account", "revoke", self.name, "--scope", "metrics")
        refusals = "missing_scope", "is no administrator", "is no auditor"
        for_all = {"isAlive", "isReady", "getSession", "logOut"}
        self.assertEqual(open_routes(nobody, *refusals), for_all)
        self.assertEqual(
            open_routes(monitor, *refusals) - for_all,
            {"getMetrics", "getStatus", "getUsage", "getLinks", "getLoad", "getMesh", "listNodes"},
        )

    def test_a_stranger_gets_only_probes_and_logins(self):
        self.assertEqual(open_routes({"Authorization": "Bearer unknown"}, "forbidden", "overloaded"), {"isAlive", "isReady"})

    def test_an_account_acts_only_in_its_own_name(self):
        clerk = self.add("--scope", "write")
        self.assertEqual(outcome(send(clerk, {**step("bank.store", table="people", row={"id": 1001}), "author": "admin"})), "malformed")
        self.assertEqual(ask(clerk, "POST", "/v1/accounts/admin/token")["status"], 403)
        self.assertEqual(outcome(send(clerk, step("mesh.change_account", name=self.name, grant_scopes=["erase"]))), "forbidden")

    def test_a_synchronisation_gets_an_account_of_its_own(self):
        for name in ("first", "second"):
            (scratch / name).mkdir()
            mesh.tally(
                "sync", "init", scratch / name / "sync.toml", "--db", f"sqlite3://{scratch}/{name}/own.db", "--mirror", "bank.people"
            )
        mesh.tally("sync", "run", scratch / "first/sync.toml", "--once")
        scopes = {account["account"]: account["scopes"] for account in mesh.get("/v1/accounts")}
        self.assertEqual([scopes["sync@hq"], scopes["sync-2@hq"]], [["decrypt:bank"]] * 2)


class Traces(WithAccounts):
    def entries(self):
        return json.loads(mesh.tally("audit", "log", "--by", self.name, "--as", "zhao", "-o", "json"))["entries"]

    def test_a_refused_transaction_is_logged_although_it_loses_its_arguments(self):
        clerk = self.add("--scope", "write")
        mesh.call("bank.forget", {"id": 3})
        probe = {
            "steps": [
                step("bank.store", table="people", row={"id": 4}, add={"balance": -50}),
                step("bank.store", table="people", row={"id": 3}, expect="present"),
            ]
        }
        self.assertTrue(send(clerk, probe)["events_erased"])
        self.assertEqual([(entry["kind"], entry["table"], entry["rows"]) for entry in self.entries()], [("write", "bank.people", 2)])

    def test_a_guess_that_cannot_be_logged_is_not_compared(self):
        clerk = self.add("--scope", "write,decrypt")
        # Only a wrong guess would go on to share a data key, which fails without a quorum.
        mesh.tally("down", "--node", "hq")
        mesh.tally("up", "--node", "hq")
        wait_for(lambda: outcome(ask(clerk, "GET", "/v1/tables/bank.people/rows?limit=1000")) == "audit_quota")
        for node in ("coop", "platform"):
            pid = int((mesh.directory / node / "tallyd.pid").read_text().split()[0])
            os.kill(pid, signal.SIGSTOP)
            self.addCleanup(os.kill, pid, signal.SIGCONT)
        guess = lambda phone: send(
            clerk, {"steps": [step("bank.store", table="people", row={"id": 5}, expect={"phone": phone})]}, "prepare=true"
        )
        self.assertEqual([outcome(guess("555-0005")), outcome(guess("wrong"))], ["audit_quota"] * 2)

    def test_an_administrator_has_no_way_to_change_the_audit_log(self):
        paths = mesh.get("/v1/openapi.json")["paths"]
        self.assertEqual({method for path in paths if path.startswith("/v1/audit") for method in paths[path]}, {"get"})
        anchor = step("audit.anchor", file="0" * 25, start=0, size_bytes=1, lines=1, sha256="00" * 32, keep_days=1, activity=[])
        for operation in (
            anchor,
            *(
                step(f"audit.{action}", table="anchors", key=["hq", "0" * 25, 0], **more)
                for action, more in (("delete", {}), ("erase", {"reason": "x"}))
            ),
        ):
            self.assertEqual(outcome(send(mesh.bearer(), operation)), "forbidden", operation)

    def test_an_invented_old_entry_in_a_new_file_does_not_verify(self):
        ask(self.add(), "GET", "/v1/tables/bank.people/rows/1")
        forged = {**self.entries()[0], "time_ms": (int(time.time()) - 86400) * 1000}
        file = mesh.directory / "hq/data/audit" / time.strftime("%Y%m%dT%H%M%S000Z.jsonl", time.gmtime(time.time() - 600))
        file.write_text(json.dumps(forged) + "\n")
        wait_for(lambda: file.name in json.dumps(rows("audit.anchors")))
        verified = run("audit", "verify", "--as", "zhao")
        self.assertEqual((verified.returncode, f"backdated: {file.name}" in verified.stdout), (1, True), verified.stdout)

    def test_the_report_of_a_synchronisation_forgets_an_erased_row(self):
        process = self.add()
        report = {
            "state": "running",
            "problem": "cannot store 4711",
            "lag_blocks": 0,
            "pending": 0,
            "oldest_pending_ms": 0,
            "refused": 1,
            "conflicts": 0,
            "rejected": 0,
            "unverified": 0,
            "instance": "",
            "location": "",
            "decisions": [],
            "entries": [
                {
                    "number": 1,
                    "status": "refused",
                    "reason": "conflict",
                    "table": "bank.people",
                    "version": "a",
                    "row": {"id": "6", "balance": "4711"},
                }
            ],
        }
        shown = lambda: json.dumps([{**sync, "age_ms": 0} for sync in ask(process, "GET", "/v1/syncs")])
        self.assertIn("decisions", ask(process, "POST", "/v1/syncs/erp", report))
        self.assertIn('"4711"', shown())
        mesh.call("bank.forget", {"id": 6})
        wait_for(lambda: "4711" not in shown())
        ask(process, "POST", "/v1/syncs/erp", {**report, "problem": ""})
        self.assertNotIn("4711", shown())


class Logins(WithAccounts):
    def session_from(self, response):
        answer = json.load(response)
        return "proof" in answer and {
            **SAME_ORIGIN,
            "Cookie": response.headers["Set-Cookie"].split(";")[0],
            "Tallymesh-Proof": answer["proof"],
        }

    def log_in(self, headers):
        return self.session_from(mesh.request("POST", "/v1/session", {**headers, **SAME_ORIGIN}))

    def invite(self, headers):
        return ask(headers, "POST", f"/v1/accounts/{self.name}/invitation")["path"].split("/")[-1]

    def accept(self, secret):
        self.key = ask(SAME_ORIGIN, "POST", "/v1/login/invitation", {"secret": secret}).get("key")
        enrolment = {"secret": secret, "password": PASSWORD, "code": totp(self.key or "")}
        return self.session_from(mesh.request("POST", "/v1/login/enrolment", SAME_ORIGIN, json.dumps(enrolment)))

    def promote(self):
        mesh.call("mesh.change_account", {"name": self.name, "admin": True})

    def test_a_login_does_not_tell_which_accounts_exist(self):
        self.add()
        self.assertTrue(self.accept(self.invite(mesh.bearer())))
        answers = [
            ask(SAME_ORIGIN, "POST", "/v1/login/password", {"account": name, "password": "wrong", "code": "000000"})
            for name in (self.name, "zhao", "unknown")
        ]
        self.assertEqual((outcome(answers[0]), answers), ("wrong_login", answers[:1] * 3))

    def test_the_invitation_of_a_session_never_logs_in_an_administrator(self):
        stolen = self.log_in(mesh.bearer())
        self.add()
        secret = self.invite(stolen)
        self.promote()
        self.assertFalse(self.accept(secret))

        self.add()
        session = self.accept(self.invite(stolen))
        self.assertEqual(ask(session, "GET", "/v1/session")["name"], self.name)
        self.promote()
        self.assertEqual(ask(session, "GET", "/v1/session")["status"], 401)
        attempt = {"account": self.name, "password": PASSWORD, "code": totp(self.key, 1)}
        self.assertEqual(outcome(ask(SAME_ORIGIN, "POST", "/v1/login/password", attempt)), "admin_needs_invitation")

    def test_sessions_links_and_invitations_end_when_an_account_is_disabled(self):
        leaver = self.add("--admin")
        leaver_name, session, link = self.name, self.log_in(leaver), ask(leaver, "POST", "/v1/session/link")["path"].split("/")[-1]
        self.add()
        secret = self.invite(leaver)
        for change in ("disable", "enable"):
            mesh.tally("account", change, leaver_name)
        self.assertEqual(ask(session, "GET", "/v1/session")["status"], 401)
        self.assertFalse(self.log_in({"Authorization": f"Bearer {link}"}))
        self.assertFalse(self.accept(secret))

    def test_a_session_neither_removes_its_node_nor_grants_settle_or_erase(self):
        stolen = self.log_in(mesh.bearer())
        self.add("--scope", "erase")
        for operation in (
            step("mesh.change_account", name=self.name, active=True),
            step("mesh.remove_node", name="hq"),
            step("mesh.approve", proposal="0" * 32, delete_invalid_rows="coop"),
            step("mesh.add_account", name="thief", scopes=["erase:bank"]),
            step("mesh.change_account", name=self.name, grant_scopes=["write", "settle"]),
        ):
            refusal = send(stolen, operation)
            self.assertEqual((refusal["status"], refusal["detail"][:16]), (403, "a session cannot"), operation)
        self.assertEqual(outcome(send(stolen, step("mesh.change_account", name=self.name, grant_scopes=["write"]))), "done")


class Members(WithAccounts):
    def test_an_account_pays_for_its_data_keys(self):
        mesh.tally("down", "--node", "hq")  # it forgets its data keys
        mesh.tally("up", "--node", "hq")
        clerk = self.add("--scope", "write")
        prepared = send(clerk, step("bank.store", table="people", row={"id": 2000, "phone": "1"}), "prepare=true")
        self.assertNotIn("code", prepared)
        accounts = next(node["accounts"] for node in mesh.get("/v1/usage")["nodes"] if node["node"] == "hq")
        self.assertIn(self.name, json.dumps(accounts))

    def test_one_row_holds_up_neither_checkpoints_nor_a_version(self):
        card = lambda node, key, number: mesh.call(
            "bank.store", {"table": "cards", "row": {"node": node, "id": key, "number": number}}, node=node
        )
        card("coop", 1, "a")
        (scratch / "bank.lua").write_text(
            (HERE / "members.lua")
            .read_text()
            .replace("version = 1", "version = 2")
            .replace("-- UNIQUE", 'unique = { {"number"} },')
            .replace("-- REFERENCES", "references =")
        )
        mesh.tally("contract", "propose", scratch / "bank.lua")
        proposal = wait_for(lambda: [row["id"] for row in rows("mesh.proposals") if row["state"] == "voting"])[0]
        self.assertIn("is for a change that waits", run("contract", "approve", proposal, "--delete-invalid-rows", "service").stderr)
        card("service", 1, "a")
        card("coop", 1, "b")
        card("coop", 1, "a")  # the honest row is the newer one
        mesh.call(
            "bank.store",
            {"table": "charges", "row": {"node": "service", "id": 1, "card": 1}},
            {"table": "disputes", "row": {"node": "service", "id": 1}},
            node="service",
        )
        for node in ("hq", "coop", "platform"):
            mesh.tally("contract", "approve", proposal, "--node", node)
        wait_for(lambda: rows("mesh.progress")[0]["phase"] == "waiting")
        self.assertRegex(run("contract", "status", proposal).stdout, "(?s)service,1 +service +not_unique.*--delete-invalid-rows NODE")

        height = json.loads(mesh.tally("node", "checkpoint", "--now", "--timeout", "60", "-o", "json"))["height"]
        mesh.tally("down", "--node", "platform")
        shutil.rmtree(mesh.directory / "platform/data")
        mesh.tally("up", "--node", "platform", "--timeout", "120")
        self.assertIn(f"joined from the checkpoint at height {height}", (mesh.directory / "platform/tallyd.log").read_text())

        for node in ("hq", "coop"):
            mesh.tally("contract", "approve", proposal, "--delete-invalid-rows", "service", "--node", node)
        self.assertEqual(len(rows("bank.cards")), 2)
        mesh.tally("contract", "approve", proposal, "--delete-invalid-rows", "service", "--node", "service")
        wait_for(lambda: rows("mesh.proposals")[0]["state"] == "accepted")
        self.assertEqual(([row["node"] for row in rows("bank.cards")], rows("bank.charges"), rows("bank.disputes")), (["coop"], [], []))
        self.assertEqual(len(mesh.get("/v1/tables/bank.cards/rows?number=a&consistency=latest", "platform")["rows"]), 1)
        mesh.tally("compare")


if __name__ == "__main__":
    run_tests()
