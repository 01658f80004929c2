"""`martletctl doctor` as the timer runs it, with a receiver on loopback, and martletctl on a host that `setup` made."""
import http.server
import shutil
import ssl
import subprocess
import threading
from pathlib import Path

from members import PROGRAMS, ROOT, Case, martletctl
from waiting import PATIENCE_SECONDS

# The machine of the test may cause these.
OF_MACHINE = "slow-disk,disk-space,disk-stalled,repeated-stalls"


class Receiver(http.server.ThreadingHTTPServer):
    """Keeps the requests that it has answered with 200."""

    def __init__(self, case: Case, pki: Path | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.status = 200
        self.answer = b""
        self.requests: list[tuple[str, dict[str, str], str]] = []
        if pki:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(pki / "server.crt", pki / "server.key")
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if pki else 'http'}://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()
        case.addCleanup(self.server_close)
        case.addCleanup(self.shutdown)

    def take(self) -> list[str]:
        """The messages since the last call. A heartbeat counts as the message "beat"."""
        requests, self.requests = self.requests, []
        return [body if line.startswith("POST") else "beat" for line, _, body in requests]


class Handler(http.server.BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        if self.server.status == 200:
            self.server.requests.append((self.requestline, dict(self.headers), body))
        self.send_response(self.server.status)
        self.send_header("Content-Length", str(len(self.server.answer)))
        self.end_headers()
        self.wfile.write(self.server.answer)

    do_GET = do_POST

    def log_message(self, format: str, *arguments: object) -> None:
        pass


class Calls(Case):
    def test_message_reaches_a_receiver_with_tls_and_a_password(self) -> None:
        pki = self.folder / "pki"
        subprocess.run([ROOT / "scripts/certificates", pki, "127.0.0.1"], check=True)
        receiver = Receiver(self, pki)
        flags = ["doctor", "--test-message", f"--notify={receiver.url.replace('//', '//me:p%40ss@')}/topic?x=1"]
        refused = martletctl(*flags)
        self.assertEqual(refused.returncode, 2)
        self.assertNotRegex(refused.stderr, "topic|p%40ss")
        self.assertEqual(martletctl(*flags, environment={"SSL_CERT_FILE": str(pki / "ca.crt")}).returncode, 0)
        [(line, headers, body)] = receiver.requests
        self.assertEqual(line, "POST /topic?x=1 HTTP/1.1")
        self.assertEqual(headers["Authorization"], "Basic bWU6cEBzcw==")
        self.assertEqual(headers["Content-Type"], "text/plain; charset=utf-8")
        self.assertIn("This is a test", body)

    def test_monitor_that_does_not_know_the_url(self) -> None:
        receiver = Receiver(self)
        flags = ["doctor", "--test-message", f"--heartbeat={receiver.url}/ping"]
        receiver.answer = b"OK"
        self.assertEqual(martletctl(*flags).returncode, 0)
        receiver.answer = b"OK (not found)"
        refused = martletctl(*flags)
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("does not know this URL", refused.stderr)


class HostOfSetup(Case):
    """martletctl runs in a mount namespace, in which /etc, /run and /var/lib are folders of the test."""

    def setUp(self) -> None:
        super().setUp()
        self.receiver = Receiver(self)
        [self.member] = self.plan(1, f"--backup-to={self.folder}/backups")
        self.member.use_tls()
        peer = f"unix://{self.folder}/peer.sock"
        self.member.flags += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                              f"--initial-cluster=m1={peer}"]
        self.launch([self.member])
        self.root = self.folder / "root"
        for name in ["etc/martlet", "etc/systemd/system/multi-user.target.wants", "run", "var/lib"]:
            (self.root / name).mkdir(parents=True)
        shutil.copy("/etc/ld.so.cache", self.root / "etc")
        units = self.root / "etc/systemd/system"
        shutil.copy(ROOT / "manifests/deploy/systemd/martlet.service", units)
        (units / "multi-user.target.wants/martlet.service").symlink_to("../martlet.service")
        pki = self.member.pki
        (self.root / "etc/martlet/host.conf").write_text(
            f"ENDPOINT={self.member.url}\nCACERT={pki}/ca.crt\nCERT={pki}/client.crt\nKEY={pki}/client.key\n"
            f"BACKUP_TO={self.folder}/backups\nNOTIFY={self.receiver.url}/topic\nHEARTBEAT={self.receiver.url}/ping\n")
        (self.root / "etc/martlet/doctor.env").write_text(f"IGNORE={OF_MACHINE}\n")

    def on_host(self, *arguments: str, disk: str = "rw") -> subprocess.CompletedProcess[str]:
        script = f"""mount --bind {self.root}/run /run; mount --bind -o {disk} {self.root}/var/lib /var/lib
            mount --bind {self.root}/etc /etc; exec "$@" """
        return subprocess.run(["unshare", "-rm", "sh", "-ec", script, "sh", PROGRAMS / "martletctl", *arguments],
                              text=True, capture_output=True, timeout=PATIENCE_SECONDS)

    def timer(self, *flags: str, disk: str = "rw") -> list[str]:
        self.done = self.on_host("doctor", "--timer", "--command-timeout=60s", *flags, disk=disk)
        return self.receiver.take()

    def test_quiet_host(self) -> None:
        self.assertEqual(self.on_host("put", "k", "v", "--command-timeout=60s").stdout, "OK\n")
        self.assertIn("No problem found.", self.on_host("doctor", "--command-timeout=60s").stdout)
        self.assertEqual(self.receiver.take(), [])
        self.assertEqual(self.timer("--notify-after=0s") + self.timer(), ["beat", "beat"])
        self.assertEqual((self.done.returncode, self.done.stdout, self.done.stderr), (0, "", ""))
        self.assertEqual(list((self.root / "var/lib").iterdir()), [])

    def test_trouble_through_an_outage_and_a_reboot(self) -> None:
        self.member.kill()
        self.assertEqual(self.timer("--command-timeout=200ms"), [])
        down = ["--notify-after=0s", "--command-timeout=200ms"]
        self.receiver.status = 503
        self.assertEqual(self.timer(*down), [])
        self.assertIn("status 503", self.done.stderr)
        shutil.rmtree(self.root / "run/martlet-doctor")
        self.receiver.status = 200
        [message] = self.timer(*down)
        self.assertRegex(message, r"(?s)CRITICAL: The member of this host does not respond.*\$ journalctl.*is late")
        self.assertEqual(self.timer(*down), [])
        self.launch([self.member])
        message, beat = self.timer("--notify-after=0s")
        self.assertIn("ENDED: The member of this host does not respond", message)
        self.assertEqual([beat, *self.timer("--notify-after=0s")], ["beat", "beat"])

    def test_lost_files_on_a_read_only_card_are_reported_once(self) -> None:
        shutil.rmtree(self.member.pki)
        [message] = self.timer("--notify-after=0s", disk="ro")
        self.assertIn("ca.crt: no such file", message)
        self.assertEqual(self.timer("--notify-after=0s", disk="ro"), [])
