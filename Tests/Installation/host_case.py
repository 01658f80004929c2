"""What the tests of the host commands share: a test case with a NAS, and common commands."""
import http.server
import json
import os
import threading
import unittest

from k3s_hosts import REAL_K3S, K3sHost
from support import Case, run

BACKUPS = "/mnt/nas/martlet"
K3S_SETTINGS = "/etc/rancher/k3s/config.yaml.d"
STORE = "martletctl --endpoints unix:///run/martlet/martlet.sock"
DOCTOR = "martletctl doctor --ignore slow-disk,frequent-elections"
BREAK_SERVICE = """
    mkdir -p /etc/systemd/system/martlet.service.d
    printf '[Service]\\nWorkingDirectory=/missing\\n' >/etc/systemd/system/martlet.service.d/broken.conf
    systemctl daemon-reload
"""

is_long = unittest.skipUnless(os.environ.get("MARTLET_SOAK") or REAL_K3S, "make soak runs it")


def marked(word: str) -> str:
    return f"grep -qs ^{word} /etc/martlet/unfinished"


class HostCase(Case):
    def setUp(self) -> None:
        super().setUp()
        self.nas = self.folder / "nas"
        run(f"mkdir {self.nas}; mount -t tmpfs -o mode=0755 nas {self.nas}")
        self.addCleanup(run, f"umount --lazy {self.nas}")

    def command(self, host: K3sHost, script: str) -> str:
        """Runs a command that a user would. With a real k3s or SHOW=1, it also shows the output."""
        output: str = host.run("exec 2>&1\n" + script)
        if REAL_K3S or os.environ.get("SHOW"):
            print(f"\n{host.name}# {script.strip()[:120]}\n{output}", flush=True)
        return output

    def refused(self, host: K3sHost, command: str) -> str:
        return self.command(host, f"if {command}; then exit 1; fi")

    def invite(self, host: K3sHost, flags: str = "") -> str:
        """Returns the command for the new host."""
        return self.command(host, f"martletctl invite --yes {flags}").splitlines()[-1]

    def expect_voters(self, host: K3sHost, count: int) -> None:
        members = host.run(f"{STORE} member list").splitlines()
        self.assertEqual([line.split(", ")[-1] for line in members], ["false"] * count)

    def revision(self, host: K3sHost, store: str = STORE) -> int:
        return int(json.loads(host.run(f"{store} get / -w json"))["header"]["revision"])

    def listen_for_messages(self, port: int = 0, at: str = "10.0.0.5") -> tuple[str, list[bytes]]:
        messages: list[bytes] = []

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:  # noqa: N802
                messages.append(self.rfile.read(int(self.headers["Content-Length"])))
                self.send_response(200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def do_GET(self) -> None:  # noqa: N802
                messages.append(b"GET " + self.path.encode())
                self.send_response(200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        server = self.enterContext(http.server.ThreadingHTTPServer((at, port), Handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        return f"http://{at}:{server.server_port}/lab", messages
