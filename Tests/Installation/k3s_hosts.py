"""Booted machines with k3s and a writer. The variable K3S names a real k3s program; otherwise a script stands in."""
import base64
import os
import shutil
import threading
from pathlib import Path

from hosts import Host, address
from support import ROOT, Case, run
from waiting import eventually

REAL_K3S = os.environ.get("K3S")
USUAL_FLAGS = """--kube-apiserver-arg event-ttl=2h \\
    --disable coredns,servicelb,traefik,local-storage,metrics-server"""
# The installer of k3s writes such a unit. Without an agent, k3s needs no container runtime.
K3S_UNIT = f"""[Service]
Type=notify
NotifyAccess=all
EnvironmentFile=-/etc/default/%N
EnvironmentFile=-/etc/systemd/system/k3s.service.env
ExecStart=/usr/bin/k3s server --disable-agent --advertise-address {{address}} \\
    {{flags}} {USUAL_FLAGS}
TimeoutStartSec=0
Restart=always
RestartSec=2s
[Install]
WantedBy=multi-user.target
"""
# Like k3s' own, it leaves the unit's drop-ins, and a data directory that a setting or a link has moved.
UNINSTALLER = """#!/bin/sh
systemctl stop k3s
systemctl disable k3s
systemctl reset-failed k3s
systemctl daemon-reload
rm -f /etc/systemd/system/k3s.service /etc/systemd/system/k3s.service.env
rm -rf /etc/rancher/k3s /run/k3s "${K3S_DATA_DIR:-/var/lib/rancher/k3s}" /var/lib/kubelet
rm -f /usr/bin/k3s "$0"
"""
UNINSTALL = "/usr/local/bin/k3s-uninstall.sh"
# For the API server's flag encryption-provider-config.
OWN_KEY = f"""apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers: [aescbc: {{keys: [{{name: own, secret: "{base64.b64encode(bytes(range(32))).decode()}"}}]}}]
"""
AUDIT_POLICY = "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata, verbs: [create]}]\n"
WRITER = """#!/bin/bash
while sleep {pause}; do
    name=written-$HOSTNAME-$(date +%s%N)
    if HOME=/root k3s kubectl create configmap $name --request-timeout=10s; then echo $name >>/root/acknowledged; fi
done >/dev/null 2>&1
"""
WRITER_UNIT = "[Service]\nExecStart=/bin/bash /root/writer\n[Install]\nWantedBy=multi-user.target\n"
UID = "k3s kubectl get namespace kube-system --output=jsonpath={.metadata.uid} --request-timeout=20s"
SECRETS = "k3s kubectl get secrets --all-namespaces --output=name --request-timeout=20s"
LIST = "k3s kubectl get configmaps --output=name --request-timeout=20s"
K3S_FILES = "/etc/rancher /var/lib/rancher /etc/systemd/system/k3s.service*"
MARTLET_FILES = ("/etc/martlet /var/lib/martlet* /etc/systemd/system/martlet.service.d /usr/local/lib/systemd "
                 "/root/martlet-recovery.key")
# Hosts may be created side by side.
MAKING_KEYS = threading.Lock()


def make_etcd_keys(folder: Path) -> None:
    """One certificate serves the stand-in's etcd on every host, at all addresses that the tests give out."""
    addresses = ["127.0.0.1", *(f"10.0.{net}.{number}" for net in (0, 1) for number in range(10, 50))]
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30"
    run(f"""
        mkdir {folder}; cd {folder}
        {request} -subj /CN=etcd-ca -keyout server-ca.key -out server-ca.crt
        {request} -subj /CN=etcd -keyout client.key -out client.crt -CA server-ca.crt -CAkey server-ca.key \\
            -addext basicConstraints=CA:FALSE -addext subjectAltName={",".join("IP:" + each for each in addresses)}
    """)


def fill_etcd(server: str) -> str:
    """A script that stops k3s, and runs its etcd with a small quota until that raises the alarm NOSPACE."""
    return f"""
        systemctl stop k3s; PATH=/usr/lib/k3s-stand-in:$PATH
        etcd --data-dir {server}/db/etcd --quota-backend-bytes 200000 2>/dev/null &
        until etcdctl get / 2>/dev/null; do sleep 0.2; done
        while printf %90000s x | etcdctl put /large; do sleep 0.2; done
        etcdctl alarm list | grep NOSPACE; kill $!; wait $! || true
    """


