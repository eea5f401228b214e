#!/usr/bin/python3 -B
"""Tests of "Compare a file" with four nodes and a real browser, as ordinary accounts in Chinese."""
import csv
import gzip
import io
import json
import re
import sys
import tempfile
import unittest
import zipfile
from datetime import datetime, timedelta
from decimal import Decimal
from pathlib import Path
from xml.etree import ElementTree

from selenium.webdriver.support.select import Select

from browser import Browser
from mesh import Mesh, run_tests, wait_for

HERE = Path(__file__).resolve().parent
SCRIPT = "<img src=x onerror=alert(1)>"
STATES = {"new": "新建", "done": "已完成", "void": "已作废"}
TITLES = ["订单号", "客户", "状态", "金额", "下单时间", "已付款"]
ORDERS = [
    {
        "number": f"D{i:05}",
        "customer": ["华北物资", "东方贸易", "长江电器"][i % 3],
        "state": ["new", "done"][i % 2],
        "amount": f"{1000 + 7 * i}.{i % 100:02}",
        "paid": i % 4 == 0,
        "cost": "1.00",
        "placed": (datetime(2026, 11, 1) + timedelta(minutes=7 * i)).isoformat() + "Z",
    }
    for i in range(5000)
]
PLACED = "2026-11-05T00:30:00.000Z"


def exported(order):
    """As a Chinese system writes an order."""
    local = datetime.fromisoformat(order["placed"][:-1]) + timedelta(hours=8)
    return [
        order["number"],
        order["customer"],
        STATES[order["state"]],
        f"{Decimal(order['amount']):,}",
        f"{local.year}/{local.month}/{local.day} {local.hour}:{local.minute:02}",
        "是" if order["paid"] else "否",
    ]


def write_csv(name, rows, encoding="gb18030"):
    with open(scratch / name, "w", encoding=encoding, newline="") as file:
        csv.writer(file).writerows(rows)
    return scratch / name


def own_orders():
    """With 11 other amounts, 5 other states, and 2 other numbers, each of which makes 2 differences."""
    own = [dict(x) for x in ORDERS]
    for order in own[100:3400:300]:
        order["amount"] = str(Decimal(order["amount"]) + Decimal("10.01"))
    for order in own[1:5000:1000]:
        order["state"] = "void"
    own[4998]["number"], own[4999]["number"] = "E00001", "E00002"
    return write_csv("十一月订单.csv", [TITLES, *map(exported, own)])


def write_workbook(name, sheets):
    """`sheets` has the XML of the rows by name. Style 1 is a date with a time."""
    space, links = "http://schemas.openxmlformats.org/", "officeDocument/2006/relationships"
    main = f'xmlns="{space}spreadsheetml/2006/main" xmlns:r="{space}{links}"'
    related = (
        lambda *parts: f'<Relationships xmlns="{space}package/2006/relationships">'
        + "".join(f'<Relationship Id="r{i}" Type="{space}{links}/{kind}" Target="{part}"/>' for i, (kind, part) in enumerate(parts))
        + "</Relationships>"
    )
    with zipfile.ZipFile(scratch / name, "w", zipfile.ZIP_DEFLATED) as book:
        book.writestr("_rels/.rels", related(("officeDocument", "xl/workbook.xml")))
        book.writestr(
            "xl/_rels/workbook.xml.rels", related(*(("worksheet", f"{i}.xml") for i in range(len(sheets))), ("styles", "styles.xml"))
        )
        book.writestr(
            "xl/workbook.xml",
            f"<workbook {main}><sheets>"
            + "".join(f'<sheet name="{x}" sheetId="{i + 1}" r:id="r{i}"/>' for i, x in enumerate(sheets))
            + "</sheets></workbook>",
        )
        book.writestr("xl/styles.xml", f'<styleSheet {main}><cellXfs><xf numFmtId="0"/><xf numFmtId="22"/></cellXfs></styleSheet>')
        for i, rows in enumerate(sheets.values()):
            book.writestr(f"xl/{i}.xml", f"<worksheet {main}><sheetData>{rows}</sheetData></worksheet>")
    return scratch / name


