"""The playbook changes, upgrades and repairs a cluster of three, under a writer."""
from ansible_hosts import AnsibleCase
from host_case import is_long
from hosts import NAMES
from support import PACKAGES

VERSION = "dpkg-query --show --showformat '${Version}' martlet"
BROKEN = "/etc/systemd/system/martlet.service.d/broken.conf"


@is_long
class Changes(AnsibleCase):
    def test_settings_upgrade_and_replacement(self) -> None:
        self.first, self.second, self.third = [self.add_host(name) for name in NAMES]
        self.write_inventory(self.hosts)
        self.play()
        self.install_k3s(self.third)
        self.third.start_writer()

        self.change_a_setting()
        self.upgrade()
        self.reinstall_the_first_host()
        self.lose_the_majority()

        self.install_k3s(self.first)
        self.expect_all_writes(self.third, self.first)

    def change_a_setting(self) -> None:
        [old] = self.recovery_files()
        content = old.read_text()

        self.write_inventory(self.hosts, martlet_backup_to="/mnt/nas/other")
        self.play()
        for host in self.hosts:
            host.run("grep -x BACKUP_TO=/mnt/nas/other /etc/martlet/host.conf")
        self.assertEqual(len(self.recovery_files()), 2)
        self.assertEqual(old.read_text(), content)

    def upgrade(self) -> None:
        old = self.first.run(VERSION)
        new = old + "+next"
        self.first.offer_upgrade()
        self.run_here(f"""
            rm -r release; mkdir release; cd release
            cp {self.first.home}/{{install.sh,martlet_*.deb}} .
            name=martlet-{new}-linux-$(dpkg --print-architecture)
            mkdir $name
            tar -C $name --strip-components 1 -xf {PACKAGES}/martlet-*-linux-*.tar.gz
            tar --remove-files -I 'gzip -1' -cf $name.tar.gz $name
            sha256sum install.sh martlet* >SHA256SUMS
        """)
        processes = [host.server_pid() for host in self.hosts]

        # The second member does not come back, so the third must stay as it is.
        self.second.run(f"printf '[Service]\\nExecStartPre=/bin/false\\n' >{BROKEN}")
        self.expect_failure("does not serve clients yet")
        self.assertEqual([host.run(VERSION) for host in self.hosts], [new, new, old])
        self.assertEqual(self.third.server_pid(), processes[2])
        self.third.await_write()

        self.expect_failure("Not all members are healthy", "--limit 'server[2]'")
        self.assertEqual(self.third.server_pid(), processes[2])

        self.second.run(f"rm {BROKEN}; systemctl daemon-reload")
        self.play()
        self.assertEqual(self.third.run(VERSION), new)
        for host, process in zip(self.hosts, processes, strict=True):
            self.assertNotEqual(host.server_pid(), process)

    def reinstall_the_first_host(self) -> None:
        old = self.state(self.first)["memberID"]
        self.first.wipe()
        self.first.run("apt-get purge -y martlet")
        self.expect_stop("-e martlet_replace=store-0")

        self.play("-e martlet_replace=store-0")
        self.expect_voters(self.first, 3)
        self.assertNotEqual(self.state(self.first)["memberID"], old)

        # The variable does no harm if it stays in the inventory.
        self.expect_no_change("-e martlet_replace=store-0")

    def lose_the_majority(self) -> None:
        for host in (self.first, self.second):
            host.run("systemctl stop martlet")
        self.expect_stop("recovery.md#a-majority-is-lost", "-e martlet_replace=store-0")

        for host in (self.first, self.second):
            host.run("systemctl start --no-block martlet")
