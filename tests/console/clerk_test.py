#!/usr/bin/python3 -B
"""Tasks of a clerk from start to end, with four nodes and a real browser, as ordinary accounts in Chinese."""
import json
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from browser import Browser
from mesh import Mesh, run_tests, wait_for

HERE = Path(__file__).resolve().parent
COMPANIES = {"hq": "华北电信集团有限公司", "coop": "东方合作通信股份有限公司山东省济南市分公司"}


def store(table, *rows):
    mesh.call("billing.store", *({"table": table, "row": row} for row in rows))


def invoice(number):
    return mesh.get(f"/v1/tables/billing.invoices/rows/{number}").get("row")


def catch_up():
    height = max(mesh.get("/v1/status", node)["height"] for node in COMPANIES)
    wait_for(lambda: all(mesh.get("/v1/status", node)["height"] >= height for node in COMPANIES))


def setUpModule():
    global scratch, mesh, browser
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    mesh = Mesh(options.programs, scratch / "mesh")
    contracts = (HERE / "billing.lua", HERE / "deeds.lua", HERE.parents[1] / "contracts/library/orders.lua")
    mesh.tally("init", mesh.directory, *(word for file in contracts for word in ("--contract", file)))
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")
    for account, node in (("wang", "hq"), ("zhao", "hq"), ("li-na", "coop")):
        mesh.tally("account", "add", account, "--scope", mesh.ALL_SCOPES, "--node", node, "--save")
    mesh.call("mesh.change_account", {"name": "wang", "grant": ["billing"]})
    for node, name in COMPANIES.items():
        mesh.call("mesh.set_display_name", {"display_name": name}, node=node)
    mesh.call("mesh.set_display_name", {"name": "wang", "display_name": "王芳"})
    mesh.call("orders.store", {"table": "routes", "row": {"province": "platform", "platform": "platform", "system": "coop"}})
    store("customers", *({"code": f"K{i}", "name": f"客户{i}"} for i in range(6)))
    browser = Browser(scratch)
    unittest.addModuleCleanup(browser.driver.quit)
    browser.command("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Shanghai"})
    browser.command("Emulation.setUserAgentOverride", {"userAgent": "test", "acceptLanguage": "zh-CN"})


class Clerk(unittest.TestCase):
    def tearDown(self):
        browser.resize(1366, 768)
        self.assertEqual(browser.problems(), [])

    def log_in(self, node, account):
        catch_up()
        browser.driver.get("about:blank")
        browser.command("Network.clearBrowserCookies", {})
        browser.open(mesh.link(node, account))
        browser.find("h1", "总览")

    def click(self, selector, text=""):
        browser.find(selector + ":not(:disabled)", text).click()

    def submit(self):
        self.click("dialog .primary")
        browser.find(".toast", "已写入")

    def check_screen(self):
        """Accessible, and no wider than a phone."""
        self.assertEqual(browser.violations(), [])
        browser.resize(390, 664)
        self.assertLessEqual(browser.run("return document.documentElement.scrollWidth"), 390)
        browser.resize(1366, 768)