def sheet_row(*cells):
    return "<row>" + "".join(x if x.startswith("<c") else f'<c t="inlineStr"><is><t>{x}</t></is></c>' for x in cells) + "</row>"


def store(table, *rows):
    mesh.call("trade.store", *({"table": table, "row": row} for row in rows))
    height = mesh.get("/v1/status")["height"]
    wait_for(lambda: mesh.get("/v1/status", "coop")["height"] >= height)


def store_returns(customer, *numbers, **more):
    """Each test has a customer of its own, and limits the comparison to it."""
    store("returns", *({"number": x, "customer": customer, "state": "new", "amount": "10", "placed": PLACED, **more} for x in numbers))


def stored_return(number):
    return mesh.get(f"/v1/tables/trade.returns/rows/{number}").get("row")


def setUpModule():
    global scratch, mesh, browser
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    mesh = Mesh(options.programs, scratch / "mesh")
    mesh.tally("init", mesh.directory, "--contract", HERE / "trade.lua")
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")
    mesh.tally("account", "add", "li-na", "--scope", mesh.ALL_SCOPES, "--node", "coop", "--save")
    mesh.tally("account", "add", "wang", "--scope", mesh.ALL_SCOPES, "--node", "hq", "--save")
    store("orders", *ORDERS)
    browser = Browser(scratch)
    unittest.addModuleCleanup(browser.driver.quit)
    browser.command("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Shanghai"})
    browser.command("Emulation.setUserAgentOverride", {"userAgent": "test", "acceptLanguage": "zh-CN"})


class Clerk(unittest.TestCase):
    """li-na at the node coop."""

    clicks = 0

    def setUp(self):
        browser.command("Network.clearBrowserCookies", {})
        browser.open(f"http://{mesh.address('coop')}/")
        browser.run("localStorage.clear()")
        browser.problems()
        self.log_in("coop", "li-na")

    def tearDown(self):
        self.assertEqual(browser.texts("main img"), [])
        self.assertEqual(browser.problems(), [])

    def log_in(self, node, account):
        self.click("button", "其他登录方式")
        browser.fill("[name=token]", mesh.token(node, account))
        self.click("button", "登录")
        browser.find(".drop input:enabled")

    def click(self, selector, text=""):
        self.clicks += 1
        browser.find(selector + ":not(:disabled)", text).click()

    def settle(self):
        wait_for(lambda: browser.texts("h1") == ["比对文件"] and not browser.texts("[aria-busy=true]"))

    def choose(self, file):
        self.clicks += 1
        browser.go("overview")
        browser.find(".drop input:enabled").send_keys(str(file))
        self.settle()

    def pick(self, name, value, column=None):
        Select(browser.find((f"[data-column='{column}'] " if column else "") + f"[name='{name}']")).select_by_value(value)
        self.settle()

    def picked(self, name):
        return browser.run("return Array.from(document.getElementsByName(arguments[0]), (x) => x.value)", name)

    def compare(self, customer=None):
        """Returns the verdict."""
        if customer:
            self.pick("where", "customer")
            browser.fill("[name=where-value]", customer)
        self.click("button", "开始比对")
        return browser.find("section.verdict").text

    def download(self, button, name):
        (scratch / name).unlink(missing_ok=True)
        self.click("button", button)
        return wait_for(lambda: (scratch / name).exists() and (scratch / name).read_bytes())

    def lose_next_result(self):
        """The job runs to its end, but the page does not get its result."""
        browser.run(
            """const real = fetch;
                       window.fetch = async (path, options) => {
                         if (!path.startsWith('/v1/jobs/')) return real(path, options);
                         window.fetch = real;
                         await (await real(path, options)).text();
                         throw new TypeError('lost');
                       };"""
        )

    def check_screen(self):
        """Accessible, all in Chinese, and no wider than a phone."""
        for theme in ("dark", "light"):
            browser.prefer("zh", theme)
            self.assertEqual(browser.violations(), [])
        words = lambda selector: set(re.findall("[a-z]{2,}", " ".join(browser.texts(selector))))
        self.assertEqual(words("main") - words("code, bdi, select") - {"hq", "xls", "xlsx", "xcel", "iB", "csv"}, set())
        browser.resize(375, 700)
        self.assertLessEqual(browser.run("return document.documentElement.scrollWidth"), 375)
        browser.resize(1366, 768)


