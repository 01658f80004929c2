"""The hosts that a release has left run, restore and go back to k3s' own datastore with this package."""
import json
import unittest

from host_case import BACKUPS, DOCTOR, K3S_SETTINGS, HostCase
from k3s_hosts import REAL_K3S, SECRETS, K3sHost
from support import PACKAGES, ROOT, run
from waiting import eventually

DATA = ROOT / "Tests/Network/ReleaseTests/Data"
SERVER = "/var/lib/rancher/k3s/server"
FROM_SQLITE = {"from-sqlite", "after-setup", "last"}
FROM_ETCD = {"from-etcd", "after-shrinking", "last"}
IS_ON_ETCD = f"test -d {SERVER}/db/etcd/member/wal -a ! -e {K3S_SETTINGS}/martlet-tls.yaml"
HAS_SERVER_FILES = f"""
    grep -rq 'service-cidr.*10.96' /etc/rancher; grep -q Policy /srv/audit.yaml
    grep -q mirror.example.com /etc/rancher/k3s/registries.yaml; test -e {SERVER}/manifests/own.yaml.skip
"""
# A new machine is a single server with a volatile store. It keeps the choice of timers for when it grows.
HAS_PATIENT_TIMERS = f"""
    grep -q ELECTION_TIMERS=patient /etc/martlet/host.conf
    test -e {K3S_SETTINGS}/martlet-volatile.yaml || grep -q renew-deadline=40s {K3S_SETTINGS}/martlet-elections.yaml
"""
HAS_EARLIER_SETTINGS = f"grep -rq 'service-cidr.*10.96' /etc/rancher; {SECRETS}"
HAS_LEASES_ON_DISK = f"grep -q LEASES=disk /etc/martlet/host.conf; test ! -e {K3S_SETTINGS}/martlet-volatile.yaml"
# The archive of the tarball's host has no binaries, so this stands in for its server until the upgrade.
OLD_SERVER = """#!/bin/sh
[ "$1" = --version ] || exec sleep infinity
echo Martlet Version: 0.8.0
"""
JOIN_BACKUP_GROUP = "groupadd --gid 52379 martlet-backups; usermod --append --groups martlet-backups martlet"
TAKE_OVER_DATA = "find /var/lib -maxdepth 1 -name 'martlet*' ! -uid 0 -exec chown -R martlet: {} +"


