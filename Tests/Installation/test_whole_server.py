"""A server with settings of its own dies, and comes back on a bare machine. `make test-k3s` runs this on a real k3s."""
import json

from host_case import BACKUPS, K3S_SETTINGS, HostCase
from hosts import NAMES
from k3s_hosts import AUDIT_POLICY, OWN_KEY, REAL_K3S, SECRETS, UID, K3sHost
from waiting import eventually

SERVER = "/var/lib/rancher/k3s/server"
FILES = {
    "etc/rancher/k3s/config.yaml": """disable: traefik
kube-apiserver-arg:
  - audit-policy-file=/srv/audit.yaml
  - audit-log-path=/var/log/kubernetes/audit.log
  - encryption-provider-config=/srv/keys.yaml
""",
    "srv/audit.yaml": AUDIT_POLICY,
    "srv/keys.yaml": OWN_KEY,
}
REMEDY = "martletctl setup"


class WholeServer(HostCase):
    def test_whole_server(self) -> None:
        old, new = K3sHost(self, NAMES[0], self.nas), K3sHost(self, NAMES[1], self.nas)
        for path, text in FILES.items():
            (old.root / path).parent.mkdir(parents=True, exist_ok=True)
            (old.root / path).write_text(text)
        old.run("mkdir /var/log/kubernetes; echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet")
        old.install_k3s("--service-cidr 10.96.0.0/16", is_bare=True)
        self.uid = old.run(UID)
        self.command(old, f"martletctl setup --yes --backup-to {BACKUPS}")
        self.renew_record(old)
        self.lose_settings(old)
        self.command(old, f"{REMEDY} --yes")
        self.expect_same_server(old)

        objects = old.objects()
        eventually(old.run, f"martletctl restore --rehearse --to-revision {self.revision(old)}")
        old.power_off()
        (new.home / "copy.key").write_text((old.home / "martlet-recovery.key").read_text())
        output = self.command(new, f"martletctl restore {BACKUPS} --key copy.key --yes")
        self.assertIn("INSTALL_K3S_VERSION=v1.", output)
        self.assertIn("service-cidr: '10.96.0.0/16'", new.run(f"cat {K3S_SETTINGS}/martlet-shared.yaml"))

        # The installer repeats that network, and k3s would exit if it got both.
        new.install_k3s("--service-cidr 10.96.0.0/16", is_bare=True)
        self.expect_same_server(new)
        self.assertLess(objects, new.objects())
        self.assertEqual(new.run(f"cat {SERVER}/manifests/own.yaml.skip"), "skip")
        self.lift_block(new)

    def expect_same_server(self, host: K3sHost) -> None:
        self.assertEqual(eventually(host.run, UID), self.uid)
        flags = host.run("journalctl -u k3s -o cat | grep 'Running kube-apiserver' | tail -1")
        for flag in ["service-cluster-ip-range=10.96.0.0/16", "audit-policy-file=/srv/audit.yaml"]:
            self.assertIn(flag, flags)
        eventually(host.run, SECRETS + " | grep -x secret/k3s-serving")
        host.run("martletctl get /registry/secrets/kube-system/k3s-serving | grep -ac :aescbc:v1:own:")
        eventually(host.run, f"test -e {SERVER}/manifests/coredns.yaml")
        host.run(f"test ! -e {SERVER}/manifests/traefik.yaml")
        if REAL_K3S:
            created = host.run(f"k3s kubectl create service clusterip {host.name} --tcp=80 --output=json")
            self.assertRegex(json.loads(created)["spec"]["clusterIP"], r"^10\.96\.")
            eventually(host.run, f"grep -c 'services.*{host.name}' /var/log/kubernetes/audit.log")

    def renew_record(self, host: K3sHost) -> None:
        """The record is written again only if something has changed."""

        def version_after(script: str) -> int:
            # The timer's service fails if the doctor has a finding, such as a slow disk.
            host.run(f"{script}; systemctl start martlet-doctor.service || true")
            [record] = json.loads(host.run("martletctl get --prefix /martlet/servers/ -w json"))["kvs"]
            return int(record["version"])

        version = version_after("true")
        self.assertEqual(version_after("systemctl restart k3s"), version)
        self.assertEqual(version_after(f"echo skip >{SERVER}/manifests/own.yaml.skip"), version + 1)
        self.assertEqual(version_after("true"), version + 1)

    def lose_settings(self, host: K3sHost) -> None:
        """k3s must not serve from SQLite, and its log must name the remedy."""
        moment = host.run(f"systemctl stop k3s; rm {K3S_SETTINGS}/martlet-tls.yaml; date +@%s.%6N")
        host.run("systemctl start --no-block k3s")
        eventually(host.run, f"journalctl -u k3s --since {moment} -o cat | grep 'Run: {REMEDY}'")
        host.run(f"! {UID}")

    def lift_block(self, host: K3sHost) -> None:
        self.lose_settings(host)
        self.command(host, "martletctl leave --yes")
        self.assertEqual(host.run(UID), self.uid)
        self.command(host, "martletctl setup --yes")
        self.lose_settings(host)
        host.uninstall_k3s()
        host.install_k3s(is_bare=True)
        self.assertNotEqual(host.run(UID), self.uid)
