#!/usr/bin/python3 -B
"""Tests of the screen "Business", and of the time line of an order. The reader is in Beijing."""
import re
import tempfile
import unittest
from datetime import datetime, timedelta, timezone
from pathlib import Path

from selenium.webdriver.support.select import Select

from browser import Browser
from mesh import Mesh, run_tests, wait_for

HERE = Path(__file__).resolve().parent
PARTIES = """name,tier,host
hq,level1,
service,service,
shandong,level3,
jiangsu,level3,
billing,level2,service
mall,level3,shandong
"""
HQ, JIANGSU = {"node": "hq"}, {"node": "jiangsu"}
BILLING, MALL = {"node": "service", "account": "admin@billing"}, {"node": "shandong", "account": "admin@mall"}
# Early enough for its months to stay among the last twelve, if a month ends during the test.
MONTH = (datetime.now(timezone(timedelta(hours=8))) - timedelta(days=90)).replace(day=1, hour=0, minute=0, second=0, microsecond=0)
BEFORE = MONTH - timedelta(microseconds=1)
STATES = ["new", "processed", "rejected", "received", "done", "failed", "filed", "cancelled"]
ODD_PERIOD = "o'clock"


def catch_up():
    heights = lambda: [mesh.get("/v1/status", node)["height"] for node in ("hq", "service", "shandong", "jiangsu")]
    highest = max(heights())
    wait_for(lambda: min(heights()) >= highest)


def store_orders(*orders):
    """Each is (province, number, state, when it was started)."""
    mesh.call(
        "orders.store",
        *(
            {
                "table": "orders",
                "row": {
                    "province": province,
                    "platform": province,
                    "order_id": number,
                    "subject": "cards",
                    "state": state,
                    "passed_on": False,
                    "steps": 1,
                    "started_by": "hq",
                    "started": started.isoformat(),
                },
            }
            for province, number, state, started in orders
        ),
    )


def step(action, number, author, **arguments):
    mesh.call(f"orders.{action}", {"province": "shandong", "platform": "mall", "order_id": number, **arguments}, **author)


def confirm_all(party, author):
    last = int(mesh.get(f"/v1/tables/distribution.inboxes/rows/{party}")["row"]["last"])
    mesh.call("distribution.hand_over", {"first": 1, "last": last}, **author)


def fill_mesh():
    mesh.call("settlement.define_currency", *({"currency": name, "decimals": 2, "limit": "900000000000000"} for name in ("CNY", "USD")))
    mesh.call("settlement.open_period", {"period": "2026-11"})
    mesh.call(
        "settlement.transfer",
        {"to": "jiangsu", "amount": "90071992547409.93"},
        {"to": "shandong", "amount": "0.10"},
        {"to": "jiangsu", "amount": "5", "currency": "USD"},
    )
    mesh.call("settlement.transfer", {"to": "shandong", "amount": "0.20"}, **JIANGSU)
    mesh.call("settlement.close_period", {"period": "2026-11"})
    mesh.call("settlement.open_period", {"period": ODD_PERIOD})

    store_orders(
        ("jiangsu", "first", "failed", MONTH), ("jiangsu", "last", "failed", BEFORE), ("jiangsu", "old", "new", MONTH - timedelta(days=900))
    )
    store_orders(*((f"p{i:03}", state, state, MONTH) for i in range(130) for state in STATES))  # more groups than a job returns
    mesh.call("orders.store", {"table": "routes", "row": {"province": "shandong", "platform": "mall", "system": "billing"}})
    step("start", "A-1", HQ, subject="an earlier order with the same number")
    step("cancel", "A-1", HQ, note="a mistake")
    step("remove", "A-1", HQ)
    step("start", "A-1", HQ, subject="cards", fee="30.00")
    step("process", "A-1", BILLING, note="packed")
    confirm_all("mall", MALL)
    step("receive", "A-1", MALL)
    step("answer", "A-1", MALL, result="done", note="handed out")
    step("file", "A-1", HQ)
    confirm_all("billing", BILLING)

    for number in ("first", "last"):
        mesh.tally("delivery", "send", "orders.orders", f"jiangsu,jiangsu,{number}", "--to", "jiangsu", "--deadline", "1")
    wait_for(lambda: len(mesh.get("/v1/lateness")["deliveries"]) == 2)
    catch_up()
    mesh.call("distribution.hand_over", {"first": 1, "last": 1}, **JIANGSU)


