#!/usr/bin/python3 -B
"""Headquarters sees whether everybody has the same data, on a part of the mesh of configs/examples/carrier.

The real size is --level1 10 --provinces 31. With --pictures DIRECTORY, the screens are saved while the faults last.

A process counts as silent only after a minute. So all faults are injected at once, and the classes follow each
other in the order of their names: AllInSync, Faults, Mended.
"""
import base64
import csv
import functools
import itertools
import os
import signal
import sqlite3
import subprocess
import sys
import tempfile
import time
import unittest
from contextlib import closing, contextmanager
from pathlib import Path

from browser import Browser
from mesh import Mesh, run_tests, wait_for

ROOT = Path(__file__).resolve().parents[2]
NOTICED_WITHIN_S = 120  # the promise to headquarters
ORDERS = 36  # only for the pictures
START_S = 900  # dozens of nodes share the processors of one machine

KILLED, CONFLICTING, BYPASSED, COMPARING, CUT_NODE = "platform-001", "beijing", "billing", "logistics", "tianjin"

# The name of each picture, and its screen.
PICTURES = {
    "overview": "overview",
    "copies": "copies",
    "copy-killed": f"copy/{KILLED}/database/erp",
    "copy-conflict": f"copy/{CONFLICTING}/database/erp",
    "mesh": "mesh",
    "node-cut-off": f"partner/{CUT_NODE}",
    "mesh-orders": "mesh?contract=orders",
    "business": "business",
    "late": "business/late",
    "balances": "business/balances",
    "contracts": "contracts",
    "contract": "contract/orders",
    "versions": "contract/orders/versions",
}


def as_admin_of(party):
    return "--node", node_of[party], "--as", f"admin@{party}"


class Sync:
    """The SQLite database of a party, and its process of `tally sync`."""

    def __init__(self, party, *tables):
        self.party, self.file, path = party, scratch / party / "erp.toml", scratch / party / "erp.db"
        path.parent.mkdir()
        self.database = unittest.enterModuleContext(closing(sqlite3.connect(path, isolation_level=None, timeout=60)))
        mesh.tally("sync", "init", self.file, "--db", f"sqlite3://{path}", *tables, *as_admin_of(party))
        self.start()
        unittest.addModuleCleanup(self.kill)

    def start(self):
        self.process = subprocess.Popen([mesh.programs / "tally", "sync", "run", self.file], stderr=subprocess.DEVNULL)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def verify(self, *more):
        return subprocess.run([mesh.programs / "tally", "sync", "verify", self.file, *more], capture_output=True).returncode

    def status(self):
        """What its node says to the administrator of its party."""
        node = node_of[self.party]
        reports = mesh.get("/v1/syncs", node, "admin" if node == self.party else f"admin@{self.party}")
        return next(report for report in reports if report["account"].endswith(f"@{self.party}"))

    def value(self, query):
        return self.database.execute(query).fetchone()[0]


def setUpModule():
    global scratch, mesh, browser, node_of, syncs, total
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    parties = subprocess.check_output(
        [
            "awk",
            "-v",
            f"level1={options.level1}",
            "-v",
            f"provinces={options.provinces}",
            "-f",
            ROOT / "tests/end_to_end/part_of_carrier.awk",
            ROOT / "configs/examples/carrier/parties.csv",
        ],
        text=True,
    )
    (scratch / "parties.csv").write_text(parties)
    rows = list(csv.DictReader(parties.splitlines()))
    node_of = {row["name"]: row["host"] or row["name"] for row in rows}
    mesh = Mesh(options.programs, scratch / "mesh")
    mesh.tally(
        "init",
        mesh.directory,
        "--parties",
        scratch / "parties.csv",
        "--operator-may-act",
        "--contract",
        ROOT / "contracts/library/orders.lua",
        "--contract",
        ROOT / "contracts/library/divisions.lua",
    )
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", str(START_S))
    mesh.tally("account", "add", "manager", "--save")
    mesh.tally("account", "add", "clerk", "--save", "--node", "service")  # it may read only orders of its own party
    store_province("37", "山东省")
    store_province("32", "江苏省")
    if options.pictures:
        pass_orders()

    orders, provinces = ("--mirror", "orders.orders", "--mirror", "orders.steps"), ("--mirror", "divisions.provinces")
    own_provinces = ("--both-ways", "provinces=divisions.provinces")
    tables_of = {row["name"]: orders + provinces for row in rows if row["tier"] == "level3" and not row["host"]}
    tables_of |= {"hq": orders, KILLED: orders + provinces, "platform-002": orders, CONFLICTING: own_provinces, BYPASSED: own_provinces}
    syncs = {party: Sync(party, *tables) for party, tables in tables_of.items()}
    assert compare_file("江苏省") == 0
    total = len(syncs) + 1
    wait_for(lambda: mesh.get("/v1/copies")["in_sync"] == total, lambda: mesh.get("/v1/copies"), START_S)
    browser = Browser(scratch)
    unittest.addModuleCleanup(browser.driver.quit)
    log_in()


