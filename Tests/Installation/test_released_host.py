"""A host that `setup` of a release has left runs, restores and goes back to SQLite with this package."""
import unittest

from k3s_hosts import REAL_K3S, K3sHost
from support import ROOT, run
from test_walk import BACKUPS, HostCase

FILES = ROOT / "Tests/ReleaseTests/Data/0.5.0/host"
NEWEST = {"from-sqlite", "after-setup", "last"}
# The backups as they were on the share, with the release's group.
PLACE = f"""
    rm -rf {BACKUPS}; mkdir {BACKUPS}; tar -C {BACKUPS} --strip-components 1 -xzf host/place.tar.gz
    chown -R martlet:52379 {BACKUPS}; chmod 2770 {BACKUPS}
"""


@unittest.skipIf(REAL_K3S, "the stand-in has written the host's objects")
class ReleasedHost(HostCase):
    def expect(self, host: K3sHost, names: set[str]) -> None:
        self.assertEqual({name for name in host.objects() if not name.startswith("installed-")}, names)

    def test_host_of_0_5_0(self) -> None:
        host = K3sHost(self, "store-2", self.nas)
        run(f"cp -r {FILES} {host.home}/host")
        host.run(f"""
            groupadd --gid 52379 martlet-backups; usermod --append --groups martlet-backups martlet
            tar -C / -xpzf host/host.tar.gz; chown -R martlet: /var/lib/martlet /var/lib/martlet-volatile
            {PLACE}
        """)
        host.reboot(self)
        host.install_k3s()
        self.expect(host, NEWEST)
        self.command(host, "martletctl doctor --ignore slow-disk,frequent-elections; martletctl restore --rehearse")
        self.command(host, "martletctl setup --yes; grep -q NOTIFY=http /etc/martlet/host.conf")
        self.command(host, "martletctl restore --to-revision 10 --yes")
        self.expect(host, {"from-sqlite", "after-setup", "deleted-later"})

        host.wipe()
        self.command(host, f"{PLACE}\nmartletctl restore {BACKUPS} --key host/martlet-recovery.key --yes")
        host.install_k3s()
        host.run("""
            grep -q test-token-of-the-fixture /var/lib/rancher/k3s/server/token
            grep -rq secrets-encryption /etc/rancher
        """)
        self.expect(host, NEWEST)
        self.command(host, "martletctl leave --yes")
        self.expect(host, NEWEST)
