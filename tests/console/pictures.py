#!/usr/bin/python3 -B
"""Makes the screenshots in actors/gateway/console/pictures by following CLERKS.zh-CN.md. Needs the package python3-pil."""
import argparse
import contextlib
import io
import tempfile
from pathlib import Path

from PIL import Image

import compare_test
from browser import Browser
from mesh import Mesh, wait_for

SOURCE = Path(__file__).resolve().parents[2]
TUTORIAL = SOURCE / "configs/examples/tutorial"
PICTURES = SOURCE / "actors/gateway/console/pictures"
MAX_PICTURE_BYTES = 70_000
COMPANIES = {"hq": "华北电信集团有限公司", "coop": "东方合作通信有限公司", "platform": "齐鲁数据平台有限公司", "service": "长江信息服务有限公司"}
CLERKS = {"li-na": ("hq", "李娜"), "chen-jie": ("coop", "陈杰")}
CONTRACT = """local all, short = { "anyone" }, text{max=40}
return { contract = "shop", version = 1, tables = {
  customers = { label = { zh = "客户" }, key = { "id" }, read = all, store = all, erase = { "hq" }, personal = { "name", "address" },
    fields = { id = short, name = short, address = short, plan = short },
    labels = { id = { zh = "客户编号" }, name = { zh = "姓名" }, address = { zh = "地址" }, plan = { zh = "套餐" } } },
  invoices = { label = { zh = "发票" }, key = { "number" }, read = all, store = all, distribute = all,
    fields = { number = short, customer = short, item = short, amount = decimal{scale=2} },
    labels = { number = { zh = "发票号" }, customer = { zh = "客户编号" }, item = { zh = "项目" }, amount = { zh = "金额" } },
    references = { { fields = { "customer" }, table = "customers" } } } } }"""
CUSTOMERS = [
    {"id": f"K{1001 + i}", "name": name, "address": f"济南市历下区解放路 {18 + 7 * i} 号", "plan": "家庭宽带"}
    for i, name in enumerate(("张伟", "刘洋", "赵敏", "孙磊", "周静", "吴强"))
]
INVOICES = [
    {
        "number": f"FP2611{i + 1:03}",
        "customer": CUSTOMERS[i % 6]["id"],
        "item": ("宽带年费", "设备安装费", "专线月租")[i % 3],
        "amount": f"{980 + 135 * i}.00",
    }
    for i in range(12)
]
TRANSFERS = [
    ("hq", "coop", "18420.60", "11 月语音网间结算"),
    ("hq", "coop", "6315.00", "11 月专线租费"),
    ("coop", "hq", "2180.40", "11 月短信网间结算"),
    ("platform", "hq", "3399.57", "11 月机房租金"),
    ("service", "hq", "7126.46", "11 月流量结算"),
    ("platform", "coop", "23866.16", "11 月流量结算"),
    ("platform", "hq", "1208.30", "11 月语音网间结算"),
]


def catch_up():
    height = max(mesh.get("/v1/status", node)["height"] for node in COMPANIES)
    wait_for(lambda: all(mesh.get("/v1/status", node)["height"] >= height for node in COMPANIES))


def log_in(account):
    catch_up()
    browser.driver.get("about:blank")
    browser.command("Network.clearBrowserCookies", {})
    browser.open(mesh.link(CLERKS[account][0], account))
    browser.find("h1", "总览")


def click(selector, text=""):
    browser.find(selector + ":not(:disabled)", text).click()


def confirm(label):
    click("dialog .primary", label)
    browser.find(".toast", "已写入区块")


def compare(file):
    browser.find(".drop input:enabled").send_keys(str(file))
    click("button", "开始比对")
    browser.find("section.verdict", "不一致")


def save_picture(name, height, suffix=".zh-CN"):
    browser.resize(1366, height)
    wait_for(lambda: not browser.texts("[aria-busy=true]"))
    browser.run("document.activeElement.blur(); scrollTo(0, 0)")
    file = PICTURES / f"{name}{suffix}.png"
    screenshot = Image.open(io.BytesIO(browser.driver.get_screenshot_as_png())).convert("RGB")
    screenshot.quantize(256, Image.Quantize.MAXCOVERAGE, kmeans=1, dither=Image.Dither.NONE).save(file, optimize=True)
    assert file.stat().st_size < MAX_PICTURE_BYTES, f"{file} is too large"
    browser.resize(1366, 768)


def start_mesh(cleanup):
    """Steps 2 to 4 of TUTORIAL.md, with one more contract."""
    with contextlib.chdir(scratch):
        mesh.tally("contract", "new", "traffic", "--from", TUTORIAL / "hq.xlsx")
    traffic = scratch / "traffic.lua"
    traffic.write_text(traffic.read_text().replace('"level1"', '"anyone"'))
    (scratch / "shop.lua").write_text(CONTRACT)
    mesh.tally("init", mesh.directory, "--contract", traffic, "--contract", scratch / "shop.lua")
    cleanup.callback(mesh.tally, "down", "--force")
    mesh.tally("up", "--timeout", "120")
    for account, (node, _) in CLERKS.items():
        mesh.tally("account", "add", account, "--scope", mesh.ALL_SCOPES, "--node", node, "--save")
    mesh.tally("store", TUTORIAL / "hq.xlsx", "--table", "traffic.rows", "--map", scratch / "traffic.toml", "--as", "li-na")


