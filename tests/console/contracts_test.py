#!/usr/bin/python3 -B
"""Tests of the pages of contracts and blocks, and of labels. The mesh has every contract that we ship, and platform hosts mall."""
import json
import re
import tempfile
import unittest
from pathlib import Path

from browser import Browser
from mesh import Mesh, run_tests, wait_for

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SHIPPED = [*ROOT.glob("contracts/library/*.lua"), *ROOT.glob("configs/**/*.lua")]
PURCHASES = ROOT / "configs/examples/contracts/purchases.lua"
NODES = {"hq": "level1", "coop": "level2", "platform": "level3", "service": "service"}
MALL = {"node": "platform", "account": "admin@mall"}

# Returns what the console would show by its name, because it has no label in the present language.
WITHOUT_LABEL = """
  const [contracts, tables] = arguments;
  return import('/console/parts/values.js').then(({ choiceOf, labelOf, titleOf, typeOf }) => {
    function parts(owner, fields, parent = '') {
      return Object.entries(fields).flatMap(([name, text]) => {
        const path = parent + name;
        const { choices = [], members = {} } = typeOf(typeOf(text).element ?? text);
        return [labelOf(owner, path) === path && path, ...choices.map((each) => choiceOf(owner, path, each) === each && `${path}.${each}`),
          ...parts(owner, members, `${path}.`)].filter(Boolean);
      });
    }
    const missing = (name, owner, fields) => [...(titleOf(owner, '') ? [] : [name]), ...parts(owner, fields).map((path) => `${name}: ${path}`)];
    return contracts.flatMap(({ contract, builtin, actions, tables: names }) => [
      ...names.map((name) => tables.find(({ table }) => table === name) ?? { table: name, fields: builtin ? {} : { 'not described': '' } })
        .flatMap((table) => missing(table.table, table, table.fields)),
      // The console shows no parameters of built-in actions.
      ...actions.flatMap((action) => missing(`${contract}.${action.action}`, { ...action, contract }, builtin ? {} : action.params)),
    ]);
  });"""


def catch_up():
    height = max(mesh.get("/v1/status", node)["height"] for node in NODES)
    wait_for(lambda: all(mesh.get("/v1/status", node)["height"] >= height for node in NODES))


def proposal_row(proposal):
    return mesh.get(f"/v1/tables/mesh.proposals/rows/{proposal}").get("row", {})


def propose(action, **arguments):
    """By coop. Returns the id, once all nodes can vote."""
    mesh.call(f"mesh.{action}", arguments, node="coop")
    proposal = mesh.get(f"/v1/tables/mesh.proposals/rows?contract={arguments['contract']}")["rows"][-1]["row"]["id"]
    wait_for(lambda: proposal_row(proposal)["state"] == "voting")
    catch_up()
    return proposal


def accept(proposal):
    """Returns the height from which it is in force."""
    for node in ("hq", "coop", "platform"):
        mesh.call("mesh.approve", {"proposal": proposal}, node=node)
    wait_for(lambda: proposal_row(proposal)["state"] == "accepted")
    catch_up()
    return int(mesh.get("/v1/tables/mesh.contracts/rows/purchases")["row"]["height"])


def store_mixed_operations():
    """In turn a row that all may read, and one that mall may not. Returns a block with over two pages of them, if there is one."""
    lines = (
        json.dumps({"contract": contract, "action": "store", "arguments": {"table": table, "row": row}})
        for number in range(150)
        for key in [f"{next(keys):06}"]
        for contract, table, row in (
            ("purchases", "orders", {"order_id": key, "province": "37", "amount": f"{number}.00", "state": "new"}),
            ("club", "visits", {"id": key}),
        )
    )
    first = mesh.get("/v1/status")["height"] + 1
    mesh.request("POST", "/v1/import", {**mesh.bearer(), "Content-Type": "application/x-ndjson"}, "\n".join(lines)).read()
    catch_up()
    return next((block for block in mesh.get(f"/v1/blocks?from={first}&limit=100")["blocks"] if block["operations"] > 120), None)


def log_in(**account):
    browser.driver.get("about:blank")
    browser.command("Network.clearBrowserCookies", {})
    browser.open(mesh.link(**account))


