"""Two servers and a store-only member that 0.7.0 has left start with this package, and keep their roles."""
import unittest

from containers import Container
from host_case import BACKUPS, DOCTOR, HostCase
from hosts import NAMES, address
from k3s_hosts import REAL_K3S, K3sHost
from support import run
from test_released_host import DATA, JOIN_BACKUP_GROUP, TAKE_OVER_DATA
from waiting import eventually

QUOTA = "123456789"


@unittest.skipIf(REAL_K3S, "the stand-in has written the hosts' objects")
class ReleasedCluster(HostCase):
    def unpack(self, fixture: str, name: str) -> K3sHost:
        host = K3sHost(self, name, self.nas)
        run(f"tar -C {host.root} --numeric-owner -xpzf {DATA}/0.7.0/{fixture}/{name}.tar.gz")
        host.run(TAKE_OVER_DATA)
        return host

    def boot_servers(self, fixture: str) -> list[K3sHost]:
        """The archives lack the servers' quota, their backup location and k3s' unit."""
        servers = [self.unpack(fixture, name) for name in NAMES[:2]]
        for server in servers:
            server.run(f"""
                echo ETCD_QUOTA_BACKEND_BYTES={QUOTA} >>/etc/default/martlet
                {JOIN_BACKUP_GROUP}
                install -d -o martlet -g martlet-backups -m 2770 {BACKUPS}
            """)
            server.reboot(self)

        for server in servers:
            server.install_k3s()
        return servers

    def expect_third_vote(self, servers: list[K3sHost]) -> None:
        first, second = servers
        self.assertIn("3 of 3 members", eventually(second.run, DOCTOR))

        first.power_off()
        eventually(second.run, "k3s kubectl create configmap later-$(date +%s%N) --request-timeout=20s")
        self.assertLessEqual({"from-first", "from-second"}, second.objects())

    def test_third_member_on_a_host(self) -> None:
        servers = self.boot_servers("store-only-host")
        third = self.unpack("store-only-host", NAMES[2])
        third.reboot(self)

        eventually(third.run, DOCTOR)
        self.command(third, f"""
            martletctl setup --yes
            grep -q ROLE=store-only /etc/martlet/host.conf
            grep -q {QUOTA} /var/lib/martlet/member/pki/settings
        """)
        self.expect_third_vote(servers)

    def test_third_member_in_a_container_with_its_used_code(self) -> None:
        fixture = DATA / "0.7.0/store-only-container"
        servers = self.boot_servers(fixture.name)
        third = Container(self, NAMES[2], "martlet:test", "65532:65532")
        run(f"tar -C {third.volume} --numeric-owner --strip-components 3 -xpzf {fixture}/volume.tar.gz")

        code = (fixture / "code").read_text().strip()
        third.start(["martlet", "--store-only", address(third.name), "--join", code])
        self.expect_third_vote(servers)
        self.assertIn(QUOTA, (third.volume / "member/pki/settings").read_text())
