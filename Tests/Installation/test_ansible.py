"""The playbook forms a cluster of three new servers, and the host commands serve a script."""
import json

from ansible_hosts import TOKEN, AnsibleCase
from host_case import BACKUPS
from hosts import NAMES
from k3s_hosts import UID


class NewServers(AnsibleCase):
    def test_three_new_servers(self) -> None:
        self.write_inventory([self.add_host(name) for name in NAMES])
        self.form_the_cluster()
        self.run_again_under_k3s()
        self.join_a_member_again()

    def form_the_cluster(self) -> None:
        self.assertEqual(len(self.changed_hosts(self.play())), 3)
        self.expect_voters(self.hosts[2], 3)
        self.assertTrue(self.messages)

        [recovery] = self.recovery_files()
        self.assertEqual(recovery.stat().st_mode & 0o777, 0o600)
        self.assertIn(f"k3s-token: {TOKEN}\n", recovery.read_text())
        for host in self.hosts:
            self.assertEqual((host.home / "martlet-recovery.key").read_text(), recovery.read_text())
            self.assertIn(f"BACKUP_TO={BACKUPS}\n", (host.root / "etc/martlet/host.conf").read_text())

    def run_again_under_k3s(self) -> None:
        for host in self.hosts:
            self.install_k3s(host)
        self.assertEqual(len({host.run(UID) for host in self.hosts}), 1)

        self.expect_no_change()

    def join_a_member_again(self) -> None:
        first, second, _ = self.hosts
        before = self.fingerprints()
        code = json.loads(first.run("martletctl invite -w json 2>text"))["code"]
        self.assertNotIn("martlet1.", first.run("cat text"))

        (second.home / "code").write_text(code + "\n")
        result = json.loads(second.run("martletctl join --code-file code -w json"))
        self.assertFalse(result["changed"])
        self.assertEqual(result["host"]["clusterUID"], first.run(UID))

        # A code that replaces this member asks for something else.
        code = json.loads(first.run(f"martletctl invite --yes --replace {second.name} -w json"))["code"]
        result = json.loads(second.run(f"! echo {code} | martletctl join --code-file - --yes -w json"))
        self.assertIn("`martletctl leave` first", result["error"])
        self.assertEqual(self.fingerprints(), before)
