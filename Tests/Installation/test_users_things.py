"""The user's flags, disks, files and monitoring survive the host commands."""
import re
import unittest
import urllib.error
import urllib.request

from host_case import BACKUPS, DOCTOR, HostCase, marked
from hosts import NAMES, address
from k3s_hosts import REAL_K3S, UID, K3sHost, fill_etcd
from waiting import eventually

SERVER = "/var/lib/rancher/k3s/server"
ISSUER = f"{SERVER}/tls/oidc-ca.crt"
SETTINGS = f"cluster-init: true\netcd-expose-metrics: true\nkube-apiserver-arg: [oidc-ca-file={ISSUER}]\n"
TAKE_PORT = """
    systemctl stop martlet
    systemd-run --unit other systemd-socket-activate --listen 127.0.0.1:2381 sleep infinity
    until journalctl -u other | grep Listening; do sleep 0.1; done
    systemctl start martlet
"""


@unittest.skipIf(REAL_K3S, "it fills the stand-in's etcd")
class UsersThings(HostCase):
    def test_full_etcd_on_its_own_disk(self) -> None:
        self.host = host = K3sHost(self, NAMES[0], self.nas)
        host.run(f"""
            echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet
            mkdir -p {SERVER}/db {SERVER}/tls /srv/cred /etc/rancher/k3s
            mount -t tmpfs -o mode=0700 ssd {SERVER}/db; ln -s /srv/cred {SERVER}/cred; echo issuer >{ISSUER}
        """)
        (host.root / "etc/rancher/k3s/config.yaml").write_text(SETTINGS)
        host.install_k3s()
        self.uid = host.run(UID)
        self.interrupt_the_move()
        self.scrape()
        self.restore()
        self.command(host, "martletctl leave --to sqlite --yes")
        self.assertIn("WARNING: This host has no store", self.refused(host, DOCTOR))
        self.assertRaises(urllib.error.URLError, self.fetch, "metrics")

    def fetch(self, path: str) -> str:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://{address(self.host.name)}:2381/{path}", timeout=20) as response:
            return str(response.read().decode())

    def interrupt_the_move(self) -> None:
        host = self.host
        host.run(fill_etcd(SERVER))
        host.kill_inside(f"martletctl setup --yes --backup-to {BACKUPS} --name chosen", when=marked("importing"))
        self.assertEqual(host.run("stat -c %a /etc/martlet/request"), "600")
        host.await_end_of_command()
        [finish] = re.findall(r"^ *\$ (.*)", self.refused(host, DOCTOR), re.M)
        self.assertIn("metrics  stay at", self.command(host, finish + " --yes"))
        host.run(f"""
            grep -x BACKUP_TO={BACKUPS} /etc/martlet/host.conf; martletctl member list | grep chosen
            test ! -e /etc/martlet/request -a -d {SERVER}/db/martlet.before.*/etcd/member
        """)

    def scrape(self) -> None:
        host = self.host
        self.assertIn("etcd_server_has_leader 1", self.fetch("metrics"))
        with self.assertRaises(urllib.error.HTTPError) as refusal:
            self.fetch("console/api/keys?prefix=/registry/")
        self.assertEqual(refusal.exception.code, 403)
        host.run(TAKE_PORT)
        [remedy] = re.findall(r"^ *\$ (.*metrics.*)", self.refused(host, DOCTOR), re.M)
        host.run(f"systemctl stop other; {remedy}")
        self.assertIn("etcd_server_has_leader 1", self.fetch("metrics"))

    def restore(self) -> None:
        host = self.host
        host.run(f"echo newer >{SERVER}/cred/ipsec.psk; touch {SERVER}/tls/unknown")
        eventually(host.run, f"martletctl restore --rehearse --to-revision {self.revision(host)}")
        self.assertIn("except tls/oidc-ca.crt", self.command(host, "martletctl restore --dry-run"))
        self.command(host, "martletctl restore --yes")
        self.assertEqual(host.run(UID), self.uid)
        host.run(f"grep issuer {ISSUER}; mountpoint {SERVER}/db; test -L {SERVER}/cred -a ! -e {SERVER}/tls/unknown")
        self.assertIn("etcd_server_has_leader 1", self.fetch("metrics"))
