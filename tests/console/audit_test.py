#!/usr/bin/python3 -B
"""Tests of masked values, and of the screen "Audit". Only hq and coop anchor their logs in time."""
import json
import tempfile
import unittest
from datetime import date, timedelta
from pathlib import Path

from browser import Browser
from mesh import Mesh, run_tests, wait_for

PHONE, OTHER, MASK = "13800015678", "13800025678", "138****5678"  # both have this mask


def store(*keys, **fields):
    mesh.call("crm.store", *({"table": "customers", "row": {"id": key, **fields}} for key in keys))


def setUpModule():
    global scratch, mesh, browser
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    mesh = Mesh(options.programs, scratch / "mesh")
    mesh.tally("init", mesh.directory, "--contract", Path(__file__).resolve().parent / "customers.lua")
    for node in ("hq", "coop"):
        with open(mesh.directory / node / "node.toml", "a") as config:
            config.write("\n[audit]\nanchor_interval_ms = 1000\n")
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")
    mesh.tally("account", "add", "clerk", "--scope", mesh.ALL_SCOPES, "--save")
    mesh.tally("account", "add", "zhao", "--role", "auditor", "--save")
    store("A,1", "B", "C", "D", city="Jinan", phone=PHONE)
    browser = Browser(scratch)
    unittest.addModuleCleanup(browser.driver.quit)


def log_in(account, node="hq"):
    browser.command("Network.clearBrowserCookies", {})
    browser.open(mesh.link(node, account))
    browser.problems()  # of the former session


def click(text, within="main"):
    browser.find(f"{within} :is(button:enabled, a, label)", text).click()


def phone_of(key):
    return mesh.get(f"/v1/tables/crm.customers/rows/{key}")["row"].get("phone")


class Screen(unittest.TestCase):
    def tearDown(self):
        self.assertEqual(browser.problems(), [])


class Masking(Screen):
    @classmethod
    def setUpClass(cls):
        log_in("clerk")

    def setUp(self):
        self.known = 0
        self.decrypted()

    def decrypted(self):
        """The keys that were decrypted for the clerk since the last call."""
        entries = mesh.get("/v1/audit/entries?account=clerk&table=crm.customers&limit=1000", account="zhao")["entries"]
        keys = [key for entry in reversed(entries) if "decrypted" in entry for key in entry["decrypted"]["keys"]]
        first, self.known = self.known, len(keys)
        return keys[first:]

    def assert_nothing_is_revealed(self):
        self.assertNotIn(PHONE, browser.driver.page_source)
        self.assertEqual(self.decrypted(), [])

    def test_a_click_shows_one_row_and_is_recorded(self):
        mesh.call(
            "reconciliation.open",
            {
                "subject": "crm.customers",
                "height": mesh.get("/v1/status")["height"],
                "cause": "different",
                "rows": 1,
                "keys": "A\\,1",
                "fields": "phone",
                "to": "coop",
            },
        )
        discrepancy = mesh.get("/v1/discrepancies")["discrepancies"][0]["id"]
        for screen, part in (
            ("find?q=B", None),
            ("changes/crm.customers", None),
            ("table/crm.customers", "td"),
            ("record/crm.customers/A%2C1", ".sides > .cards"),
            (f"discrepancy/{discrepancy}", ".card"),
        ):
            browser.go(screen)
            browser.find("main", MASK)
            self.assert_nothing_is_revealed()
            if part:
                click("Show (recorded)", part)
                browser.find(part, PHONE)
                self.assertEqual(self.decrypted(), ["A\\,1"], screen)

    def test_a_change_masks_a_shown_value_again(self):
        browser.go("record/crm.customers/B")
        click("Show")
        browser.find("dd", PHONE)
        self.assertEqual(self.decrypted(), ["B"])
        store("B", phone=OTHER)
        browser.find("dd", MASK)
        self.assert_nothing_is_revealed()

    def test_a_correction_keeps_a_masked_value_and_expects_a_shown_one(self):
        browser.go("record/crm.customers/C")
        click("Correct")
        browser.fill("[name=field-city]", "Wuhan\n")
        browser.find("dd", "Wuhan")
        self.assert_nothing_is_revealed()
        self.assertEqual(phone_of("C"), PHONE)
        click("Correct")
        click("Show", "dialog")
        self.assertEqual(browser.find("[name=field-phone]").get_property("value"), PHONE)
        store("C", phone=OTHER)
        browser.fill("[name=field-phone]", "13900000000\n")
        browser.find("dialog", "Someone has changed this")
        click("Cancel", "dialog")
        click("Correct")
        click("Show", "dialog")
        browser.fill("[name=field-phone]", "13900000000\n")
        browser.find("dd", "139****0000")

    def test_a_sum_a_filter_and_an_export_decrypt_only_on_request(self):
        browser.go("sums/crm.customers?group=phone")
        browser.find(".notice", "This needs encrypted values")
        browser.go("table/crm.customers?id.eq=D&phone.contains=0001")
        self.assert_nothing_is_revealed()
        click("Decrypt and continue")
        browser.find("td", MASK)
        self.assertIn("D", self.decrypted())
        browser.go("table/crm.customers?id.eq=D")
        file = scratch / "crm.customers.csv"
        for is_wanted in (False, True):
            click("Export CSV")
            text = wait_for(lambda: file.exists() and file.read_text())
            self.assertEqual((PHONE in text, "D" in self.decrypted(), "*" in text), (is_wanted, is_wanted, False))
            file.unlink()
            click("Export encrypted fields too")

    def test_a_comparison_uses_clear_values_and_shows_masks(self):
        content = f'id,phone\n"A,1",{OTHER}\nD,{PHONE}\n'
        refusal = browser.run(
            """const rules = ['id', 'phone'].map((field) => ({field, column: field}));
          return import('/console/jobs.js').then((jobs) => jobs.runJob('compare', {table: 'crm.customers', rules}, {file: arguments[0]}))
            .catch((failure) => failure.code)""",
            content,
        )
        self.assertEqual(refusal, "masked")
        (scratch / "own.csv").write_text(content)
        browser.go("compare")
        browser.find(".drop input:enabled").send_keys(str(scratch / "own.csv"))
        browser.find(".notice", "Comparing decrypts")
        self.assertEqual(self.decrypted(), [])
        click("Compare")
        browser.find(".pair", "****")
        self.assertEqual(len(browser.texts(".pair")), 1)
        self.assertIn("D", self.decrypted())
        self.assertNotRegex(browser.driver.page_source, f"{PHONE}|{OTHER}")
        click("Show values")
        browser.find(".pair", PHONE)