def pass_orders():
    """Gives the screens of the business something to show: an order for each of the first platforms."""
    lines = (scratch / "parties.csv").read_text().splitlines(keepends=True)
    platforms = [line for line in lines if line.startswith("platform-")]
    (scratch / "ordering.csv").write_text("".join(line for line in lines if line not in platforms[ORDERS:]))
    mesh.tally("settle", "currency", "CNY", "--decimals", "2", "--limit", "100000000")
    mesh.tally("settle", "open", time.strftime("%Y-%m"))
    subprocess.run(
        [sys.executable, "-B", ROOT / "configs/examples/carrier/run_orders.py", mesh.directory, scratch / "ordering.csv"],
        env={"PATH": str(mesh.programs), "PYTHONPATH": str(ROOT / "tools/client/python")},
        stdout=subprocess.DEVNULL,
        check=True,
    )
    order = mesh.get("/v1/tables/orders.orders/rows?limit=1")["rows"][0]["row"]
    last_change = mesh.get("/v1/tables/orders.orders/changes?limit=1")["changes"][0]
    PICTURES.update(order="record/orders.orders/{province}/{platform}/{order_id}".format(**order), block=f"block/{last_change['height']}")


def store_province(code, name):
    mesh.call("divisions.store", {"table": "provinces", "row": {"code": code, "name": name}})


def compare_file(name):
    """Records the comparison of a file in which the province 32 has this name, and returns the exit code."""
    (scratch / "provinces.csv").write_text(f"code,name\n32,{name}\n")
    return subprocess.run(
        [
            mesh.programs / "tally",
            "reconcile",
            "divisions.provinces",
            scratch / "provinces.csv",
            "--where",
            "code=32",
            "--record",
            "provinces",
            "--mesh",
            mesh.directory,
            *as_admin_of(COMPARING),
        ],
        capture_output=True,
    ).returncode


def log_in(node="hq", account="manager"):
    browser.driver.get("about:blank")
    browser.command("Network.clearBrowserCookies", {})
    browser.problems()  # requests that leaving the page has ended
    browser.open(mesh.link(node, account))


def change_links(command):
    """A node takes only 20 such commands a second, so those that it refuses are repeated."""
    peers = sorted(set(node_of.values()) - {CUT_NODE})
    for first in range(0, len(peers), 10):
        commands = "; ".join(command.format(peer) for peer in peers[first : first + 10])
        wait_for(
            lambda: subprocess.run(
                [mesh.programs / "tally", "shell", CUT_NODE, "--mesh", mesh.directory, "-c", commands], capture_output=True
            ).returncode
            == 0
        )


def cut_off_node():
    """A cut lasts for ten minutes at most, so each test and each picture renews it."""
    change_links("fault cut {} --for 10min")


def leave_conflict(sync):
    with sync.database:
        sync.database.execute("begin immediate")  # so the process is not stopped while it writes
        sync.process.send_signal(signal.SIGSTOP)
        os.waitpid(sync.process.pid, os.WUNTRACED)
    store_province("37", "Shandong")
    sync.database.execute("update provinces set name = '山东' where code = '37'")
    sync.process.send_signal(signal.SIGCONT)


