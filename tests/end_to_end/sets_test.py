#!/usr/bin/python3
"""Sets of rows at real nodes: through the REST interface, and as `tally store` sends them."""
import base64
import json
import subprocess
import sys
import tempfile
import unittest
import uuid
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.append(str(HERE.parent / "console"))
from mesh import Mesh, run_tests, wait_for


def setUpModule():
    global mesh, scratch
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    mesh = Mesh(options.programs, scratch / "mesh")
    mesh.tally("init", mesh.directory, "--nodes", "hq:level1,coop:level2,platform:level3,service:service", "--contract", HERE / "sets.lua")
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")


def tearDownModule():
    mesh.tally("compare")


def submit(action, id=None, path="/v1/operations?wait=finalized", form="json", **arguments):
    operation = {"id": id, "contract": "shop", "action": action, "arguments": {"table": "items", **arguments}}
    return json.load(mesh.request("POST", path, {**mesh.bearer(), "Content-Type": f"application/{form}"}, json.dumps(operation)))


def store(fields, *rows, **more):
    return submit("store", fields=fields.split(), rows=rows, **more)


def amounts(*keys):
    return [mesh.get(f"/v1/tables/shop.items/rows/{key}").get("row", {}).get("amount") for key in keys]


def refusals(receipt):
    return {int(row): f"{group['result']} {group['detail']}" for group in receipt["returned"]["refused"] for row in group["rows"]}


def is_on_disk(text):
    return subprocess.run(["grep", "-rsqF", text, mesh.directory / "coop"]).returncode != 1  # 2: a file is being replaced


def store_file(lines, *words):
    command = [mesh.programs / "tally", "store", "-", "--format", "csv", "--mesh", mesh.directory, "--window", "1", "-o", "json", *words]
    return json.loads(subprocess.run(command, input="\n".join(lines), stdout=subprocess.PIPE, text=True).stdout)


def operation_of(table, key):
    return mesh.get(f"/v1/tables/shop.{table}/rows/{key}/history")["changes"][0]["operation"]


