"""An API server that encrypts Secrets, and its controllers, on a member."""
import contextlib
import http.client
import json
import os
import ssl
import subprocess
import threading
from pathlib import Path
from typing import Any

from members import PROGRAMS, ROOT, Case, Member, encoded
from server_process import ServerProcess
from waiting import PATIENCE_SECONDS, eventually, until

KUBERNETES = ROOT / ".build/installation/kubernetes/bin"
HELM = ROOT / ".build/installation/helm/bin"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
WIDGETS = "/apis/example.com/v1/widgets"
Object = dict[str, Any]


class Plane(Case):
    def run_program(self, name: str, *flags: str) -> None:
        self.enterContext(ServerProcess([KUBERNETES / name, *flags], self.folder / f"{name}.log"))

    def start_api_server(self, store: Member, *flags: str) -> None:
        tls = self.folder / "tls"
        subprocess.run([ROOT / "scripts/certificates", tls, "127.0.0.1"], check=True)
        self.port = self.free_port()
        self.tls = ssl.create_default_context(cafile=tls / "ca.crt")
        self.token = os.urandom(16).hex()
        (self.folder / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        cluster = {"server": f"https://127.0.0.1:{self.port}", "certificate-authority": f"{tls}/ca.crt"}
        (self.folder / "kubeconfig").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        accounts = self.folder / "accounts.key"
        subprocess.run(["openssl", "genrsa", "-out", accounts, "2048"], check=True, stderr=subprocess.DEVNULL)
        self.run_program(
            "kube-apiserver", f"--etcd-servers={store.url}", "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1", f"--secure-port={self.port}", "--permit-address-sharing",
            "--endpoint-reconciler-type=none", f"--tls-cert-file={tls}/server.crt",
            f"--tls-private-key-file={tls}/server.key", f"--token-auth-file={self.folder}/tokens",
            "--authorization-mode=AlwaysAllow", "--service-account-issuer=martlet",
            f"--service-account-key-file={accounts}", f"--service-account-signing-key-file={accounts}",
            "--service-cluster-ip-range=10.96.0.0/12", *flags)
        eventually(self.call, "GET", "/readyz")

    def start_kubernetes(self, store: Member) -> None:
        provider = {"aescbc": {"keys": [{"name": "key1", "secret": encoded(os.urandom(32))}]}}
        (self.folder / "encryption").write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["secrets"], "providers": [provider]}]}))
        self.start_api_server(store, f"--encryption-provider-config={self.folder}/encryption")
        # The garbage collector looks for new definitions only every 30 s, so this one is there before it starts.
        self.call("POST", DEFINITIONS, {"metadata": {"name": "widgets.example.com"}, "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
            "versions": [{"name": "v1", "served": True, "storage": True,
                          "schema": {"openAPIV3Schema": {"type": "object"}}}]}})
        eventually(self.call, "GET", WIDGETS)
        self.start_controllers()

    def start_controllers(self, *flags: str) -> None:
        tls, accounts = self.folder / "tls", self.folder / "accounts.key"
        self.run_program(
            "kube-controller-manager", f"--kubeconfig={self.folder}/kubeconfig", "--secure-port=0",
            "--leader-elect=false", f"--service-account-private-key-file={accounts}", f"--root-ca-file={tls}/ca.crt",
            f"--flex-volume-plugin-dir={self.folder}/volumes", "--pvclaimbinder-sync-period=1s", *flags)

    def send(self, method: str, path: str, body: Object | None = None) -> http.client.HTTPConnection:
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls, timeout=PATIENCE_SECONDS)
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        if method == "PATCH":
            headers["Content-Type"] = "application/merge-patch+json"
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        return connection

    def call(self, method: str, path: str, body: Object | None = None) -> Any:
        connection = self.send(method, path, body)
        try:
            response = connection.getresponse()
            text = response.read()
        finally:
            connection.close()
        assert response.status < 300, text
        return json.loads(text) if text.startswith(b"{") else text

    def watch(self, path: str) -> list[tuple[str, str]]:
        """Returns a list that gets the type and the UID of each event from now on."""
        events: list[tuple[str, str]] = []

        def follow(version: str) -> None:
            # The API server ends a watch that falls behind. Like every client, this one goes on where it was.
            with contextlib.suppress(OSError, http.client.HTTPException, ValueError):
                while True:
                    with contextlib.closing(self.send("GET", f"{path}?watch=1&resourceVersion={version}")) as stream:
                        for event in map(json.loads, stream.getresponse()):
                            metadata = event["object"]["metadata"]
                            events.append((event["type"], metadata["uid"]))
                            version = metadata["resourceVersion"]

        version = self.call("GET", path)["metadata"]["resourceVersion"]
        threading.Thread(target=follow, args=[version], daemon=True).start()
        return events

    def create(self, path: str, name: str, owner: Object | None = None, **fields: Any) -> Any:
        metadata: Object = {"name": name}
        if owner:
            metadata["ownerReferences"] = [{"apiVersion": owner["apiVersion"], "kind": owner["kind"],
                                            "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"]}]
        return self.call("POST", path, {"metadata": metadata, **fields})

    def items(self, path: str) -> list[Object]:
        return list(self.call("GET", path)["items"])

    def delete(self, store: Member, path: str, key: str) -> None:
        self.call("DELETE", path)
        until(lambda: not self.has(store, key))

    def has(self, store: Member, key: str) -> bool:
        return "kvs" in store.json("/v3/kv/range", {"key": encoded(key)})

    def revision(self, store: Member) -> int:
        return int(store.json("/v3/kv/range", {"key": encoded("none")})["header"]["revision"])

    def await_backup(self, store: Member, place: Path) -> None:
        revision = self.revision(store)
        until(lambda: any(span["toRevision"] >= revision
                          for span in json.loads(store.ctl("backup", "list", place, "-w", "json").stdout)))

    def start_with_encrypted_backups(self, place: Path, key: Path) -> Member:
        subprocess.run(["age-keygen", "-o", key], check=True, stderr=subprocess.DEVNULL)
        recipient = subprocess.check_output(["age-keygen", "-y", key], text=True).strip()
        store: Member = self.start(1, f"--backup-to={place}", "--backup-changes-interval=500ms",
                                   f"--backup-recipient={recipient}")[0]
        return store

    def shell(self, store: Member, line: str, status: int = 0) -> str:
        """Runs a line as a user does who has copied it. Returns all that it prints."""
        environment = {
            "PATH": f"{PROGRAMS}:{KUBERNETES}:{HELM}:/usr/bin:/bin", "HOME": str(self.folder),
            "KUBECONFIG": str(self.folder / "kubeconfig"), "ETCDCTL_ENDPOINTS": store.url,
            "ETCDCTL_COMMAND_TIMEOUT": "60s", "ETCDCTL_DIAL_TIMEOUT": "60s"}
        done = subprocess.run(line, shell=True, env=environment, text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=PATIENCE_SECONDS)
        print(f"$ {line}\n{done.stdout}")
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout
