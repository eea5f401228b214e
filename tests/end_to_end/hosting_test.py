#!/usr/bin/python3
"""The node hq hosts the parties mall and bank. They use its gateway like its own accounts, and get nothing of hq or of each other."""
import json
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.append(str(HERE.parent / "console"))
from mesh import Mesh, run_tests, totp, wait_for

BROWSER = {"Sec-Fetch-Site": "same-origin"}
PASSWORD = "a long enough phrase"
SYNC = {
    "state": "running",
    "problem": "",
    "instance": "",
    "location": "",
    "decisions": [],
    "entries": [{"number": 1, "status": "conflict", "reason": "conflict", "table": "shop.orders", "version": "v1", "row": None}],
    **dict.fromkeys("lag_blocks pending oldest_pending_ms refused conflicts rejected unverified".split(), 0),
}
COMPARISON = {"table": "shop.cards", "result": "equal", "duration_ms": 5, "height": 1, "differences": 0, "causes": [], "failure": ""}
# Nothing listens at the provider: hq's own people cannot log in, and those of hosted parties must not need it.
SETTINGS = """
[audit]
anchor_interval_ms = 1000

[[xml]]
path = "/messages"
map = "hosting.toml"

[login.oidc]
issuer = "http://127.0.0.1:1"
client_id = "tallymesh"
client_secret_file = "oidc.secret"
rule = [{claim = "sub", value = "*", account = "*"}]
"""


def setUpModule():
    global mesh
    mesh = Mesh(options.programs, Path(unittest.enterModuleContext(tempfile.TemporaryDirectory())) / "mesh")
    mesh.tally(
        "init",
        mesh.directory,
        "--nodes",
        "hq:level1,coop:level2,platform:level3,service:service",
        "--contract",
        HERE / "hosting.lua",
        *(word for party in ("mall", "bank", "nomad") for word in ("--party", f"{party}:level3@hq")),
    )
    shutil.copy(HERE / "hosting.toml", mesh.directory / "hq")
    (mesh.directory / "hq/oidc.secret").write_text("unused")
    (mesh.directory / "hq/oidc.secret").chmod(0o600)
    config = mesh.directory / "hq/node.toml"
    config.write_text(
        config.read_text().replace(
            "[gateway]\n", '[gateway]\nwebhook_targets = ["127.0.0.1", "127.0.0.2"]\n' 'hosted_webhook_targets = ["127.0.0.2"]\n'
        )
        + SETTINGS
    )
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")
    for party in ("hq", "mall", "bank"):
        admin = admin_of(party)
        admin.perform("mesh.change_account", name="admin", grant=["auditor"])
        admin.perform("mesh.add_account", name="erp", scopes=["write"])


class Client:
    def __init__(self, token=None, headers=None, node="hq"):
        self.headers, self.node = headers or {"Authorization": f"Bearer {token}"}, node

    def send(self, method, path, body=None, headers={}):
        """Returns status and text. Of a stream of events, it reads up to the newest block."""
        kind = {dict: "application/json", list: "application/x-ndjson", str: "text/xml"}.get(type(body), "application/octet-stream")
        if isinstance(body, (dict, list)):
            body = "".join(json.dumps(line) + "\n" for line in (body if isinstance(body, list) else [body]))
        last_block = path.startswith("/v1/events?") and f'"height":{mesh.get("/v1/status")["height"]},'
        with mesh.request(method, path, {**self.headers, "Content-Type": kind, **headers}, body, self.node) as response:
            self.cookie = (response.headers["Set-Cookie"] or "").split(";")[0]
            if response.status != 200 or not last_block:
                return response.status, response.read().decode(errors="replace")
            text = ""
            while not ((line := response.readline().decode()).startswith("data:") and last_block in line and '"operations"' in line):
                assert line, text
                text += line
            return 200, text

    def ask(self, method, path, body=None, headers={}):
        status, text = self.send(method, path, body, headers)
        assert status < 300, f"{method} {path}: {status} {text}"
        return json.loads(text)

    def get(self, path):
        return self.ask("GET", path)

    def perform(self, action, /, **arguments):
        receipt = self.ask("POST", "/v1/operations?wait=finalized", operation(action, **arguments))
        assert receipt["ok"], receipt
        return receipt

    def issue(self, account):
        return Client(self.ask("POST", f"/v1/accounts/{account}/token")["token"], node=self.node)

    def log_in(self, path="/v1/session", body=None):
        """Returns a session of the console."""
        proof = self.ask("POST", path, body, BROWSER)["proof"]
        return Client(headers={**BROWSER, "Cookie": self.cookie, "Tallymesh-Proof": proof})

    def enrol(self, account):
        """Gives the account a password. Returns a session, and what the next login needs."""
        secret = self.ask("POST", f"/v1/accounts/{account}/invitation")["path"].split("/")[-1]
        invited = stranger.ask("POST", "/v1/login/invitation", {"secret": secret})
        session = stranger.log_in("/v1/login/enrolment", {"secret": secret, "password": PASSWORD, "code": totp(invited["key"])})
        return session, lambda: {"account": invited["account"], "password": PASSWORD, "code": totp(invited["key"], 1)}


