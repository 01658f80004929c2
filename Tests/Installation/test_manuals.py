"""The commands of the README and the manual that need no installed package."""
from pathlib import Path

from support import ROOT, Case, blocks, needs_kubernetes, run, sections
from waiting import eventually

READY = "ready to serve client requests"


class Manuals(Case):
    def test_every_section_with_commands_has_a_test(self):
        tests = "".join(path.read_text() for path in Path(__file__).parent.glob("*.py"))
        names = ["backups", "full-store", "k3s-upgrade", "sizing", "upgrade"]
        names += ["monitoring", "restore", "troubleshooting", "two-servers", "uninstall"]
        guides = [f"docs/operating/{name}.md" for name in names]
        guides += [f"docs/getting-started/{name}.md" for name in ["ansible", "api-server", "helm", "install"]]
        guides += [f"docs/reference/{name}.md" for name in ["backups-by-hand", "certificates"]]
        untested = [(path, heading) for path in ["README.md", "docs/reference/objects.md", *guides]
                    for heading, commands in sections(path).items()
                    if commands and f'blocks("{path}", "{heading}")' not in tests]
        # That section's commands have example IDs. ClusterTests remove, add and promote members.
        self.assertEqual(set(untested) - {("docs/reference/certificates.md", "Replace a member")}, set())

    def test_opening_commands(self):
        """Two pages begin with a command of the page on k3s, whose tests run `setup` and `restore`."""
        shown = [line.replace("sh install.sh", "martletctl")
                 for commands in sections("docs/getting-started/k3s.md").values()
                 for line in "".join(commands).splitlines()]
        [backups] = blocks("docs/operating/backups.md", "")
        [restore] = blocks("docs/operating/restore.md", "")
        for command in [backups.strip(), restore.strip()]:
            self.assertTrue(any(line.startswith(command) for line in shown), command)

    def test_first_commands(self):
        """FirstStepsTests check the README's transcripts. This test has the commands around them."""
        [make] = blocks("README.md", "Try it")
        # last_readme.py runs the first.
        self.assertEqual([line.split("#")[0].strip() for line in make.splitlines()], ["make run", "make test"])
        [install] = blocks("README.md", "Put it under k3s")
        # The tests of these guides run the script, and `setup` with the same flags.
        [script] = blocks("docs/getting-started/install.md", "")
        self.assertTrue(install.startswith(script.strip()), install)
        guide = blocks("docs/getting-started/k3s.md", "Set it up")
        self.assertIn(install, "".join(guide))
        [check] = blocks("README.md", "Check any endpoint")
        guide = blocks("conformance/README.md", "Install it") + blocks("conformance/README.md", "Run it")
        shown = [line.replace(".build/packages/conformance/", "") for line in check.splitlines()]
        self.assertLessEqual(set(shown), {"make package-conformance", *"".join(guide).splitlines()})

    def test_objects(self):
        self.start("exec martlet", ready=READY)
        [commands] = blocks("docs/reference/objects.md", "Objects from the command line")
        for command in commands.splitlines():
            if "--watch" in command:
                self.stop(self.start(command, ready="bolt"))
            elif " top " in command:
                self.stop(self.start(command, ready="deployments"))
            else:
                run(command, cwd=ROOT / "manifests")
        self.assertNotIn("bolt", run("martletctl resource get widgets -n shop"))
        [commands] = blocks("docs/reference/objects.md", "Compare and swap, and watch from a revision")
        read, wins, loses, watch = commands.splitlines()
        self.assertIn("deployment.apps/web configured", self.run_here(f"{read}\n{wins}"))
        self.assertIn("the stored object has version", self.run_here(f"exec 2>&1; ! {loses}"))
        self.stop(self.start(watch, ready="MODIFIED"))

    @needs_kubernetes
    def test_api_server(self):
        store, api_server = blocks("docs/getting-started/api-server.md", "Start both")
        [deploy] = blocks("docs/getting-started/helm.md", "Without Helm")
        self.run_here(f"{ROOT}/scripts/certificates . 10.0.0.5")
        recipient = self.run_here("mkdir backups; age-keygen -o identity.txt; age-keygen -y identity.txt")
        backups = f"ETCD_BACKUP_TO=$PWD/backups ETCD_BACKUP_CHANGES_INTERVAL=1s ETCD_BACKUP_RECIPIENT={recipient}"
        self.start(f"{backups} exec " + store.replace("/var/lib/martlet", "data"), ready=READY)
        others = ("--tls-cert-file=server.crt --tls-private-key-file=server.key --client-ca-file=ca.crt "
                  "--service-account-issuer=test --service-account-key-file=peer.crt "
                  "--service-account-signing-key-file=peer.key --service-cluster-ip-range=10.96.0.0/16")
        self.start("exec " + api_server.replace("...", others), ready="Serving securely")
        kubectl = """kubectl() {
            HOME=$PWD KUBECONFIG= command kubectl --server=https://10.0.0.5:6443 --certificate-authority=ca.crt \
                --client-certificate=client.crt --client-key=client.key "$@"
        }
        """
        eventually(self.run_here, kubectl + "kubectl get --raw /readyz")
        (self.folder / "deploy").symlink_to(ROOT / "manifests/deploy")
        self.assertIn("0/3", self.run_here(kubectl + deploy))
        stored = self.run_here("martletctl --endpoints https://10.0.0.5:2379 --cacert ca.crt --cert client.crt "
                               "--key client.key get --keys-only --prefix /registry/statefulsets/")
        self.assertEqual(stored, "/registry/statefulsets/martlet/martlet")
        [samples] = blocks("docs/reference/objects.md", "Objects of an API server")
        self.run_here(f"cp -r {ROOT}/manifests/samples .")
        applied = self.run_here(kubectl + "exec 2>&1\n" + samples)
        self.assertIn("widget.example.com/bolt created", applied)
        self.assertNotIn("PodSecurity", applied)

        # Tests/Undelete applies such an export to a second control plane.
        [move] = blocks("docs/reference/objects.md", "Move a namespace to another cluster")
        export, apply = move.replace("/mnt/backups", "backups").split("\n", 1)
        eventually(self.run_here, f"rm -rf shop; {export}; ls shop/shop/widgets*/bolt.yaml")
        self.run_here(kubectl + "kubectl delete deployment web -n shop")
        self.assertIn("deployment.apps/web created", self.run_here(kubectl + apply))
