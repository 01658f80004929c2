"""An upgrade of k3s goes wrong, and is undone. `make test-k3s` runs this on a real k3s."""
import base64
import json
import unittest

from host_case import BACKUPS, HostCase, is_long
from hosts import NAMES
from k3s_hosts import OWN_KEY, REAL_K3S, SECRETS, K3sHost
from support import blocks
from test_embedded_etcd import ETCD, FINALIZERS, SETUP
from waiting import eventually

DOCTOR = "martletctl doctor || true"
FLAGS = "--secrets-encryption --service-cidr 10.96.0.0/16"
# The same k3s under a later version number.
NEXT_RELEASE = """#!/bin/sh
[ "$1" != --version ] || exec echo k3s version v1.99.0+k3s1
exec /opt/k3s "$@"
"""
# system-upgrade-controller has these objects while it upgrades a node. Only its own pod lacks a Plan's label.
OF_PLAN = {"upgrade.cattle.io/controller": "controller", "upgrade.cattle.io/plan": "servers"}
UPGRADE_OBJECTS = [
    ("upgrade.cattle.io/plans", "upgrade.cattle.io/v1", "Plan", "servers", {}),
    ("jobs", "batch/v1", "Job", "apply-servers", OF_PLAN),
    ("pods", "v1", "Pod", "apply-servers-x", OF_PLAN),
    ("pods", "v1", "Pod", "controller", {"upgrade.cattle.io/controller": "controller"}),
]