class Auditing(Screen):
    def test_an_auditor_finds_who_has_read_a_record_and_notices_a_changed_log(self):
        phone_of("A%2C1")
        log_in("zhao")
        browser.go("record/crm.customers/A%2C1")
        self.assertEqual(browser.texts(".heading button"), [])
        click("Who has decrypted this record?")
        self.assertRegex(browser.find("tbody tr", "admin@hq").text, r"(?s)Read.*Customers.*Phone")
        browser.find("option[value='crm.notes']")
        self.assertEqual(browser.violations(), [])
        click("Last month")
        browser.find(".empty", "Nothing is recorded")
        self.assertEqual(browser.find("[name=until]").get_property("value"), str(date.today().replace(day=1) - timedelta(days=1)))

        wait_for(lambda: mesh.get("/v1/audit/verification", account="zhao")["verified_entries"])
        click("Verify")
        click("Verify the log")
        browser.find(".verdict.good", "the chain")
        file = min((mesh.directory / "hq").rglob("audit/*.jsonl"))
        with open(file, "r+") as log:
            log.write("x")
        click("Verify the log")
        self.assertIn("Changed", browser.find("tr", file.name).text)
        browser.go("audit/log?until=2020-01-01")
        browser.find(".notice", "1 line of the log cannot be read")

    def test_headquarters_sees_which_node_has_compared(self):
        (scratch / "coop.csv").write_text("id,city\nD,Jinan\n")
        with self.assertRaisesRegex(AssertionError, "only on the chain"):
            mesh.tally("reconcile", "crm.customers", scratch / "coop.csv", "--node", "coop")
        wait_for(lambda: '"different"' in json.dumps(mesh.get("/v1/tables/audit.activity/rows?node=coop")))
        log_in("admin")
        click("Audit", "nav")
        browser.find("[name=table]").send_keys("Cu")
        browser.find("button", "Search").click()
        self.assertNotIn("coop", browser.find("footer", "platform").text)
        self.assertIn("3 different", browser.find("tr", "admin@coop").text)

    def test_a_new_auditor_of_a_partner_has_only_that_node_and_no_anchor_yet(self):
        log_in("admin", "platform")
        browser.go("accounts")
        click("Add account")
        click("Auditor", "dialog")
        browser.fill("[name=account]", "qian\n")
        browser.find("dd .badge", "auditor")
        mesh.tally("account", "token", "qian", "--node", "platform", "--save")
        log_in("qian", "platform")
        browser.go("audit/activity")
        browser.find(".notice", "only the accounts of platform")
        click("Verify")
        click("Verify the log")
        browser.find(".verdict.warn", "Nothing is verified")


if __name__ == "__main__":
    run_tests()