class Differences(Clerk):
    def ask(self, customer, *lines):
        """coop compares these invoices, and asks hq. Returns the ids of the discrepancies by their first key."""
        file = scratch / "own.csv"
        file.write_text("\n".join(lines))
        catch_up()
        words = (
            "reconcile",
            "billing.invoices",
            file,
            "--where",
            f"customer={customer}",
            "--node",
            "coop",
            "--open",
            "hq",
            "--attach-values",
        )
        done = subprocess.run([mesh.programs / "tally", *words], env={"TALLYMESH_MESH": mesh.directory}, capture_output=True, text=True)
        self.assertEqual(done.returncode, 1, done.stderr)
        catch_up()
        return {mesh.get(f"/v1/discrepancies/{x}")["rows"][0]["key"]: x for x in re.findall(r"discrepancy (\w{32})", done.stderr)}

    def test_a_wrong_amount_and_a_missing_row_are_taken_and_the_partner_closes(self):
        store("invoices", {"number": "A1", "customer": "K0", "amount": "1200", "paid": True})
        (scratch / "发票.csv").write_text("发票号,客户,金额,已付款\nA1,K0,1250.50,是\nA2,K0,80,否\n")
        self.log_in("coop", "li-na")
        browser.find(".drop input:enabled").send_keys(str(scratch / "发票.csv"))
        wait_for(lambda: browser.texts("[name=where]") and not browser.texts("[aria-busy=true]"))
        self.click("[name=where] [value=customer]")
        browser.fill("[name=where-value]", "K0")
        self.click("button", "开始比对")
        self.click("button", "询问合作方")
        self.click("[name=party] [value=hq]")
        self.click("button", "提交并附上")
        browser.find("h2", "已提交 2 张差异单")

        self.log_in("hq", "wang")
        for cause, shown in (("金额", r"(?s)A1.*金额.*1,200.00 → 1,250.50"), ("链上没有", r"(?s)A2.*新增.*K0.*80.00.*否")):
            browser.go("discrepancies")
            self.click("td a", cause)
            self.click("button", "采用 coop 的值")
            self.assertRegex(browser.find("dialog fieldset").text, shown)
            self.assertRegex(browser.find("dialog p").text, "同步数据库也会随之更新.*我方数据有误")
            self.submit()
            browser.find(".badge", "已更正")
            browser.find("td .badge", "已一致")
            browser.find(".notice", "待 coop 复核")
            self.assertNotIn("采用", browser.texts(".heading")[0])
        browser.go("overview")
        browser.find(".line", "待 coop 复核")
        self.assertEqual(
            [invoice("A1"), invoice("A2")],
            [
                {"number": "A1", "customer": "K0", "amount": "1250.50", "paid": True},
                {"number": "A2", "customer": "K0", "amount": "80.00", "paid": False},
            ],
        )

        self.log_in("coop", "li-na")
        browser.go("discrepancies")
        self.click("td a", "金额")
        self.click("dd a", "查看 wang@hq 所做的更正")
        browser.find("ins", "1,250.50")
        browser.driver.back()
        self.click("button", "同意关闭")
        self.click("dialog .primary")
        wait_for(lambda: len(mesh.get("/v1/discrepancies?ended=true", "coop")["discrepancies"]) == 2)

    def test_nothing_is_taken_or_recorded_if_a_row_has_changed_since_it_was_shown(self):
        store("invoices", *({"number": x, "customer": "K1", "amount": "1"} for x in ("B1", "B2")))
        asked = self.ask("K1", "number,customer,amount", "B1,K1,2", "B2,K1,2", "B3,K1,2")
        self.log_in("hq", "wang")
        for number, first in (("B3", "B3"), ("B2", "B1")):
            browser.go(f"discrepancy/{asked[first]}")
            self.click("button", "采用")
            browser.find("dialog")
            store("invoices", {"number": number, "customer": "K1", "amount": "7"})
            self.click("dialog .primary")
            browser.find("dialog", "已被他人修改")
            self.assertEqual(mesh.get(f"/v1/discrepancies/{asked[first]}")["discrepancy"]["state"], "open")
        self.assertEqual([invoice(x)["amount"] for x in ("B1", "B2", "B3")], ["1.00", "7.00", "7.00"])
        browser.go(f"discrepancy/{asked['B1']}")
        self.click("button", "采用")
        browser.find("dialog", "比对之后又有变更")
        self.check_screen()
        self.submit()
        self.assertEqual([invoice(x)["amount"] for x in ("B1", "B2")], ["2.00", "7.00"])

        self.log_in("hq", "zhao")
        browser.go(f"discrepancy/{asked['B1']}")
        browser.find("footer", "您无权修改其中 1 条记录")
        self.assertNotIn("采用", browser.texts(".heading")[0])

    def test_the_values_of_a_missing_row_stay_hidden_or_encrypted_and_can_be_erased(self):
        lines = ("number,customer,amount,cost,card", "C1,K2,4711.25,3,card-in-clear")
        shown = lambda asked, node: mesh.get(f"/v1/discrepancies/{asked['C1']}", node)["rows"][0]["attached"]
        on_disk = lambda text: subprocess.run(["grep", "-rqF", text, mesh.directory / "service/data"]).returncode == 0
        asked = self.ask("K2", *lines)
        self.assertEqual(shown(asked, "hq"), {"customer": "K2", "amount": "4711.25"})
        self.assertEqual(shown(asked, "coop"), {"customer": "K2", "amount": "4711.25", "cost": "3.00"})
        wait_for(lambda: on_disk("4711.25"))
        self.assertFalse(on_disk("card-in-clear"))
        mesh.tally("erase", "billing.invoices", "C1", "--reason", "asked")
        catch_up()
        self.assertEqual(shown(asked, "coop"), {})
        self.assertEqual(shown(self.ask("K2", *lines), "coop"), {})
        attach = {"id": asked["C1"], "subject": "billing.invoices", "row_key": b"C1\0".hex(), "values": '{"amount": "4711.25"}'}
        sent = mesh.request(
            "POST",
            "/v1/operations?wait=finalized",
            mesh.bearer("coop") | {"Content-Type": "application/json"},
            json.dumps({"contract": "reconciliation", "action": "attach", "arguments": attach}),
            "coop",
        )
        self.assertEqual(json.load(sent)["result"], "not_found")
        wait_for(lambda: not on_disk("4711.25"))

    def test_a_session_cannot_hide_another_step_in_a_correction(self):
        response = mesh.request("POST", "/v1/session", {**mesh.bearer(), "Sec-Fetch-Site": "same-origin"})
        headers = {
            "Cookie": response.headers["Set-Cookie"].split(";")[0],
            "Tallymesh-Proof": json.load(response)["proof"],
            "Sec-Fetch-Site": "same-origin",
            "Content-Type": "application/json",
        }
        link = {"contract": "reconciliation", "action": "link", "arguments": {"id": "0" * 32, "operations": "0" * 32}}
        erase = {"contract": "billing", "action": "erase", "arguments": {"table": "invoices", "key": ["X"], "reason": "?"}}
        refused = mesh.request("POST", "/v1/operations", headers, json.dumps({"steps": [erase, link]}))
        self.assertIn("a session cannot", json.load(refused)["detail"])