stranger = Client(headers=BROWSER)


def admin_of(party):
    return Client(mesh.token("hq", "admin" if party == "hq" else f"admin@{party}"))


def operation(action, /, **arguments):
    contract, action = action.split(".")
    return {"contract": contract, "action": action, "arguments": arguments}


def store(owner, id, note):
    return operation("shop.store", table="orders", row={"owner": owner, "id": id, "note": note})


def soap(name, content):
    return (
        f'<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Body><{name} xmlns="urn:tallymesh:shop">{content}</{name}>'
        "</s:Body></s:Envelope>"
    )


def soap_store(owner, id):
    return soap("Store_orders", f"<row><owner>{owner}</owner><id>{id}</id><note>by SOAP</note></row>")


def message(sender, owner, id):
    return f"<Order><Kind>order</Kind><Sender>{sender}</Sender><Owner>{owner}</Owner><Number>{id}</Number><Note>by XML</Note></Order>"


def set_parties(*entries):
    """Without the vote of hq, which may be down."""
    for node in ("coop", "platform", "service"):
        height = Client(mesh.token(node), node=node).perform("mesh.set_parties", parties=list(entries))["height"]
    return height


def wait_for_height(height, node="hq"):
    wait_for(lambda: mesh.get("/v1/status", node).get("height", 0) >= height)


class Victim:
    """A party with something of each kind. What others must not see has the word `hidden`."""

    def __init__(self, party):
        self.party, self.admin = party, admin_of(party)
        self.erp = self.admin.issue("erp")
        self.session = self.erp.log_in() if party == "hq" else self.admin.enrol("erp")[0]
        self.receipt = self.admin.perform("shop.store", table="orders", row={"owner": party, "id": "A", "note": "hidden note"})
        self.admin.perform("shop.store", table="orders", row={"owner": party, "id": "hidden-key", "note": "hidden note"})
        self.admin.perform("shop.distribute", table="orders", key=[party, "hidden-key"], to={"party": party})
        self.webhook = self.admin.ask("POST", "/v1/webhooks?url=http://127.0.0.2:1/hidden&kinds=contract")["id"]
        for name, table in (("nightly", "shop.cards"), ("hidden-name", "shop.orders")):  # all readers of a table see its copies
            self.admin.ask("POST", f"/v1/syncs/{name}", SYNC)
            self.admin.ask("POST", f"/v1/comparisons/{name}", {**COMPARISON, "table": table})
        self.admin.perform(
            "reconciliation.open", subject="shop.cards", height=self.receipt["height"], cause="hidden cause", rows=1, keys="C", to="coop"
        )
        self.discrepancy = self.admin.get("/v1/discrepancies")["discrepancies"][0]["id"]

    def state(self):
        get = self.admin.get
        without = lambda entries, *names: [{key: entry[key] for key in entry if key not in names} for entry in entries]
        return {
            "rows": get(f"/v1/tables/shop.orders/rows?owner={self.party}")["rows"],
            "accounts": get("/v1/accounts"),
            "parties": get("/v1/parties"),
            "votes": get("/v1/tables/mesh.node_votes/rows")["rows"],
            "checkpoints": len(get("/v1/tables/mesh.checkpoints/rows")["rows"]),
            "deliveries": without(get("/v1/deliveries")["deliveries"], "state"),
            "discrepancies": get("/v1/discrepancies"),
            "webhooks": without(get("/v1/webhooks"), "after"),
            "syncs": [(sync["name"], sync["account"], sync["decisions"]) for sync in get("/v1/syncs")],
            "credentials": without(get("/v1/credentials"), "last_used_ms"),
            "logins": [client.get("/v1/session")["account"] for client in (self.erp, self.session)],
        }