class Sets(unittest.TestCase):
    def test_an_atomic_set_stores_all_rows_or_none(self):
        receipt = store("id parent amount", ["a1", None, 1], ["a2", "missing", 2])
        self.assertEqual([receipt[x] for x in ("ok", "result", "step")], [False, "missing_reference", 2])
        self.assertRegex(store("id amount", ["a1", 1], ["a2", "many"])["detail"], "^row 2: .*amount")
        self.assertEqual(amounts("a1", "a2"), [None, None])
        self.assertTrue(store("id parent amount", ["a1", "a2", 1], ["a2", None, 2])["ok"])
        self.assertEqual(amounts("a1", "a2"), ["1", "2"])
        self.assertEqual(store("id amount", ["a1", 1], ["a2", 2])["result"], "no_change")

    def test_another_set_names_each_refused_row_and_is_executed_once(self):
        rows, id = (["b1", "b1", 1], ["b2", "missing", 2], ["b3", None, -3], ["b4"], ["b5", "b1", 5]), str(uuid.uuid4())
        receipt = store("id parent amount", *rows, atomic=False, id=id)
        self.assertEqual(refusals(receipt), {2: "missing_reference parent", 3: "out_of_range amount", 4: "malformed_arguments items"})
        self.assertEqual([receipt["ok"], receipt["result"]], [False, "rows_refused"])
        self.assertEqual(amounts("b1", "b2", "b3", "b5"), ["1", None, None, "5"])
        self.assertEqual(store("id parent amount", *rows, atomic=False, id=id), receipt)
        self.assertEqual(mesh.get(f"/v1/operations/{id}"), receipt)
        imported = store("id parent amount", *rows, atomic=False, path="/v1/import", form="x-ndjson")
        self.assertEqual([imported["ok"], imported["refusals"][0]["code"]], [0, "rows_refused"])

    def test_each_row_has_its_condition(self):
        store("id amount", ["c1", 1], ["c2", 2], ["c3", 3])
        self.assertEqual(store("id amount", ["c0", 0], ["c1", 0], expect="absent")["step"], 2)
        receipt = submit("delete", keys=[["c1"], ["c2"], ["c3"], ["c4"]], expect=[{"amount": 1}, {"amount": 1}, None, None], atomic=False)
        self.assertEqual(refusals(receipt), {2: "conflict amount", 4: "not_found items"})
        self.assertEqual(amounts("c0", "c1", "c2", "c3"), [None, None, "2", None])

    def test_each_row_has_its_rights_and_is_encrypted(self):
        receipt = store("phone id company", ["Kd7Wq2Zx", "d1", 11], ["Kd7Wq2Zx", "d2", 37], table="customers", atomic=False)
        self.assertRegex(receipt["detail"], "^row 2: .* may not store")
        self.assertTrue(store("phone id company", ["Kd7Wq2Zx", "d1", 11], table="customers")["ok"])
        self.assertTrue(store("phone id company", ["Kd7Wq2Zx-2", "d1", 11], table="customers", expect=[{"phone": "Kd7Wq2Zx"}])["ok"])
        self.assertEqual(mesh.get("/v1/tables/shop.customers/rows/11,d1")["row"]["phone"], "Kd7Wq2Zx-2")
        mesh.tally("compare")
        wait_for(lambda: not is_on_disk("Kd7Wq2Zx"))

    def test_erasing_a_row_reaches_all_its_sets_and_leaves_the_proofs_of_others(self):
        marks = "Qx7Kp2Vw9Zr4", "Hm3Tn8Yb5Lc1", "Jd6Fg0Su4We8"
        store("id amount note", ["e1", 1, marks[0]], ["e2", 2, "proven"], ["e3", 3, "neighbour"])
        store("id amount note", ["e4", 4, None], ["e1", 1, marks[1]], expect="absent", atomic=False)
        wait_for(lambda: all(map(is_on_disk, marks[:2])))
        mesh.tally("erase", "shop.items", "e1", "--reason", "asked")
        self.assertEqual(
            store("id amount note", ["e4", 5, None], ["e1", 1, marks[2]], expect="present", atomic=False)["result"], "wrong_state"
        )
        mesh.tally("compare")
        wait_for(lambda: not any(map(is_on_disk, marks)))
        self.assertEqual(amounts("e1", "e2", "e4"), [None, "2", "4"])
        mesh.tally("proof", "row", "shop.items", "e2", "--to", scratch / "proof")
        self.assertIn("proven", mesh.tally("verify", scratch / "proof", "--genesis", mesh.directory / "genesis.toml"))
        self.assertNotIn(b"neighbour", base64.b64decode((scratch / "proof").read_text().split("\nextra ")[1].split()[0]))

    def test_a_long_file_goes_in_sets_and_each_refused_line_is_explained(self):
        lines = ["id,amount,parent,note", *(f'f{i},{i},,"a, ""b"": \\"' for i in range(2, 2502))]
        lines[1499], lines[2199] = "f1500,1,missing,", "f2200,-1,,"
        done = store_file(lines, "--table", "shop.items", "--node", "hq")
        self.assertEqual([done[x] for x in ("stored", "unchanged", "refused")], [2498, 0, 2])
        self.assertRegex(json.dumps(done), "1500.*does not exist.*2200")
        self.assertEqual(operation_of("items", "f1499"), operation_of("items", "f1501"))
        self.assertEqual(mesh.get("/v1/tables/shop.items/rows/f1501")["row"], {"id": "f1501", "amount": "1501", "note": 'a, "b": \\'})
        stream = mesh.request("GET", "/v1/events?after=0-0&table=shop.items&record=f1501", mesh.bearer())
        self.assertIn(b'"independent":true', next(line for line in stream if b"f1501" in line))
        stream.close()
        self.assertEqual(store_file(lines, "--table", "shop.items", "--node", "hq")["unchanged"], 2498)

    def test_an_account_can_sign_sets_with_encrypted_values(self):
        mesh.tally("account", "key", scratch / "signer.key")
        mesh.tally("account", "add", "signer", "--scope", mesh.ALL_SCOPES, "--key", scratch / "signer.key.pub", "--save")
        lines = ["phone,id,company", *(f"138{i},g{i},11" for i in range(1010))]
        done = store_file(lines, "--table", "shop.customers", "--node", "hq", "--as", "signer", "--sign-with", scratch / "signer.key")
        self.assertEqual(done["stored"], 1010)
        self.assertEqual(operation_of("customers", "11,g1008"), operation_of("customers", "11,g1009"))
        self.assertEqual(mesh.get("/v1/tables/shop.customers/rows/11,g1009")["row"]["phone"], "1381009")


if __name__ == "__main__":
    run_tests()
