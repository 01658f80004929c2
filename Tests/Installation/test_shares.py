"""Backups on shares as they come, and on a disk that is not mounted."""
import json

from host_case import DOCTOR
from hosts import NAMES
from k3s_hosts import K3sHost
from shares import SHARES, mount_share
from support import Case, run
from waiting import eventually

WALKED = ["nfs", "nfs-with-groups", "all_squash", "smb"]


class Shares(Case):
    def setUp(self):
        super().setUp()
        for kind in WALKED:
            mount_share(self, SHARES[kind], f"shares/{kind}")
        mount_share(self, SHARES["nfs"], "shares/closed", mode="0755")
        mount_share(self, "smb", "shares/smb-of-root")
        self.host = K3sHost(self, NAMES[0], self.folder / "shares")
        self.host.run("echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet")
        self.number = 700

    def refused(self, command):
        return self.host.run(f"if {command} 2>&1; then exit 1; fi")

    def become_new_machine(self):
        """Leaves only a copy of the recovery file, and gives the service's user other numbers."""
        self.number += 1
        self.host.run(f"""
            cp martlet-recovery.key saved.key
            systemctl disable --now martlet martlet-volatile martlet-doctor.timer
            rm -rf /etc/martlet /var/lib/martlet* /etc/systemd/system/martlet.service.d martlet-recovery.key
            groupmod --gid {self.number} martlet
            usermod --uid {self.number} martlet
        """)

    def await_backup(self, key):
        self.host.run(f"martletctl put {key} value")
        eventually(self.host.run, f"martletctl backup log --prefix {key} | grep created")

    def test_backups_on_every_kind_of_share(self):
        self.assertIn("all_squash", self.refused("martletctl setup --yes --backup-to /mnt/nas/closed/martlet"))
        self.assertIn("gid=52379", self.refused("martletctl setup --yes --backup-to /mnt/nas/smb-of-root/martlet"))
        # A folder that has to be opened to all users has protected a copy in clear text so far.
        made = self.folder / "shares/closed-export/martlet"
        run(f"install -d -m 0700 -o 1024 {made}; install -m 0644 -o 1024 /dev/null {made}/martlet-copy.db")
        self.assertIn("all its users", self.host.run("martletctl setup --yes --backup-to /mnt/nas/closed/martlet"))
        self.assertEqual((made / "martlet-copy.db").stat().st_mode & 0o77, 0)
        for kind in WALKED:
            with self.subTest(kind):
                self.walk(kind)

    def walk(self, kind):
        location, folder = f"/mnt/nas/{kind}/martlet", self.folder / f"shares/{kind}-export/martlet"
        self.host.run(f"martletctl setup --yes --backup-to {location}")
        self.await_backup("/before")
        self.become_new_machine()
        run(f"mkdir {folder}/@eaDir; install -m 0600 /dev/null {folder}/martlet-in-clear-text")
        self.host.run(f"martletctl restore {location} --key saved.key --yes; martletctl get /before | grep value")
        self.await_backup("/after")
        self.host.run(f"grep -x BACKUP_TO={location} /etc/martlet/host.conf; {DOCTOR}")
        self.host.run(f"setpriv --reuid martlet --regid martlet --init-groups cat {location}/*.age >/dev/null")
        self.assertEqual((folder / "martlet-in-clear-text").stat().st_mode & 0o77, 0)
        self.assertEqual(bool(folder.stat().st_mode & 0o7), kind == "nfs", "it is open to all only if it must be")
        self.become_new_machine()


class OwnDisks(Case):
    def setUp(self):
        super().setUp()
        self.host = K3sHost(self, NAMES[0], mount_share(self, ""))
        self.host.run("echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet")

    def follow_warning(self, rule):
        """Runs the remedy of the doctor's only warning."""
        [finding] = [finding for finding in json.loads(self.host.run(f"{DOCTOR} -w json || true"))["findings"]
                     if finding["severity"] != "note"]
        self.assertEqual(finding["rule"], rule)
        self.host.run(finding["command"])
        eventually(self.host.run, DOCTOR)

    def test_backups_leave_their_disk_only_with_a_warning_and_given_up_ones_cause_none(self):
        host, setup = self.host, "martletctl setup --yes --backup-to /mnt/share/martlet"
        host.run("mkdir /mnt/share; echo '/mnt/nas /mnt/share none bind,noauto 0 0' >>/etc/fstab")
        self.assertIn("not mounted", host.run(f"if {setup} 2>&1; then exit 1; fi"))
        host.run(f"mount /mnt/share; {setup}; umount --lazy /mnt/share")
        self.follow_warning("backup-on-card")

        host.run("cp -r /mnt/share/martlet copy; umount --lazy /mnt/share; martletctl restore /root/copy --yes")
        host.run("mount /mnt/share")
        self.follow_warning("backup-on-card")

        forget = "systemctl stop martlet; rm -r /var/lib/martlet /var/lib/martlet.before.*"
        move = ("martletctl leave --yes; rm -df /var/lib/martlet; install -d -m 0700 -o martlet -g martlet /srv/store;"
                "ln -s /srv/store /var/lib/martlet")
        for before, flags in [("martletctl leave --yes", ""), (forget, "--afresh"), (move, "")]:
            host.run(f"{before}; {setup} {flags}; {DOCTOR} | grep 'another history'; martletctl restore --rehearse")
