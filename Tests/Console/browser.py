"""Chromium, for the tests of the console."""
from selenium import webdriver
from selenium.webdriver import ActionChains, Keys
from selenium.webdriver.chrome.service import Service

from members import Case
from waiting import until

WIDTH = 1280


class BrowserCase(Case):
    @classmethod
    def setUpClass(cls):
        options = webdriver.ChromeOptions()
        # Chromium's sandbox does not run as root.
        for flag in ["headless", "no-sandbox", "no-proxy-server", "disable-dev-shm-usage", "disable-gpu",
                     "disable-lcd-text", "hide-scrollbars", f"window-size={WIDTH},1000"]:
            options.add_argument("--" + flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        cls.browser = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
        cls.addClassCleanup(cls.browser.quit)

    def tearDown(self):
        self.browser.get("about:blank")
        self.assertEqual(self.errors(), [])

    def errors(self):
        """Exceptions and violations of the content security policy since the last call."""
        log = self.browser.get_log("browser")
        return [entry["message"] for entry in log if entry["level"] == "SEVERE" and entry["source"] != "network"]

    def evaluate(self, expression, *arguments):
        return self.browser.execute_script("return " + expression, *arguments)

    def text(self, selector="body"):
        return self.evaluate("[...document.querySelectorAll(arguments[0])].map(n => n.innerText).join()", selector)

    def shows(self, text, selector="body"):
        until(lambda: self.assertIn(text, self.text(selector)) is None)

    def press(self, *keys):
        ActionChains(self.browser).send_keys(*keys).perform()

    def choose(self, text):
        """Reaches a link or a button with the keyboard."""
        self.shows(text, "a, button")
        until(lambda: self.press(Keys.TAB) or self.evaluate("document.activeElement.innerText") == text)
        self.press(Keys.ENTER)