class Comparing(Clerk):
    def test_5000_orders_are_compared_asked_about_and_closed_in_12_clicks(self):
        self.choose(own_orders())
        self.assertEqual(self.picked("table"), ["trade.orders"])
        self.assertEqual(self.picked("field"), ["number", "customer", "state", "amount", "placed", "paid"])
        self.assertEqual(browser.texts("[name=encoding] :checked"), ["自动识别：GB18030"])
        self.check_screen()
        self.assertRegex(self.compare(), "(?s)有 20 条记录不一致.*文件 5,000 条，链上 5,000 条，其中 4,982 条一致")
        total = sum(Decimal(x["amount"]) for x in ORDERS)
        self.assertEqual(
            browser.texts("td")[:8], ["金额", f"{total + Decimal('110.11'):,}", f"{total:,}", "110.11", "金额：取值不同", "11", "状态：取值不同", "5"]
        )
        self.assertRegex(browser.texts(".difference")[0], r"(?s)D00001.*第 3 行.*已作废.*已完成.*admin@hq.*\d+年")
        self.click("button", "询问合作方")
        self.check_screen()
        self.lose_next_result()
        self.click("button", "提交并附上")
        browser.find("button", "重试").click()
        browser.find("h2", "已提交 4 张差异单")
        self.assertEqual(len(mesh.get("/v1/discrepancies", "coop")["discrepancies"]), 4)

        own_tab, own_clicks = browser.driver.current_window_handle, self.clicks
        browser.driver.switch_to.new_window()
        browser.command("Emulation.setUserAgentOverride", {"userAgent": "test", "acceptLanguage": "zh-CN"})
        browser.open(f"http://{mesh.address('hq')}/")
        self.log_in("hq", "wang")
        shown = ""
        for _ in range(4):
            browser.go("overview")
            self.click("a.line[href^='#/discrepancy']")  # coop's copy is listed too, once its node has reported the difference
            browser.find("td")
            shown += " ".join(browser.texts("td"))
            self.click(".heading button", "答复")
            self.click("[value=yours_is_wrong]")
            self.click("dialog .primary")
            browser.find(".badge", "已答复")
        for each in ("1,710.01", "已作废", "D04999", "E00001"):
            self.assertIn(each, shown)
        browser.driver.close()
        browser.driver.switch_to.window(own_tab)
        self.clicks = own_clicks

        wait_for(lambda: all(x["state"] != "open" for x in mesh.get("/v1/discrepancies", "coop")["discrepancies"]))
        self.click("a.line", "金额")
        self.click(".heading button", "同意关闭")
        self.assertEqual(len(browser.texts("dialog :checked")), 3)
        self.assertEqual(browser.violations(), [])
        self.click("dialog .primary")
        wait_for(lambda: not mesh.get("/v1/discrepancies", "coop")["discrepancies"])
        browser.find(".badge", "已关闭")
        print(f"\n  measured: {self.clicks} clicks", file=sys.stderr)
        self.assertLessEqual(self.clicks, 12)

    def test_a_dropped_file_is_asked_about_without_values_at_whoever_changed_a_row(self):
        store_returns("drop", "R1")
        browser.run(
            """const dataTransfer = new DataTransfer();
                       dataTransfer.items.add(new File([arguments[0]], 'drop.csv'));
                       document.querySelector('.drop').dispatchEvent(new DragEvent('drop', {dataTransfer}));""",
            "Return number,Customer,Amount\nR1,drop,77\nR2,drop,1\n",
        )
        self.settle()
        self.compare("drop")
        self.click("button", "询问合作方")
        self.pick("party", "")
        self.click("button", "不附值")
        browser.find("footer", "1 条记录未经合作方修改")
        self.click("a.line", "答复方 hq")
        browser.find("td", "10.00")
        self.assertNotIn("77.00", browser.texts("td"))
        self.click("button", "撤回")
        self.click("dialog .primary")
        browser.find(".badge", "已撤回")

    def test_report_and_corrections_have_labels_local_times_and_the_own_format(self):
        own = [dict(x) for x in ORDERS[1:]]
        own[0].update(state="new", placed="2026-11-01T16:00:00Z")
        self.choose(write_csv("own.csv", [TITLES, *map(exported, own)]))
        self.assertIn("有 2 条记录不一致", self.compare())
        with zipfile.ZipFile(io.BytesIO(self.download("下载报告", "own-比对报告.xlsx"))) as book:
            causes, rows = ("|".join(ElementTree.fromstring(book.read(f"xl/worksheets/sheet{i}.xml")).itertext()) for i in (1, 2))
        total = sum(Decimal(x["amount"]) for x in ORDERS)
        self.assertIn(f"金额合计：文件 {total - 1000}，链上 {total}", causes)
        self.assertIn("下单时间|2026-11-02 00:00:00 +08:00|2026-11-01 08:07:00 +08:00|取值不同|admin@hq 于", rows)
        self.assertIn("状态|新建|已完成", rows)
        self.assertEqual(set(re.findall("[a-z]{2,}", causes + rows)), {"own", "csv", "admin", "hq"})
        titles, *corrected = csv.reader(self.download("下载更正文件", "own-更正.csv").decode("gb18030").splitlines())
        self.assertEqual((titles, corrected), (TITLES, [exported(ORDERS[1]), exported(ORDERS[0])]))

    def test_menus_correct_the_mapping_and_the_next_file_has_it(self):
        store_returns("menus", "M1", amount="1234.50", due="2026-02-01")
        file = write_csv(
            "erp.csv",
            [
                ["导出"],
                ["甲", "客户", "乙", "金额", "下单时间", "交付日期", "成本", "丙"],
                ["M1", "menus", "待处理", "1.234,50", "2026-11-05 00:30", "01/02/2026", "3", "x"],
            ],
            "utf-8",
        )
        self.choose(file)
        self.pick("header", "2")
        browser.find(".notice", "请选择要比对的数据表")
        self.pick("table", "trade.returns")
        for column, field in (("甲", "number"), ("乙", "state"), ("丙", "")):
            self.pick("field", field, column)
        browser.find(".notice", "日和月无法区分")
        browser.find("button:disabled", "开始比对")
        browser.find("[data-column=乙] .fault", "待处理")
        self.check_screen()
        self.pick("order", "dmy", "交付日期")
        self.pick("value-待处理", "new")
        self.pick("zone", "UTC")
        self.pick("decimal", ",", "金额")
        expected = "(?s)一致，共 1 条记录.*未比对：.成本.（无权查看）；.丙.（已忽略）"
        self.assertRegex(self.compare("menus"), expected)
        browser.open(f"http://{mesh.address('coop')}/")
        self.choose(file)
        self.pick("header", "2")
        browser.find(".badge", "沿用上次的设置")
        self.assertRegex(self.compare("menus"), expected)

    def test_a_sheet_of_a_workbook_is_compared_and_its_unreadable_cells_are_named(self):
        store_returns("book", "B1", "B2", "B3", amount="0.30")
        time = f'<c s="1"><v>{46331 + 8.5 / 24}</v></c>'
        rows = (
            sheet_row("十一月退货")
            + sheet_row("退货单号", "客户", "金额\n（元）", "下单时间")
            + "".join(
                sheet_row(number, "book", amount, time)
                for number, amount in (("B1", f"<c><v>{0.1 + 0.2}</v></c>"), ("B2", '<c t="e"><v>#N/A</v></c>'), ("B3", "三角"))
            )
        )
        self.choose(write_workbook("book.xlsx", {"封面": "", "明细": rows}))
        self.assertEqual(self.picked("sheet"), ["明细"])
        self.pick("sheet", "封面")
        browser.find("[role=alert]", "请选择其他工作表")
        self.pick("sheet", "明细")
        self.pick("field", "amount", "金额\\a （元）")
        self.assertIn("有 2 条记录不一致", self.compare("book"))
        self.assertEqual(browser.texts("td")[:4], ["金额", "0.30\n不含 2 条无法读取或查看的", "0.90", "–"])
        browser.find(".difference", "（元）：单元格有错误值")
        browser.find(".difference", "（元）：不是数字")
        self.check_screen()

    def test_a_summary_before_the_rows_is_not_compared(self):
        store_returns("summary", "S1")
        self.choose(
            write_workbook(
                "summary.xlsx",
                {
                    "汇总": sheet_row("客户", "金额", "状态") + sheet_row("summary", "10.00", "new"),
                    "明细": sheet_row("退货单号", "客户", "金额") + sheet_row("S1", "summary", "10.00"),
                },
            )
        )
        self.pick("table", "trade.returns")
        wait_for(lambda: self.picked("sheet") == ["明细"])

    def test_a_packed_file_has_its_footers_left_out_and_its_totals_compared(self):
        store_returns("footer", "F1", "F2")
        text = "退货单号|客户|金额\nF1|footer|¥10.00\nF2|footer|¥12.00\n合计||¥22.00\n审核人：李娜\n"
        (scratch / "bill.txt.gz").write_bytes(gzip.compress(text.encode()))
        self.choose(scratch / "bill.txt.gz")
        self.assertRegex(self.compare("footer"), "(?s)有 1 条记录不一致.*已略去 2 个.*第 4 行（.合计.，与明细相符）")
        self.assertEqual(browser.texts("td")[:4], ["金额", "22.00", "20.00", "2.00"])

    def test_the_clerk_says_whether_a_last_line_with_the_sum_is_a_footer(self):
        store_returns("trailer", "T1", "T2")
        self.choose(
            write_csv("trailer.csv", [["退货单号", "客户", "金额"], ["T1", "trailer", "10"], ["T2", "trailer", "10"], ["共2笔", "trailer", "20"]])
        )
        self.compare("trailer")
        browser.find(".difference", "在“末尾几行”中指明")
        for choice, outcome in (("1", "(?s)一致，共 2 条记录.*第 4 行（.共2笔.，与明细相符）"), ("records", "文件 3 条，链上 2 条")):
            self.click("button", "调整对应关系")
            self.pick("footer", choice)
            self.assertRegex(self.compare("trailer"), outcome)

    def test_an_export_equals_its_table_in_both_formats_and_any_zone(self):
        memos = ["", " ", "=1+1", "'=1", "-5", "a\u200bb\r", "x\r\ny", "1.1E+17", "#TEXT:%41", "_x0041_"]
        times = [
            "2026-10-25T00:30:00Z",
            "2026-10-25T01:30:00Z",
            "2026-11-05T00:30:00.000001Z",
            "1850-01-01T00:00:00Z",
            "2026-06-30T22:00:00Z",
        ]
        for i, memo in enumerate(memos):
            store_returns("trip", f"00{i}", memo=memo, placed=times[i % 5], paid=i % 2 == 0, due="2026-02-01")
        store_returns("trip", "合计", amount="92233720368547758.07")
        self.addCleanup(browser.command, "Emulation.setTimezoneOverride", {"timezoneId": "Asia/Shanghai"})
        for kind in ("xlsx", "csv"):
            browser.command("Emulation.setTimezoneOverride", {"timezoneId": "Europe/Berlin"})
            browser.go("table/trade.returns")
            self.download(f"导出 {kind.upper()}", f"trade.returns.{kind}")
            file = scratch / f"trade.returns.{kind}"
            browser.command("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Shanghai"})
            self.choose(file)
            self.assertEqual(browser.texts("th")[1:], ["退货单号", *TITLES[1:4], "下单时间 (Europe/Berlin)", "交付日期", "已付款", "备注"])
            self.assertIn("一致，共 11 条记录", self.compare("trip"))
            mesh.tally("reconcile", "trade.returns", file)
            self.assertEqual(json.loads(mesh.tally("store", file, "--table", "trade.returns", "-o", "json"))["stored"], 0)

    def test_script_stays_text_and_no_download_has_a_formula(self):
        store_returns("script", SCRIPT, memo="=1+1")
        self.choose(write_csv(SCRIPT + ".csv", [["退货单号", "客户", "备注", SCRIPT], [SCRIPT, "script", SCRIPT, SCRIPT]]))
        self.assertEqual(browser.texts("main img"), [])
        self.pick("field", "", SCRIPT)
        self.assertIn(SCRIPT, self.compare("script"))
        self.assertEqual(browser.texts(".difference bdi")[:4], [SCRIPT, "备注", SCRIPT, "=1+1"])
        self.click("button", "下载报告")
        with zipfile.ZipFile(wait_for(lambda: next(scratch.glob("*img*.xlsx"), None))) as book:
            self.assertIn("<t>=1+1</t>", book.read("xl/worksheets/sheet2.xml").decode())
        self.click("button", "下载更正文件")
        browser.find("[role=alert]", "当作公式执行")


