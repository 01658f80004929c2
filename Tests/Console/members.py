"""Members on loopback, reached through HTTP as a browser reaches them."""
import base64
import functools
import http.client
import json
import os
import signal
import socket
import ssl
import struct
import subprocess
import tempfile
import unittest
from pathlib import Path
from urllib.parse import quote, urlencode

from server_process import ServerProcess, url_flags
from waiting import PATIENCE_SECONDS, eventually

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = ROOT / os.environ.get("MARTLET_BIN", ".build/release")
ETCD = ROOT / os.environ.get("MARTLET_REFERENCE", ".build/reference") / "etcd"
# With this flag a busy machine causes no election, which would fail writes.
RARE_ELECTIONS = "--election-timeout=15000"
os.environ["no_proxy"] = os.environ["NO_PROXY"] = "*"


def encoded(data):
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def martletctl(*arguments, environment=None):
    return subprocess.run([PROGRAMS / "martletctl", *map(str, arguments)], text=True, capture_output=True,
                          stdin=subprocess.DEVNULL, env=environment, timeout=PATIENCE_SECONDS)


@functools.cache
def slow_disk_library():
    path = ROOT / ".build/slow-disk.so"
    subprocess.run(["clang", "-shared", "-fPIC", "-o", path, ROOT / "Tests/Support/Shims/slow-disk.c", "-ldl"], check=True)
    return str(path)


class Member:
    def __init__(self, case, name):
        self.name, self.directory = name, case.folder / name
        self.port, self.peer_port, self.metrics_port = (case.free_port() for _ in range(3))
        self.program, self.flags, self.tool_flags = PROGRAMS / "martlet", [], []
        self.process = self.tls = None
        self.delays = case.folder / f"{name}.delays"
        self.delays.write_bytes(bytes(8))
        self.environment = {"LD_PRELOAD": slow_disk_library(), "MARTLET_TEST_SLOW_DISK": str(self.delays)}
        case.addCleanup(self.kill)

    @property
    def url(self):
        return f"{'https' if self.tls else 'http'}://127.0.0.1:{self.port}"

    @property
    def peer_url(self):
        return f"http://127.0.0.1:{self.peer_port}"

    def use_tls(self):
        """Demands client certificates, as kubeadm does. The client's is for the user "client"."""
        self.pki = pki = self.directory.parent / "pki"
        subprocess.run([ROOT / "scripts/certificates", pki, "127.0.0.1"], check=True)
        self.flags += [f"--cert-file={pki}/server.crt", f"--key-file={pki}/server.key",
                       f"--trusted-ca-file={pki}/ca.crt", "--client-cert-auth"]
        self.tool_flags = [f"--cert={pki}/client.crt", f"--key={pki}/client.key", f"--cacert={pki}/ca.crt"]
        self.tls = ssl.create_default_context(cafile=pki / "ca.crt")
        self.tls.load_cert_chain(pki / "client.crt", pki / "client.key")

    def launch(self):
        self.process = ServerProcess([
            self.program, f"--name={self.name}", f"--data-dir={self.directory}", *url_flags(self.url, self.peer_url),
            f"--listen-metrics-urls=http://127.0.0.1:{self.metrics_port}", *self.flags,
        ], Path(f"{self.directory}.log"), env=self.environment)

    def serves(self):
        self.process.check()
        return self.ctl("member", "list")

    def stop(self):
        assert self.process.stop(PATIENCE_SECONDS) == -signal.SIGTERM

    def kill(self):
        if self.process:
            self.process.end()

    def slow_down(self, sync_seconds):
        with open(self.delays, "r+b") as delays:
            delays.write(struct.pack("=I", int(sync_seconds * 1e6)))

    def send(self, target, body=None, headers=(), port=None, method=None, source="127.0.0.1"):
        """Sends a request, and returns its connection."""
        options = {"timeout": PATIENCE_SECONDS, "source_address": (source, 0)}
        if self.tls and not port:
            connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls, **options)
        else:
            connection = http.client.HTTPConnection("127.0.0.1", port or self.port, **options)
        connection.request(method or ("POST" if body else "GET"), target, body and json.dumps(body), dict(headers))
        return connection

    def http(self, *arguments, **options):
        connection = self.send(*arguments, **options)
        try:
            response = connection.getresponse()
            response.body = response.read()
            return response
        finally:
            connection.close()

    def json(self, *arguments, **options):
        response = self.http(*arguments, **options)
        assert response.status == 200, response.body
        return json.loads(response.body)

    def api(self, name, headers=(), **parameters):
        return self.json(f"/console/api/{name}?{urlencode(parameters, quote_via=quote)}", headers=headers)

    def put(self, key, value="", **options):
        return self.put_all([(key, value)], **options)

    def put_all(self, pairs, **options):
        """Returns the last revision."""
        puts = [{"request_put": {"key": encoded(key), "value": encoded(value)}} for key, value in pairs]
        for start in range(0, len(puts), 100):
            answer = self.json("/v3/kv/txn", {"success": puts[start:start + 100]}, **options)
        return int(answer["header"]["revision"])

    def watch(self, prefix):
        """Opens a watch whose events nobody reads. The prefix ends with a slash."""
        keys = {"key": encoded(prefix), "range_end": encoded(prefix[:-1] + "0")}
        connection = self.send("/v3/watch", {"create_request": keys})
        assert b"created" in connection.getresponse().readline()
        return connection

    def ctl(self, *arguments, check=True):
        done = martletctl(f"--endpoints={self.url}", "--command-timeout=60s", *self.tool_flags, *arguments)
        assert done.returncode == 0 or not check, done.stderr
        return done

    def enable_users(self, user, *permissions):
        """Adds root and a user. Their password is "pw"."""
        for line in ["user add root:pw", f"user add {user}:pw", "role add r", f"user grant-role {user} r",
                     *(f"role grant-permission r {permission}" for permission in permissions), "auth enable"]:
            self.ctl(*line.split())


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="martlet-")))

    def free_port(self):
        """The socket stays bound without listening, so that the kernel gives the port to no other process."""
        holder = self.enterContext(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return holder.getsockname()[1]

    def plan(self, count, *flags):
        members = [Member(self, f"m{number + 1}") for number in range(count)]
        cluster = ",".join(f"{member.name}={member.peer_url}" for member in members)
        for member in members:
            member.flags = [f"--initial-cluster={cluster}", "--bcrypt-cost=4", *flags]
        return members

    def launch(self, members):
        for member in members:
            member.launch()
        for member in members:
            eventually(member.serves)
        return members

    def start(self, count, *flags):
        return self.launch(self.plan(count, *flags))