# Routes that show only what all accounts of the mesh may know, or that concern only the caller itself. Their responses are searched, too.
HARMLESS = {
    "isAlive": "/livez",
    "isReady": "/readyz",
    "getMetrics": "/metrics",
    "getWsdl": "/soap/shop?wsdl",
    **{
        name: f"/v1/{path}"
        for name, path in {
            "getStatus": "status",
            "getUsage": "usage",
            "listTables": "tables",
            "listBlocks": "blocks?from=1&limit=100",
            "getBlock": "blocks/1",
            "listEpochs": "epochs",
            "listContracts": "contracts",
            "getContract": "contracts/shop",
            "getSession": "session",
            "listParties": "parties",
            "getLinks": "mesh/links",
            "getLoad": "mesh/load",
            "getJobs": "jobs",
            "getMesh": "mesh",
            "listNodes": "nodes",
            "listCopies": "copies",
            "getEncryption": "encryption",
            "getDigests": "digest",
        }.items()
    },
}
NOT_SENT = {
    "getDescription",  # the test reads it
    "logIn",
    "logOut",
    "createLogInLink",
    "noteActivity",  # they take no name, so they reach only the caller's own sessions
    "beginOidcLogin",
    "logInWithOidc",
    "openInvitation",
    "acceptInvitation",
    "logInWithPassword",
}  # they ignore who sends them
HIDDEN = f"hidden[- ](note|key|name|cause|card)|/hidden|{b'hidden'.hex()}"
DENIED, FILTERED, REFUSED = {403, 404}, {200}, "refused"


def snapshot_of_order(party):
    key = f"{party}\0A\0".encode()  # see "Key encoding" in contracts/internals.md
    return f"/v1/tables/shop.orders/snapshot?keys={key.hex()}"