class Documents(Clerk):
    def test_an_order_shows_its_steps_and_its_number_cannot_be_used_again(self):
        mesh.call("orders.start", {"province": "platform", "platform": "platform", "order_id": "G-2", "subject": "其他", "note": "别的工单"})
        self.log_in("hq", "wang")
        for is_first in (True, False):
            browser.go("table/orders.orders")
            self.click("summary", "业务操作")
            self.click(".dropdown button", "发起")
            for name, text in {"province": "platform", "platform": "platform", "order_id": "G-1", "subject": "SIM 卡", "note": "加急"}.items():
                browser.fill(f"[name=field-{name}]", text)
            self.click("dialog .primary")
            browser.find(*((".toast", "已写入") if is_first else ("dialog [role=alert]", "该工单号已存在")))
        browser.go("table/orders.orders")
        self.click("td a", "G-1")
        steps = browser.find(".card", "工单步骤").text
        self.assertIn("加急", steps)
        self.assertNotIn("别的工单", steps)

    def test_the_refusal_of_a_check_has_its_label(self):
        store("invoices", {"number": "N1", "customer": "K3", "amount": "1"})
        self.log_in("hq", "wang")
        browser.go("record/billing.invoices/N1")
        self.click("button", "更正")
        browser.fill("[name=field-amount]", "-1\n")
        browser.find("dialog [role=alert]", "发票金额不能为负数")
        (scratch / "负数.csv").write_text("发票号,客户,金额\nN1,K3,-1\n")
        browser.go("overview")
        browser.find(".drop input:enabled").send_keys(str(scratch / "负数.csv"))
        self.click("button", "开始比对")
        self.click("button[name=store]")
        self.click("button", "确认写入")
        browser.find(".difference", "发票金额不能为负数")

    def test_a_customer_shows_the_rows_that_refer_to_it_with_or_without_an_index(self):
        store("invoices", *({"number": f"R{i:02}", "customer": "K4", "amount": "5"} for i in range(25)))
        store("visits", {"id": 1, "customer": "K4", "topic": "续约"}, {"id": 2, "customer": "K5", "topic": "投诉"})
        self.log_in("hq", "wang")
        browser.go("record/billing.customers/K4")
        self.assertEqual(browser.texts(".cards h2"), ["发票", "拜访记录", "变更历史"])
        self.assertEqual(browser.texts(".cards td a"), [f"R{i:02}" for i in range(20)] + ["1"])
        self.check_screen()
        self.click("a.line", "查看全部")
        browser.find("td a", "R24")
        self.assertEqual(len(browser.texts("tbody tr")), 25)

    def test_on_a_phone_the_rows_begin_on_the_first_screen_and_can_be_filtered(self):
        store("invoices", *({"number": f"P{i}", "customer": "K5", "amount": "5"} for i in range(3)))
        self.log_in("hq", "wang")
        browser.resize(390, 664)  # what a phone's browser leaves of 844 pixels
        shows_a_row = lambda: self.assertLess(
            browser.run("return document.querySelector('tbody tr').getBoundingClientRect().bottom"), 664 - 80
        )
        browser.go("table/billing.invoices")
        shows_a_row()
        self.click("button", "筛选条件")
        browser.fill("[name='number.eq']", "P1\n")
        wait_for(lambda: browser.texts("td a") == ["P1"])
        shows_a_row()

    def test_a_printed_statement_names_companies_and_confirmations_and_its_proof_verifies(self):
        mesh.call("settlement.define_currency", {"currency": "CNY", "decimals": 2, "limit": "1000000"})
        mesh.call("settlement.open_period", {"period": "2026-11"})
        mesh.call("settlement.transfer", {"to": "coop", "amount": "1234.50", "reference": "十一月话费"})
        mesh.call("settlement.transfer", {"to": "hq", "amount": "200", "reference": "退款"}, node="coop")
        mesh.call("settlement.close_period", {"period": "2026-11"})
        printed = lambda: re.sub(r"\s", "", subprocess.check_output(["pdftotext", "-raw", "-", "-"], input=browser.pdf()).decode())
        for node, account in (("coop", "li-na"), ("hq", "wang")):
            self.log_in(node, account)
            browser.find("a.line", "对账单")
            self.assertEqual("仅显示与 coop 有关的账目。" in browser.texts("footer"), node == "coop")
            self.click("a.line", "对账单")
            browser.find("dd", COMPANIES["coop"])
            self.assertIn("尚未生效", printed())
            self.click("button", "确认对账单")
            self.submit()
        browser.find("dd", "王芳")
        self.check_screen()
        text = printed()
        when = r"·\d{4}年\d+月\d+日GMT\+8\d\d:\d\d:\d\d"
        for each in (
            *COMPANIES.values(),
            "账期2026-11",
            "hq应付coop¥1,034.50",
            f"coop确认人li-na@coop{when}",
            f"hq确认人wang@hq王芳{when}",
            f"打印人：wang@hq王芳{when}",
        ):
            self.assertRegex(text, each)
        self.assertNotIn("尚未生效", text)
        wait_for(lambda: "proof" in mesh.get("/v1/tables/settlement.statements/rows/2026-11,CNY,coop,hq/proof"))
        self.click("button", "下载证明")
        file = scratch / re.search(r"tallyverify(.*?)--trustmesh.trust", text)[1]
        wait_for(file.exists)
        mesh.tally("proof", "trust", "--to", scratch / "mesh.trust")
        proven = mesh.tally("verify", file, "--trust", scratch / "mesh.trust")
        self.assertIn("1234.50", proven)
        self.assertEqual(proven.count("confirmed"), 2, proven)


class Wording(Clerk):
    def test_no_screen_tells_a_clerk_to_run_a_command(self):
        self.log_in("hq", "wang")
        for screen in (
            "proposals",
            "syncs",
            "account/wang",
            "membership/add_node/none/00",
            "record/billing.customers/K0",
            "table/deeds.deeds",
        ):
            browser.go(screen)
            self.assertNotRegex(browser.texts("body")[0], "tally |命令", screen)
        self.click("button", "新增记录")
        self.assertNotRegex(browser.find("dialog", "数字签名").text, "tally |命令")


if __name__ == "__main__":
    run_tests()
