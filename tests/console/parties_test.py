#!/usr/bin/python3 -B
"""Tests of the console with 242 parties. platform hosts mall, billing and bank, and has a provider for its own people."""
import json
import subprocess
import tempfile
import unittest
from pathlib import Path

from browser import Browser
from mesh import Mesh, run_tests, totp, wait_for

NODES = {"hq": "level1", "coop": "level2", "platform": "level3", "service": "service"}
PASSWORD = "西湖 in the rain, 2026"
# Nobody in these tests logs in through it.
PROVIDER = """
[login.oidc]
issuer = "https://login.example"
client_id = "tallymesh"
client_secret_file = "oidc.secret"
rule = [{claim = "email", value = "*@platform.example", account = "*"}]
"""
MALL = {"node": "platform", "account": "admin@mall"}


def catch_up():
    height = max(mesh.get("/v1/status", node)["height"] for node in NODES)
    wait_for(lambda: all(mesh.get("/v1/status", node)["height"] >= height for node in NODES))


def setUpModule():
    global scratch, mesh, browser
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    mesh = Mesh(options.programs, scratch / "mesh")
    hosted = [f"app{i},level3,{list(NODES)[i % 4]}" for i in range(235)] + ["mall,level3,platform", "billing,level2,platform"]
    (scratch / "parties.csv").write_text("\n".join(["name,tier,host", *(f"{name},{tier}," for name, tier in NODES.items()), *hosted]))
    mesh.tally("init", mesh.directory, "--parties", scratch / "parties.csv", "--contract", Path(__file__).resolve().parent / "shop.lua")
    host = mesh.directory / "platform"
    (host / "oidc.secret").touch(0o600)
    (host / "oidc.secret").write_text("secret\n")
    with open(host / "node.toml", "a") as config:
        config.write(PROVIDER + "\n[audit]\nanchor_interval_ms = 1000\n")
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")
    mesh.tally("account", "key", scratch / "bank.key")
    bank = {"name": "bank", "tier": "level2", "host": "platform", "key": (scratch / "bank.key.pub").read_text().split()[-1]}
    for node in ("hq", "coop", "platform"):
        mesh.call("mesh.set_parties", {"parties": [bank]}, node=node)
    mesh.tally("party", "token", "bank", "--save", "--node", "platform")
    mesh.call("mesh.set_display_name", {"display_name": "积分商城"}, **MALL)
    mesh.store("items", {"id": "A-1", "count": 1})
    mesh.tally("delivery", "send", "shop.items", "A-1", "--to", "mall", "--to", "billing", "--deadline", "1")
    mesh.call("settlement.define_currency", {"currency": "CNY", "decimals": 2, "limit": "1000000"})
    mesh.call("settlement.open_period", {"period": "2026-11"})
    mesh.call("settlement.transfer", *({"to": party, "amount": "7.50"} for party in ("mall", "bank", "platform")))
    mesh.call("settlement.close_period", {"period": "2026-11"})
    mesh.call("mesh.propose_freeze", {"contract": "shop"})
    mesh.call(
        "mesh.set_parties", {"parties": [{"name": "app0", "host": "coop"}, {"name": "shop2", "tier": "level3", "host": "hq"}]}, node="coop"
    )
    browser = Browser(scratch)
    unittest.addModuleCleanup(browser.driver.quit)


def log_in(account, node="platform"):
    catch_up()
    browser.driver.get("about:blank")
    browser.command("Network.clearBrowserCookies", {})
    browser.open(mesh.link(node, account))


def click(text, within="main"):
    browser.find(f"{within} :is(button:enabled, a, label)", text).click()


def submit():
    browser.find("dialog .primary:enabled").click()
    wait_for(lambda: not browser.texts("dialog"), lambda: browser.texts("dialog"))


def fill_in(**inputs):
    for name, text in inputs.items():
        browser.fill(f"[name={name}]", text)
    browser.find("form button").click()