class Storing(Clerk):
    def test_only_the_previewed_fields_change_and_a_changed_row_is_a_conflict(self):
        store_returns("store", "S1", "S2", "S3", "S4", "S5", "S9", memo="kept", cost="7", card="6222")
        mesh.tally("erase", "trade.returns", "S9", "--reason", "request")
        store_returns("store", "S5")  # waits for coop
        line = lambda number, amount: [number, "store", "新建", amount, "2026/11/5 8:30"]
        self.choose(
            write_csv(
                "store.csv",
                [
                    ["退货单号", *TITLES[1:5]],
                    line("S1", "11"),
                    line("S2", "12"),
                    line("S3", "13.005"),
                    line("S4", "14"),
                    line("S4", "15"),
                    line("S6", "16"),
                    line("S7", "17"),
                    line("S9", "19"),
                ],
            )
        )
        browser.find(".notice", "请选择数字格式")  # 13.005 is not silently 13005
        self.pick("decimal", ".")
        self.compare("store")
        before = {x: stored_return(x) for x in ("S1", "S3", "S4", "S5")}
        self.click("button", "写入链上")
        browser.find("[role=status]", "将修改 2 条、将新增 2 条、4 条无法写入")
        self.assertRegex(browser.find(".difference", "S1").text, "(?s)金额.*10.00.*11.00")
        self.assertEqual(stored_return("S1"), before["S1"])
        self.check_screen()
        store("returns", {"number": "S2", "memo": "by someone else"})
        store_returns("store", "S7")
        self.click("button", "确认写入 4 条")
        browser.find("[role=status]", "已修改 1 条、已新增 1 条、2 条冲突、4 条无法写入")
        self.assertEqual({x: stored_return(x) for x in before}, before | {"S1": before["S1"] | {"amount": "11.00"}})
        self.assertEqual((before["S1"]["cost"], before["S1"]["card"]), ("7.00", "6222"))
        self.assertEqual([stored_return(x)["amount"] for x in ("S2", "S6", "S7")], ["10.00", "16.00", "10.00"])
        self.assertIsNone(stored_return("S9"))

    def test_a_store_whose_result_was_lost_is_no_conflict_with_itself(self):
        store_returns("lost", "L1")
        self.choose(write_csv("lost.csv", [["退货单号", "客户", "金额"], ["L1", "lost", "11"]]))
        self.compare("lost")
        self.click("button", "写入链上")
        browser.find("button", "确认写入")
        self.lose_next_result()
        self.click("button", "确认写入")
        browser.find(".notice", "部分记录可能已写入")
        self.click("button", "重试")
        self.assertEqual(browser.find("[role=status] b", "链上已是该值").text, "1 条链上已是该值")


