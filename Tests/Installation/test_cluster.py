"""The guide from one member to three, on clean machines under an API server."""
import concurrent.futures
import threading

from hosts import NAMES, Host, address
from support import ROOT, Case, blocks, needs_kubernetes, run
from waiting import eventually

GUIDE = "docs/reference/by-hand.md"
API_SERVER = ("kube-apiserver --etcd-servers=https://store-0.example.com:2379 --etcd-cafile={pki}/ca.crt "
              "--etcd-certfile={pki}/apiserver.crt --etcd-keyfile={pki}/apiserver.key --tls-cert-file=server.crt "
              "--tls-private-key-file=server.key --client-ca-file=ca.crt --service-account-issuer=test "
              "--service-account-key-file=peer.crt --service-account-signing-key-file=peer.key "
              "--service-cluster-ip-range=10.96.0.0/16")
KUBECTL = ("HOME=$PWD KUBECONFIG= kubectl --server=https://10.0.0.5:6443 --certificate-authority=ca.crt "
           "--client-certificate=client.crt --client-key=client.key ")


class Growth(Case):
    def write_until(self, end):
        count = 0
        while count == 0 or not end.wait(0.2):
            self.run_here(f"{KUBECTL} create namespace number-{count}")
            count += 1
        return count

    def expect_voters(self, host, count):
        members = host.run("martletctl member list").splitlines()
        self.assertEqual([line.split(", ")[-1] for line in members], ["false"] * count)

    @needs_kubernetes
    def test_from_one_host_to_three(self):
        found, variables = blocks(GUIDE, "Create the cluster")
        make_token, join = blocks(GUIDE, "Add a member")
        issue, renew = blocks("docs/operating/cluster.md", "Certificates for clients")
        hosts = [Host(self, name) for name in NAMES]
        for host in hosts:
            host.run("apt-get install -y ./martlet_*.deb")
        first = hosts[0]
        first.run("systemctl start martlet; martletctl put /from the-start")
        first.run(found)
        for host in hosts:
            host.profile = variables
        self.assertIn("martlet-renew.timer renews it", first.run(issue))
        self.run_here(f"{ROOT}/scripts/certificates . 10.0.0.5")
        server = API_SERVER.format(pki=first.root / "etc/kubernetes/pki/store")
        self.start(f"exec unshare --mount bash -c 'mount --bind {first.root}/etc/hosts /etc/hosts; exec {server}'",
                   ready="Serving securely")
        eventually(self.run_here, KUBECTL + "get --raw /readyz")

        end = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writes = pool.submit(self.write_until, end)
            try:
                for count, host in enumerate(hosts[1:], start=2):
                    token = first.run(make_token)
                    host.run(join.replace("store-1", host.name).replace("TOKEN", token))
                    eventually(self.expect_voters, first, count)
            finally:
                end.set()
        self.assertEqual(eventually(hosts[2].run, "martletctl get --print-value-only /from"), "the-start")
        names = hosts[2].run("martletctl get --prefix --keys-only /registry/namespaces/number-").split()
        self.assertEqual(len(names), writes.result())

        self.renew_by_timer(first, renew)
        self.move_all(hosts)

    def renew_by_timer(self, host: Host, renew: str) -> None:
        """A damaged certificate is due at once. The API server must take its successor without a restart."""
        host.run("systemctl is-active martlet-renew.timer; : >/etc/kubernetes/pki/store/apiserver.crt")
        self.assertIn("apiserver.crt is valid until", host.run(renew))
        host.run("systemctl restart martlet")
        eventually(self.run_here, KUBECTL + "label --overwrite namespace default renewed=yes")

    def move_all(self, hosts: list[Host]) -> None:
        [tell] = blocks("docs/reference/by-hand.md", "All members get new addresses")
        moved = [address(host.name).replace(".0.1", ".0.2") for host in hosts]
        for host, new in zip(hosts, moved, strict=True):
            host.run(f"systemctl stop martlet; sed -i s/{host.name}.example.com/{new}/ /etc/default/martlet")
        for host, new in zip(hosts, moved, strict=True):
            self.run_here(f"ip -n {host.name} address flush dev eth0; ip -n {host.name} address add {new}/24 dev eth0")
        hosts[0].run(tell)
        for host in hosts[1:]:
            host.run("systemctl restart --no-block martlet")
        for new in moved:
            eventually(hosts[1].run, f"martletctl member list | grep https://{new}:2380")
        self.assertEqual(eventually(hosts[2].run, "martletctl get --print-value-only /from"), "the-start")