@unittest.skipIf(REAL_K3S, "the stand-in has written the host's objects")
class ReleasedHost(HostCase):
    def setUp(self) -> None:
        super().setUp()
        self.host = K3sHost(self, "store-2", self.nas)
        run(f"cp -r {DATA}/0.5.0 {DATA}/0.6.0 {DATA}/0.7.0 {DATA}/0.8.0 {DATA}/0.9.0 {self.host.home}")
        self.host.run(JOIN_BACKUP_GROUP)

    def wipe(self, backups: str) -> None:
        """Leaves a new machine, and on its share the backups of that directory with the release's group."""
        self.host.wipe()
        self.host.run(f"""
            rm -rf /srv/*.yaml /srv/policies {BACKUPS}; mkdir {BACKUPS}
            tar -C {BACKUPS} --strip-components 1 -xzf {backups}/place.tar.gz
            chown -R martlet:52379 {BACKUPS}; chmod 2770 {BACKUPS}
        """)

    def boot(self, archive: str, then: str = "") -> None:
        """Gives the host the files of an archive. They lack k3s' unit."""
        self.wipe(archive.rpartition("/")[0])
        self.host.run(f"""
            tar -C / -xpzf {archive}.tar.gz
            {TAKE_OVER_DATA}
            {then}
        """)
        self.host.reboot(self)

    def expect(self, names: set[str]) -> None:
        self.assertEqual({name for name in self.host.objects() if not name.startswith("installed-")}, names)

    def finding(self, rule: str) -> dict[str, str]:
        findings: list[dict[str, str]] = json.loads(self.host.run(f"{DOCTOR} -w json || true"))["findings"]
        return next(finding for finding in findings if finding["rule"] == rule)

    def finish_as_doctor_says(self) -> None:
        self.command(self.host, self.finding("unfinished")["command"] + " --yes; test ! -e /etc/martlet/unfinished")

    def restore_and_go_back(self, release: str, revision: int, has_settings: str = "") -> None:
        """`revision` is the last one with the ConfigMap deleted-later."""
        host = self.host
        self.boot(f"{release}/host/host")
        host.install_k3s()
        self.expect(FROM_SQLITE)
        self.command(host, f"{DOCTOR}; martletctl restore --rehearse")
        self.command(host, "martletctl setup --yes; grep -q NOTIFY=http /etc/martlet/host.conf")
        self.command(host, f"martletctl restore --to-revision {revision} --yes")
        self.expect({"from-sqlite", "after-setup", "deleted-later"})
        host.run(has_settings)

        self.wipe(f"{release}/host")
        self.command(host, f"martletctl restore {BACKUPS} --key {release}/host/martlet-recovery.key --yes")
        host.install_k3s()
        host.run(f"grep -q test-token-of-the-fixture {SERVER}/token; grep -rq secrets-encryption /etc/rancher")
        host.run(has_settings)
        self.expect(FROM_SQLITE)
        self.command(host, "martletctl leave --yes")
        self.expect(FROM_SQLITE)

    def test_hosts_that_came_from_sqlite(self) -> None:
        self.restore_and_go_back("0.5.0", revision=10)
        self.restore_and_go_back("0.6.0", revision=13, has_settings=HAS_SERVER_FILES)

    def test_patient_timers_and_the_flags_of_an_interrupted_setup(self) -> None:
        self.listen_for_messages(port=8099)
        has_settings = HAS_SERVER_FILES + HAS_PATIENT_TIMERS + "test -e /srv/policies/../audit.yaml"
        self.restore_and_go_back("0.7.0", revision=18, has_settings=has_settings)

        self.boot("0.7.0/host/setup-unfinished", then=f"rm -r {BACKUPS}")
        self.host.run_installer(variables="K3S_TOKEN=test-token-of-the-fixture")
        self.finish_as_doctor_says()
        self.host.run(f"""
            grep -q 'NOTIFY=http.*/notify' /etc/martlet/host.conf
            grep -q 'HEARTBEAT=http.*/heartbeat' /etc/martlet/host.conf
            grep -q ETCD_NAME=kept-name /etc/martlet/setup.env
            ls {BACKUPS}/*.age
        """)
        self.expect({"from-sqlite"})

    def test_upgrade_of_k3s_with_a_lost_network_and_key(self) -> None:
        host, files = self.host, "0.8.0/host-upgraded"
        upgraded = FROM_SQLITE | {"after-upgrade"}
        self.boot(f"{files}/host")
        host.install_k3s()
        host.run("martletctl record-server")
        self.assertIn("10.96.0.0/16", self.finding("k3s-settings-changed")["problem"])
        self.expect(upgraded)

        self.assertIn("v1.35.4", self.command(host, "martletctl restore --before-upgrade --yes"))
        self.expect({"from-sqlite", "after-setup"})

        # Without the recovery file's copy, only the saved server settings have the replaced key.
        self.wipe(files)
        host.run(f"grep -v '^# file:' {files}/martlet-recovery.key >key; martletctl restore {BACKUPS} --key key --yes")
        host.install_k3s()
        host.run(HAS_EARLIER_SETTINGS)
        self.expect(upgraded)

        self.boot(f"{files}/restore-unfinished")
        host.run_installer()
        self.finish_as_doctor_says()
        host.run(HAS_EARLIER_SETTINGS)
        self.expect(upgraded)

        (host.root / "etc/martlet/unfinished").write_text("changing\nuntried\n")
        self.assertEqual(self.finding("unfinished")["command"], "martletctl setup")

    def test_leases_on_disk_and_a_restore_without_upgrade_plans(self) -> None:
        host, files = self.host, "0.9.0/host"
        self.listen_for_messages(port=8099)
        self.boot(f"{files}/host")
        host.install_k3s()
        self.command(host, f"{DOCTOR}; martletctl setup --yes; {HAS_LEASES_ON_DISK}")
        self.expect(FROM_SQLITE)

        self.wipe(files)
        self.command(host, f"martletctl restore {BACKUPS} --key {files}/martlet-recovery.key --yes")
        host.install_k3s()
        host.run(HAS_LEASES_ON_DISK)
        self.expect(FROM_SQLITE)

        self.boot(f"{files}/setup-unfinished", then=f"rm -r {BACKUPS}")
        host.run_installer(variables="K3S_TOKEN=test-token-of-the-fixture")
        self.command(host, f"martletctl setup --yes; {HAS_LEASES_ON_DISK}")
        self.expect({"from-sqlite"})

        self.boot(f"{files}/restore-unfinished")
        host.run_installer()
        self.finish_as_doctor_says()
        keys = host.run("martletctl get --prefix --keys-only /registry/ | grep /system-upgrade/")
        self.assertEqual(keys.split(), ["/registry/jobs/system-upgrade/other"])
        self.expect(FROM_SQLITE)

    def test_tarball_beside_a_read_only_usr(self) -> None:
        host = self.host
        (host.home / "old-server").write_text(OLD_SERVER)
        host.options += f" --bind-ro {host.root}/usr:/usr --bind-ro {PACKAGES}:/mnt/release"
        host.run_installer()
        host.run("cp /etc/systemd/system/k3s.service .")
        self.wipe("0.8.0/host-tarball")
        host.run(f"""
            apt-get purge -y martlet; tar -C / -xpzf 0.8.0/host-tarball/host.tar.gz; {TAKE_OVER_DATA}
            install old-server /opt/bin/martlet; cp k3s.service /etc/systemd/system
        """)
        host.reboot(self)
        host.profile += "; . /etc/profile"
        eventually(host.run, "systemctl show --property ActiveState martlet | grep =activ")

        self.command(host, """
            sh /mnt/release/install.sh restore --rehearse; test ! -e /usr/bin/martlet
            cd /opt/share/martlet/deploy/systemd
            for unit in *.service *.timer; do cmp $unit /etc/systemd/system/$unit; done
            systemctl enable --now k3s
        """)
        self.expect(FROM_SQLITE)

        self.command(host, f"{DOCTOR}; martletctl setup --yes")
        self.assertEqual(host.run("systemctl cat k3s").count("ExecStartPost=-/opt/bin/martletctl"), 1)

        self.command(host, "martletctl leave --yes; martlet-uninstall.sh")
        self.assertEqual(host.run("find /opt/bin /etc/systemd/system -maxdepth 1 -type f -name 'martlet*'"), "")
        self.assertNotIn("record-server", host.run("systemctl cat k3s"))
        self.expect(FROM_SQLITE)

    def test_stored_blocks_stop_k3s_without_its_settings(self) -> None:
        for directory, names in [("host", FROM_SQLITE), ("host-from-etcd", FROM_ETCD)]:
            self.boot(f"0.6.0/{directory}/host", then=f"rm {K3S_SETTINGS}/martlet-*")
            self.host.run_installer()
            eventually(self.host.run, "journalctl --boot --unit k3s | grep 'Run: martletctl setup'")
            self.command(self.host, "martletctl setup --yes")
            self.expect(names)

    def test_restored_machines_and_unfinished_marks(self) -> None:
        self.boot("0.6.0/host/new-unfinished")
        self.finish_as_doctor_says()
        self.host.install_k3s()
        self.host.run(HAS_SERVER_FILES)
        self.expect(FROM_SQLITE)

        self.boot("0.6.0/host/new-restored")
        self.host.install_k3s()
        self.host.run(HAS_SERVER_FILES)
        self.assertIn(BACKUPS, self.finding("backup-on-card")["command"])
        self.expect(FROM_SQLITE)

        mark = self.host.root / "etc/martlet/unfinished"
        mark.write_text("unknown\n")
        unknown = self.finding("unfinished")
        for text, command in json.loads((DATA / "0.6.0/unfinished.json").read_text()).items():
            mark.write_text(text)
            found = self.finding("unfinished")
            self.assertEqual(found["command"], command, text)
            self.assertEqual(found == unknown, text == "changing\n", text)

    def test_way_back_to_embedded_etcd(self) -> None:
        self.boot("0.6.0/host-from-etcd/host")
        self.host.install_k3s()
        self.command(self.host, f"{DOCTOR}; martletctl restore --rehearse; martletctl leave --yes; {IS_ON_ETCD}")
        self.expect(FROM_ETCD)

        self.boot("0.6.0/host-from-etcd/leave-unfinished")
        self.host.run_installer()
        self.finish_as_doctor_says()
        self.host.run(IS_ON_ETCD)
        self.expect(FROM_ETCD)

    def test_servers_in_the_middle_of_a_move(self) -> None:
        host = self.host
        self.boot("0.6.0/host-from-etcd/store-1-left")
        self.assertIn("has left", self.refused(host, "martletctl setup --yes"))
        # The code names this host's address, so the refusal shows that the code was read.
        host.run(r"""
            install -Dt /etc/martlet 0.6.0/host-from-etcd/invitation
            printf 'joining\n\n' >/etc/martlet/unfinished
        """)
        self.assertIn("that of a member", self.refused(host, "martletctl setup --yes"))

        self.boot("0.6.0/host-from-etcd/before-setup", then=f"rm -r {BACKUPS}")
        host.install_k3s()
        self.command(host, f"martletctl setup --yes --backup-to {BACKUPS}")
        host.run(f"test ! -e {K3S_SETTINGS}/martlet-volatile.yaml")
        self.expect(FROM_ETCD - {"last"})

        self.boot("0.6.0/host-from-etcd/on-sqlite")
        host.install_k3s()
        self.command(host, f"test ! -e {SERVER}/db/etcd/member; martletctl setup --yes")
        host.run(f"test ! -e {K3S_SETTINGS}/martlet-sqlite.yaml")
        self.expect(FROM_ETCD)


class ReleasedLedger(HostCase):
    def test_stored_notification_is_sent_and_then_its_end(self) -> None:
        _, messages = self.listen_for_messages(port=8099, at="127.0.0.1")
        self.start("exec martlet", ready="ready to serve client requests")

        # Findings about the machine that runs the test change the exit status, and cause further notifications.
        self.run_here(f"""
            cp -r {DATA}/0.9.0/doctor state
            {DOCTOR} --endpoints 127.0.0.1:2379 --notify http://127.0.0.1:8099/notify --notify-after 0s \
                --state-dir state || true
        """)

        self.assertIn(b"on store-2: CRITICAL: The store uses 60 % of its quota", messages[0])
        self.assertIn(b"ENDED: The store uses 60 % of its quota", messages[1])