def setUpModule():
    global mesh, browser, keys, upgraded, restored, freezing, full_block
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    mesh = Mesh(options.programs, scratch / "mesh")
    (scratch / "parties.csv").write_text(
        "\n".join(["name,tier,host", *(f"{name},{tier}," for name, tier in NODES.items()), "mall,level3,platform"])
    )
    mesh.tally("contract", "new", "template", "--file", scratch / "template.lua")
    files = [*SHIPPED, scratch / "template.lua", HERE / "club.lua"]
    mesh.tally("init", mesh.directory, "--parties", scratch / "parties.csv", *(word for file in files for word in ("--contract", file)))
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")

    genesis = mesh.get("/v1/contracts/purchases")["digest"]
    source = PURCHASES.read_text().replace("version = 1", "version = 2").replace('delete = { "level1" }', 'delete = { "coop" }')
    upgrade = propose("propose", contract="purchases", version=2, source=source, reason="<b>省公司</b>自行删除")
    mesh.call("mesh.reject", {"proposal": upgrade, "reason": "too early"}, node="service")
    upgraded = accept(upgrade)
    restored = accept(propose("roll_back", contract="purchases", digest=genesis))
    freezing = propose("propose_freeze", contract="purchases")
    keys = iter(range(1_000_000))
    full_block = wait_for(store_mixed_operations)

    browser = Browser(scratch)
    unittest.addModuleCleanup(browser.driver.quit)
    log_in(**MALL)


def lines_of(selector):
    return [re.sub(r"\s+", " ", re.sub("[\u2068\u2069]", "", line)).strip() for line in browser.texts(selector)]


def operations_of(height, query="", **viewer):
    return mesh.get(f"/v1/blocks/{height}/operations?{query}", **viewer)


class Screen(unittest.TestCase):
    """All as mall, which has no vote, and may not read the tables of club."""

    def setUp(self):
        browser.prefer("en", "light")

    def tearDown(self):
        self.assertEqual(browser.problems(), [])

    def check_screen(self):
        self.assertEqual(browser.violations(), [])
        self.assertNotRegex(browser.texts("main")[0], r"undefined|null|NaN|object")


class Labels(Screen):
    def test_all_that_we_ship_has_labels_in_both_languages(self):
        contracts = [each for each in mesh.get("/v1/contracts") if each["contract"] != "club"]
        self.assertEqual(sum(not each["builtin"] for each in contracts), len(SHIPPED) + 1)
        for language in ("en", "zh"):
            browser.prefer(language, "light")
            self.assertEqual(browser.run(WITHOUT_LABEL, contracts, mesh.get("/v1/tables")), [], language)

    def test_a_built_in_table_is_shown_in_chinese(self):
        browser.prefer("zh", "light")
        browser.go("table/mesh.proposals")
        self.assertEqual(browser.texts("h1"), ["提案"])
        browser.find("th", "提案人")
        browser.find("td", "回退")


