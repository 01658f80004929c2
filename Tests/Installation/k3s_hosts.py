"""Booted machines with k3s and a writer. The variable K3S names a real k3s program; otherwise a script stands in."""
import os
import shutil
from pathlib import Path

from hosts import Host, address
from support import ROOT, Case, run
from waiting import eventually

REAL_K3S = os.environ.get("K3S")
# The installer of k3s writes such a unit. Without an agent, k3s needs no container runtime.
K3S_UNIT = """[Service]
Type=notify
NotifyAccess=all
RuntimeDirectory=k3s
ExecStart=/usr/bin/k3s server --disable-agent --advertise-address {address} \\
    {flags} --kube-apiserver-arg event-ttl=2h \\
    --disable coredns,servicelb,traefik,local-storage,metrics-server
TimeoutStartSec=0
Restart=always
RestartSec=2s
[Install]
WantedBy=multi-user.target
"""
WRITER = """#!/bin/bash
while sleep {pause}; do
    name=written-$HOSTNAME-$(date +%s%N)
    if HOME=/root k3s kubectl create configmap $name --request-timeout=10s; then echo $name >>/root/acknowledged; fi
done >/dev/null 2>&1
"""
WRITER_UNIT = "[Service]\nExecStart=/bin/bash /root/writer\n[Install]\nWantedBy=multi-user.target\n"
LIST = "k3s kubectl get configmaps --output=name --request-timeout=20s"
K3S_FILES = "/etc/rancher /var/lib/rancher /etc/systemd/system/k3s.service"
MARTLET_FILES = "/etc/martlet /var/lib/martlet* /etc/systemd/system/martlet.service.d /root/martlet-recovery.key"


class K3sHost(Host):
    """A machine with the package, and with the folder `nas` at /mnt/nas."""

    def __init__(self, case: Case, name: str, nas: Path, before_package: str = "") -> None:
        super().__init__(case, name, options=f"--bind {nas}:/mnt/nas")
        self.case = case
        self.profile = "export HOME=/root"
        sqlite = shutil.which("sqlite3")
        run(f"""
            ip -n {name} route add default via 10.0.0.5
            cp {REAL_K3S or ROOT / "Tests/Installation/k3s-stand-in"} {self.root}/usr/bin/k3s
            cp {ROOT}/scripts/k3s-flags {sqlite} {self.root}/usr/bin
            cp $(ldd {sqlite} | grep -oE '/[^ ]*lib(sqlite3|readline)[^ ]*') {self.root}/usr/lib
        """)
        (self.home / "writer").write_text(WRITER.format(pause=2 if REAL_K3S else 0.5))
        (self.home / "acknowledged").touch()
        (self.root / "etc/systemd/system/writer.service").write_text(WRITER_UNIT)
        self.run(f"{before_package}\napt-get install -y ./martlet_*.deb")

    def install_k3s(self, flags: str = "") -> None:
        unit = K3S_UNIT.format(address=address(self.name), flags=flags)
        (self.root / "etc/systemd/system/k3s.service").write_text(unit)
        self.run("systemctl daemon-reload; systemctl enable --now --no-block k3s")
        eventually(self.run, "k3s kubectl create configmap installed-$(date +%s%N) --request-timeout=20s")

    def uninstall_k3s(self) -> None:
        self.run(f"systemctl disable --now k3s; rm -rf {K3S_FILES}; systemctl daemon-reload")

    def wipe(self) -> None:
        """Leaves what a new machine with the package has."""
        self.uninstall_k3s()
        self.run(f"""
            systemctl disable --now writer martlet martlet-volatile martlet-doctor.timer
            rm -rf {MARTLET_FILES} /run/martlet-volatile
            systemctl daemon-reload
        """)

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
