"""The playbook stops before any change where it could harm a cluster."""
import json

from ansible_hosts import TOKEN, AnsibleCase
from host_case import is_long
from hosts import NAMES, address

OTHER_DATA = "do not all have the same cluster's data"


@is_long
class Obstacles(AnsibleCase):
    def setUp(self) -> None:
        super().setUp()
        self.first, self.second = [self.add_host(name) for name in NAMES[:2]]
        self.write_inventory(self.hosts)

    def test_before_the_installation(self) -> None:
        self.second.run("systemctl stop ssh")
        self.expect_stop("UNREACHABLE")
        self.second.run("systemctl start ssh")

        self.expect_stop("Set use_external_database to true", "-e use_external_database=false")
        self.expect_stop("Set martlet_release", "-e martlet_release=nowhere")
        self.expect_stop("Several hosts are named pi", "-e martlet_name=pi")

        self.first.install_k3s("--cluster-init", f"K3S_TOKEN={TOKEN}")
        self.second.install_k3s(f"--server https://{address(self.first.name)}:6443", f"K3S_TOKEN={TOKEN}")
        self.expect_stop("k3s-migration.md#from-embedded-etcd")

        self.run_here("sed -i '$ a false' release/install.sh")
        self.expect_failure("install.sh does not match SHA256SUMS")

    def test_other_clusters(self) -> None:
        for host in self.hosts:
            self.install_k3s(host)
        self.first.start_writer()
        self.expect_stop(OTHER_DATA)

        # Each server becomes a cluster of its own.
        for host in self.hosts:
            self.write_inventory([host])
            self.play()
        self.expect_all_writes(self.first, self.first)
        self.assertEqual(len(self.recovery_files()), 2)
        self.expect_stop("token differs from this cluster's", "-e token=store")

        self.write_inventory(self.hosts)
        self.expect_stop(OTHER_DATA)
        plan = json.loads(self.second.run(self.invite(self.first) + " --dry-run -w json"))
        self.assertEqual(plan["risks"], ["moves-data-aside"])

        for host in self.hosts:
            host.wipe()
        self.expect_stop("the recovery file of an earlier cluster")
