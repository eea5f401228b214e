#!/usr/bin/python3 -B
"""A clerk forgets a customer who has an invoice, in Chinese. A partner has the tables in its database."""
import json
import sqlite3
import tempfile
import unittest
from pathlib import Path

from browser import Browser
from mesh import Mesh, run_tests, wait_for

CONTRACT = """local all = { "anyone" }
return { contract = "shop", version = 1, tables = {
  customers = { label = { zh = "客户" }, key = { "id" }, read = all, store = all, erase = { "hq" }, personal = { "name", "phone" },
    fields = { id = int64, name = text{max=20}, phone = optional(encrypted(text{max=20}, { "hq", "coop" })), city = text{max=20} },
    labels = { id = { zh = "编号" }, name = { zh = "姓名" }, phone = { zh = "手机号" }, city = { zh = "城市" } } },
  invoices = { label = { zh = "发票" }, key = { "id" }, fields = { id = text{max=20}, customer = int64 }, read = all, store = all,
    labels = { id = { zh = "发票号" }, customer = { zh = "客户" } }, references = { { fields = { "customer" }, table = "customers" } } } } }"""


class Forgetting(unittest.TestCase):
    def test_a_customer_is_forgotten_also_in_the_database_of_a_partner(self):
        scratch = Path(self.enterContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        (scratch / "shop.lua").write_text(CONTRACT)
        mesh = Mesh(options.programs, scratch / "mesh")
        mesh.tally("init", mesh.directory, "--contract", scratch / "shop.lua")
        self.addCleanup(mesh.tally, "down", "--force")
        mesh.tally("up", "--timeout", "120")
        mesh.tally("account", "add", "clerk", "--scope", "write,erase", "--save")
        mesh.store("customers", {"id": 1, "name": "王芳", "phone": "13800001111", "city": "杭州"})
        mesh.store("invoices", {"id": "FP-7", "customer": 1})
        mesh.tally(
            "sync", "init", scratch / "crm.toml", "--db", f"sqlite3://{scratch}/crm.db", "--mirror", "shop.customers", "--node", "coop"
        )
        mesh.tally("sync", "run", scratch / "crm.toml", "--once")
        browser = Browser(scratch)
        self.addCleanup(browser.driver.quit)
        browser.open(mesh.link(account="clerk"))
        browser.prefer("zh", "light")

        browser.go("record/shop.customers/1")
        browser.find("main a", "擦除个人信息").click()
        browser.find("main table", "FP-7")
        for label in ("姓名", "手机号"):
            browser.find("main label.choice", label)
        browser.fill("main textarea", "工单 4711")
        self.assertEqual(browser.violations(), [])
        browser.find("main button.primary", "永久擦除").click()
        self.assertRegex(browser.find("dialog p").text, "客户.*记录 .?1.*姓名.*手机号")
        browser.find("dialog button.primary", "永久擦除").click()

        browser.find("main .notice", "coop 的数据库中仍有这些数据")
        mesh.tally("sync", "run", scratch / "crm.toml", "--once")
        self.assertIn("日志、空闲空间和备份", browser.find("main .card", "擦除已完成").text)
        self.assertRegex(browser.find("main .card", "擦除已完成").text, r"数据库 .?coop/crm.?\s+已擦除")
        browser.find("main button", "下载擦除证书").click()
        wait_for((scratch / "erased.json").exists)
        self.assertRegex(mesh.tally("verify", scratch / "erased.json"), "database coop/crm +has erased it")
        copy = sqlite3.connect(scratch / "crm.db")
        self.assertEqual(copy.execute("select name, phone, city from shop_customers").fetchall(), [(None, None, "杭州")])
        browser.go("record/shop.customers/1")
        self.assertNotIn("王芳", browser.find("main", "杭州").text)
        self.assertEqual(browser.texts("main dd")[:4], ["1", "已擦除", "已擦除", "杭州"])
        self.assertEqual(browser.texts("article .badge"), ["匿名化", "已擦除"])
        self.assertEqual(browser.violations(), [])
        browser.find("main .notice a", "查看擦除结果").click()
        browser.find("main h2", "擦除已完成")

        # One transaction anonymises two customers, and each shows its own order.
        reasons = {2: "工单 4712", 3: "工单 4713"}
        mesh.store("customers", *({"id": key, "name": "李明", "city": "宁波"} for key in reasons))
        orders = [{"table": "customers", "key": [key], "fields": ["name"], "reason": reason} for key, reason in reasons.items()]
        steps = [{"contract": "shop", "action": "erase", "arguments": order} for order in orders]
        headers = {**mesh.bearer(account="clerk"), "Content-Type": "application/json"}
        receipt = json.load(mesh.request("POST", "/v1/operations?wait=finalized", headers, json.dumps({"steps": steps})))
        self.assertTrue(receipt.get("ok"), receipt)
        for key, reason in reasons.items():
            browser.go(f"forget/shop.customers/{key}")
            browser.find("main .card", reason)


if __name__ == "__main__":
    run_tests()