class OtherHosts(Case):
    """The host commands on copied cards, at new addresses, and on all hosts at once."""

    def test_copies_new_addresses_and_restores(self) -> None:
        nas = self.folder / "nas"
        run(f"mkdir {nas}; mount -t tmpfs -o mode=0755 nas {nas}")
        self.addCleanup(run, f"umount --lazy {nas}")
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        hosts = list(self.pool.map(lambda name: Host(self, name, options=f"--bind {nas}:/mnt/nas"), NAMES))
        list(self.pool.map(lambda host: host.run("apt-get install -y ./martlet_*.deb"), hosts))
        for host in hosts:
            run(f"ip -n {host.name} route add default via 10.0.0.5")
            host.profile = "exec 2>&1"
        hosts[0].run("martletctl setup --yes; martletctl put /from the-start")
        self.grow_by_copies(*hosts)
        self.move_all(hosts)
        self.restore_all(hosts)

    def copy_card(self, source: Host, target: Host) -> None:
        for host in (source, target):
            host.power_off()
        run(f"""
            for path in etc var/lib/martlet; do
                rm -rf {target.root}/$path; cp -a {source.root}/$path {target.root}/$path
            done
            echo {target.name} >{target.root}/etc/hostname
        """)
        source.reboot(self)
        eventually(source.run, "martletctl get /from")
        target.reboot(self)
        eventually(target.run, "systemctl is-active multi-user.target || journalctl -u martlet | grep 'is a copy'")

    def expect_members(self, host: Host, names: list[str]) -> None:
        members = [line.split(", ") for line in host.run("martletctl member list").splitlines()]
        self.assertEqual(sorted((member[2], member[-1]) for member in members), [(name, "false") for name in names])

    def grow_by_copies(self, first: Host, second: Host, third: Host) -> None:
        def join(host: Host) -> None:
            host.run(first.run("martletctl invite --yes").splitlines()[-1] + " --yes")

        self.copy_card(first, second)
        # Only now, because the copy of a single server runs, and would fork the backups.
        first.run("martletctl setup --yes --backup-to /mnt/nas/martlet")
        join(second)
        self.copy_card(second, third)
        self.assertIn("is a copy of store-1, which stays", third.run("martletctl leave --dry-run"))
        join(third)
        self.expect_members(second, NAMES)
        self.assertIn("store-1 responds", first.run("if martletctl invite --replace store-1; then exit 1; fi"))

    def move_all(self, hosts: list[Host]) -> None:
        [tell] = blocks("docs/operating/cluster.md", "All members have new addresses")
        moved = [address(host.name).replace(".0.1", ".0.2") for host in hosts]
        for host, new in zip(hosts, moved, strict=True):
            host.power_off()
            run(f"""
                ip -n {host.name} address flush dev eth0; ip -n {host.name} address add {new}/24 dev eth0
                ip -n {host.name} route add default via 10.0.0.5
            """)
        list(self.pool.map(lambda host: host.reboot(self), hosts))
        eventually(hosts[1].run, f"{{ martletctl doctor || true; }} | grep 'has the new address {moved[1]}'")
        commands = [tell.strip(), "martletctl setup", "martletctl setup"]
        list(self.pool.map(lambda host, command: host.run(command + " --yes"), hosts, commands))
        for new in moved:
            eventually(hosts[1].run, f"martletctl member list | grep https://{new}:2380")

    def restore_all(self, hosts: list[Host]) -> None:
        eventually(hosts[0].run, "martletctl restore --rehearse")
        hosts[2].run("systemctl disable --now martlet")
        plan = hosts[0].run("if martletctl restore --dry-run; then exit 1; fi")
        self.assertRegex(plan, r"(?s)The plan:.*silent +store-2\..*first run this on store-1")
        for host in hosts[:2]:
            host.run("systemctl disable --now martlet")
        list(self.pool.map(lambda host: host.run("martletctl restore --yes || true"), hosts))
        serving = [host for host in hosts if host.run("systemctl is-active martlet || true") == "active"]
        self.assertLessEqual(len(serving), 1)
        if not serving:
            hosts[0].run("martletctl restore --yes")
        self.expect_members((serving or hosts)[0], [(serving or hosts)[0].name])