class Parties(unittest.TestCase):
    def tearDown(self):
        self.assertEqual(browser.problems(), [])  # so no request was refused

    def check_screen(self):
        for language, width in (("zh", 375), ("en", 1366)):
            browser.prefer(language, "light")
            browser.resize(width, 768)
            self.assertLessEqual(browser.run("return document.documentElement.scrollWidth"), width)
            self.assertNotRegex(browser.texts("main")[0], r"undefined|null|NaN|[{}]")
        self.assertEqual(browser.violations(), [])

    def test_the_administrator_of_a_hosted_party_invites_a_clerk_who_does_her_work(self):
        log_in("admin@mall")
        self.assertNotIn("Vote", browser.texts("main")[0])
        for title in ("Freeze shop", "Change parties"):
            browser.go("proposals")
            click(title)
            browser.find("dt, h2", "What changes")
            self.assertEqual(browser.texts("main button, pre"), [])
        click("Manage", "nav")
        click("Add account")
        browser.fill("[name=account]", "li-na")
        browser.find("[name=write]").click()
        submit()
        browser.find("h1", "li-na@mall")
        mesh.call("mesh.change_account", {"name": "li-na", "grant_scopes": ["settle"]}, **MALL)
        click("Invite")
        submit()
        link = browser.find("pre", "/#/invitation/").text
        self.check_screen()
        click("Log out", "nav")
        browser.find("h1", "Log in")

        browser.open(link)
        key = browser.find(".authenticator code").text.replace(" ", "")
        fill_in(password=PASSWORD, repeated=PASSWORD, code=totp(key))
        click("Log out", "nav")
        browser.find("button", "organisation’s account")
        self.check_screen()
        click("hosted party")
        self.check_screen()
        fill_in(account="li-na@mall", password=PASSWORD, code=totp(key, 1))
        browser.find(".line", "We (mall) are owed")
        self.assertNotIn("platform is owed", browser.texts("main")[0])
        self.check_screen()

        browser.go("deliveries")
        browser.find("td a", "mall 积分商城")
        click("Confirm")
        submit()
        browser.find(".empty", "You have nothing to confirm")
        click("billing")
        browser.find("h1", "Deliveries to billing")
        self.assertRegex(browser.find("tr", "A-1").text, "^billing")

        browser.go("statements")
        self.assertEqual(browser.texts("td a"), ["hq – mall"])
        click("hq – mall")
        browser.find("dd", "mall 积分商城")
        click("Confirm")
        submit()
        browser.find("dd", "li-na@mall")

        (scratch / "items.csv").write_text("id,count\nA-1,2\n")
        browser.go("overview")
        browser.find(".drop input:enabled").send_keys(str(scratch / "items.csv"))
        browser.find("button.primary:enabled", "Compare").click()
        browser.find("[name=ask]:enabled").click()
        browser.find("[name=party] [value=billing]").click()
        self.assertEqual(len(browser.texts("[name=party] option:not([value=''])")), 241)
        browser.find("[name=attach]").click()
        browser.find(".line", "billing")

        log_in("admin@billing")
        browser.go("discrepancies")
        browser.find("td a").click()
        click("mall")  # takes its values
        submit()
        browser.find(".notice", "mall must now review")
        self.assertEqual(mesh.get("/v1/tables/shop.items/rows/A-1", "platform")["row"]["count"], "2")

    def test_an_auditor_and_a_synchronisation_belong_to_their_party(self):
        mesh.tally("account", "add", "zhao", "--role", "auditor", "--save", "--as", "admin@mall")
        for account in ("admin", "admin@mall"):
            mesh.get("/v1/tables/shop.items/rows", "platform", account)
        wait_for(lambda: "shop.items" in json.dumps(mesh.get("/v1/tables/audit.activity/rows?node=platform&party=mall&limit=1000")))
        log_in("zhao@mall")
        for tab in ("log", "activity"):
            browser.go(f"audit/{tab}?table=shop.items")
            browser.find("td", "admin@mall")
            self.assertNotIn("@platform", browser.texts("main")[0])
            self.assertNotIn("Verify", browser.texts(".tabs")[0])
            self.check_screen()

        entry = {"number": 18, "status": "refused", "reason": "out_of_range", "table": "shop.items", "row": {"id": "T"}, "version": "v1"}
        report = {
            "state": "running",
            "refused": 1,
            "decisions": [],
            "entries": [entry],
            **dict.fromkeys(("problem", "instance", "location"), ""),
            **dict.fromkeys(("lag_blocks", "conflicts", "pending", "oldest_pending_ms", "rejected", "unverified"), 0),
        }
        send_report = lambda: json.load(mesh.request("POST", "/v1/syncs/erp", mesh.bearer(**MALL), json.dumps(report), "platform"))
        self.addCleanup(mesh.request, "DELETE", "/v1/syncs/erp", mesh.bearer(**MALL), node="platform")
        send_report()
        log_in("admin@mall")
        click("erp · admin@mall")
        browser.find("article button").click()
        submit()
        self.assertEqual([x["author"] for x in send_report()["decisions"]], ["admin@mall"])

    def test_a_party_with_a_key_is_told_why_it_has_no_buttons(self):
        log_in("admin@bank")
        for screen, buttons in (
            ("accounts", []),
            ("account/admin", []),
            ("partner/bank", []),
            ("statement/2026-11/CNY/bank/hq", ["Download proof", "Print"]),
        ):
            browser.go(screen)
            browser.find(".notice", "bank was admitted with its own key")
            self.assertEqual(browser.texts("main button"), buttons)
            self.check_screen()

    def test_a_voter_sees_the_parties_of_each_host_and_the_command_for_a_list(self):
        log_in("admin", "hq")
        browser.find(".line", "Vote: Change parties")
        browser.go("find?q=商城")
        click("mall")
        browser.find("dl", "platform")
        self.check_screen()
        browser.go("mesh")
        self.assertEqual((len(browser.texts(".station")), len(browser.texts(".guest .party-link"))), (4, 238))
        self.check_screen()
        browser.find("[name=names]").click()
        self.assertRegex(browser.find(".station", "mall 积分商城").text, r"(?s)^platform.*Level 2, hosted\sbilling\sbank")
        self.check_screen()
        click("Change 2 parties")
        browser.find("tr", "hq → coop")
        browser.find("tr", "Is admitted")
        self.check_screen()
        subprocess.run(
            browser.find("pre", "party approve").text,
            shell=True,
            capture_output=True,
            env={"PATH": mesh.programs, "TALLYMESH_TOKEN": mesh.token()},
        )
        browser.find(".badge", "2 of 3 votes")

    def test_a_session_neither_votes_on_parties_nor_limits_them(self):
        response = mesh.request("POST", "/v1/session", {**mesh.bearer("platform"), "Sec-Fetch-Site": "same-origin"}, node="platform")
        headers = {
            "Cookie": response.headers["Set-Cookie"].split(";")[0],
            "Tallymesh-Proof": json.load(response)["proof"],
            "Sec-Fetch-Site": "same-origin",
            "Content-Type": "application/json",
        }
        own_node = {
            "name": "billing",
            "tier": "level2",
            "address": "billing.example:7400",
            "link_key": mesh.get("/v1/parties")["parties"][-1]["key"],
        }
        mesh.call("mesh.add_node", own_node, node="coop")
        catch_up()
        for action, arguments in (
            ("set_parties", {"parties": mesh.get("/v1/parties")["changes"][0]["parties"]}),
            ("limit_party", {"name": "mall", "gas_per_second": 1}),
            ("add_node", own_node),
        ):
            body = json.dumps({"contract": "mesh", "action": action, "arguments": arguments})
            self.assertIn("a session cannot", json.load(mesh.request("POST", "/v1/operations", headers, body, "platform"))["detail"])
        log_in("admin")
        browser.go("proposals")
        click("billing")
        browser.find(".notice", "takes over its accounts")
        browser.find("pre", "node add billing")
        self.check_screen()


if __name__ == "__main__":
    run_tests()