def save_english_pictures():
    """For README.md and DATA.md, before the companies get their Chinese names."""
    log_in("chen-jie")
    browser.prefer("en", "light")
    browser.find(".drop input:enabled").send_keys(str(TUTORIAL / "coop.csv"))
    click("button", "Compare")
    browser.find("section.verdict", "differ")
    save_picture("comparison", 520, "")
    browser.prefer("zh", "light")
    log_in("li-na")
    browser.prefer("en", "light")
    browser.find(".line", "1 late")
    save_picture("overview", 700, "")
    browser.prefer("zh", "light")


def add_display_names():
    for node, name in COMPANIES.items():
        mesh.call("mesh.set_display_name", {"display_name": name}, node=node)
    for account, (node, name) in CLERKS.items():
        mesh.call("mesh.set_display_name", {"name": account, "display_name": name}, node=node)


def add_business():
    for table, rows in (("customers", CUSTOMERS), ("invoices", INVOICES)):
        file = scratch / f"{table}.csv"
        file.write_text("\n".join(map(",".join, [rows[0], *(row.values() for row in rows)])))
        mesh.tally("store", file, "--table", f"shop.{table}", "--as", "li-na")
    mesh.tally("delivery", "send", "shop.invoices", "FP2611001", "--to", "coop", "--to", "platform", "--deadline", "1", "--as", "li-na")
    mesh.tally("delivery", "send", "shop.invoices", "FP2611002", "--to", "hq", "--node", "coop", "--as", "chen-jie")
    mesh.call("settlement.define_currency", {"currency": "CNY", "decimals": 2, "limit": "1000000"})
    mesh.call("settlement.open_period", {"period": "2026-11"})
    for payer, payee, amount, reference in TRANSFERS:
        mesh.call("settlement.transfer", {"to": payee, "amount": amount, "reference": reference}, node=payer)
    mesh.call("settlement.close_period", {"period": "2026-11"})
    mesh.call("settlement.dispute", {"payer": "platform", "number": 1, "reason": "重复计费"}, node="platform")
    mesh.tally("settle", "confirm", "2026-11", "hq", "--node", "coop", "--as", "chen-jie")
    mesh.tally("settle", "confirm", "2026-11", "service", "--as", "li-na")


def ask_about_a_workbook():
    own = [dict(row) for row in INVOICES]
    own[2]["amount"], own[7]["amount"] = "1520.00", "1952.00"
    rows = [("发票号", "客户编号", "项目", "金额"), *(row.values() for row in own)]
    compare_test.scratch = scratch
    log_in("chen-jie")
    compare(compare_test.write_workbook("十一月发票.xlsx", {"十一月": "".join(compare_test.sheet_row(*row) for row in rows)}))
    save_picture("workbook", 576)
    click("button", "询问合作方")
    click("button", "提交并附上我方的值")
    browser.find("h2", "已提交 1 张差异单")


def take_the_values():
    log_in("li-na")
    browser.find(".line", "逾期 1 条")
    save_picture("overview", 700)
    click("a.line", "答复 coop 提出的差异")
    click("button", "采用 coop 的值")
    browser.find("dialog fieldset", "1,520.00")
    save_picture("discrepancy", 580)
    confirm("采用 coop 的值")
    log_in("chen-jie")
    click("a.line", "复核并关闭")
    click("button", "同意关闭")
    confirm("同意关闭")
    browser.find(".badge", "已关闭")


def find_a_record():
    log_in("li-na")
    browser.fill("input[type=search]", "FP2611003\n")
    click("main a", "FP2611003")
    browser.find("ins", "1,520.00")
    save_picture("record", 416)


def confirm_a_statement():
    click("nav a", "对账单")
    click("main a[href*='statement/2026-11/CNY/coop/hq']")
    click("button", "确认对账单")
    confirm("确认对账单")
    click(".toast button", "关闭")
    browser.find(".badge", "双方已确认")
    browser.find("dd", "李娜")
    save_picture("statement", 616)


def forget_a_customer():
    browser.go("record/shop.customers/K1001")
    click("main a", "擦除个人信息")
    browser.fill("main textarea", "客服工单 20261208-017")
    save_picture("forget", 700)
    click("main button.primary", "永久擦除")
    confirm("永久擦除")
    browser.find("main h2", "擦除已完成")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", help="directory with tally and tallyd")
    programs = parser.parse_args().programs
    with contextlib.ExitStack() as cleanup:
        scratch = Path(cleanup.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        mesh = Mesh(programs, scratch / "mesh")
        start_mesh(cleanup)
        browser = Browser(scratch)
        cleanup.callback(browser.driver.quit)
        browser.command("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Shanghai"})
        browser.command("Emulation.setUserAgentOverride", {"userAgent": "pictures", "acceptLanguage": "zh-CN"})
        browser.command("Emulation.setScrollbarsHidden", {"hidden": True})
        log_in("chen-jie")
        compare(TUTORIAL / "coop.csv")
        save_picture("comparison", 520)
        add_business()
        save_english_pictures()
        add_display_names()
        ask_about_a_workbook()
        take_the_values()
        find_a_record()
        confirm_a_statement()
        forget_a_customer()
