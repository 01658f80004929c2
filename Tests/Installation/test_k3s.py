"""The shipped settings for k3s. A real API server, with flags from these files, stands in for k3s."""
import contextlib
import json
import sqlite3

from hosts import NAMES, Host
from support import CACHE, ROOT, Case, blocks, needs_kubernetes, run
from waiting import eventually

GUIDE = "docs/reference/by-hand.md"
MOVES = "docs/reference/k3s-migration-by-hand.md"
VOLATILE = "ETCDCTL_ENDPOINTS=unix:///run/martlet-volatile/martlet.sock martletctl"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
FINALIZER = "wrangler.cattle.io/managed-etcd-controller"

PROGRAM = """#!/bin/bash
set -e
if [ "$1" = server ]; then
    flags=$(k3s-flags kube-apiserver /etc/rancher/k3s/config.yaml /etc/rancher/k3s/config.yaml.d/*.yaml)
    exec kube-apiserver $flags
fi
HOME=/root exec kubectl --server https://localhost:6443 --certificate-authority /root/api/ca.crt --token secret "${@:2}"
"""
UNIT = """[Service]
ExecStart=/usr/bin/k3s server
ExecStartPost=/bin/sh -c 'until k3s kubectl get --raw /readyz && k3s kubectl get namespace default; do sleep 0.5; done'
TimeoutStartSec=170
KillSignal=SIGKILL
SuccessExitStatus=SIGKILL
[Install]
WantedBy=multi-user.target
"""
# The API server does not start without this list, so the shipped files must add to it.
OWN_SETTINGS = """kube-apiserver-arg:
  - advertise-address=10.0.0.10
  - tls-cert-file=/root/api/server.crt
  - tls-private-key-file=/root/api/server.key
  - token-auth-file=/root/api/tokens
  - service-account-issuer=test
  - service-account-key-file=/root/api/peer.crt
  - service-account-signing-key-file=/root/api/peer.key
  - service-cluster-ip-range=10.96.0.0/16
"""