def attacks_on(victim):
    """By route: its requests, each with what it must get. A FILTERED response may not have the word `hidden`, or a secret of the victim."""
    party, receipt, hook = victim.party, victim.receipt, f"/v1/webhooks/{victim.webhook}"
    table, card = "/v1/tables/shop.orders", "/v1/tables/shop.cards/rows/C"
    row, done = f"{table}/rows/{party},A", f"/v1/operations/{receipt['id']}"
    author = f"?author=admin@{party}"
    get = lambda expected, *paths: [(expected, "GET", path) for path in paths]
    changes = [
        store(party, "A", "forged"),
        store(party, "B", "forged"),
        operation("shop.delete", table="orders", key=[party, "A"]),
        operation("shop.erase", table="orders", key=[party, "A"], reason="forged"),
        operation("shop.distribute", table="orders", key=[party, "A"], to={"party": "mall"}),
        operation("mesh.change_account", name=f"erp@{party}", active=False),
        operation("mesh.add_account", name=f"thief@{party}", admin=True),
        operation("mesh.set_display_name", name=f"erp@{party}", display_name="forged"),
        operation("mesh.limit_party", name=party, gas_per_second=1),
        operation("mesh.set_parties", parties=[{"name": party, "tier": "level2"}]),
        operation("mesh.move_node", name="hq", address="127.0.0.1:1"),
        operation("mesh.remove_node", name="hq", force=True),
        operation("mesh.set_budget", name="hq", bytes_per_day=1 << 20),
        operation("mesh.checkpoint"),
        operation("mesh.void_token", digest="00" * 32),
        operation("reconciliation.withdraw", id=victim.discrepancy),
    ]
    return {
        "submitOperation": [
            (REFUSED, "POST", "/v1/operations?wait=finalized", changes),
            (REFUSED, "POST", "/v1/operations?dry_run=true", changes[:2]),
            (REFUSED, "POST", "/v1/operations?wait=finalized", [{**changes[0], "author": f"admin@{party}"}]),
        ],
        "importOperations": [(REFUSED, "POST", "/v1/import", changes)],
        "sendSoapMessage": [
            ({403, 500}, "POST", "/soap/shop", soap_store(party, "A")),
            ({200, 403, 500}, "POST", "/soap/shop", soap("Get_orders", f"<owner>{party}</owner><id>A</id>")),
            (FILTERED, "POST", "/soap/shop", soap("List_orders", "")),
        ],
        "getReceipt": get(FILTERED, done + author),
        "traceOperation": get(FILTERED, f"{done}/trace{author}&calls=true"),
        "listBlockOperations": get(FILTERED, f"/v1/blocks/{receipt['height']}/operations"),
        "proveOperation": get(DENIED | FILTERED | {503}, f"{done}/proof{author}"),
        "getErasure": get(DENIED, f"{done}/erasure{author}"),
        "proveOwnOperations": [(DENIED, "POST", "/v1/proofs", {"ids": [receipt["id"]]})],
        "listRows": get(
            FILTERED | DENIED,
            f"{table}/rows?owner={party}",
            *(f"/v1/tables/{each['table']}/rows?limit=1000" for each in victim.admin.get("/v1/tables")),
        ),
        "getRow": get(DENIED, row) + get(FILTERED, card),
        "getRowHistory": get(DENIED, f"{row}/history?calls=true") + get(FILTERED, f"{card}/history?calls=true"),
        "proveRow": get(DENIED, f"{row}/proof"),
        "listChanges": get(FILTERED, f"{table}/changes?calls=true", "/v1/tables/shop.cards/changes?calls=true"),
        "getTableAccess": get(FILTERED, f"{table}/access?account=admin@{party}"),
        "getRowAccess": get(FILTERED, f"{row}/access?account=admin@{party}"),
        "readSnapshot": get(FILTERED, f"{table}/snapshot", "/v1/tables/shop.cards/snapshot", snapshot_of_order(party)),
        "compareTable": [({400, 403}, "POST", f"{table}/comparison", b"")],  # `tally reconcile` below sends a real one
        "reportComparison": [(FILTERED, "POST", f"{table}/comparison/result", {"rows": 0, "differences": 0})],
        "search": get(FILTERED, *(f"/v1/search?q={text}" for text in (party, f"{party},A", "C", "hid", receipt["id"]))),
        "runJob": [(FILTERED | {503}, "POST", "/v1/jobs/sql", b'{"query": "select * from shop.orders"}\n')],
        "listAccounts": get(FILTERED, f"/v1/accounts?party={party}"),
        "renewToken": [(DENIED, "POST", f"/v1/accounts/{name}@{party}/token") for name in ("admin", "erp", "node")],
        "inviteAccount": [(DENIED, "POST", f"/v1/accounts/{name}@{party}/invitation") for name in ("admin", "erp")],
        "resetLogin": [(DENIED, "DELETE", f"/v1/accounts/erp@{party}/login")],
        "listCredentials": get(FILTERED, "/v1/credentials"),
        "listDiscrepancies": get(FILTERED, "/v1/discrepancies"),
        "getDiscrepancy": get(DENIED, f"/v1/discrepancies/{victim.discrepancy}"),
        "recordComparison": [(FILTERED, "POST", "/v1/comparisons/nightly", {**COMPARISON, "result": "failed"})],
        "removeComparison": [(FILTERED, "DELETE", "/v1/comparisons/nightly")],
        "searchAuditLog": get(FILTERED, "/v1/audit/entries?limit=1000", "/v1/audit/entries?account=admin")
        + get(DENIED, f"/v1/audit/entries?account=admin@{party}"),
        "verifyAuditLog": get(DENIED, "/v1/audit/verification"),
        "listAuditFiles": get(DENIED, "/v1/audit/files"),
        "readAuditFile": get({403}, "/v1/audit/files/" + admin_of("hq").get("/v1/audit/files")["files"][0]["name"]),
        "planSharing": get(DENIED, "/v1/encryption/readers/coop?all=true"),
        "shareKeys": [(DENIED, "POST", "/v1/encryption/readers/coop?all=true")],
        "discloseValue": get(DENIED, f"{card}/disclosure?field=card"),
        "checkDisclosure": [
            (
                DENIED | {422},
                "POST",
                "/v1/encryption/disclosure",
                {
                    "chain": victim.admin.get("/v1/session")["chain"],
                    "table": "shop.cards",
                    "key": ["C"],
                    "field": "card",
                    "height": receipt["height"],
                    "value_key": "00" * 32,
                },
            )
        ],
        "listDeliveries": get(FILTERED, "/v1/deliveries?after=0"),
        "acknowledgeDeliveries": [
            (FILTERED, "POST", "/v1/deliveries/ack", {"first": 1, "last": 100}),
            ({422}, "POST", "/v1/deliveries/ack", {"first": 1, "last": 100, "party": party}),
        ],
        "getLateness": get(FILTERED | DENIED, f"/v1/lateness?party={party}"),
        "listRowDeliveries": get(DENIED, f"{row}/deliveries"),
        "streamEvents": get(FILTERED, "/v1/events?after=0-0"),
        "listEvents": get(FILTERED, "/v1/events/page?after=0-0"),
        "listWebhooks": get(FILTERED, "/v1/webhooks"),
        "addWebhook": [({403}, "POST", "/v1/webhooks?url=http://127.0.0.1:1/")],  # open only to hq's own webhooks
        "removeWebhook": [(DENIED, "DELETE", hook)],
        "replayWebhook": [(DENIED, "POST", f"{hook}/replay?from=1-1")],
        "rotateWebhookKey": [(DENIED, "POST", f"{hook}/rotation")],
        "testWebhook": [(DENIED, "POST", f"{hook}/test")],
        "listSyncs": get(FILTERED, "/v1/syncs"),
        "reportSync": [(FILTERED, "POST", "/v1/syncs/nightly", {**SYNC, "entries": []})],
        "removeSync": [(FILTERED, "DELETE", "/v1/syncs/nightly")],
        "decideSyncEntry": [
            (
                DENIED,
                "POST",
                "/v1/syncs/nightly/decisions",
                {"account": f"admin@{party}", "number": 1, "version": "v1", "action": "discard"},
            )
        ],
        "getWhy": get(DENIED, "/v1/why"),
        **{name: get(FILTERED, path) for name, path in HARMLESS.items()},
    }