def bypass_capture(sync):
    with sync.database:
        sync.database.execute("begin immediate")
        triggers = sync.database.execute("select name, sql from sqlite_schema where type = 'trigger' and tbl_name = 'provinces'").fetchall()
        for name, _ in triggers:
            sync.database.execute(f'drop trigger "{name}"')
        sync.database.execute("update provinces set name = 'Jiangsu' where code = '32'")
        for _, definition in triggers:
            sync.database.execute(definition)


def troubles():
    """The lines of the first page, by the party that each begins with."""
    return {line.split()[0]: " ".join(line.split()) for line in browser.texts(".glance .line")}


def in_picture(screen):
    """What the picture of the mesh says about the party or copy that leads to this screen."""
    return browser.find(f".node [href='#/{screen}']").accessible_name


@contextmanager
def copies_blocked():
    browser.command("Network.enable", {})
    browser.command("Network.setBlockedURLs", {"urls": ["*/v1/copies"]})
    try:
        yield
    finally:
        browser.command("Network.setBlockedURLs", {"urls": []})
        browser.problems()


@functools.cache
def inject_faults():
    """Returns when the first page, which is not loaded again meanwhile, shows them all."""
    browser.go("overview")
    began = time.monotonic()
    syncs[KILLED].kill()
    cut_off_node()
    leave_conflict(syncs[CONFLICTING])
    bypass_capture(syncs[BYPASSED])
    assert syncs[BYPASSED].verify() == 1
    assert compare_file("Jiangsu") == 1
    expected = {
        KILLED: "no longer reports",
        CUT_NODE: "does not report",
        CONFLICTING: "conflicts",
        BYPASSED: "differs",
        COMPARING: "differs",
    }
    wait_for(
        lambda: all(text in troubles().get(party, "") for party, text in expected.items()),
        troubles,
        began + NOTICED_WITHIN_S - time.monotonic(),
    )
    print(f"measured: the first page shows all faults after {time.monotonic() - began:.0f} s", flush=True)


def save_pictures(directory):
    directory.mkdir(parents=True, exist_ok=True)
    browser.command("Emulation.setScrollbarsHidden", {"hidden": True})
    for name, screen in PICTURES.items():
        cut_off_node()
        browser.go(screen)
        for language, theme, (width, height) in itertools.product(("en", "zh"), ("light", "dark"), ((1366, 768), (390, 844))):
            browser.prefer(language, theme)
            browser.resize(width, height)
            browser.resize(width, min(browser.run("return document.documentElement.scrollHeight"), 4000))
            picture = browser.command("Page.captureScreenshot", {})["data"]
            (directory / f"{name}.{language}.{theme}.{width}.png").write_bytes(base64.b64decode(picture))


class Screen(unittest.TestCase):
    def tearDown(self):
        browser.prefer("en", "light")
        browser.resize(1366, 768)
        self.assertEqual(browser.problems(), [])

    def assert_all_green(self):
        browser.find(".glance.good", f"{total} of {total} copies of the data are in sync.")
        browser.find(".verdict.good")
        self.assertEqual(troubles(), {})

    def use_account(self, node, account):
        self.addCleanup(log_in)
        log_in(node, account)