@needs_kubernetes
class K3s(Case):
    def test_life_of_a_single_server(self) -> None:
        self.host = Host(self, NAMES[0])
        self.install()
        self.move_from_sqlite()
        self.remove_finalizer()
        self.keep_leases_in_memory()
        self.empty_with_the_clock_set_back()
        self.reboot_with_tls()
        self.put_leases_on_disk()

    def install(self) -> None:
        host = self.host
        for path, text in [("usr/bin/k3s", PROGRAM), ("etc/systemd/system/k3s.service", UNIT),
                           ("etc/rancher/k3s/config.yaml", OWN_SETTINGS)]:
            (host.root / path).parent.mkdir(parents=True, exist_ok=True)
            (host.root / path).write_text(text)
        run(f"""
            cp {CACHE}/kubernetes/bin/{{kube-apiserver,kubectl}} {ROOT}/scripts/k3s-flags {host.root}/usr/bin
            cp /usr/lib/*/libsqlite3.so.0 /usr/lib/*/faketime/libfaketimeMT.so.1 {host.root}/usr/lib
        """)
        host.run("""
            apt-get install -y ./martlet_*.deb
            martlet-certificates api localhost
            echo secret,admin,admin,system:masters >api/tokens
            chmod +x /usr/bin/k3s
            systemctl enable k3s
            [ "$(systemctl is-enabled martlet-volatile)" = disabled ]
        """)

    def create(self, version: str, kind: str, **metadata: object) -> None:
        manifest = json.dumps({"apiVersion": version, "kind": kind, "metadata": metadata})
        self.host.run(f"echo '{manifest}' | k3s kubectl create --validate=false -f -")

    def create_lease(self, name: str) -> None:
        self.create("coordination.k8s.io/v1", "Lease", name=name)

    def leases(self, martletctl: str) -> list[str]:
        """The Leases of the namespace "default" in a store. The API server must list the same, also from its cache."""
        keys = self.host.run(f"{martletctl} get --prefix --keys-only /registry/leases/default/").split()
        names = [key.rsplit("/", 1)[1] for key in keys]
        for query in ["", "?resourceVersion=0"]:
            answer = self.host.run(f"k3s kubectl get --raw '{LEASES}{query}'")
            self.assertEqual([item["metadata"]["name"] for item in json.loads(answer)["items"]], names)
        return names

    def revision(self, martletctl: str) -> int:
        return int(json.loads(self.host.run(f"{martletctl} get / -w json"))["header"]["revision"])

    def move_from_sqlite(self) -> None:
        host = self.host
        folder = host.root / "var/lib/rancher/k3s/server/db"
        folder.mkdir(parents=True)
        with contextlib.closing(sqlite3.connect(folder / "state.db")) as database:
            database.executescript("""
                CREATE TABLE kine (id INTEGER PRIMARY KEY, name, created, deleted, create_revision, lease, value);
                INSERT INTO kine VALUES (7, '/bootstrap/0a1b', 1, 0, 0, 0, 'sealed'),
                    (8, '/large', 1, 0, 0, 0, zeroblob(2000000));
            """)
        [move] = blocks(MOVES, "From SQLite")
        [connect] = blocks(GUIDE, "With the socket")
        find_flags, check = blocks(GUIDE, "Start k3s and check it")
        host.run(move + connect)
        self.assertEqual(host.run(find_flags), "")
        self.assertIn("\n/registry/configmaps/default/martlet-check\n", host.run(check))
        host.profile = check.splitlines()[0]
        host.run("printf %2000000s x | martletctl put /large")
        for port in [2379, 2380]:
            host.run(f"! (: </dev/tcp/127.0.0.1/{port})")
        overriding = "/etc/systemd/system/k3s.service.d/old.conf"
        host.run(f"install -D <(echo '# --datastore-endpoint=postgres://old') {overriding}; systemctl daemon-reload")
        self.assertIn("postgres://old", host.run(f"{find_flags}rm {overriding}; systemctl daemon-reload"))

    def remove_finalizer(self) -> None:
        _, remove = blocks(MOVES, "From embedded etcd by hand")
        self.create("v1", "Node", name="server", finalizers=[FINALIZER, "example.com/other"])
        self.host.run(remove)
        self.assertEqual(self.host.run("k3s kubectl get node server -o 'jsonpath={.metadata.finalizers[*]}'"),
                         "example.com/other")

    def keep_leases_in_memory(self) -> None:
        host = self.host
        turn_on, check = blocks(GUIDE, "Leases in memory")
        self.create_lease("on-disk")
        host.run(turn_on)
        eventually(lambda: self.assertIn("/registry/masterleases/10.0.0.10", host.run(check)))
        self.create_lease("first")
        host.run("systemctl restart martlet-volatile")
        self.assertEqual(eventually(self.leases, VOLATILE), ["first"])
        self.assertIn("has a volatile store", host.run("! martletctl member add b --peer-urls http://localhost:1 2>&1"))
        self.assertLess(int(host.run("du -s -B1 /run/martlet-volatile").split()[0]), 5_000_000)

    def empty_with_the_clock_set_back(self) -> None:
        host = self.host
        before = self.revision(VOLATILE)
        host.run("""
            systemctl stop martlet-volatile
            rm -r /run/martlet-volatile/*
            mkdir /run/systemd/system/martlet-volatile.service.d
            cat >/run/systemd/system/martlet-volatile.service.d/clock.conf <<END
[Service]
Environment=LD_PRELOAD=/usr/lib/libfaketimeMT.so.1 FAKETIME=-20y FAKETIME_DONT_FAKE_MONOTONIC=1
END
            systemctl daemon-reload
            systemctl start martlet-volatile
            grep -q faketime /proc/$(systemctl show --value -p MainPID martlet-volatile)/maps
        """)
        self.assertGreater(self.revision(VOLATILE), before)
        self.assertEqual(eventually(self.leases, VOLATILE), [])
        self.create_lease("second")
        self.assertEqual(eventually(self.leases, VOLATILE), ["second"])

    def reboot_with_tls(self) -> None:
        host = self.host
        [connect] = blocks(GUIDE, "With TLS on loopback")
        host.run("rm /etc/rancher/k3s/config.yaml.d/martlet-socket.yaml\n" + connect)
        before = self.revision(VOLATILE)
        host.reboot(self)
        eventually(host.run, "systemctl is-active k3s")
        self.assertGreater(self.revision(VOLATILE), before)
        self.create_lease("third")
        self.assertEqual(eventually(self.leases, VOLATILE), ["third"])
        host.run("k3s kubectl get node server")
        # k3s reads its bootstrap data with the settings of its datastore.
        bootstrap = host.run("""
            value() { sed -n "s/^datastore-$1: //p" /etc/rancher/k3s/config.yaml.d/martlet-tls.yaml; }
            ETCDCTL_ENDPOINTS=$(value endpoint) martletctl --cacert $(value cafile) --cert $(value certfile) \
                --key $(value keyfile) get --prefix --print-value-only /bootstrap
        """)
        self.assertEqual(bootstrap, "sealed")

    def put_leases_on_disk(self) -> None:
        host = self.host
        [turn_off] = blocks(GUIDE, "Turn it off")
        parts = "kube-scheduler kube-controller-manager kube-cloud-controller-manager"
        flags = f"for part in {parts}; do k3s-flags $part /etc/rancher/k3s/config.yaml.d/*; done"
        self.assertEqual(host.run(flags).split(), ["--leader-elect=false"] * 3)
        host.run(turn_off)
        self.create_lease("shared")
        self.assertEqual(eventually(self.leases, "martletctl"), ["on-disk", "shared"])
        self.assertEqual(host.run("martletctl get /martlet/volatile-store"), "")
