"""Chromium without a display and without any network but loopback."""
import base64
import os
from pathlib import Path

from selenium import webdriver
from selenium.webdriver.chrome.service import Service

from mesh import DEADLINE_S, wait_for

# Calls back with the page's time in ms, when the screen is loaded and painted.
WHEN_READY = """
  const isReady = () => document.querySelector('h1') && !document.querySelector('[aria-busy=true]');
  const whenReady = (done) => requestAnimationFrame(() =>
    isReady() ? setTimeout(() => done(performance.now())) : whenReady(done));
"""


class Browser:
    def __init__(self, directory):
        options = webdriver.ChromeOptions()
        # The sandbox works neither for root nor in most containers.
        for each in (
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--no-proxy-server",
            f"--user-data-dir={directory}/profile",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        ):
            options.add_argument(each)
        options.set_capability("goog:loggingPrefs", {"browser": "WARNING"})
        options.ignore_local_proxy_environment_variables()
        environment = {"PATH": os.environ["PATH"], "HOME": str(directory), "LANG": "C.UTF-8"}
        self.driver = webdriver.Chrome(service=Service("/usr/bin/chromedriver", env=environment), options=options)
        self.driver.set_script_timeout(DEADLINE_S)
        self.run, self.command = self.driver.execute_script, self.driver.execute_cdp_cmd
        self.command("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(directory)})
        self.resize(1366, 768)

    def resize(self, width, height):
        self.command("Emulation.setDeviceMetricsOverride", {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})

    def open(self, url):
        """Loads a page, and returns the ms until it was usable."""
        self.driver.get("about:blank")
        self.driver.get(url)
        return self.driver.execute_async_script(WHEN_READY + "whenReady(arguments[0])")

    def go(self, screen):
        """Opens a screen anew, and returns the ms until it was painted."""
        return self.driver.execute_async_script(
            WHEN_READY
            + """
          const [screen, done] = arguments;
          const go = (hash, next) => { addEventListener('hashchange', next, {once: true}); location.hash = hash; };
          go('#/between', () => {
            const began = performance.now();
            go('#/' + screen, () => whenReady((now) => done(now - began)));
          });""",
            screen,
        )

    def prefer(self, language, theme):
        self.run(
            """const page = document.documentElement;
                    if (!page.lang.startsWith(arguments[0])) document.getElementById('language').click();
                    if (page.dataset.theme !== arguments[1]) document.getElementById('theme').click();""",
            language,
            theme,
        )

    def texts(self, selector):
        return self.run("return Array.from(document.querySelectorAll(arguments[0]), (x) => x.innerText)", selector)

    def find(self, selector, text=""):
        """Waits for an element that contains `text`."""
        script = "return Array.from(document.querySelectorAll(arguments[0])).find((x) => x.innerText.includes(arguments[1]))"
        return wait_for(lambda: self.run(script, selector, text), lambda: f"no {selector} with '{text}' in {self.texts('body')}")

    def fill(self, selector, text):
        self.find(selector).send_keys(webdriver.Keys.CONTROL, "a", webdriver.Keys.NULL, text)

    def problems(self):
        """Failed requests, errors and violations of the policy since the last call."""
        return [each["message"] for each in self.driver.get_log("browser")]

    def violations(self):
        """What axe-core finds serious or critical."""
        if not self.run("return 'axe' in window"):
            self.run((Path(__file__).parent / "vendor/axe.min.js").read_text())
        return self.run(
            """
          return axe.run({resultTypes: ['violations'], preload: false})
            .then((all) => all.violations.filter((x) => ['serious', 'critical'].includes(x.impact))
              .map((x) => `${x.id}: ${x.nodes[0].html} ${x.nodes[0].failureSummary}`));"""
        )

    def pdf(self):
        return base64.b64decode(self.command("Page.printToPDF", {"preferCSSPageSize": True})["data"])