class K3sHost(Host):
    """A machine with the package, and with the folder `nas` at /mnt/nas."""

    def __init__(self, case: Case, name: str, nas: Path, before_package: str = "", options: str = "",
                 system: str = "debian", has_package: bool = True) -> None:
        super().__init__(case, name, options=f"--bind {nas}:/mnt/nas {options}", system=system)
        self.case = case
        self.profile = "export HOME=/root"
        sqlite = shutil.which("sqlite3")
        keys = case.folder / "etcd-keys"
        with MAKING_KEYS:
            if not keys.exists():
                make_etcd_keys(keys)
        run(f"""
            ip -n {name} route add default via 10.0.0.5
            cp {sqlite} {self.root}/usr/bin
            install -D /usr/bin/etcdctl {self.root}/usr/lib/k3s-stand-in/etcdctl
            cp {ROOT}/.build/reference/etcd {self.root}/usr/lib/k3s-stand-in
            cp -r {keys} {self.root}/usr/lib/k3s-stand-in/tls
            cp $(ldd {sqlite} | grep -oE '/[^ ]*lib(sqlite3|readline)[^ ]*') {self.root}/usr/lib
        """)
        self.copy_k3s()
        (self.home / "writer").write_text(WRITER.format(pause=2 if REAL_K3S else 0.5))
        (self.home / "acknowledged").touch()
        (self.root / "etc/systemd/system/writer.service").write_text(WRITER_UNIT)
        if has_package:
            self.run(f"{before_package}\napt-get install -y ./martlet_*.deb")

    def copy_k3s(self) -> None:
        program = self.root / "usr/bin/k3s"
        if not program.exists():
            shutil.copy(REAL_K3S or ROOT / "Tests/Installation/k3s-stand-in", program)

    def run_installer(self, flags: str = "", variables: str = "", is_bare: bool = False) -> None:
        """Does what k3s' installer does, and does not wait for k3s.

        `variables` has lines such as K3S_TOKEN=secret. A bare unit lacks the usual flags.
        """
        self.copy_k3s()
        units = self.root / "etc/systemd/system"
        unit = K3S_UNIT.replace(USUAL_FLAGS, "") if is_bare else K3S_UNIT
        (units / "k3s.service").write_text(unit.format(address=address(self.name), flags=flags))
        if variables:
            (units / "k3s.service.env").write_text(variables + "\n")
            (units / "k3s.service.env").chmod(0o600)
        (self.root / UNINSTALL[1:]).write_text(UNINSTALLER)
        self.run(f"chmod +x {UNINSTALL}; systemctl daemon-reload; systemctl enable --now --no-block k3s")

    def install_k3s(self, flags: str = "", variables: str = "", is_bare: bool = False) -> None:
        self.run_installer(flags, variables, is_bare)
        eventually(self.run, "k3s kubectl create configmap installed-$(date +%s%N) --request-timeout=20s")

    def uninstall_k3s(self) -> None:
        self.run(UNINSTALL)

    def wipe(self) -> None:
        """Leaves what a new machine with the package has."""
        self.run(f"""
            [ ! -e {UNINSTALL} ] || {UNINSTALL}
            systemctl disable --now writer martlet martlet-volatile martlet-doctor.timer
            rm -rf {K3S_FILES} {MARTLET_FILES} /run/martlet-volatile/*
            systemctl daemon-reload
        """)
        self.copy_k3s()

    def start_writer(self) -> None:
        self.run("systemctl enable --now writer")
        self.await_write()

    def await_write(self) -> None:
        before = len(self.acknowledged())
        eventually(lambda: self.case.assertGreater(len(self.acknowledged()), before, f"{self.name} takes no write"))

    def acknowledged(self) -> set[str]:
        return set((self.home / "acknowledged").read_text().split())

    def objects(self) -> set[str]:
        return {line.removeprefix("configmap/") for line in eventually(self.run, LIST).split()}

    def kill_inside(self, command: str, when: str) -> None:
        """Kills a command as soon as a condition holds. The command must not have ended by then."""
        self.run(f"""
            {command} >killed.log 2>&1 &
            until {when}; do kill -0 $! || {{ cat killed.log; exit 1; }}; sleep 0.01; done
            kill -KILL $!
        """)

    def await_end_of_command(self) -> None:
        """The children of a killed command keep its lock, and the doctor takes it for running until they exit."""
        self.run("flock --shared /run/martlet-host.lock true")