class K3sUpgrade(HostCase):
    def setUp(self) -> None:
        super().setUp()
        self.host = K3sHost(self, NAMES[0], self.nas)
        self.host.run("echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet")

    def changed_settings(self) -> str:
        findings = json.loads(self.host.run("martletctl doctor -w json || true"))["findings"]
        return "".join(json.dumps(each) for each in findings if each["rule"] == "k3s-settings-changed")

    def await_backup(self) -> str:
        return str(eventually(self.host.run, f"martletctl restore --rehearse --to-revision {self.revision(self.host)}"))

    def expect(self, *names: str) -> None:
        self.assertEqual(self.host.objects() & {"saved", "before", "after"}, set(names))
        eventually(self.host.run, SECRETS)

    def order_upgrade(self) -> None:
        for resource, version, kind, name, labels in UPGRADE_OBJECTS:
            metadata = {"name": name, "namespace": "system-upgrade", "uid": name, "labels": labels}
            value = json.dumps({"apiVersion": version, "kind": kind, "metadata": metadata})
            self.host.run(f"martletctl put /registry/{resource}/system-upgrade/{name} '{value}'")

    def upgrade_keys(self) -> list[str]:
        keys: list[str] = self.host.run("martletctl get --prefix --keys-only /registry/").split()
        return [key for key in keys if "/system-upgrade/" in key and "/events/" not in key]

    def test_way_back_from_an_upgrade_without_flags(self) -> None:
        host = self.host
        [save] = blocks("docs/operating/k3s-upgrade.md", "Keep a snapshot")
        [dry_run] = blocks("docs/operating/k3s-upgrade.md", "")
        [go_back] = blocks("docs/operating/k3s-upgrade.md", "Go back with one server")
        [stay_back] = blocks("docs/operating/k3s-upgrade.md", "With system-upgrade-controller")
        host.install_k3s(FLAGS)
        release = host.run("k3s --version").split()[2]
        self.command(host, f"{SETUP}; k3s kubectl create configmap saved\n{save}")
        self.assertEqual(self.changed_settings(), "")

        (host.home / "next").write_text(NEXT_RELEASE)
        # The last write of the old k3s follows the installation, so only the note from k3s' start includes it.
        host.run("""
            systemctl stop martlet-doctor.timer martlet-doctor.service
            mkdir -p /opt; mv /usr/bin/k3s /opt; install next /usr/bin/k3s
            k3s kubectl create configmap before; systemctl stop k3s
        """)
        self.order_upgrade()
        host.install_k3s(FLAGS)
        host.run("k3s kubectl create configmap after; systemctl stop k3s")

        # Without its flags, k3s 1.22 exits at each start. The doctor's timer saves its settings all the same.
        host.run_installer()
        host.run(f"martletctl record-server; ! {SECRETS}")
        self.assertRegex(self.changed_settings(), "secrets-encryption was true.*service-cidr was 10.96.0.0/16")
        self.assertIn("k3s lacks service-cidr=10.96.0.0/16", self.await_backup())
        plan = self.command(host, dry_run)
        self.assertIn(f"INSTALL_K3S_VERSION={release}", plan)
        self.assertRegex(plan, "warning .*system-upgrade/servers")
        self.command(host, "martletctl accept-k3s-settings")
        self.assertEqual(self.changed_settings(), "")

        host.run("systemctl stop k3s; mv /opt/k3s /usr/bin")
        self.assertNotIn("INSTALL_K3S_VERSION", self.command(host, stay_back.strip() + " --yes"))
        self.assertEqual(self.upgrade_keys(), ["/registry/pods/system-upgrade/controller"])
        host.run("systemctl is-enabled k3s")
        self.expect("saved", "before")
        self.assertEqual(self.changed_settings(), "")
        self.await_backup()
        self.assertIn("no upgrade", self.refused(host, go_back.strip() + " --yes"))

        output = self.command(host, f"martletctl restore {save.split()[-1]} --yes")
        self.assertRegex(output, rf"{BACKUPS} has newer data of this cluster, up to revision \d{{10}}")
        self.expect("saved")

    @is_long
    @unittest.skipIf(REAL_K3S, "the test imitates the rotation, which k3s 1.22 lacks")
    def test_second_server_with_another_version_and_an_old_token(self) -> None:
        first, second = self.host, K3sHost(self, NAMES[1], self.nas)
        first.install_k3s()
        self.command(first, SETUP)
        second.run("sed -i 's/version v1.36/version v1.38/' /usr/bin/k3s")
        second.install_k3s()

        self.assertRegex(self.command(second, self.invite(first) + " --yes"), "warning +k3s 1.38")
        self.assertIn("WARNING: The servers' versions of k3s differ", first.run(DOCTOR))
        self.assertNotIn("k3s-token-stale", second.run(DOCTOR))

        first.run("""
            martletctl del --prefix /bootstrap/
            echo K10abc::server:rotated >/var/lib/rancher/k3s/server/token; systemctl restart k3s
        """)
        self.assertNotIn("k3s-token-stale", first.run(DOCTOR))
        self.assertIn("k3s-token-stale", second.run(DOCTOR))

        self.command(second, "martletctl setup --yes; systemctl restart k3s")
        self.assertNotIn("k3s-token-stale", second.run(DOCTOR))

    @is_long
    def test_snapshots_of_every_format(self) -> None:
        host = self.host
        host.install_k3s("--cluster-init")
        if REAL_K3S:
            lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "dated"},
                     "spec": {"renewTime": "2026-01-31T12:00:00.000000Z"}}
            host.run(f"echo '{json.dumps(lease)}' | k3s kubectl create -f -")
        self.command(host, f"""
            k3s kubectl create configmap saved; {ETCD} snapshot save of-k3s
            {SETUP}; k3s kubectl create configmap before
            martletctl snapshot save --format etcd etcd-snapshot-1; head -c 9000 etcd-snapshot-1 >cut
            martletctl backup save new/directory; k3s kubectl create configmap after
        """)
        self.assertIn("not a complete snapshot", self.refused(host, "martletctl restore cut --yes"))
        self.assertIn("one moment", self.refused(host, "martletctl restore of-k3s --to-revision 2 --yes"))
        self.assertIn("name the file", self.refused(host, "martletctl restore . --yes"))
        self.command(host, f"cp $(ls {BACKUPS}/*.snapshot.age | head -1) sealed; martletctl restore sealed --rehearse")

        self.command(host, "martletctl restore etcd-snapshot-1 --yes")
        self.expect("saved", "before")
        # Only a real k3s has Leases, which date the data.
        time = r"2\d{3}-" if REAL_K3S else "an unknown time"
        self.assertRegex(self.command(host, "martletctl restore of-k3s --yes"), rf"backup +revision \d+ of {time}")
        self.expect("saved")
        self.assertNotIn("managed-etcd", host.run(FINALIZERS))
        self.command(host, "martletctl restore new/directory --yes")
        self.expect("saved", "before")

    @is_long
    def test_snapshot_of_k3s_on_a_new_machine(self) -> None:
        host = self.host
        host.install_k3s("--cluster-init")
        host.run(f"""k3s kubectl create configmap saved; {ETCD} snapshot save of-k3s
            cp /var/lib/rancher/k3s/server/token old-token""")
        host.wipe()
        host.install_k3s()
        self.assertIn("the newest: martletctl restore /root/of-k3s", self.refused(host, "martletctl restore . --yes"))

        advice = " ".join(self.refused(host, "martletctl restore of-k3s --yes").split())
        self.assertIn("`token: TOKEN` in /etc/rancher/k3s/config.yaml", advice)
        host.run('mkdir -p /etc/rancher/k3s; echo "token: $(cat old-token)" >>/etc/rancher/k3s/config.yaml')

        self.assertIn("the token decrypts", self.command(host, "martletctl restore of-k3s --yes"))
        self.expect("saved")

    @is_long
    def test_key_that_was_replaced_too_early(self) -> None:
        host = self.host
        keys = host.root / "srv/keys.yaml"
        keys.write_text(OWN_KEY)
        host.install_k3s("--kube-apiserver-arg encryption-provider-config=/srv/keys.yaml")
        if REAL_K3S:
            # A young k3s may have no Secret of its own yet.
            host.run("k3s kubectl create secret generic earlier --namespace kube-system")
        self.command(host, SETUP)

        other = OWN_KEY.replace("name: own", "name: next")
        other = other.replace(base64.b64encode(bytes(range(32))).decode(), base64.b64encode(bytes(32)).decode())
        keys.write_text(other)
        host.run("systemctl stop k3s; systemctl start --no-block k3s")
        # With a Secret for each key, the restore must combine the two files. The stand-in cannot create Secrets.
        eventually(host.run, "k3s kubectl create " + ("secret generic later" if REAL_K3S else "configmap later"))
        host.run(f"martletctl record-server; ! {SECRETS}")
        self.assertIn("lacks a key", self.await_backup())

        self.command(host, "martletctl restore --yes")
        self.expect()
        self.assertEqual(host.run("cat /srv/keys.yaml.before-restore-*"), other.strip())
