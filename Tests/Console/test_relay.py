"""`martletctl console` before a member that demands certificates."""
import http.client
import json
import signal
import subprocess
from urllib.parse import urlsplit

from members import PROGRAMS, Case
from waiting import PATIENCE_SECONDS


class Relay(Case):
    def fetch(self, path: str, headers: dict[str, str] | None = None, method: str = "GET") -> http.client.HTTPResponse:
        connection = http.client.HTTPConnection(self.link.netloc, timeout=PATIENCE_SECONDS)
        self.addCleanup(connection.close)
        connection.request(method, path, "{}" if method == "POST" else None, headers or {})
        return connection.getresponse()

    def test_whole_console_behind_the_link_and_nothing_else(self) -> None:
        [member] = self.plan(1)
        member.use_tls()
        self.launch([member])
        member.put("/registry/secrets/a/b", "hidden")
        command = [PROGRAMS / "martletctl", "console", f"--endpoints={member.url}", "--command-timeout=60s"]
        relay = self.enterContext(subprocess.Popen([*command, *member.tool_flags], stdout=subprocess.PIPE, text=True))
        self.addCleanup(relay.kill)
        self.link = urlsplit(relay.stdout.readline().strip())
        console = self.link.path
        self.assertRegex(self.link.geturl(), r"^http://127\.0\.0\.1:\d+/[0-9a-f]{32}/console/$")
        page = self.fetch(console)
        self.assertIn(b"<h1>", page.read())
        self.assertIn("default-src 'none'", page.headers["content-security-policy"])
        self.assertEqual(len(json.load(self.fetch(console + "api/cluster"))["members"]), 1)
        value = console + "api/value?key=/registry/secrets/a/b"
        self.assertEqual(self.fetch(value).read(), b"hidden")

        self.assertEqual(self.fetch(value, {"Sec-Fetch-Site": "cross-site"}).status, 403)
        secret = console.removesuffix("/console/")
        for path in ["/", "/console/", secret, f"{secret[:-1]}x/console/", f"{secret}/metrics", console + "../metrics"]:
            self.assertEqual(self.fetch(path).status, 404, path)
        self.assertEqual(self.fetch(f"{secret}/v3/kv/put", method="POST").status, 404)
        member.kill()
        self.assertEqual(self.fetch(value).status, 502)
        relay.send_signal(signal.SIGINT)
        self.assertEqual(relay.wait(PATIENCE_SECONDS), 0)