class AllInSync(Screen):
    def test_the_first_page_is_green(self):
        browser.go("overview")
        self.assert_all_green()

    def test_nothing_is_green_while_the_copies_cannot_be_loaded(self):
        browser.go("overview")
        self.assert_all_green()
        with copies_blocked():
            browser.find(".glance", "The state of the copies is unknown.")
            wait_for(lambda: not browser.texts(".verdict.good, .glance.good"))
        self.assert_all_green()

    def test_the_picture_shows_who_writes_and_who_receives_under_a_contract(self):
        browser.go("mesh")
        self.assertEqual(len(browser.texts(".node .copy.good")), total)
        browser.find("[name=contract] [value=orders]").click()
        browser.driver.refresh()
        browser.find(".roles", "May write or call actions")
        self.assertRegex(in_picture("partner/hq"), "; May write or call actions; May read$")
        self.assertRegex(in_picture(f"partner/{KILLED}"), "; May write or call actions for own records; May read own records only$")
        self.assertRegex(in_picture(f"copy/{KILLED}/database/erp"), "; In sync; Receives$")
        self.assertEqual(browser.texts(f".node [href^='#/copy/{CONFLICTING}/']"), [])  # it has only divisions
        self.assertEqual(browser.violations(), [])
        browser.find("[name=contract] [value=divisions]").click()
        self.assertRegex(in_picture(f"copy/{CONFLICTING}/database/erp"), "; Sends and receives$")

    def test_the_picture_has_nothing_of_a_contract_that_the_account_may_not_read(self):
        mesh.tally("account", "add", "geographer", "--scope", "read:divisions", "--save")
        self.use_account("hq", "geographer")
        browser.problems()  # the first page asks for tables beyond this scope
        browser.go("mesh?contract=orders")
        browser.find(".picture", "you may read none of its tables")
        self.assertEqual((browser.texts("[name=contract] option"), browser.texts(".roles")), (["All contracts", "divisions"], []))

    def test_the_picture_has_no_green_copy_while_the_copies_cannot_be_loaded(self):
        browser.go("mesh")
        browser.find(".node .copy.good")
        with copies_blocked():
            browser.find(".picture .notice", "The state of the copies is unknown.")
            self.assertEqual(browser.texts(".node .copy.good"), [])
            self.assertRegex(in_picture("copy/hq/database/erp"), "; Unknown$")

    def test_idle_synchronisations_add_no_blocks(self):
        def wait_for_reports():
            began = time.monotonic()
            for sync in syncs.values():
                wait_for(lambda: 1000 * (time.monotonic() - began) > sync.status()["age_ms"])

        wait_for_reports()
        height = mesh.get("/v1/status")["height"]
        for _ in range(3):
            wait_for_reports()
        self.assertEqual(mesh.get("/v1/status")["height"], height)