def setUpModule():
    global mesh, browser
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    mesh = Mesh(options.programs, scratch / "mesh")
    # An action cannot start an order in the past, so level 1 may also store orders here.
    source = (HERE.parents[1] / "contracts/library/orders.lua").read_text()
    (scratch / "orders.lua").write_text(
        source.replace('index  = { {"state"},', 'store = { "level1" }, distribute = { "level1" }, index = { {"state"},')
    )
    (scratch / "parties.csv").write_text(PARTIES)
    mesh.tally("init", mesh.directory, "--parties", scratch / "parties.csv", "--contract", scratch / "orders.lua")
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")
    fill_mesh()
    browser = Browser(scratch)
    unittest.addModuleCleanup(browser.driver.quit)
    browser.command("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Shanghai"})


def figures(card):
    """The cells of a card's table, by the titles of their rows."""
    rows = browser.run(
        "return Array.from(arguments[0].querySelectorAll('tbody tr'), (row) => Array.from(row.children, (cell) => cell.innerText))",
        browser.find(".card", card),
    )
    return {title: cells for title, *cells in rows}


def open_figure(card, row, column):
    browser.find(".card", card).find_element("xpath", f".//tr[th='{row}']/td[{column}]/a").click()


class Business(unittest.TestCase):
    node = None

    def open(self, screen, node="hq"):
        catch_up()
        if Business.node != node:
            browser.driver.get("about:blank")
            browser.command("Network.clearBrowserCookies", {})
            browser.open(mesh.link(node))
            Business.node = node
        browser.go(screen)

    def listed_rows(self, count):
        wait_for(lambda: not browser.texts(".pivot") and len(browser.texts("tbody tr")) == count, lambda: browser.texts("main"))
        return browser.texts("tbody")[0]

    def tearDown(self):
        browser.resize(1366, 768)
        browser.prefer("en", "light")
        self.assertEqual(browser.problems(), [])

    def test_orders_are_counted_in_more_groups_than_one_job_returns(self):
        self.open("business")
        counts = figures("by province and state")
        self.assertEqual(counts["All provinces"], ["1,044", "131", "130", "130", "130", "130", "132", "131", "130"])
        self.assertEqual(counts["shandong"], ["1", "–", "–", "–", "–", "–", "–", "1", "–"])
        browser.fill(".card input[type=search]", "JIANG")
        wait_for(lambda: list(figures("by province and state")) == ["All provinces", "jiangsu"])

    def test_a_month_ends_at_the_readers_midnight_and_its_figure_opens_its_orders(self):
        self.open("business")
        Select(browser.find("select[aria-label=Province]")).select_by_value("jiangsu")
        browser.find("summary", "Figures of this chart").click()
        self.assertEqual(
            {month: cells[0] for month, cells in figures("when they were started").items()},
            {f"{MONTH:%B %Y}": "1", f"{BEFORE:%B %Y}": "1", "Earlier": "1"},
        )
        open_figure("when they were started", f"{BEFORE:%B %Y}", 1)
        self.assertIn("last", self.listed_rows(1))

    def test_figures_name_their_block_and_stay_until_they_are_updated(self):
        self.open("business/late")
        jobs = lambda: browser.run("return performance.getEntriesByType('resource').filter(({name}) => name.endsWith('/jobs/sql')).length")
        browser.run("performance.clearResourceTimings()")
        shown = browser.find(".as-of a").text
        mesh.call("mesh.set_display_name", {"display_name": "总部"})
        wait_for(lambda: int(re.search(r"\d+", browser.find(".live").text)[0]) > int(shown))
        self.assertEqual((browser.find(".as-of a").text, jobs()), (shown, 0))
        browser.find(".as-of button").click()
        wait_for(lambda: [height for height in browser.texts(".as-of a") if int(height) > int(shown)])

    def test_late_deliveries_are_open_or_confirmed_and_each_figure_opens_its_rows(self):
        for column, state in ((1, "Not confirmed yet"), (2, "Confirmed")):
            self.open("business/late")
            self.assertEqual(figures("by recipient"), {"jiangsu": ["1", "1"]})
            open_figure("by recipient", "jiangsu", column)
            self.assertIn(state, self.listed_rows(1))

    def test_balances_are_exact_for_each_period_and_currency(self):
        self.open("business/balances")
        balances = {title.split()[0]: cells for title, cells in figures("Balance of each party").items()}
        self.assertEqual(
            balances,
            {
                "Owed": ["CN¥30.00", "CN¥90,071,992,547,410.03"],
                "hq": ["-CN¥30.00", "-CN¥90,071,992,547,410.03"],
                "jiangsu": ["–", "CN¥90,071,992,547,409.73"],
                "mall": ["CN¥30.00", "–"],
                "shandong": ["–", "CN¥0.30"],
            },
        )
        Select(browser.find("select[aria-label=Currency]")).select_by_value("USD")
        browser.find("td", "-$5.00")
        open_figure("Balance of each party", "jiangsu", 2)
        browser.find("h1", "jiangsu")
        browser.find("td", "$5.00")

    def test_a_province_sees_only_its_own_figures_and_is_told_so(self):
        self.open("business", "jiangsu")
        self.assertEqual(list(figures("by province and state")), ["jiangsu"])
        browser.find(".notice", "only the records of Orders that you may read")
        browser.go("business/balances")
        balances = {title.split()[0]: cells[1] for title, cells in figures("each partner with us").items()}
        self.assertEqual(balances, {"Our": "CN¥90,071,992,547,409.73", "hq": "-CN¥90,071,992,547,409.93", "shandong": "CN¥0.20"})
        browser.find(".notice", "only what concerns jiangsu")

    def test_an_order_shows_its_way_through_the_levels(self):
        self.open("record/orders.orders/shandong/mall/A-1")
        self.assertEqual(browser.texts(".timeline .step a"), ["Start", "Process", "Receive", "Answer", "File"])
        authors = [re.search(r"(Level \d)\W+(\S+)", text).groups() for text in browser.texts(".timeline .step small")]
        self.assertEqual(
            authors,
            [
                ("Level 1", "admin@hq"),
                ("Level 2", "admin@billing"),
                ("Level 3", "admin@mall"),
                ("Level 3", "admin@mall"),
                ("Level 1", "admin@hq"),
            ],
        )
        self.assertEqual(["later" in text for text in browser.texts(".timeline .when")], [False, True, True, True, True])
        self.assertRegex(browser.texts(".timeline .sent")[1], r"(?s)To confirm by .*mall\s+Confirmed")
        self.assertEqual(set(re.findall("hq|billing|shandong|mall", browser.find(".awaited").text)), {"hq", "shandong", "mall"})

    def test_a_delivery_without_a_change_is_a_step_of_its_own(self):
        self.open("record/orders.orders/jiangsu/jiangsu/first")
        self.assertEqual(browser.texts(".timeline .step :is(a, b)"), ["Created", "Sent"])
        self.assertIn("Confirmed late", browser.texts(".timeline .sent")[1])

    def test_the_screens_are_accessible_and_fit_a_phone(self):
        for screen in ("business/late?by=day", "business/balances", "record/orders.orders/shandong/mall/A-1"):
            self.open(screen)
            browser.prefer("zh", "dark")
            self.assertEqual(browser.violations(), [], screen)
            browser.resize(390, 664)
            wait_for(lambda: browser.run("return document.documentElement.scrollWidth") <= 390, lambda: screen)
            browser.resize(1366, 768)


if __name__ == "__main__":
    run_tests()
