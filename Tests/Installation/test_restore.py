"""The manual's recipes for a restore, on clean machines with the package."""
from hosts import NAMES, Host
from support import Case, blocks
from test_cluster import GUIDE
from waiting import eventually

SAVE = "martletctl put /state saved; martletctl snapshot save backup; martletctl put /state later"
READ = "martletctl get --print-value-only /state"


class Restore(Case):
    def install(self, count: int) -> list[Host]:
        hosts = [Host(self, name) for name in NAMES[:count]]
        for host in hosts:
            host.run("apt-get install -y ./martlet_*.deb")
        return hosts

    def test_one_member(self) -> None:
        restore, check = blocks("docs/reference/backups-by-hand.md", "One member")
        schedule, verify = blocks("docs/reference/backups-by-hand.md", "Scheduled backups")
        [host] = self.install(1)
        host.run("systemctl start martlet\n" + SAVE)
        self.assertIn("The old data is in /var/lib/martlet/before-restore-", host.run(restore))
        self.assertEqual((host.run(check), host.run(READ)), ("/state", "saved"))
        self.assertEqual(host.run("find /var/lib/martlet/ ! -user martlet"), "")

        host.run("martletctl put /state scheduled\n" + schedule)
        self.assertIn("is sound", eventually(host.run, verify))
        host.run("martletctl put /state later\n" + restore.replace("restore backup", "restore /mnt/backups"))
        self.assertEqual(host.run(READ), "scheduled")

    def test_cluster_with_tokens(self) -> None:
        stop, restore, rejoin, check = blocks("docs/reference/backups-by-hand.md", "A cluster with tokens")
        found, variables = blocks(GUIDE, "Create the cluster")
        make_token, join = blocks(GUIDE, "Add a member")
        founder, joiner = hosts = self.install(2)
        for host in hosts:
            host.profile = variables

        def expect_two_voters(host: Host) -> None:
            self.assertEqual([line.split(", ")[-1] for line in host.run(check).splitlines()], ["false"] * 2)

        founder.run(found)
        joiner.run(join.replace("TOKEN", founder.run(make_token).splitlines()[-1]))
        eventually(expect_two_voters, joiner)
        joiner.run(SAVE + "; cp -r /var/lib/martlet/pki earlier")
        for host in hosts:
            host.run(stop)
        self.assertIn("The cluster's CA is kept", joiner.run(restore))
        founder.run(rejoin.replace("TOKEN", joiner.run(make_token).splitlines()[-1]))
        eventually(expect_two_voters, founder)
        self.assertEqual(founder.run(READ), "saved")
        self.assertEqual(joiner.run(variables.replace("/var/lib/martlet/pki", "earlier") + READ), "saved")
