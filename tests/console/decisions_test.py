#!/usr/bin/python3 -B
"""Tests of what an administrator decides, in Chinese: conflicts and paused deletes of a synchronisation, and proposals."""
import json
import os
import re
import signal
import sqlite3
import subprocess
import tempfile
import unittest
from contextlib import closing, contextmanager
from pathlib import Path

from browser import Browser
from mesh import Mesh, run_tests, wait_for

CONTRACT = Path(__file__).resolve().parent / "club.lua"
KEEP_OURS, KEEP_THEIRS = "保留我方的，替换对方的", "保留对方的，放弃我方的"


def setUpModule():
    global scratch, mesh, browser, database
    scratch = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    mesh = Mesh(options.programs, scratch / "mesh")
    mesh.tally("init", mesh.directory, "--contract", CONTRACT)
    unittest.addModuleCleanup(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")
    mesh.tally("account", "add", "erp", "--role", "scorer", "--scope", mesh.ALL_SCOPES, "--save")
    database = unittest.enterModuleContext(closing(sqlite3.connect(scratch / "club.db", isolation_level=None, timeout=60)))
    database.executescript(
        """create table people (id text primary key, plan text, city text, remark text, phone text, score integer);
                              create table visits (id text primary key);"""
    )
    mesh.tally("sync", "join", "club", "--db", f"sqlite3://{scratch}/club.db", "--file", scratch / "sync.toml", "--as", "erp")
    browser = Browser(scratch)
    unittest.addModuleCleanup(browser.driver.quit)
    browser.open(mesh.link())
    browser.prefer("zh", "light")


def partner_stores(key, table="people", **fields):
    mesh.call("club.store", {"table": table, "row": {"id": key, **fields}}, node="coop")


def on_chain(key, *names):
    row = mesh.get(f"/v1/tables/club.people/rows/{key}").get("row")
    return row and tuple(row.get(name) for name in names)


def in_database(key, *names):
    return database.execute(f"select {', '.join(names)} from people where id = ?", [key]).fetchone()


def lines_of(selector):
    return [re.sub(r"\s+", " ", line).strip() for line in browser.texts(selector)]


def click(label, within="main"):
    """In one script, because the screen changes with each report."""
    wait_for(
        lambda: browser.run(
            """
      const button = Array.from(document.querySelectorAll(arguments[0] + ' button')).find((x) => x.innerText === arguments[1]);
      button?.click();
      return Boolean(button);""",
            within,
            label,
        ),
        lambda: browser.texts("main"),
    )


def confirm():
    browser.find("dialog .primary:enabled").click()
    wait_for(lambda: not browser.texts("dialog"), lambda: browser.texts("dialog"))


class Screen(unittest.TestCase):
    def tearDown(self):
        self.assertEqual(browser.problems(), [])

    def check_screen(self):
        self.assertEqual(browser.violations(), [])
        self.assertNotRegex(browser.texts("main")[0], r"undefined|null|NaN|object")
        browser.resize(390, 800)
        self.assertLessEqual(browser.run("return document.documentElement.scrollWidth"), 390)
        browser.resize(1366, 768)


class Synchronisation(Screen):
    @classmethod
    def setUpClass(cls):
        cls.process = cls.enterClassContext(
            subprocess.Popen([mesh.programs / "tally", "sync", "run", scratch / "sync.toml"], stderr=subprocess.DEVNULL)
        )
        cls.addClassCleanup(cls.process.kill)
        wait_for(lambda: [sync for sync in mesh.get("/v1/syncs") if sync["state"] == "running"])

    def setUp(self):
        browser.go("syncs")

    def tearDown(self):
        wait_for(lambda: not browser.texts("article"), lambda: browser.texts("main"))
        super().tearDown()

    @contextmanager
    def stopped(self):
        with database:
            database.execute("begin immediate")  # so the process is not stopped while it writes
            self.process.send_signal(signal.SIGSTOP)
            os.waitpid(self.process.pid, os.WUNTRACED)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def share(self, *keys, **fields):
        for key in keys:
            partner_stores(key, **{"plan": "基础版", "city": "济南", **fields})
        wait_for(lambda: in_database(keys[-1], "plan"))

    def start_conflict(self, key):
        self.share(key)
        with self.stopped():
            partner_stores(key, plan="家庭版")
            database.execute("update people set plan = '商务版' where id = ?", [key])
        browser.find("article", "家庭版")


class Conflicts(Synchronisation):
    def test_ours_is_kept_with_the_facts_on_the_screen(self):
        self.share("A", phone="13800015678", remark="常客", score=1)
        with self.stopped():
            partner_stores("A", plan="家庭版", phone="13900011111", city="青岛")
            database.execute("update people set plan = '商务版', phone = '13700022222', remark = null, score = 4711 where id = 'A'")
        wait_for(lambda: mesh.get("/v1/syncs")[0]["entries"])
        browser.go("overview")
        browser.find(".line", "数据库同步有 1 条冲突").click()
        browser.find("article button", KEEP_OURS)
        self.assertEqual(browser.texts("article button"), [KEEP_OURS, KEEP_THEIRS])
        self.assertEqual(lines_of("article tr"), ["字段 原值 我方的值 对方的值（链上）", "套餐 冲突 基础版 商务版 家庭版", "备注 常客 未填写 常客", "电话 **** **** 139****1111"])
        self.assertRegex(" ".join(lines_of("article li")), r"我方数据库修改： erp@hq · \d{4}年.*:\d\d 对方最近修改： admin@coop · \d{4}年.*:\d\d")
        self.assertNotRegex(json.dumps(mesh.get("/v1/syncs", account="erp")), "13700022222|13800015678")
        self.check_screen()
        click(KEEP_OURS)
        browser.find("dialog tr", "家庭版")
        self.check_screen()
        confirm()
        expected = ("商务版", "青岛", None, "13700022222")  # with the partner's change of another field
        wait_for(
            lambda: on_chain("A", "plan", "city", "remark", "phone") == expected == in_database("A", "plan", "city", "remark", "phone")
        )

    def test_theirs_is_kept(self):
        self.start_conflict("B")
        database.execute("update people set city = '青岛' where id = 'B'")
        wait_for(lambda: "_with1" in mesh.get("/v1/syncs")[0]["entries"][0]["version"])
        browser.go("overview")
        browser.go("syncs")
        click(KEEP_THEIRS)
        browser.find("dialog", "以此为基础的 1 个后续事务也将一并放弃")
        confirm()
        wait_for(lambda: in_database("B", "plan", "city") == ("家庭版", "济南"))
        self.assertEqual(on_chain("B", "plan", "city"), ("家庭版", "济南"))

    def test_ours_can_be_sent_again_when_the_partner_has_taken_its_change_back(self):
        self.start_conflict("U")
        partner_stores("U", plan="基础版")
        wait_for(lambda: browser.texts("article button") == [KEEP_OURS, KEEP_THEIRS, "原样重试"], lambda: browser.texts("main"))
        click("原样重试")
        confirm()
        wait_for(lambda: on_chain("U", "plan") == ("商务版",))

    def test_a_value_that_has_changed_since_it_was_shown_stays(self):
        self.start_conflict("C")
        click(KEEP_OURS)
        with self.stopped():  # so the node still accepts the decision
            partner_stores("C", plan="学生版")
            confirm()
        browser.find(".decisions", "已跳过")
        browser.find("article", "学生版")
        self.assertEqual(on_chain("C", "plan"), ("学生版",))

        # As if the process had taken the decision before that change, and sent the entry after it.
        database.execute(
            """update tally_outbox set status = 'pending', decision = 'replace', attempts = 1, operation_id = null,
                              chain_row = '{"id": "C", "plan": "家庭版"}' where status = 'conflict'"""
        )
        last_entry = lambda: database.execute("select status, attempts from tally_outbox order by number desc").fetchone()
        wait_for(lambda: last_entry() == ("conflict", 1), last_entry)
        self.assertEqual(on_chain("C", "plan"), ("学生版",))
        wait_for(lambda: [x for x in mesh.get("/v1/syncs")[0]["entries"] if x["version"].startswith("v1-")])
        browser.go("syncs")
        click(KEEP_OURS)
        confirm()
        wait_for(lambda: on_chain("C", "plan") == ("商务版",))

    def test_an_erasure_removes_the_old_values_too(self):
        partner_stores("E", plan="家庭版")
        entry = {
            "number": 1,
            "status": "conflict",
            "reason": "conflict",
            "table": "club.people",
            "version": "",
            "row": {"id": "E", "plan": "NEW"},
            "before": {"plan": "OLD", "score": "4711", "phone": "13800015678"},
        }
        report = json.dumps(
            {
                "state": "running",
                "entries": [entry],
                "decisions": [],
                "problem": "",
                "instance": "",
                "location": "",
                **dict.fromkeys("lag_blocks pending oldest_pending_ms refused conflicts rejected unverified".split(), 0),
            }
        )
        shown = lambda: next(sync for sync in mesh.get("/v1/syncs") if sync["name"] == "other")["entries"][0]
        mesh.request("POST", "/v1/syncs/other", mesh.bearer(account="erp"), report).read()
        self.assertEqual(shown()["before"], {"id": "E", "plan": "OLD", "phone": {"encrypted": "masked", "hint": "138****5678"}})
        mesh.call("club.erase", {"table": "people", "key": ["E"], "reason": "request"})
        wait_for(lambda: "before" not in shown())
        mesh.request("POST", "/v1/syncs/other", mesh.bearer(account="erp"), report).read()
        self.assertNotIn("before", shown())
        mesh.request("DELETE", "/v1/syncs/other", mesh.bearer(account="erp")).read()


class RareConflicts(Synchronisation):
    def test_each_conflict_of_a_transaction_is_shown_before_it_is_overwritten(self):
        self.share("T1", "T2")
        with self.stopped():
            partner_stores("T1", plan="家庭版")
            partner_stores("T2", plan="学生版")
            database.execute("update people set plan = '商务版' where id in ('T1', 'T2')")
        for theirs in ("家庭版", "学生版"):
            browser.find("article", theirs)
            self.assertEqual([on_chain(key, "plan") for key in ("T1", "T2")], [("家庭版",), ("学生版",)])
            click(KEEP_OURS)
            confirm()
        wait_for(lambda: on_chain("T1", "plan") == on_chain("T2", "plan") == ("商务版",))

    def test_a_changed_row_is_deleted(self):
        self.share("D")
        with self.stopped():
            partner_stores("D", plan="家庭版")
            database.execute("delete from people where id = 'D'")
        click("仍然删除，对各方生效")
        self.assertEqual(lines_of("article tbody tr")[0], "套餐 冲突 基础版 已删除 家庭版")
        confirm()
        wait_for(lambda: on_chain("D", "plan") is None)

    def test_a_deleted_row_is_restored(self):
        self.share("R")
        with self.stopped():
            mesh.call("club.delete", {"table": "people", "key": ["R"]}, node="coop")
            database.execute("update people set plan = '商务版' where id = 'R'")
        click("保留我方的，恢复记录")
        confirm()
        wait_for(lambda: on_chain("R", "plan", "city") == ("商务版", "济南"))

    def test_both_sides_have_inserted_a_row_with_a_long_value(self):
        with self.stopped():
            partner_stores("I", plan="家庭版", city="济南")
            database.execute("insert into people (id, plan, city, remark) values ('I', '商务版', '济南', ?)", ["长" * 200])
        click(KEEP_OURS)
        self.assertEqual(lines_of("article tbody tr"), ["套餐 冲突 商务版 家庭版", "备注 过长或无效，未显示 未填写"])
        confirm()
        wait_for(lambda: on_chain("I", "plan", "remark") == ("商务版", "长" * 200))


class PausedDeletes(Synchronisation):
    KEYS = [f"V{i}" for i in range(12)]

    def counts(self):
        return len(mesh.get("/v1/tables/club.visits/rows")["rows"]), database.execute("select count(*) from visits").fetchone()[0]

    def setUp(self):
        super().setUp()
        mesh.call("club.store", *({"table": "visits", "row": {"id": key}} for key in self.KEYS), node="coop")
        wait_for(lambda: self.counts() == (12, 12))

    def test_those_of_the_database_are_given_up_and_confirmed(self):
        database.execute("delete from visits")
        browser.find("article", "我方数据库删除了 12 条记录")
        self.assertEqual(lines_of("article dl"), ["到店记录 12 条"])
        self.check_screen()
        click("不删除，保留在链上")
        confirm()
        wait_for(lambda: self.counts() == (12, 12) and not browser.texts("article"))

        database.execute("delete from visits")
        click("为所有机构删除")
        browser.find("dialog", "将从链上删除以下 12 条记录")
        with self.stopped():  # one more waits than the dialog says
            database.executescript("insert into visits values ('late'); delete from visits")
            database.execute("update tally_outbox set status = 'paused' where status = 'pending'")
            confirm()
        browser.find(".decisions", "已跳过")
        self.assertEqual(self.counts(), (12, 0))
        browser.find("article", "13 条")
        click("为所有机构删除")
        confirm()
        wait_for(lambda: self.counts() == (0, 0))

    def test_those_of_the_chain_are_confirmed(self):
        mesh.call("club.delete", {"table": "visits", "keys": [[key] for key in self.KEYS]}, node="coop")
        browser.find("article", "链上删除了 12 条记录")
        click("在我方数据库中也删除")
        self.assertEqual((lines_of("article dl"), self.counts()), (["到店记录 12 条"], (0, 12)))
        confirm()
        wait_for(lambda: self.counts() == (0, 0))


class Proposals(Screen):
    def propose(self, source, *words):
        (scratch / "proposed.lua").write_text(source)
        answer = mesh.tally("contract", "propose", scratch / "proposed.lua", "--node", "coop", "-o", "json", *words)
        proposal = json.loads(answer)["events"][0]["what"]["proposal"]
        wait_for(lambda: mesh.get(f"/v1/tables/mesh.proposals/rows/{proposal}").get("row", {}).get("state") == "voting")
        return proposal

    def test_a_new_contract_begins_with_who_why_and_rights_and_is_approved(self):
        proposal = self.propose(CONTRACT.read_text().replace('"club"', '"gym"'), "--reason", "与总部共用会员名单")
        for node in ("coop", "platform"):
            mesh.call("mesh.approve", {"proposal": proposal}, node=node)
        browser.go("overview")
        browser.find(".line", "待表决：启用 gym").click()
        browser.find(".rights")
        self.assertRegex(lines_of("main .card")[0], "^提案人 admin@coop · .* 提案理由 与总部共用会员名单")
        both = "hq 的所有账号；coop 的所有账号"
        self.assertEqual(
            [re.sub("[\u2068\u2069]", "", line) for line in lines_of(".rights :is(h3, dl > div)")][:7],
            [
                "数据表 会员 (gym.people)",
                f"可以查看 {both}",
                f"可以新增和修改 {both}",
                f"可以删除（保留历史） {both}",
                "可以擦除（含历史） hq 的所有账号",
                "可以看到“评分” coop 的所有账号；hq 的所有账号中有 scorer 角色的",
                f"可以解密“电话” {both}",
            ],
        )
        self.assertEqual([title[:2] for title in lines_of("main h2")], ["通过", "验证", "字段", "源码"])
        self.check_screen()
        click("赞成")
        confirm()
        browser.find("dl", "已生效")

    def test_a_new_version_says_which_rights_change(self):
        source = CONTRACT.read_text().replace("version = 1", "version = 2").replace('erase = { "hq" }', 'erase = { "anyone" }')
        source = source.replace("score = optional(int64)", "score = optional(int64), email = optional(text{max=64})")
        source = source.replace("32}, both)", '32}, { "hq", "platform" })')
        browser.go("proposal/" + self.propose(re.sub(r"hide = .*", "", source)))
        browser.find(".rights")
        browser.find("dl", "提案人未填写理由")
        self.assertEqual(
            [re.sub("[\u2068\u2069]", "", line) for line in lines_of(".rights :is(h3, dl > div)")],
            [
                "修改 数据表 会员 (club.people)",
                "新增字段 email（不加密）",
                "可以查看 hq 的所有账号；coop 的所有账号 不变",
                "可以擦除（含历史） 新授予 网络中的所有账号",
                "可以解密“电话” 新授予 platform 的所有账号 不再授予 coop 的所有账号 通过后： hq 的所有账号；platform 的所有账号 " "新获授权的节点，须由原本能解密的节点共享密钥后，才能解密此前的值。",
                "可以看到“评分” 新授予 所有可以查看该记录的账号",
            ],
        )
        self.assertRegex(lines_of("tbody tr")[0], "检查无误 .* 未投票$")
        click("反对")
        confirm()
        browser.find(".heading button:not(.primary)", "改投赞成")
        self.assertIn("反对票 1 票（hq） 我方（hq）的表决 反对", lines_of("main .card")[0])
        self.check_screen()


if __name__ == "__main__":
    run_tests()
