#!/usr/bin/python3 -B
"""Tests of logins: through the npm package oidc-provider, and by invitation. Each test has a node of its own."""
import json
import shutil
import ssl
import subprocess
import tempfile
import time
import unittest
import urllib.request
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

from selenium.webdriver import ActionChains

from browser import Browser
from mesh import Mesh, run_tests, totp, wait_for

HERE = Path(__file__).resolve().parent
PASSWORD = "西湖 in the rain, 2026"
CLIENT_SECRET = "with: +%& signs"
OIDC = """
[login]
accept_tokens = false
[login.oidc]
issuer = "{issuer}"
client_id = "tallymesh"
client_secret_file = "oidc.secret"
ca_file = "ca.pem"
rule = [{{claim = "sub", value = "boss", account = "admin"}}, {{claim = "email", value = "*@hq.example", account = "*"}}]
"""


def setUpModule():
    global browser
    browser = Browser(unittest.enterModuleContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
    unittest.addModuleCleanup(browser.driver.quit)
    browser.command("Security.setIgnoreCertificateErrors", {"ignore": True})


class NodeTest(unittest.TestCase):
    def setUp(self):
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.mesh = Mesh(options.programs, self.scratch / "mesh")
        self.mesh.tally("init", self.mesh.directory, "--nodes", "hq:level1", "--contract", HERE / "deeds.lua")
        self.addCleanup(self.mesh.tally, "down", "--force")
        self.home, self.url = self.mesh.directory / "hq", f"http://{self.mesh.address()}/"

    def tearDown(self):
        browser.driver.get("about:blank")
        self.assertEqual([x for x in browser.problems() if "Failed to load resource" not in x], [])

    def start(self, settings=""):
        config = self.home / "node.toml"
        config.write_text(config.read_text().replace("[gateway]\n", '[gateway]\ntrusted_proxies = ["127.0.0.1"]\n') + settings)
        self.mesh.tally("up")
        self.mesh.call("mesh.add_account", {"name": "li-na"})

    def step(self, name, client="127.0.0.1", **body):
        headers = {"Sec-Fetch-Site": "same-origin", "X-Forwarded-For": client}
        return json.load(self.mesh.request("POST", f"/v1/login/{name}", headers, json.dumps(body)))

    def submit(self, **inputs):
        for name, text in inputs.items():
            browser.fill(f"[name={name}]", text)
        browser.find("form button").click()

    def check_screen(self):
        for language, theme, width in (("zh", "dark", 375), ("en", "light", 1366)):
            browser.prefer(language, theme)
            browser.resize(width, 768)
            self.assertLessEqual(browser.run("return document.documentElement.scrollWidth"), width)
        self.assertEqual(browser.violations(), [])


class Passwords(NodeTest):
    def test_a_clerk_is_invited_and_logs_in(self):
        self.start()
        browser.open(self.mesh.link())
        browser.go("account/li-na")
        browser.find("button", "Invite").click()
        browser.find("dialog .primary").click()
        link = browser.find("pre", "/#/invitation/").text
        browser.find("td", "invited by admin@hq")
        self.check_screen()
        browser.find("button", "Log out").click()
        browser.find("h1", "Log in")

        browser.open(link)
        key = browser.find(".authenticator code").text.replace(" ", "")
        self.check_screen()
        self.submit(password=PASSWORD, repeated="other", code=totp(key))
        browser.find("[role=alert]", "differ")
        self.submit(repeated=PASSWORD, code=totp(key))
        browser.find("nav", "li-na@hq")
        browser.find("button", "Log out").click()
        browser.find("h1", "Log in")
        browser.open(link)
        browser.find("[role=alert]", "already used")
        browser.find("form button").click()

        self.submit(account="li-na", password="wrong", code="000000")
        browser.find("[role=alert]", "is wrong")
        self.check_screen()
        self.submit(password=PASSWORD, code=totp(key, 1))
        browser.find("nav", "li-na@hq")
        browser.go("sums/mesh.accounts?sql=select+41%2B1")  # a job uses the session, too
        browser.find("main button.primary").click()
        browser.find("td", "42")
        self.mesh.tally("account", "reset-login", "li-na")
        browser.find("[role=alert]", "Your session has ended")

    def test_a_backup_has_the_passwords_but_does_not_revive_one(self):
        self.start()
        keys = {}
        for account in ("admin", "li-na"):
            secret = json.loads(self.mesh.tally("account", "invite", account, "-o", "json"))["link"].split("/")[-1]
            keys[account] = self.step("invitation", secret=secret)["key"]
            self.assertIn("proof", self.step("enrolment", secret=secret, password=PASSWORD, code=totp(keys[account])))
        self.mesh.tally("backup", "create", self.scratch / "backup")
        self.mesh.tally("account", "reset-login", "li-na")
        # This response says whether the chain has all that is void of the account.
        wait_for(lambda: b"unrecorded" not in self.mesh.request("POST", "/v1/accounts/li-na/token", self.mesh.bearer()).read())
        self.mesh.tally("down")
        self.mesh.tally("backup", "restore", self.scratch / "backup", "--mesh", self.scratch / "restored")
        for name in ("passwords", "tokens"):  # the ledger stays, as if the node had caught up
            shutil.copy(self.scratch / "restored/hq" / name, self.home)
        self.mesh.tally("up")
        log_in = lambda account: self.step("password", account=account, password=PASSWORD, code=totp(keys[account], 1))
        self.assertEqual(log_in("li-na")["code"], "wrong_login")
        self.assertIn("proof", log_in("admin"))

    def test_only_a_person_keeps_a_session_alive(self):
        idle_s = 4
        self.start(f"[login]\nidle_ms = {idle_s}000\n")
        browser.driver.get(self.mesh.link())
        browser.find("nav")
        began = time.monotonic()
        while time.monotonic() < began + idle_s:
            ActionChains(browser.driver).send_keys("x").perform()
        self.assertTrue(browser.run("return fetch('/v1/session').then((x) => x.ok)"))
        browser.find("[role=alert]", "Your session has ended")  # although the page polls

    def test_strangers_have_limits_also_behind_a_proxy(self):
        self.start()
        attempt = lambda client: self.step("invitation", client, secret="guess")["code"]
        wait_for(lambda: attempt("192.0.2.1") == "too_many_logins")
        self.assertEqual(attempt("192.0.2.1, 192.0.2.2"), "invalid_invitation")
        self.assertEqual(self.step("invitation", secret="x" * 9000)["code"], "too_large")


class Provider(NodeTest):
    def certify(self, name):
        files = self.home / f"{name}.pem", self.home / f"{name}.key"
        subprocess.run(
            [
                "openssl",
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
                "-nodes",
                "-subj",
                f"/CN={name}",
                "-addext",
                "subjectAltName=IP:127.0.0.1",
                "-out",
                files[0],
                "-keyout",
                files[1],
            ],
            check=True,
            capture_output=True,
        )
        return files

    def setUp(self):
        super().setUp()
        modules = self.mesh.programs.parent / "tests/end_to_end/clients"
        command = ["node", HERE.parent / "clients/oidc_provider.js", modules, self.url, CLIENT_SECRET, *self.certify("ca")]
        self.provider = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        self.addCleanup(self.provider.kill)
        self.issuer = self.provider.stdout.readline().strip()
        (self.home / "oidc.secret").touch(0o600)
        (self.home / "oidc.secret").write_text(CLIENT_SECRET + "\n")
        self.start(OIDC.format(issuer=self.issuer))
        self.tls = ssl.create_default_context(cafile=self.home / "ca.pem")

    def new_client(self):
        handlers = urllib.request.HTTPSHandler(context=self.tls), urllib.request.HTTPCookieProcessor(), urllib.request.ProxyHandler({})
        return urllib.request.build_opener(*handlers)

    def control(self, action, argument):
        self.new_client().open(f"{self.issuer}/{action}", json.dumps(argument).encode())

    def authorize(self, user="li-na@hq.example"):
        """Does what a browser does, and returns what it would then send to the node."""
        client, redirect = self.new_client(), self.step("redirect")
        url = client.open(redirect["url"]).url
        for form in (f"prompt=login&login={user}", "prompt=consent"):
            url = client.open(url, form.encode()).url
        return {"ticket": redirect["ticket"], **dict(parse_qsl(urlsplit(url).query))}

    def outcome(self, returned):
        address = f"10.0.0.{hash(returned['code']) % 256}"  # failures must not add up
        return self.step("oidc", address, **returned).get("code", "ok")

    def test_a_clerk_logs_in_and_returns_to_her_screen(self):
        browser.open(self.url + "#/deliveries")
        browser.find("button", "organisation").click()
        browser.find("a", "Cancel").click()
        browser.find("[role=alert]", "has refused")
        self.check_screen()
        browser.find("button", "organisation").click()
        self.submit(login="li-na@hq.example", password="any")
        browser.find("button", "Continue").click()
        browser.find("nav", "li-na@hq")
        self.assertEqual(browser.driver.current_url, self.url + "#/deliveries")
        self.mesh.tally("account", "disable", "li-na")
        browser.find("[role=alert]", "Your session has ended")
        self.assertEqual(self.outcome(self.authorize()), "account_disabled")

    def test_only_a_valid_login_of_a_mapped_user_is_accepted(self):
        for check in (self.check_claims, self.check_keys, self.check_binding, self.check_rules, self.check_failures):
            with self.subTest(check.__name__):
                check()

    def test_a_provider_without_auth_time_takes_the_setting_that_the_error_names(self):
        self.control("forge", {"claims": {"auth_time": None}})
        self.assertIn("login.oidc.require_auth_time = false", self.step("oidc", **self.authorize())["detail"])
        self.mesh.tally("down")
        config = self.home / "node.toml"
        config.write_text(config.read_text() + "require_auth_time = false\n")
        self.mesh.tally("up")
        self.expect("ok", claims={"auth_time": None})
        self.expect("id_token_expiry", claims={"auth_time": int(time.time()) - 86400})

    def expect(self, outcome, **forgery):
        self.control("forge", forgery)
        self.assertEqual(self.outcome(self.authorize()), outcome, forgery)

    def check_claims(self):
        now = int(time.time())
        self.expect("ok", claims={"aud": ["other", "tallymesh"], "azp": "tallymesh"})
        for part, claims in (
            ("issuer", {"iss": self.issuer + "/"}),
            ("audience", {"aud": "other"}),
            ("audience", {"aud": ["other", "tallymesh"]}),
            ("nonce", {"nonce": "other"}),
            ("nonce", {"nonce": None}),
            ("expiry", {"exp": now - 61}),
            ("expiry", {"exp": None}),
            ("expiry", {"nbf": now + 3600}),
            ("expiry", {"auth_time": None}),
            ("expiry", {"auth_time": now - 86400}),
        ):
            self.expect(f"id_token_{part}", claims=claims)
        self.expect("provider_failed", claims={"sub": "not the one of the user info"})

    def check_keys(self):
        self.expect("id_token_algorithm", header={"alg": "none"}, signature="")
        self.expect("id_token_algorithm", header={"alg": "HS256"})
        for algorithm in ("RS256", "ES256"):
            self.control("rotate", algorithm)
            self.assertEqual(self.outcome(self.authorize()), "ok")
            self.expect("id_token_signature", foreign_key=True)
            for signature in ("", "A" * 86):
                self.expect("id_token_signature", signature=signature)

    def check_binding(self):
        own, other = self.authorize(), self.authorize()
        self.assertEqual(self.outcome({**other, "ticket": own["ticket"]}), "wrong_state")
        self.assertEqual(self.outcome({**own, "code": other["code"]}), "provider_refused")  # PKCE
        self.assertEqual([self.outcome(own), self.outcome(own)], ["ok", "provider_refused"])

    def check_rules(self):
        for user, outcome in (
            ("boss", "ok"),
            ("admin@hq.example", "admin_needs_rule"),
            ("node@hq.example", "no_account"),
            ("wang@hq.example", "no_account"),
            ("li-na@evil.example", "no_matching_rule"),
        ):
            self.assertEqual(self.outcome(self.authorize(user)), outcome, user)
        self.assertEqual(self.step("password", account="li-na", password="", code="")["code"], "other_login_method")
        self.assertEqual(self.mesh.request("POST", "/v1/session", {**self.mesh.bearer(), "Sec-Fetch-Site": "same-origin"}).status, 403)
        self.mesh.tally("account", "grant", "admin", "auditor")
        logged = {(entry["account"], entry["outcome"]) for entry in self.mesh.get("/v1/audit/entries?kind=login")["entries"]}
        self.assertLessEqual({("li-na@hq", "ok"), ("admin@hq", "admin_needs_rule"), ("", "no_matching_rule")}, logged)

    def check_failures(self):
        returned = self.authorize()
        self.certify("ca")  # the node now trusts another one
        self.assertIn("certificate", self.step("oidc", **returned)["detail"])
        self.provider.kill()
        self.provider.wait()
        self.assertEqual(self.outcome(returned), "provider_failed")


if __name__ == "__main__":
    run_tests()
