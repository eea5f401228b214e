#!/usr/bin/python3
"""Sends a request to every route of a real node, and checks requests and responses against the node's /v1/openapi.json.
Also looks for each route in the audit log."""
import json
import re
import sys
import tempfile
import unittest
from pathlib import Path

import jsonschema

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.append(str(HERE.parent / "console"))
from mesh import Mesh, run_tests, totp, wait_for

NDJSON = "application/x-ndjson"
ITEM = "/v1/tables/shop.items/rows/A"


def strict(schema):
    """Turns a part of the document into JSON Schema, and forbids the members that it does not describe."""
    if isinstance(schema, list):
        return [strict(element) for element in schema]
    if not isinstance(schema, dict):
        return schema
    converted = {key: strict(content) for key, content in schema.items()}
    if schema.get("type") == "object" and "properties" in schema:
        converted.setdefault("additionalProperties", False)
    return {"anyOf": [{"type": "null"}, converted]} if schema.get("nullable") is True else converted


def operation(action, contract="shop", **arguments):
    return {"contract": contract, "action": action, "arguments": arguments}


def store(**row):
    return operation("store", table="items", row=row)


class Responses(unittest.TestCase):
    def setUp(self):
        self.mesh = Mesh(options.programs, Path(self.enterContext(tempfile.TemporaryDirectory())) / "mesh")
        self.mesh.tally(
            "init",
            self.mesh.directory,
            "--nodes",
            "hq:level1,coop:level2,platform:level3,service:service",
            "--contract",
            HERE / "responses.lua",
        )
        config = self.mesh.directory / "hq/node.toml"
        config.write_text(config.read_text().replace("[gateway]\n", '[gateway]\nwebhook_targets = ["127.0.0.1"]\n'))
        self.addCleanup(self.mesh.tally, "down", "--force")
        self.mesh.tally("up", "--timeout", "120")
        self.document = strict(self.mesh.get("/v1/openapi.json"))
        self.succeeded = set()

    def check(self, content, schema):
        jsonschema.validate(content, {**schema, "components": self.document["components"]}, jsonschema.Draft4Validator)

    def route_of(self, method, path):
        patterns = [x for x in self.document["paths"] if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", x), path.split("?")[0])]
        return self.document["paths"][min(patterns, key=lambda x: x.count("{"))][method.lower()]

    def send(self, method, path, body=None, status=200, media_type="application/json", headers={}):
        """Returns the body of the response; for NDJSON a list."""
        route = self.route_of(method, path)
        if isinstance(body, list):
            body, media_type = "".join(json.dumps(line) + "\n" for line in body), NDJSON
        elif isinstance(body, dict):
            if status < 400:
                self.check(body, route["requestBody"]["content"][media_type]["schema"])
            body = json.dumps(body)
        response = self.mesh.request(method, path, {**self.mesh.bearer(), "Content-Type": media_type, **headers}, body)
        media_type = response.headers["Content-Type"].split(";")[0]
        content = b"" if media_type == "text/event-stream" else response.read()
        self.assertEqual(response.status, status, f"{method} {path}: {content}")
        if status < 400:
            self.succeeded.add(route["operationId"])
        described = route["responses"].get(str(status), route["responses"]["default"] if status >= 400 else None)
        schema = described["content"][media_type].get("schema", {})
        if not media_type.endswith("json") or schema.get("type") == "string":
            return content
        documents = [json.loads(line) for line in content.splitlines()]
        for document in documents:
            self.check(document, schema)
        return documents if media_type == NDJSON else documents[0]

    def get(self, path, **more):
        return self.send("GET", path, **more)

    def submit(self, request):
        receipt = self.send("POST", "/v1/operations?wait=finalized", request)
        self.check(receipt, {"$ref": "#/components/schemas/receipt"})
        return receipt

    def use_operations(self):
        self.submit(store(id="A", count="1", cost="2", card="6222"))
        self.assertEqual(self.submit({"steps": [store(id="B", count="1"), operation("delete", table="items", key=["none"])]})["step"], 2)
        accepted = self.send("POST", "/v1/operations", operation("recount", id="A", count="2"), 202)["id"]
        self.assertTrue(self.get(f"/v1/operations/{accepted}?wait=finalized")["events"])
        self.get(f"/v1/operations/{accepted}/trace?calls=true")
        self.send("POST", "/v1/operations", store(id="A", colour="red"), 422)
        self.send("POST", "/v1/operations?prepare=true", store(id="A", card="1"))
        lines = [store(id="A", count="2"), store(id="B", count="3"), {"contract": "none"}]
        statuses = {
            line["status"]
            for query in ("wait=finalized&unchanged=skip", "wait=accepted", "dry_run=true", "prepare=true")
            for line in self.send("POST", f"/v1/operations?{query}", lines)
        }
        self.assertEqual(statuses, {"finalized", "accepted", "skipped", "tried", "prepared", "refused"})
        self.assertTrue(self.send("POST", "/v1/import", lines)["refusals"])
        erased = self.submit(operation("erase", table="items", key=["B"], reason="asked"))
        self.send("GET", f"/v1/operations/{erased['id']}/erasure")
        self.submit(operation("store", table="notes", row={"id": "N"}))
        for path in ("/v1/tables/shop.notes/rows/N/proof", f"/v1/operations/{accepted}/proof"):
            wait_for(lambda: "proof" in self.mesh.get(path))
            self.get(path)
        self.send("POST", "/v1/proofs", {"ids": [accepted]})
        self.assertEqual(self.send("POST", "/v1/proofs", {"id": [accepted]}, 400)["detail"], "/ids is missing")
        self.assertTrue(self.get(f"/v1/search?q={accepted}")["operations"])

    def use_queries(self):
        for name in ({}, {"name": "admin"}):
            self.submit(operation("set_display_name", "mesh", display_name="Head office", **name))
        for path in (
            "/livez",
            "/readyz",
            "/metrics",
            "/soap/shop?wsdl",
            f"{ITEM}?last_change=true",
            f"{ITEM}/history?calls=true",
            f"{ITEM}/access",
        ):
            self.get(path)
        for path in (
            "status usage openapi.json tables digest search?q=A search?q=1 blocks?from=1&limit=1 blocks/1 epochs contracts "
            "contracts/shop session parties accounts mesh mesh/links mesh/load nodes why jobs events"
        ).split():
            self.get(f"/v1/{path}")
        self.get(f"/v1/blocks/{self.get(f'{ITEM}/history')['changes'][0]['height']}/operations?from=0&limit=1")
        for path in ("rows?last_change=true", "rows?count=2&descending=true", "changes?calls=true", "access", "snapshot"):
            self.get(f"/v1/tables/shop.items/{path}")
        self.get("/v1/tables/shop.none/rows", status=404)
        self.get("/v1/status", status=401, headers={"Authorization": "Bearer wrong"})
        self.send("POST", "/v1/jobs/sql", '{"query": "select 1"}\n', media_type="application/octet-stream")
        self.send(
            "POST",
            "/soap/shop",
            '<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Body>'
            '<Get_items xmlns="urn:tallymesh:shop"><id>A</id></Get_items></s:Body></s:Envelope>',
            media_type="text/xml",
        )

    def use_encryption(self):
        self.assertTrue(self.get("/v1/encryption")["fields"])
        plan = self.get("/v1/encryption/readers/coop?all=true")
        self.send("POST", f"/v1/encryption/readers/coop?all=true&reader_key={plan['reader_key']}")
        disclosure = self.get(f"{ITEM}/disclosure?field=card")
        self.send("POST", "/v1/encryption/disclosure", {key: disclosure[key] for key in disclosure if key not in ("value", "time_ms")})

    def use_events(self):
        self.mesh.tally("delivery", "send", "shop.items", "A", "--to", "hq", "--deadline", "3600")
        (delivery,) = self.get("/v1/deliveries")["deliveries"]
        self.assertIn("deadline_ms", delivery)
        self.get("/v1/lateness")
        self.get(f"{ITEM}/deliveries")
        self.send("POST", "/v1/deliveries/ack", {"numbers": [delivery["number"]]})
        events = self.get("/v1/events/page?after=0-0")["events"]
        self.assertLessEqual({"change", "erase", "delivery", "receipt", "block"}, {event["kind"] for event in events})
        for event in events:
            self.check(event["data"], {"$ref": f"#/components/schemas/{event['kind']}_event"})
        webhook = self.send("POST", "/v1/webhooks?url=http://127.0.0.1:1/&table=shop.items&record=A", status=201)["id"]
        self.get("/v1/webhooks")
        for action in ("test", "replay", "rotation"):
            self.send("POST", f"/v1/webhooks/{webhook}/{action}")
        self.send("DELETE", f"/v1/webhooks/{webhook}")

    def use_local_data(self):
        height = self.get("/v1/status")["height"]
        self.submit(
            operation(
                "open",
                "reconciliation",
                subject="shop.items",
                height=height,
                cause="count differs",
                rows=1,
                keys="A",
                fields="count",
                to="coop",
            )
        )
        self.send(
            "POST",
            "/v1/comparisons/nightly",
            {
                "table": "shop.items",
                "result": "different",
                "duration_ms": 5,
                "height": height,
                "differences": 1,
                "causes": [{"cause": "count", "rows": 1}],
                "failure": "",
            },
        )
        (discrepancy,) = self.get("/v1/discrepancies")["discrepancies"]
        wait_for(lambda: self.get("/v1/copies")["copies"])
        self.send("DELETE", "/v1/comparisons/nightly")
        self.assertTrue(self.get(f"/v1/discrepancies/{discrepancy['id']}")["rows"])
        entry = {"number": 1, "status": "conflict", "reason": "conflict", "table": "shop.items", "version": "v1", "row": {"id": "A"}}
        report = {
            "state": "running",
            "problem": "",
            "instance": "",
            "location": "",
            "entries": [entry],
            "decisions": [],
            **dict.fromkeys("lag_blocks pending oldest_pending_ms refused conflicts rejected unverified".split(), 0),
        }
        self.send("POST", "/v1/syncs/erp", report)
        self.send("POST", "/v1/syncs/erp/decisions", {"account": "admin@hq", "number": 1, "version": "v1", "action": "retry"}, 202)
        self.assertTrue(self.send("POST", "/v1/syncs/erp", report)["decisions"])
        self.get("/v1/syncs")
        self.send("DELETE", "/v1/syncs/erp")

    def use_sessions(self):
        self.send("POST", "/v1/session/link")
        for method in ("POST", "DELETE"):
            self.send(method, "/v1/session", headers={"Sec-Fetch-Site": "same-origin"})
        self.mesh.tally("account", "add", "clerk")
        self.send("POST", "/v1/accounts/clerk/token")
        self.send("POST", "/v1/session/activity")
        step = lambda name, status=200, **body: self.send(
            "POST", f"/v1/login/{name}", body, status, headers={"Sec-Fetch-Site": "same-origin"}
        )
        secret = self.send("POST", "/v1/accounts/clerk/invitation")["path"].split("/")[-1]
        key = step("invitation", secret=secret)["key"]
        step("enrolment", secret=secret, password="a long enough phrase", code=totp(key))
        step("password", account="clerk", password="a long enough phrase", code=totp(key, 1))
        for name in ("redirect", "oidc"):
            step(name, 409)
        self.succeeded |= {"beginOidcLogin", "logInWithOidc"}  # login_test.py has a provider
        self.get("/v1/credentials")
        self.send("DELETE", "/v1/accounts/clerk/login")

    def use_audit(self):
        self.mesh.tally("account", "grant", "admin", "auditor")
        (own := self.mesh.directory / "own.csv").write_text("id\nN\n")
        self.mesh.tally("reconcile", "shop.notes", own)
        self.send("POST", "/v1/tables/shop.notes/comparison/result", {"rows": 1, "differences": 0, "name": "november"})
        self.get("/v1/audit/files/" + self.get("/v1/audit/files")["files"][0]["name"])
        self.get("/v1/audit/verification")
        self.get("/v1/audit/entries?table=shop.items&key=A")

    def test_every_route_answers_as_described_and_is_audited(self):
        for use in (
            self.use_operations,
            self.use_queries,
            self.use_encryption,
            self.use_events,
            self.use_local_data,
            self.use_sessions,
            self.use_audit,
        ):
            use()
        routes = {route["operationId"]: route["x-audit"] for methods in self.document["paths"].values() for route in methods.values()}
        self.assertEqual(set(routes) - self.succeeded, {"compareTable"}, "add a request; only this one has no JSON or text at all")
        entries = [entry for entry in self.get("/v1/audit/entries?limit=1000")["entries"] if entry["kind"] != "refusal"]
        unlogged = routes.items() - {(entry["action"], entry["kind"]) for entry in entries}
        self.assertEqual([name for name, rule in unlogged if not rule.startswith("exempt: ")], [])
        self.assertEqual(
            {entry["action"] for entry in entries if routes.get(entry["action"], "").startswith("exempt: ")},
            {"submitOperation", "importOperations", "acknowledgeDeliveries", "listDeliveries", "listEvents"},
            "exempt routes are logged when they show or write rows",
        )


if __name__ == "__main__":
    run_tests()
