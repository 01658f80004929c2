"""The console in Chromium. test_troubled_cluster makes the pictures of the README."""
import io
import json
import os
import random
import signal
import subprocess
import threading
import time
from urllib.parse import quote

from PIL import Image
from selenium.webdriver import Keys

from browser import WIDTH, BrowserCase
from members import PROGRAMS, RARE_ELECTIONS, ROOT, encoded
from objects import deployment, stored
from waiting import until


class Browser(BrowserCase):
    def picture(self, name):
        self.evaluate("document.activeElement.blur()")
        size = {"width": WIDTH, "height": self.evaluate("document.body.offsetHeight")}
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                     {**size, "deviceScaleFactor": 1, "mobile": False})
        image = Image.open(io.BytesIO(self.browser.get_screenshot_as_png())).convert("RGB")
        self.browser.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})
        folder = ROOT / ".build/screenshots"
        folder.mkdir(exist_ok=True)
        image.quantize(256, Image.Quantize.MAXCOVERAGE, kmeans=1).save(folder / f"console-{name}.png", optimize=True)

    def fill(self, member):
        for resource, count, size, host in [
                ("events", 3000, 900, 11), ("pods", 300, 4000, 12), ("secrets", 90, 3000, 12),
                ("replicasets", 40, 6000, 13), ("cert-manager.io/orders", 60, 2000, 13)]:
            pairs = ((f"/registry/{resource}/shop/web-{number}", "x" * (size + number // 9)) for number in range(count))
            member.put_all(pairs, source=f"127.0.0.{host}")
            self.addCleanup(member.watch(f"/registry/{resource}/").close)
        for name, size in [("routes", 140_000)] * 11 + [("dashboards", 210_000), ("ca-bundle", 90_000)]:
            member.put(f"/registry/configmaps/shop/{name}", "x" * size, source="127.0.0.14")
        for generation in range(1, 5):
            member.put_all((f"/registry/deployments/shop/{name}", deployment(name, generation)) for name in
                           ["accounts", "cart", "catalogue", "checkout", "mail", "payments", "search", "stock", "web"])

    def keep_busy(self, member):
        self.addCleanup(member.watch("/registry/leases/node-1/").close)
        ended = threading.Event()

        def work():
            while not ended.wait(random.expovariate(20)):
                key = {"key": encoded(f"/registry/leases/node-{random.randrange(4)}/lease")}
                for method in ["put"] + ["range"] * random.randrange(6):
                    member.http(f"/v3/kv/{method}", key, source="127.0.0.13")

        thread = threading.Thread(target=work)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(ended.set)

    def test_troubled_cluster(self):
        m1, m2, m3 = members = self.plan(3, "--quota-backend-bytes=8000000", RARE_ELECTIONS)
        for member in members:
            member.flags.append(f"--backup-to={self.folder}/backups")
        self.launch(members)
        [second] = [member["id"] for member in m1.api("cluster")["members"] if member["name"] == "m2"]
        m1.ctl("move-leader", second, f"--endpoints={m1.url},{m2.url},{m3.url}")
        self.fill(m1)
        m2.slow_down(0.02)
        self.keep_busy(m1)
        self.browser.get(m1.url + "/console")

        self.shows("3 of 3", ".tiles")
        m3.process.send_signal(signal.SIGSTOP)
        start = time.monotonic()
        self.shows("no response", "#members tr:nth-child(3)")
        if os.environ.get("MARTLET_SOAK"):
            self.assertLess(time.monotonic() - start, 5)
        m3.kill()
        drawing = "document.querySelector('.plot canvas')?.toDataURL()"
        first = until(lambda: self.evaluate(drawing))
        until(lambda: self.evaluate(drawing) != first)
        until(lambda: len(m1.api("history")["rows"]) >= int(os.environ.get("MARTLET_PLOT_SAMPLES", 0)))
        until(lambda: "–" not in self.text(".legend"))
        for text in ["m3 does not respond", "of its quota of 8 MB", "The disk of m2 is slow"]:
            self.shows(text, "#findings")
        self.picture("cluster")

        self.choose("Light / dark")
        self.assertEqual(self.evaluate("getComputedStyle(document.body).colorScheme"), "dark")
        self.press("2")
        self.shows("/registry/events/", "tbody tr:first-child")
        self.shows("127.0.0.11", "tbody tr:first-child")
        self.picture("store")
        self.choose("/registry/events/")
        self.shows("/registry/events/shop/", ".stack")

        self.choose("Light / dark")
        self.press("3")
        self.shows("/registry/", ".listing")
        self.press("/", "/registry/deployments/", Keys.ENTER)
        self.choose("shop/")
        self.choose("checkout")
        self.shows("Deployment checkout")
        self.assertEqual(self.text("del").split(), ["generation:", "3,", "replicas:", "6,", "image:",
                                                    "registry.example.com/shop/checkout:1.3.0"])
        self.shows("replicas: 8", "ins")
        self.picture("keys")
        origins = self.evaluate("performance.getEntriesByType('resource').map(entry => new URL(entry.name).origin)")
        self.assertEqual(set(origins), {m1.url})

        self.browser.get(f"http://127.0.0.1:{m2.metrics_port}/console/#keys")
        self.shows("This port shows no keys")

    def test_hostile_keys_and_values(self):
        markup = "\"'><img src=x onerror=window.hacked=1><script>window.hacked=1</script>"
        [member] = self.start(1)
        nested = {1: 1}
        for _ in range(200):
            nested = {9: nested}
        cases = [
            (markup, markup, markup),
            ("javascript:window.hacked=1", json.dumps({"kind": markup, "metadata": {"name": markup}}), markup),
            ("a&key=b#c?d+e %41", stored("v1", markup, {1: {1: markup, 11: {1: markup, 2: markup}}}), markup),
            ("\u202e\0\n", "a\u202eb", r"a\u{202e}b"),
            ("__proto__", stored("v1", "constructor", nested), "#9:"),
            ("role", stored("rbac.authorization.k8s.io/v1", "Role", {2: {1: "get"}}), "- verbs:"),
            ("service", stored("v1", "Service", {2: {1: {4: {1: 1, 3: "http"}}}}), "targetPort: http"),
            ("cut", b"k8s\0\x0a\xff\xff\xff\xff\x0f", "6b 38 73 00"),
            ("number", '{"id":9007199254740993}', '"id": 9007199254740993'),
        ]
        member.put_all((key, value) for key, value, _ in cases)
        for key, _, text in cases:
            self.browser.get(member.url + "/console/#store")
            self.shows(markup, ".halves")
            name = quote(key, safe="".join(map(chr, range(32, 127))).replace("%", ""))
            self.evaluate("[...document.links].find(link => link.textContent === arguments[0]).click()", name)
            self.shows(text, ".version")
            self.assertIsNone(self.evaluate("window.hacked ?? document.querySelector('main :is(img, script)')"))
        self.assertEqual(self.errors(), [])
        # The content security policy also blocks HTML that the page itself inserts by mistake.
        with self.assertRaisesRegex(Exception, "TrustedHTML"):
            self.evaluate("document.body.innerHTML = arguments[0]", markup)
        until(self.errors)

    def test_deleted_key_shows_its_undelete(self):
        [member] = self.start(1)
        for key in ["/registry/configmaps/shop/settings", "it's $(exit 1) \\ 100% \u00e4"]:
            member.put(key, '{"kind":"ConfigMap"}')
            member.ctl("del", key)
            self.browser.get("about:blank")
            self.browser.get(member.url + "/console/#keys?key=" + quote(quote(key, safe="/'$() \\")))
            self.shows("martletctl undelete", ".command code")
            line = self.text(".command code") + f" --yes --endpoints={member.url} --command-timeout=60s"
            subprocess.run(["bash", "-c", f"{PROGRAMS}/{line}"], check=True, stdout=subprocess.DEVNULL)
            self.assertIn("ConfigMap", member.ctl("get", key).stdout)

    def test_signing_in_and_losing_the_member(self):
        [member] = self.start(1)
        member.put_all([("/ann/secrets/a", "swordfish"), ("/other/a", "")])
        member.enable_users("ann", "read /ann/ --prefix")
        self.browser.get(member.url + "/console/#keys")
        self.shows("Sign in")
        self.press("ann", Keys.TAB, "p", Keys.ENTER)
        self.shows("authentication failed")
        self.press("w", Keys.ENTER)
        self.shows("/ann/")
        self.assertNotIn("/other/", self.text())
        self.browser.get(member.url + "/console/#keys?key=/ann/secrets/a")
        self.choose("Show this secret")
        self.shows("swordfish")
        self.evaluate("delete window.Dygraph")
        self.press("1")
        self.shows("built without its plot library")
        member.kill()
        self.shows("the figures are old")
