"""What the stand-in for k3s believes. `make test-k3s` runs the same test on a real k3s."""
import hashlib
import re

from hosts import NAMES
from k3s_hosts import OWN_KEY, SECRETS, UID, K3sHost
from support import Case
from waiting import eventually

CONFIG = "/etc/rancher/k3s/config.yaml"
FOLDER = "/var/lib/rancher/k3s"
PKI = "/var/lib/martlet/pki"
DATASTORE = f"""datastore-endpoint: https://localhost:2379
datastore-cafile: {PKI}/ca.crt
datastore-certfile: {PKI}/client.crt
datastore-keyfile: {PKI}/client.key
"""


class Beliefs(Case):
    """One host for all, because a boot takes longer than most beliefs."""

    def test_beliefs(self) -> None:
        (self.folder / "nas").mkdir()
        self.host = K3sHost(self, NAMES[0], self.folder / "nas")
        for belief in [self.order_of_settings, self.place_of_settings, self.order_of_tokens, self.truth_values,
                       self.repeated_settings, self.needed_files, self.cluster_in_sqlite, self.choice_of_etcd,
                       self.cluster_in_store]:
            with self.subTest(belief.__name__):
                self.host.run(f"systemctl stop k3s || true; rm -rf /etc/rancher {FOLDER} /srv/*")
                belief()

    def start_k3s(self, files: dict[str, str] | None = None, flags: str = "", variables: str = "") -> None:
        self.host.run("systemctl stop k3s || true; systemctl reset-failed")
        self.host.run("rm -f /root/k3s.log /etc/systemd/system/k3s.service.env")
        for name, text in (files or {}).items():
            path = self.host.root / name[1:]
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        drop_in = self.host.root / "etc/systemd/system/k3s.service.d/test.conf"
        drop_in.parent.mkdir(exist_ok=True)
        drop_in.write_text("[Service]\nRestart=no\nStandardError=file:/root/k3s.log\n")
        self.host.run_installer(flags, variables)

    def await_log(self, pattern: str) -> str:
        def find() -> str:
            log = (self.host.home / "k3s.log").read_text()
            found = re.search(pattern, log)
            assert found, log[-2000:]
            return found[0]

        return eventually(find)

    def apiserver_flags(self) -> dict[str, str]:
        return dict(re.findall(r'--([\w-]+)=([^\s"]*)', self.await_log(r"Running kube-apiserver .*\n")))

    def expect_end(self, naming: str = "") -> None:
        """k3s words its errors differently in each version, so only a file's name is looked for."""
        eventually(self.host.run, "systemctl is-failed k3s")
        self.assertIn(naming, (self.host.home / "k3s.log").read_text())

    def expect_token(self, token: str, folder: str = FOLDER) -> None:
        eventually(self.host.run, f"grep -x 'K10.*::server:{token}' {folder}/server/token")

    def order_of_settings(self) -> None:
        self.start_k3s({
            CONFIG: "token: first\ndata-dir: /srv/file\nkube-apiserver-arg:\n  - audit-log-maxage=1\n",
            CONFIG + ".d/B.YML": 'token: "second" # capitals sort first\nkube-apiserver-arg: [audit-log-maxsize=2]\n',
            CONFIG + ".d/a.yaml": "---\ntoken: 'third'\nkube-apiserver-arg+:\n- audit-log-maxbackup=3\n",
            CONFIG + ".d/b.yaml.old": "token: ignored\n",
        }, flags="--data-dir /srv/flag --service-cidr 10.96.0.0/16", variables="K3S_TOKEN=variable")
        flags = self.apiserver_flags()
        self.assertEqual([flags.get(f"audit-log-max{name}") for name in ["age", "size", "backup"]], [None, "2", "3"])
        self.assertEqual([flags["event-ttl"], flags["service-cluster-ip-range"]], ["2h", "10.96.0.0/16"])
        self.expect_token("third", "/srv/flag")
        self.host.run(f"test -s /srv/flag/server/db/state.db; test ! -e /srv/file; test ! -e {FOLDER}/server")

    def place_of_settings(self) -> None:
        files = {CONFIG + ".d/a.yaml": "service-cidr: 10.1.0.0/16\n", "/srv/flag.yaml": "data-dir: /srv/data\n",
                 "/srv/flag.yaml.d/a.yaml": "service-cidr: 10.2.0.0/16\n",
                 "/srv/variable.yaml.d/a.yaml": "service-cidr: 10.3.0.0/16\ndata-dir: /srv/data\n"}
        self.start_k3s(files, flags="--config /srv/flag.yaml")
        self.assertEqual(self.apiserver_flags()["service-cluster-ip-range"], "10.2.0.0/16")
        self.start_k3s(flags="--config /srv/flag.yaml", variables="K3S_CONFIG_FILE=/srv/variable.yaml")
        self.assertEqual(self.apiserver_flags()["service-cluster-ip-range"], "10.3.0.0/16")
        self.start_k3s(flags="-c /srv/missing.yaml")
        self.expect_end("missing.yaml")

    def order_of_tokens(self) -> None:
        self.start_k3s({CONFIG: "token: file\n"}, flags="--token=flag")
        self.expect_token("flag")
        self.start_k3s({CONFIG: ""}, variables="K3S_TOKEN=another")
        self.expect_end()
        self.start_k3s(flags="--token=flag -d /srv/data", variables="K3S_TOKEN_FILE=/srv/token")
        self.await_log("/srv/token")
        self.host.run("test ! -e /srv/data/server/token")
        self.host.run("echo kept-in-a-file >/srv/new; mv /srv/new /srv/token")
        self.expect_token("kept-in-a-file", "/srv/data")

    def truth_values(self) -> None:
        for off, on in [("no", "Yes"), ("'0'", "'true'")]:
            self.start_k3s({CONFIG: f"cluster-init: {off}\nsecrets-encryption: {on}\n"}, variables="K3S_CLUSTER_INIT=1")
            self.assertEqual(self.apiserver_flags()["encryption-provider-config"],
                             f"{FOLDER}/server/cred/encryption-config.json")
            self.host.run(f"test -s {FOLDER}/server/db/state.db; test ! -e {FOLDER}/server/db/etcd/member")
        self.start_k3s({CONFIG: "cluster-init: 'no'\n"})
        self.expect_end()
        self.start_k3s({CONFIG: "cluster-init: on\ndata-dir: /srv/data\n"})
        eventually(self.host.run, "test -d /srv/data/server/db/etcd/member/wal")

    def repeated_settings(self) -> None:
        self.start_k3s({CONFIG: "data-dir: /srv/file\n"}, flags="-d /srv/flag")
        self.expect_end()
        self.start_k3s({CONFIG: "service-cidr: 10.96.0.0/16\n"}, flags="--service-cidr=10.96.0.0/16")
        self.expect_end()

    def needed_files(self) -> None:
        for name in ["audit-policy-file", "encryption-provider-config", "admission-control-config-file"]:
            self.start_k3s(flags=f"--kube-apiserver-arg={name}=/srv/{name}")
            self.expect_end(f"/srv/{name}")
        self.start_k3s({CONFIG: DATASTORE.replace(PKI, "/srv")})
        self.expect_end("/srv/")
        self.start_k3s({CONFIG: ""}, variables="K3S_DATASTORE_ENDPOINT=unknown://here")
        self.expect_end()

    def cluster_in_sqlite(self) -> None:
        run = self.host.run
        self.start_k3s({"/srv/key.yaml": OWN_KEY}, "--kube-apiserver-arg=encryption-provider-config=/srv/key.yaml")
        uid = eventually(run, UID)
        query = f"sqlite3 -cmd '.timeout 10000' {FOLDER}/server/db/state.db \"SELECT count(*) FROM kine WHERE "
        self.assertNotEqual(run(query + f"name = '/registry/namespaces/kube-system' AND instr(value, '{uid}')\""), "0")
        eventually(run, SECRETS + " | grep -x secret/k3s-serving")
        self.assertNotEqual(run(query + "name LIKE '/registry/secrets/%' AND instr(value, ':aescbc:v1:own:')\""), "0")
        eventually(run, "k3s kubectl create configmap one")
        self.assertIn("already exists", run("! k3s kubectl create configmap one 2>&1"))
        run("k3s kubectl delete configmap one; k3s kubectl delete configmap one --ignore-not-found")
        self.assertIn("not found", run("! k3s kubectl delete configmap one 2>&1"))
        run("k3s kubectl create quota no-configmaps --hard=count/configmaps=0")
        self.assertIn("forbidden", eventually(run, "! k3s kubectl create configmap denied-$RANDOM 2>&1"))
        run("k3s kubectl create configmap allowed --namespace=kube-system")
        # Without its key, k3s cannot read the Secrets.
        self.start_k3s()
        self.assertEqual(eventually(run, UID), uid)
        self.assertIn("Error from server", run(f"! {SECRETS} 2>&1"))
        run(f"systemctl stop k3s; ! {UID}")

    def choice_of_etcd(self) -> None:
        run, database = self.host.run, f"{FOLDER}/server/db"
        run(f"mkdir -p {database}/etcd/config")
        self.start_k3s({CONFIG: "cluster-init: true\n"})
        self.expect_end("etcd/config")
        self.start_k3s({CONFIG: "cluster-init: true\ndatastore-endpoint: sqlite://\n"})
        eventually(run, UID)
        run(f"systemctl stop k3s; test ! -e {database}/etcd/member; rm -r {database}/state.db* {database}/etcd")
        self.start_k3s({CONFIG: "cluster-init: true\n"})
        uid = eventually(run, UID)
        # The folder counts for more than any setting.
        self.start_k3s({CONFIG: "datastore-endpoint: sqlite://\n"})
        self.assertEqual(eventually(run, UID), uid)

    def cluster_in_store(self) -> None:
        run = self.host.run
        self.host.profile += f"""
            export ETCDCTL_ENDPOINTS=https://localhost:2379 ETCDCTL_CACERT={PKI}/ca.crt
            export ETCDCTL_CERT={PKI}/client.crt ETCDCTL_KEY={PKI}/client.key
        """
        run("""
            printf 'ETCD_%s_CLIENT_URLS=https://localhost:2379\\n' LISTEN ADVERTISE >>/etc/default/martlet
            echo ETCD_CLUSTER_INIT=true >>/etc/default/martlet
            systemctl start martlet
        """)
        self.start_k3s({CONFIG: DATASTORE + "token: secret\n"}, variables="K3S_DATASTORE_ENDPOINT=unknown://here")
        uid = eventually(run, UID)
        run(f"martletctl get /registry/namespaces/kube-system | grep -ac {uid}")
        run(f"test ! -e {FOLDER}/server/db/state.db")
        self.assertEqual(run("martletctl get --prefix --keys-only /bootstrap/"),
                         "/bootstrap/" + hashlib.sha256(b"secret").hexdigest()[:12])
        run("k3s kubectl create configmap one --namespace=kube-system")
        self.assertTrue(run("martletctl get --keys-only /registry/configmaps/kube-system/one"))
        # A new folder needs the token, and then has the same cluster.
        run(f"systemctl stop k3s; rm -r {FOLDER}")
        self.start_k3s({CONFIG: DATASTORE})
        self.expect_end()
        run(f"rm -r {FOLDER}")
        self.start_k3s(variables="K3S_TOKEN=secret")
        self.assertEqual(eventually(run, UID), uid)
        # Without these settings, it serves another cluster from SQLite, and says nothing.
        self.start_k3s({CONFIG: ""})
        self.assertNotEqual(eventually(run, UID), uid)
