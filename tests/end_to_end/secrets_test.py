#!/usr/bin/python3
"""What parties keep from each other at real nodes: their books, encrypted values, and rows that must be erased."""
import base64
import json
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.append(str(HERE.parent / "console"))
from mesh import Mesh, run_tests, wait_for

NODES = {"hq": "level1", "coop": "level2", "platform": "level3", "service": "service", "spare": "level3"}
HOSTED = {
    "mall": "level2@service",
    "shop": "level3@service",
    "mover": "level3@service",
    "visitor": "level3@service",
    "archive": "level3@service",
    "runner": "level3@service",
    "leaver": "level3@service",
    "orphan": "level3@spare",
}


class Party:
    """Acts as the administrator of a party."""

    def __init__(self, name):
        self.name, self.node = name, HOSTED[name].split("@")[1] if name in HOSTED else name
        self.token = mesh.token(self.node, f"admin@{name}" if name in HOSTED else "admin")

    def text(self, path, body=None):
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        return (
            mesh.request("GET" if body is None else "POST", path, headers, body and json.dumps(body), self.node)
            .read()
            .decode(errors="replace")
        )

    def ask(self, path, body=None):
        return json.loads(self.text(path, body))

    def rows(self, table):
        return [entry["row"] for entry in self.ask(f"/v1/tables/{table}/rows?consistency=latest&limit=1000")["rows"]]

    def send(self, name, /, **arguments):
        contract, action = name.split(".")
        return self.ask("/v1/operations?wait=finalized", {"contract": contract, "action": action, "arguments": arguments})

    def call(self, name, /, **arguments):
        receipt = self.send(name, **arguments)
        assert receipt.get("result") == "done", receipt
        catch_up()
        return receipt

    def tally(self, *words):
        return subprocess.run(
            [mesh.programs / "tally", *words, "--url", f"http://{mesh.address(self.node)}", "--token", self.token],
            env={"TALLYMESH_MESH": mesh.directory},
            capture_output=True,
            text=True,
        )


def catch_up():
    for node in voters:
        mesh.get("/v1/tables/mesh.parties/rows?consistency=latest", node)


