"""A host that reaches the world only through a proxy."""
import http.server
import ssl
import threading

from host_case import HostCase
from hosts import NAMES
from k3s_hosts import K3sHost
from support import ROOT, run

PROXY = "http://me:p%40ss@10.0.0.5:3128"
# The host resolves this name to itself, where nothing listens.
OUTSIDE = "outside.test"


class Proxy(http.server.ThreadingHTTPServer):
    """It also plays the receivers behind it, with TLS inside a tunnel."""

    def __init__(self, context: ssl.SSLContext) -> None:
        super().__init__(("10.0.0.5", 3128), Handler)
        self.context = context
        self.requests: list[str] = []

    def take(self) -> list[str]:
        requests, self.requests = self.requests, []
        return requests


class Handler(http.server.BaseHTTPRequestHandler):
    server: Proxy

    def respond(self) -> bool:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append(f"{self.command} {self.path}")

        # The proxy needs the password, and the receiver must not see it.
        has_password = self.headers["Proxy-Authorization"] == "Basic bWU6cEBzcw=="
        if has_password == isinstance(self.connection, ssl.SSLSocket):
            self.send_error(407)
            return False

        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()
        return True

    do_GET = do_POST = do_PUT = do_DELETE = respond

    def do_CONNECT(self) -> None:
        if self.respond():
            with self.server.context.wrap_socket(self.connection, server_side=True) as tunnel:
                Handler(tunnel, self.client_address, self.server)

    def log_message(self, *_: object) -> None:
        pass


class BehindProxy(HostCase):
    def test_notifications_and_bucket(self) -> None:
        self.host = K3sHost(self, NAMES[0], self.nas)
        self.start_proxy()

        self.check_proxy_of_shell()
        self.check_proxy_of_k3s()
        self.check_wrong_password()

    def start_proxy(self) -> None:
        pki = self.folder / "pki"
        run(f"""
            {ROOT}/scripts/certificates {pki} {OUTSIDE}
            cp --remove-destination {pki}/ca.crt {self.host.root}/usr/lib/ssl/cert.pem
            curl=$(ldd $(command -v curl) | grep -oE '/[^ ]*lib[^ ]*')
            cp --no-clobber $curl {self.host.root}/usr/lib
        """)
        self.host.run(f"""
            echo 127.0.0.1 {OUTSIDE} >>/etc/hosts
            echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet
            echo ETCD_BACKUP_S3_ENDPOINT=http://{OUTSIDE} >>/etc/default/martlet
            printf 'AWS_%s=test\\n' ACCESS_KEY_ID SECRET_ACCESS_KEY >>/etc/default/martlet
        """)

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pki / "server.crt", pki / "server.key")
        self.proxy = self.enterContext(Proxy(context))
        threading.Thread(target=self.proxy.serve_forever, daemon=True).start()
        self.addCleanup(self.proxy.shutdown)

    def check_proxy_of_shell(self) -> None:
        """The services would not have it, so it must not make a test pass."""
        for flag in [f"--notify http://{OUTSIDE}/topic", "--backup-to s3://bucket/prefix"]:
            output = self.refused(self.host, f"http_proxy={PROXY} martletctl setup --yes {flag}")
            self.assertIn("/etc/default/martlet", output)
        self.assertEqual(self.proxy.take(), [])

    def check_proxy_of_k3s(self) -> None:
        host = self.host
        host.install_k3s(variables=f"HTTP_PROXY={PROXY}\nHTTPS_PROXY={PROXY}")
        heartbeat = f"GET http://{OUTSIDE}:80/beat"

        urls = f"--notify https://{OUTSIDE}/topic --heartbeat http://{OUTSIDE}/beat"
        self.command(host, f"martletctl setup --yes --backup-to /mnt/nas/martlet {urls}")
        host.run("systemctl stop martlet-doctor.timer martlet-doctor.service")
        self.assertEqual(self.proxy.take()[:3], [f"CONNECT {OUTSIDE}:443", "POST /topic", heartbeat])

        host.run("systemctl start martlet-doctor")
        self.assertIn(heartbeat, self.proxy.take())

        local, messages = self.listen_for_messages()
        host.run(f"martletctl doctor --test-message --notify {local}")
        self.assertEqual(len(messages), 1)
        self.assertEqual(self.proxy.take(), [])

    def check_wrong_password(self) -> None:
        """The member's proxy counts before that of k3s, and also serves the bucket."""
        self.host.run("printf '%s_proxy=me:wrong@10.0.0.5:3128\\n' http https >>/etc/default/martlet")

        for command in ["doctor --test-message", "setup --yes --backup-to s3://bucket/prefix"]:
            output = self.refused(self.host, f"martletctl {command}")
            self.assertIn("407", output)
            self.assertNotRegex(output, "me:wrong|topic")