class Contracts(Screen):
    def test_the_menu_leads_to_the_rights_of_a_contract_in_words(self):
        browser.go("overview")
        browser.find("nav a", "Contracts").click()
        browser.find(".line", "subscribers").click()
        browser.find(".declared")
        self.assertEqual(
            lines_of(".declared .card:nth-child(2) :is(header, dl > div)")[:3],
            [
                "Subscribers subscribers.subscribers You can read some records Show records",
                "May read everyone at the parties of tier level1 (hq) everyone at the party that “Company” stands for",
                "May add and change everyone at the party that “Company” stands for, but only with the role clerk",
            ],
        )
        self.assertRegex(
            lines_of(".declared .commands")[0], "^Change plan change_plan .* with the role clerk Asks for Company, Number, Products$"
        )
        browser.find("summary", "6 fields").click()
        self.assertIn("Active, Suspended", lines_of("td"))
        self.check_screen()

    def test_tables_that_the_viewer_cannot_use_are_only_counted(self):
        browser.go("contract/club")
        browser.find(".declared", "2 more tables that your account cannot use")
        self.assertNotRegex(browser.texts("main")[0], "people|visits")

    def test_a_built_in_contract_shows_no_declared_rights(self):
        browser.go("contract/settlement")
        browser.find(".declared dd", "Close a period")
        self.assertNotIn("everyone", browser.texts("main")[0])
        self.check_screen()

    def test_each_version_has_its_votes_and_block_also_after_a_rollback(self):
        browser.go("contract/purchases/versions")
        self.assertRegex(lines_of("main .card")[0], f"Version 1 In force since Block {restored} ")
        rollback, upgrade, genesis = lines_of(".declared .card")
        self.assertRegex(rollback, f"^Version 1, restored Present version .* Block {restored} ")
        self.assertRegex(
            upgrade,
            f"^Version 2 Replaced .* Block {upgraded} .*Proposed by admin@coop .* <b>省公司</b>自行删除 "
            r".* service Against too early admin@service .*\d hq For .* coop For .* platform For ",
        )
        self.assertRegex(genesis, "^Version 1 Replaced .* The founding of the mesh .* no votes")
        self.check_screen()
        browser.find(".declared .card:nth-child(2) a", "Source").click()
        browser.find(".source", 'delete = { "coop" }')

    def test_table_contract_and_open_proposal_link_to_each_other(self):
        browser.go("table/purchases.orders")
        browser.find(".tabs a", "Contract").click()
        browser.find(".line", "Freeze purchases").click()
        browser.find("dd", freezing)
        browser.find("dd a", "purchases").click()
        browser.find(".declared", "Purchase orders")

    def test_an_ordinary_account_sees_rights_and_votes_within_its_scope(self):
        mesh.tally("account", "add", "buyer", "--scope", "read:purchases", "--save")
        self.addCleanup(log_in, **MALL)
        log_in(account="buyer")
        browser.problems()  # the first page asks for more than this scope allows
        browser.go("contract/purchases")
        browser.find(".declared dd", "everyone in the mesh")
        browser.go("contract/purchases/versions")
        browser.find("td", "too early")
        browser.go("contract/crm")
        browser.find(".declared", "1 more table that")


class Blocks(Screen):
    def test_pages_have_each_operation_once(self):
        height = full_block["height"]
        whole = operations_of(height, "limit=1000")
        self.assertEqual(len(whole["operations"]) + whole["left_out"], full_block["operations"])
        first = operations_of(height, "limit=70")
        second = operations_of(height, f"limit=1000&from={first['next']}")
        self.assertEqual((len(first["operations"]), second["next"]), (70, None))
        self.assertEqual(first["operations"] + second["operations"], whole["operations"])

    def test_an_operation_without_a_visible_change_is_listed_only_for_its_author(self):
        height = full_block["height"]
        expected = [each for each in operations_of(height, "limit=1000")["operations"] if "club.visits" not in each["changes"]]
        seen = operations_of(height, "limit=1000", **MALL)
        self.assertEqual(seen["operations"], expected)
        self.assertGreater(seen["left_out"], 50)

        request = {"contract": "purchases", "action": "store", "arguments": {"table": "orders", "row": {"order_id": "incomplete"}}}
        headers = {**mesh.bearer(**MALL), "Content-Type": "application/json"}
        refused = json.load(mesh.request("POST", "/v1/operations?wait=finalized", headers, json.dumps(request), "platform"))
        catch_up()
        results = lambda **viewer: [
            each["result"] for each in operations_of(refused["height"], **viewer)["operations"] if each["id"] == refused["id"]
        ]
        self.assertEqual((results(**MALL), results()), (["missing_field"], []))

    def test_a_block_lists_its_operations_in_pages_and_links_to_them(self):
        listed = operations_of(full_block["height"], **MALL)["operations"]
        browser.go(f"block/{full_block['height']}")
        self.assertEqual(len(browser.texts("tbody tr")), 50)
        browser.find("tbody tr", "Purchase orders × 1")
        browser.find("footer", "This page skips")
        self.check_screen()
        browser.find("a", "Next page").click()
        browser.find("a", "First page")
        browser.find("tbody a").click()
        browser.find(".heading code", listed[50]["id"])


if __name__ == "__main__":
    run_tests()