class Faults(Screen):
    @classmethod
    def setUpClass(cls):
        inject_faults()

    def setUp(self):
        cut_off_node()

    def open_trouble(self, party):
        browser.go("overview")
        browser.find(".glance .line b", party).click()

    def test_the_first_page_counts_the_copies_and_lists_the_others_worst_first(self):
        browser.go("overview")
        browser.find(".glance.bad", f"{total - 6} of {total} copies of the data")
        parties = list(troubles())
        self.assertEqual([set(parties[:2]), parties[2], set(parties[3:])], [{BYPASSED, COMPARING}, CONFLICTING, {KILLED, CUT_NODE}])
        self.assertRegex(troubles()[BYPASSED], r"Database .?erp.* 1 record differs for \d+ (second|minute)")
        self.assertEqual(browser.texts(".verdict.good"), [])

    def test_one_click_leads_to_the_cause_and_to_who_must_act(self):
        for party, cause in ((KILLED, "no longer reports"), (CONFLICTING, "conflicts"), (BYPASSED, "differs"), (COMPARING, "differs")):
            with self.subTest(party):
                self.open_trouble(party)
                browser.find(".commands", f"Who: the administrator of {party}.")
                browser.find(".glance h2", cause)
                browser.find("td a[href='#/table/divisions.provinces']")

    def test_the_copies_of_a_silent_node_are_one_line_that_leads_to_the_node(self):
        browser.go("overview")
        self.assertIn(f"2 copies is unknown. platform-002 and {CUT_NODE}", troubles()[CUT_NODE])
        self.open_trouble(CUT_NODE)
        browser.find(".change", f"{CUT_NODE} is not connected")
        browser.find(".trouble", "platform-002").click()
        browser.find(".commands", f"Who: the operator of the node {CUT_NODE}.")

    def test_the_grid_has_a_cell_for_each_contract_of_a_copy(self):
        browser.go("copies")
        self.assertEqual(browser.texts("thead th"), ["Party", "divisions", "orders"])
        parties = browser.texts("tbody th")
        self.assertEqual((len(parties), set(parties[:3])), (total, {BYPASSED, COMPARING, CONFLICTING}))
        self.assertRegex(browser.find("tbody tr", BYPASSED).text, r"1 record differs\s.*compared \d+ \w+ ago")
        self.assertIn("In sync", browser.find("tbody tr", "hq").text)
        browser.find("[type=checkbox]").click()
        wait_for(lambda: len(browser.texts("tbody th")) == 6)
        browser.fill("[name=copies]", KILLED)
        wait_for(lambda: browser.texts("tbody th") == [KILLED])
        self.assertEqual([cell.splitlines()[0] for cell in browser.texts(".cell")], ["Unknown", "Unknown"])
        browser.find(".cell").click()
        browser.find(".glance h2", "no longer reports")

    def test_the_picture_names_the_copies_in_trouble_at_their_nodes(self):
        browser.go("mesh")
        browser.find(f"[data-node={CUT_NODE}] .state", "Not connected")
        self.assertEqual(len(browser.texts(".node .copy:not(.good)")), 6)
        self.assertRegex(browser.find(f"[data-node={node_of[BYPASSED]}]").text, rf"{BYPASSED}\s(erp\s)?1 record differs")
        self.assertRegex(browser.find(f"[data-node={node_of[KILLED]}]").text, rf"{KILLED}\s(erp\s)?No reports")
        browser.find(f".node [href^='#/copy/{KILLED}/']").click()
        browser.find(".glance h2", "no longer reports")

    def test_the_page_of_a_working_node_names_its_copies_in_trouble(self):
        self.use_account("hq", "admin")
        browser.go(f"partner/{node_of[BYPASSED]}")
        browser.find(".trouble", BYPASSED)
        self.assertNotIn("No problems found", browser.texts("main")[0])

    def test_the_own_administrator_gets_to_the_synchronisation_which_is_not_up_to_date(self):
        self.use_account(node_of[KILLED], f"admin@{KILLED}")
        self.open_trouble(KILLED)
        browser.find("pre", "tally sync run")
        browser.find(".line", "Open Synchronisations").click()
        self.assertNotIn("Up to date", browser.find(".card", "No longer reports").text)

    def test_an_account_sees_nothing_of_the_copies_of_a_table_that_it_may_not_read(self):
        self.use_account("service", "clerk")
        self.assertNotRegex(str(mesh.get("/v1/copies", "service", "clerk")), "orders|platform-002")
        browser.find(".glance", f"of {total - 2} copies")  # hq and platform-002 have only orders
        for screen in ("overview", "copies", f"copy/{KILLED}/database/erp"):
            browser.go(screen)
            self.assertIn(KILLED, browser.texts("main")[0])
            self.assertNotRegex(browser.texts("main")[0], "(?i)orders|platform-002")
        browser.go("copy/platform-002/database/erp")
        browser.find(".empty", "There is no such copy")

    def test_the_screens_are_accessible_and_fit_a_phone(self):
        for screen in ("overview", "copies", f"copy/{CONFLICTING}/database/erp"):
            browser.go(screen)
            for language, theme, width in (("en", "light", 1366), ("zh", "dark", 390)):
                with self.subTest(screen, language=language):
                    browser.prefer(language, theme)
                    browser.resize(width, 800)
                    self.assertEqual(browser.violations(), [])
                    self.assertNotRegex(browser.texts("main")[0], r"[a-z]_[a-z]|undefined|null|NaN|[{}]")
                    self.assertLessEqual(browser.run("return document.documentElement.scrollWidth"), width)

    def test_pictures_are_saved(self):
        if not options.pictures:
            self.skipTest("needs --pictures")
        save_pictures(Path(options.pictures))


class Mended(Screen):
    def test_the_first_page_turns_green_by_itself(self):
        inject_faults()
        browser.go("overview")
        change_links("fault heal {}")
        wait_for(lambda: CUT_NODE not in troubles(), troubles, NOTICED_WITHIN_S)
        browser.find(".glance.bad")
        self.assertEqual(browser.texts(".verdict.good"), [])
        browser.go("mesh")
        browser.find(".verdict.warn", "4 copies of the data are not in sync")

        browser.go("overview")
        syncs[KILLED].start()
        mesh.tally("sync", "discard", syncs[CONFLICTING].file, "--all", "--yes")
        syncs[BYPASSED].verify("--repair-from", "chain")
        self.assertEqual((syncs[BYPASSED].verify(), compare_file("江苏省")), (0, 0))
        wait_for(lambda: not troubles(), troubles, NOTICED_WITHIN_S)
        self.assert_all_green()
        self.assertEqual(syncs[KILLED].value("select name from divisions_provinces where code = '37'"), "Shandong")


if __name__ == "__main__":
    run_tests(level1=1, provinces=2, pictures="")