class Refusals(Clerk):
    def job(self, kind, **request):
        """The last line that the job prints for a small file."""
        request = {"table": "trade.returns", "rules": [{"field": "number", "column": "a"}], **request}
        body = json.dumps(request).encode() + b"\na\nX1\n"
        return json.loads(mesh.request("POST", f"/v1/jobs/{kind}", mesh.bearer(account="wang"), body).read().splitlines()[-1])

    def test_a_comparison_is_cancelled(self):
        self.choose(write_csv("large.csv", [["订单号", "金额"], *([f"X{i}", "1"] for i in range(500_000))], "utf-8"))
        self.click("button", "开始比对")
        browser.find(".running", "正在读取文件")
        self.click(".running button", "取消")
        browser.find("[role=alert]", "已取消")
        browser.find("button:enabled", "开始比对")
        self.assertEqual(browser.texts("section.verdict"), [])

    def test_files_that_cannot_be_read_are_explained_in_chinese(self):
        bomb = write_workbook("bomb.xlsx", {"a": "<row/>" * 30_000_000}).read_bytes()
        other_zip = io.BytesIO()
        with zipfile.ZipFile(other_zip, "w") as archive:
            archive.writestr("a.txt", "a")
            archive.writestr("b.txt", "b")
        for content, text in (
            (bomb, "解压后体积异常庞大"),
            (bomb[:500], "已损坏或不完整"),
            (other_zip.getvalue(), "不是 Excel 工作簿"),
            (b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "旧版"),
            (b"<html>", "不是 Excel 工作簿"),
            (b"", "文件是空的"),
            (gzip.compress(b"a\n1\n")[:-4], "压缩包已损坏"),
            (b"a,b\n\xff\xff,\x81\n", "无法确定文件编码"),
            (b"a,a\n1,2\n", "不重复的标题"),
        ):
            with self.subTest(text):
                if content is bomb and "not optimised" in mesh.tally("--version"):
                    self.skipTest("this build reaches the time limit of a job first; tools/test release checks it")
                (scratch / "bad").write_bytes(content)
                self.choose(scratch / "bad")
                self.assertRegex(browser.texts("[role=alert]")[0], f"(?s){text}.*技术细节")
        self.check_screen()
        self.choose(write_csv("keyless.csv", [["备注"], ["a"], ["a"]]))
        self.pick("table", "trade.orders")
        browser.find(".notice", "对应的列")
        browser.find("button:disabled", "开始比对")

    def test_a_node_without_jobs_says_why_and_takes_no_file(self):
        browser.run(
            """const real = fetch;
                       window.fetch = async (path, options) =>
                         path === '/v1/jobs' ? Response.json({off: {code: 'no_sandbox'}}) : real(path, options);"""
        )
        browser.go("overview")
        browser.find("[role=alert]", "无法隔离任务")
        self.assertEqual(browser.texts("[type=file]"), [])

    def test_a_file_of_2_gb_is_refused_before_it_is_sent(self):
        with open(scratch / "huge.csv", "wb") as file:
            file.truncate(2 << 30)
        browser.find(".drop input").send_keys(str(scratch / "huge.csv"))
        browser.find(".drop [role=alert]", "文件超过 128 MiB")

    def upload(self, kind, path, fields=("number", "customer", "amount"), **request):
        """The result of a job for the returns of one customer, whose name is that of the file."""
        request = {
            "name": path.name,
            "table": "trade.returns",
            "where": [{"field": "customer", "value": path.stem}],
            "rules": [{"field": x, "column": x} for x in fields],
            **request,
        }
        body = json.dumps(request).encode() + b"\n" + path.read_bytes()
        last = json.loads(mesh.request("POST", f"/v1/jobs/{kind}", mesh.bearer(account="wang"), body).read().splitlines()[-1])
        self.assertIn("result", last)
        return last["result"]

    def test_the_residue_of_a_subtraction_is_no_difference_but_a_third_decimal_is(self):
        store_returns("residue", "R1", "R2", "R3", amount="46.63")
        rows = sheet_row("number", "customer", "amount") + "".join(
            sheet_row(f"R{i + 1}", "residue", f"<c><v>{x}</v></c>")
            for i, x in enumerate(("46.63000000000102", "46.6299999999974", "46.631"))
        )
        result = self.upload("compare", write_workbook("residue.xlsx", {"a": rows}))
        self.assertEqual([x["key"] for x in result["rows"]], [["R3"]])

    def test_each_currency_has_a_total_of_its_own(self):
        def totals(fields, *rows):
            result = self.upload("compare", write_csv("fees.csv", [fields, *rows]), fields, table="trade.fees", where=[])
            return [(x["currency"], x["yours"]["sum"], x["chain"]["sum"], x["difference"]) for x in result["totals"]]

        store("fees", {"id": "F1", "coin": "CNY", "fee": "1"})
        self.assertEqual(totals(("id", "fee"), ["F1", "3"]), [("CNY", "3.00", "1.00", "2.00")])
        store("fees", {"id": "F2", "coin": "JPY", "fee": "500"})
        self.assertEqual(
            totals(("id", "coin", "fee"), ["F1", "CNY", "1"], ["F2", "USD", "500"]),
            [("CNY", "1.00", "1.00", "0.00"), ("JPY", "0.00", "500.00", "-500.00"), ("USD", "500.00", "0.00", "500.00")],
        )
        self.assertEqual([x[3] for x in totals(("id", "fee"), ["F1", "1"], ["F2", "500"])], [None, None])

    def test_a_point_that_can_separate_thousands_is_asked_about(self):
        path = write_csv("point.csv", [["number", "customer", "amount"], ["P1", "point", "1.250"], ["P2", "point", "900"]])
        self.assertEqual(self.upload("preview", path)["rules"][2]["decimal"], "")

    def test_rows_without_key_and_texts_that_an_export_changed_are_not_stored(self):
        store_returns("export", "T1", "T2", memo="+86 138")
        fields = ("number", "customer", "amount", "memo")
        path = write_csv(
            "export.csv",
            [fields, ["T1", "export", "10", "'+86 138"], ["T2", "export", "10", "a\ufffdb"], ["", "export", "20", ""]],
            "utf-8",
        )
        result = self.upload("compare", path, fields)
        self.assertNotIn("40.00", json.dumps(result["totals"]))
        plan = self.upload("store", path, fields, height=result["height"])
        self.assertEqual([x["effect"] for x in plan["rows"]], ["refused"] * 2)

    def test_a_request_needs_clear_rules_and_stores_only_what_was_previewed(self):
        height = self.job("compare")["result"]["height"]
        self.assertEqual(self.job("compare", rules=[{"field": "number", "column": "a"}] * 2)["error"]["code"], "malformed")
        self.assertEqual(self.job("compare", rules=[{"field": "memo", "column": "a"}])["error"]["code"], "missing_key")
        self.assertEqual(self.job("store")["error"]["code"], "malformed")
        self.assertEqual(self.job("store", height=height, confirm="0")["error"]["code"], "plan_changed")


if __name__ == "__main__":
    run_tests()