def change(party, **entry):
    """The voters change one party. After a move, its new host issues a token."""
    for node in voters[: len(voters) - (len(voters) - 1) // 3]:
        parties[node].call("mesh.set_parties", parties=[{"name": party.name, **entry}])
    if "host" in entry:
        party.node = entry["host"]
        party.token = parties[party.node].ask(f"/v1/accounts/admin@{party.name}/token", {})["token"]


def setUpModule():
    global mesh, voters, parties
    mesh = Mesh(options.programs, Path(unittest.enterModuleContext(tempfile.TemporaryDirectory())) / "mesh")
    mesh.tally(
        "init",
        mesh.directory,
        "--nodes",
        ",".join(map(":".join, NODES.items())),
        "--contract",
        HERE / "secrets.lua",
        *(word for each in HOSTED.items() for word in ("--party", ":".join(each))),
    )
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")
    voters, parties = list(NODES), {name: Party(name) for name in (*NODES, *HOSTED)}
    globals().update(parties)
    wait_for(lambda: len(hq.rows("encryption.readers")) == len(NODES))


class Books(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        hq.call("settlement.define_currency", currency="CNY", decimals=2, limit="100000")
        hq.call("settlement.open_period", period="p")
        # shop makes an entry between two others, and has one of its own.
        cls.charge = shop.call("desk.charge", **{"from": "mall", "to": "coop", "amount": "7777.77", "reference": "rent"})["id"]
        shop.call("settlement.transfer", to="platform", amount="12")
        hq.call("settlement.close_period", period="p")

    def ways_that_show_the_amount(self, reader):
        keys = {
            "accounts": "CNY,mall",
            "entries": "CNY,mall,1",
            "statements": "p,CNY,coop,mall",
            "positions": "p,CNY,mall",
            "payments": "p,CNY,mall,coop",
        }
        paths = [
            f"/v1/tables/settlement.{table}/{rest}"
            for table, key in keys.items()
            for rest in ("rows", "changes", f"rows/{key}", f"rows/{key}/history", f"rows/{key}/proof")
        ]
        paths += [
            f"/v1/operations/{self.charge}/trace?author=admin@shop",
            "/v1/events/page?after=0-0&contract=settlement",
            "/v1/search?q=CNY,mall",
            "/v1/tables/settlement.entries/rows?period=p&currency=CNY&payer=mall&payee=coop",
        ]
        # A proof has the amount in binary.
        shown = {path: '"proof"' in answer or "7777.77" in answer for path in paths for answer in [reader.text(path)]}
        for words in (("export", "settlement.entries"), ("sql", "select amount from settlement.entries")):
            shown[words] = "777.77" in reader.tally(*words).stdout
        return shown

    def test_only_payer_payee_and_level_1_read_an_entry(self):
        def closed_to(reader):
            return [way for way, shows in self.ways_that_show_the_amount(reader).items() if not shows]

        wait_for(lambda: closed_to(mall) == [], lambda: closed_to(mall))
        # A proof would show which row an entry settles, and this is hidden from third parties.
        wait_for(lambda: closed_to(hq) == ["/v1/tables/settlement.entries/rows/CNY,mall,1/proof"], lambda: closed_to(hq))
        self.assertEqual([row["reference"] for row in coop.rows("settlement.entries")], ["rent"])
        for reader in (shop, service, platform):  # its creator, the payer's host, a stranger
            self.assertEqual([way for way, shows in self.ways_that_show_the_amount(reader).items() if shows], [], reader.name)

    def test_the_proof_of_an_operation_has_no_foreign_entry(self):
        def has_entry(reader):
            proof = wait_for(lambda: reader.ask(f"/v1/operations/{self.charge}/proof?author=admin@shop").get("proof"))
            return b"settlement.entries" in base64.b64decode(re.search("^extra (.*)", proof, re.M)[1])

        self.assertEqual([has_entry(reader) for reader in (mall, shop, service)], [True, False, False])

    def test_a_contract_reads_no_balance_for_its_caller(self):
        self.assertEqual(hq.send("desk.peek", party="mall")["result"], "forbidden")

    def test_tools_say_that_they_see_a_part(self):
        for words in (("balances",), ("netting", "p"), ("statements", "p")):
            own, whole = shop.tally("settle", *words), hq.tally("settle", *words)
            self.assertEqual(
                ("only what concerns shop" in own.stderr, "12.00" in own.stdout, "mall" in own.stdout), (True, True, False), own
            )
            self.assertEqual((whole.stderr, "mall" in whole.stdout), ("", True))
        foreign = shop.tally("settle", "statement", "p", "mall", "coop")
        self.assertIn("shop reads only its own statements", foreign.stderr)
        self.assertNotEqual(foreign.returncode, 0)
        self.assertIn("rent", mall.tally("settle", "statement", "p", "mall", "coop").stdout)
        for reader, is_checked in ((coop, False), (hq, True)):
            answer = json.loads(reader.tally("compare", "-o", "json").stdout)
            self.assertEqual((answer["verdict"], answer["balances_checked"]), ("identical", is_checked))

    def test_a_rule_adds_readers(self):
        def sees(reader):
            access = hq.ask(f"/v1/tables/settlement.accounts/rows/CNY,mall/access?account=admin@{reader.name}")
            return [len(reader.rows("settlement.accounts")), access["rights"][0]["given"]]

        hq.call("settlement.set_rule", rule="books", may="service")
        self.assertEqual([sees(service), sees(shop), sees(mall), sees(hq)], [[4, True], [1, False], [1, True], [4, True]])
        hq.call("settlement.set_rule", rule="books", may="level1")
        self.assertEqual(sees(service), [0, False])


class Encryption(unittest.TestCase):
    def store(self, author, party, row_id, **values):
        return author.call("desk.store", table="cards", row={"party": party, "id": row_id, **values})

    def read(self, reader, party, row_id, field):
        shown = reader.ask(f"/v1/tables/desk.cards/rows/{party},{row_id}")["row"][field]
        return shown["encrypted"] if isinstance(shown, dict) else shown

    def share(self, node, reader):
        done = node.tally("encryption", "share", reader.name, "--yes")
        catch_up()
        self.assertIn("Shared data keys", done.stdout, done)

    def test_a_host_and_its_parties_decrypt_only_their_own(self):
        trio = (mall, shop, service)
        for owner in trio:
            self.store(owner, owner.name, "a", own="secret")
        for owner in trio:
            self.assertEqual(
                [self.read(reader, owner.name, "a", "own") for reader in trio],
                ["secret" if reader is owner else "not_a_reader" for reader in trio],
            )
        again = {"table": "cards", "row": {"party": "mall", "id": "a", "own": "secret"}}
        self.assertEqual([author.send("desk.store", **again)["result"] for author in (mall, shop)], ["no_change", "done"])

    def test_a_new_reader_needs_a_wrap_of_its_own(self):
        self.store(hq, "hq", "early", shared="early")
        self.assertEqual(self.read(mall, "hq", "early", "shared"), "early")  # the node has the key in memory now
        change(visitor, tier="level2")
        self.assertEqual(self.read(visitor, "hq", "early", "shared"), "no_key")
        row = next(row for row in hq.rows("encryption.keys") if (row["reader"], row["field"]) == ("mall", "shared"))
        platform.call(
            "encryption.share",
            **{name: row[name] for name in ("id", "table", "field", "scope")},
            wraps=[{"reader": "visitor", "reader_key": row["reader_key"], "wrap": row["wrap"]}],
        )
        self.assertEqual(self.read(visitor, "hq", "early", "shared"), "no_key")
        self.assertIn("Shared", service.tally("encryption", "share", "visitor", "--all", "--yes").stdout)
        self.assertEqual(self.read(visitor, "hq", "early", "shared"), "early")

        # hq has written nothing meanwhile, and has the same readers as before. But its key is known.
        change(visitor, tier="level3")
        self.store(hq, "hq", "late", shared="late")
        change(visitor, tier="level2")
        self.assertEqual(self.read(visitor, "hq", "late", "shared"), "no_key")

    def test_the_old_host_shares_the_keys_of_a_party_that_moves(self):
        self.store(hq, "mover", "before", own="before")
        change(mover, host="platform")
        self.store(hq, "mover", "after", own="after")
        self.assertEqual([self.read(mover, "mover", each, "own") for each in ("before", "after")], ["no_key", "after"])
        survey = next(each for each in hq.ask("/v1/encryption")["fields"] if each["field"] == "desk.cards.own")
        self.assertEqual((survey["lost"], [each["node"] for each in survey["nodes"] if each["missing"]]), (0, ["mover"]))
        self.share(service, mover)
        self.assertEqual([self.read(reader, "mover", "before", "own") for reader in (mover, platform)], ["before", "not_a_reader"])


class Erasure(unittest.TestCase):
    def add_copy(self, party):
        party.call("erasure.register_copy", name="db", account="admin", kind="database", contracts="desk")
        party.call("erasure.start_copy", name="db", instance="1", tables="desk.people")

    def erase(self, row_id):
        hq.call("desk.store", table="people", row={"id": row_id})
        self.order = hq.call("desk.erase", table="people", key=[row_id], reason="asked")

    def attesters(self, order=None):
        return {row["by"] for row in hq.rows("erasure.attestations") if row["id"] == (order or self.order)["id"]}

    def assert_attesters(self, expected):
        """A later erasure, which no synchronisation delays, shows that the nodes have come to this one."""
        hq.call("desk.store", table="marks", row={"id": self.order["id"]})
        later = hq.call("desk.erase", table="marks", key=[self.order["id"]], reason="asked")
        wait_for(lambda: self.attesters(later) == set(voters) and self.attesters() >= expected, lambda: self.attesters())
        self.assertEqual(self.attesters(), expected)

    def state(self, order):
        return next(row["state"] for row in hq.rows("erasure.erasures") if row["id"] == order["id"])

    def certificate(self):
        return hq.tally("erase", "--certificate", self.order["id"]).stdout

    def test_a_host_waits_for_its_parties(self):
        self.add_copy(archive)
        self.erase("a")
        self.assert_attesters(set(voters) - {"service"})
        self.assertRegex(self.certificate(), "waiting for .*database archive/db")
        archive.call(
            "erasure.confirm", name="db", instance="1", erasures=[{"id": self.order["id"], "node": "hq", "number": 0, "result": "erased"}]
        )
        self.assert_attesters(set(voters))
        self.assertRegex(self.certificate(), "archive/db +has erased it(.|\n)*\ncomplete")
        archive.call("erasure.end_copy", name="db", state="destroyed")

    def test_a_move_to_a_node_that_has_attested_completes_nothing(self):
        self.add_copy(runner)
        self.erase("b")
        self.assert_attesters(set(voters) - {"service"})
        change(runner, host="platform")
        self.assert_attesters(set(voters) - {"service"})
        self.assertRegex(self.certificate(), "waiting for .*database runner/db")
        platform.call("erasure.end_copy", party="runner", name="db", state="ended")
        self.assert_attesters(set(voters))
        self.assertRegex(self.certificate(), "runner/db +may still have it: admin@platform has ended")

    def test_a_party_that_leaves_is_named_but_not_awaited(self):
        self.add_copy(leaver)
        self.erase("c")
        change(leaver, leave=True)
        self.assert_attesters(set(voters))
        self.assertRegex(self.certificate(), "leaver/db +may still have it: its party has left")

    def test_when_a_party_is_suspended_all_nodes_wait(self):
        self.add_copy(orphan)
        self.erase("earlier")
        self.assert_attesters(set(voters) - {"spare"})
        earlier = self.order
        mesh.tally("node", "remove", "spare", "--force")
        voters.remove("spare")
        self.erase("d")
        self.assert_attesters(set())
        self.assertEqual([self.state(earlier), self.state(self.order)], ["ordered", "ordered"])
        self.assertRegex(self.certificate(), "waiting for .*database orphan/db")
        coop.call("erasure.end_copy", party="orphan", name="db", state="ended")
        self.assert_attesters(set(voters))
        self.assertRegex(self.certificate(), "complete except for former member spare, .*database orphan/db")
        wait_for(lambda: self.state(earlier) == self.state(self.order) == "done", lambda: self.state(earlier))


if __name__ == "__main__":
    run_tests()