class Isolation(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        admin_of("hq").perform("shop.store", table="cards", row={"id": "C", "card": "hidden card"})
        cls.victims = host, neighbour = Victim("hq"), Victim("bank")
        for client in (host.admin, neighbour.admin, admin_of("mall")):
            client.get("/v1/tables/shop.cards/rows")  # for the audit log

    def attack(self, client, victim, is_session=False):
        for route, requests in attacks_on(victim).items():
            for expected, *request in requests:
                with self.subTest(route=route, victim=victim.party, path=request[1], is_session=is_session):
                    status, text = client.send(*request)
                    self.assertNotRegex(text, HIDDEN)
                    if victim.webhook not in request[1] and route != "searchAuditLog":
                        self.assertNotIn(victim.webhook, text)
                    if route in ("listCredentials", "searchAuditLog", "listSyncs", "listWebhooks"):
                        self.assertNotIn(f'@{victim.party}"', text)
                    if expected is REFUSED:
                        self.assertNotRegex(text, r'"ok":(true|[1-9])|"effect":"(new|changed|unchanged)"')
                    if not (is_session and status in (401, 403)):
                        self.assertIn(status, {200} if expected is REFUSED else expected, text)

    def test_every_route_is_tried(self):
        routes = {route["operationId"] for methods in mesh.get("/v1/openapi.json")["paths"].values() for route in methods.values()}
        self.assertEqual(routes - NOT_SENT, set(attacks_on(self.victims[0])), "say in attacks_on what a hosted party gets from this route")

    def test_the_same_reads_show_the_owner_what_is_hidden(self):
        host = self.victims[0]
        showing = {
            route
            for route, requests in attacks_on(host).items()
            for _, *request in requests
            if (request[0] == "GET" or route == "sendSoapMessage" and "Store" not in request[2])
            and re.search(HIDDEN, host.admin.send(*request)[1])
        }
        self.assertLessEqual(
            set(
                "sendSoapMessage traceOperation listRows getRow getRowHistory listChanges readSnapshot search listDiscrepancies getDiscrepancy "
                "discloseValue listDeliveries streamEvents listEvents listWebhooks listSyncs getMetrics".split()
            ),
            showing,
        )
        self.assertRegex(host.admin.send("GET", snapshot_of_order(host.party))[1], HIDDEN)

    def test_a_hosted_party_gets_nothing_of_its_host_or_its_neighbour(self):
        mall = admin_of("mall")
        erp, session = mall.issue("erp"), mall.log_in()
        for victim in self.victims:
            before = victim.state()
            self.assertTrue(all(before[kind] for kind in ("rows", "deliveries", "webhooks", "syncs", "credentials")), before)
            self.attack(mall, victim)
            self.attack(session, victim, is_session=True)
            self.assertIn("<Code>refused<", erp.send("POST", "/messages", message("mall", victim.party, "A"))[1])
            self.assertEqual(victim.state(), before)
        (own := mesh.directory / "own.csv").write_text("owner,id,note\nmall,none,none\n")
        compared = subprocess.run(
            [mesh.programs / "tally", "reconcile", "shop.orders", own, "--as", "admin@mall"],
            env={"TALLYMESH_MESH": mesh.directory},
            capture_output=True,
            text=True,
        )
        self.assertIn("mall,none", compared.stdout, compared.stderr)
        self.assertNotIn("hidden", compared.stdout)

    def test_an_account_does_not_pass_for_the_sender_of_xml_with_its_name(self):
        self.assertIn("<Code>bad_head<", self.victims[1].erp.send("POST", "/messages", message("hq", "bank", "X"))[1])

    def test_the_host_issues_only_the_token_of_admin(self):
        host, bank = self.victims
        before = bank.state()
        attacks = attacks_on(bank)
        for route in "inviteAccount resetLogin removeWebhook replayWebhook rotateWebhookKey testWebhook decideSyncEntry".split():
            for _, *request in attacks[route]:
                self.assertIn(host.admin.send(*request)[0], DENIED | {409}, request)
        self.assertEqual(host.admin.send("POST", "/v1/accounts/erp@bank/token")[0], 403)
        host.admin.ask("DELETE", "/v1/comparisons/nightly")
        for path in ("/v1/webhooks", "/v1/syncs", "/v1/discrepancies", "/metrics"):
            self.assertNotIn('admin@bank"', host.admin.send("GET", path)[1], path)
        self.assertEqual(
            {each["account"] for each in host.admin.get("/v1/credentials") if each["account"].endswith("@bank")}, {"admin@bank"}
        )
        self.assertEqual(bank.state(), before)

    def test_auditors_of_a_hosted_party_see_its_own_activity(self):
        parties_seen_by = lambda account: {
            total["account"].split("@")[1] for total in json.loads(mesh.tally("audit", "activity", "--as", account, "-o", "json"))
        }
        wait_for(lambda: parties_seen_by("admin") >= {"hq", "bank", "mall"})
        self.assertEqual(parties_seen_by("admin@mall"), {"mall"})
        mall = admin_of("mall")
        self.assertEqual({entry["row"]["party"] for entry in mall.get("/v1/tables/audit.activity/rows")["rows"]}, {"mall"})
        self.assertEqual({entry["account"].split("@")[1] for entry in mall.get("/v1/audit/entries")["entries"]}, {"mall"})
        mesh.tally("audit", "verify")


class Service(unittest.TestCase):
    def test_a_token_is_enough_for_rest_soap_xml_and_deliveries(self):
        erp = admin_of("mall").issue("erp")
        session = erp.get("/v1/session")
        self.assertEqual([session[name] for name in ("account", "standing", "host", "must_sign")], ["erp@mall", "hosted", "hq", False])
        erp.perform("shop.store", table="orders", row={"owner": "mall", "id": "R", "note": "by REST"})
        self.assertEqual(erp.send("POST", "/soap/shop", soap_store("mall", "S"))[0], 200)
        wait_for(lambda: "<Code>done<" in erp.send("POST", "/messages", message("mall", "mall", "X"))[1])
        changes = erp.get("/v1/tables/shop.orders/changes")["changes"]
        self.assertEqual(
            {(change["after"]["note"], change["author"]) for change in changes},
            {(f"by {way}", "erp@mall") for way in ("REST", "SOAP", "XML")},
        )
        erp.perform("shop.distribute", table="orders", key=["mall", "R"], to={"party": "mall"})
        (delivery,) = erp.get("/v1/deliveries")["deliveries"]
        self.assertEqual(erp.get("/v1/lateness?party=mall")["parties"][0]["open"], 1)
        self.assertTrue(erp.ask("POST", "/v1/deliveries/ack", {"numbers": [delivery["number"]]})["ok"])
        self.assertEqual(erp.get("/v1/deliveries")["deliveries"], [])

    def test_only_hosted_parties_have_passwords_beside_the_provider(self):
        self.assertEqual(admin_of("hq").send("POST", "/v1/accounts/erp/invitation")[0], 409)
        login = admin_of("mall").enrol("erp")[1]
        self.assertEqual(stranger.send("POST", "/v1/login/password", {**login(), "account": "erp"})[0], 409)
        self.assertEqual(stranger.log_in("/v1/login/password", login()).get("/v1/session")["account"], "erp@mall")

    def test_more_accounts_give_a_party_no_more_webhooks_or_streams(self):
        mall = admin_of("mall")
        mall.perform("mesh.add_account", name="second", admin=True)
        second, target = mall.issue("second"), "/v1/webhooks?url=http://127.0.0.2:1/&kinds=contract"
        for _ in range(4):
            self.addCleanup(mall.ask, "DELETE", "/v1/webhooks/" + mall.ask("POST", target)["id"])
        self.assertEqual(second.send("POST", target)[0], 409)
        open_stream = lambda client: self.enterContext(mesh.request("GET", "/v1/events", client.headers)).status
        wait_for(lambda: open_stream(mall) != 200)
        self.assertIn(open_stream(second), (429, 503))
        self.assertEqual(open_stream(admin_of("hq")), 200)

    def test_a_party_with_a_key_is_told_to_sign(self):
        key = mesh.directory / "vault.key"
        mesh.tally("account", "key", key)
        entry = {"name": "vault", "tier": "level3", "host": "hq", "key": Path(f"{key}.pub").read_text().split()[-1]}
        wait_for_height(Client(mesh.token("coop"), node="coop").perform("mesh.set_parties", parties=[entry])["height"])
        (change,) = mesh.get("/v1/parties")["changes"]
        self.assertEqual((change["parties"], change["votes"]), ([entry], ["coop"]))
        wait_for_height(set_parties(*change["parties"]))
        listed = mesh.get("/v1/parties")
        self.assertEqual((listed["changes"], listed["parties"][-1]["state"], listed["parties"][-1]["key"]), ([], "active", entry["key"]))
        self.assertEqual([node["node"] for node in mesh.get("/v1/nodes")["nodes"]], ["hq", "coop", "platform", "service"])
        token = admin_of("hq").ask("POST", "/v1/accounts/admin@vault/token")["token"]
        vault = Client(token)
        self.assertTrue(vault.get("/v1/session")["must_sign"])
        vault.perform("shop.store", table="orders", row={"owner": "vault", "id": "A", "note": "unsigned"})
        for request in (
            operation("mesh.add_account", name="thief"),
            operation("shop.pay"),
            {"steps": [store("vault", "B", "unsigned"), operation("shop.pay")]},
        ):
            text = vault.send("POST", "/v1/operations?wait=finalized", request)[1]
            self.assertTrue("unsigned_operation" in text and "--sign-with" in text, text)
        (mesh.directory / "hq/admin@vault.token").write_text(token)
        (mesh.directory / "hq/admin@vault.token").chmod(0o600)
        mesh.tally("account", "add", "erp", "--as", "admin@vault", "--sign-with", key)

    def test_a_party_that_returns_finds_no_credentials_even_if_its_host_was_down(self):
        nomad = admin_of("nomad")
        nomad.perform("mesh.add_account", name="erp")
        erp, login = nomad.issue("erp"), nomad.enrol("erp")[1]
        nomad.ask("POST", "/v1/webhooks?url=http://127.0.0.2:1/&kinds=contract")
        mesh.tally("down", "--node", "hq")
        for host in ("coop", "hq"):
            height = set_parties({"name": "nomad", "host": host})
        mesh.tally("up", "--timeout", "120")
        wait_for_height(height)
        for client in (nomad, erp):
            self.assertIn(client.send("GET", "/v1/session")[0], (401, 403))
        self.assertEqual(stranger.send("POST", "/v1/login/password", login())[0], 401)
        for name in ("tokens", "passwords"):
            wait_for(lambda: not re.search(r"\w@nomad", (mesh.directory / "hq" / name).read_text()))
        nomad = admin_of("hq").issue("admin@nomad")
        self.assertEqual(nomad.get("/v1/webhooks"), [])
        session = nomad.enrol("erp")[0]
        wait_for_height(set_parties({"name": "nomad", "leave": True}))
        for client in (nomad, session):
            self.assertIn(client.send("GET", "/v1/session")[0], (401, 403))
        self.assertEqual({party["party"] for party in mesh.get("/v1/parties")["parties"] if party["state"] == "left"}, {"nomad"})


if __name__ == "__main__":
    run_tests()
