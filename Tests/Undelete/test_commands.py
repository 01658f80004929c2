"""`deleted` and `undelete` on a store with the keys that an API server would write."""
import json
import subprocess
from typing import Any

from members import PROGRAMS, Case
from relay import relayed
from waiting import until

DEFINITION = "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com"
ENDING = {"deletionTimestamp": "2026-01-31T12:00:00Z"}


class Commands(Case):
    def setUp(self) -> None:
        super().setUp()
        self.backups = self.folder / "my backups"
        [self.member] = self.start(1, f"--backup-to={self.backups}", "--backup-changes-interval=100ms")
        self.await_backup(self.put("namespaces/shop"))

    def put(self, path: str, kind: str = "Thing", spec: Any = None, version: str = "v1", **metadata: Any) -> int:
        value = {"apiVersion": version, "kind": kind, "metadata": {"uid": path, **metadata}, "spec": spec or {}}
        return int(self.member.put(f"/registry/{path}", json.dumps(value)))

    def get(self, path: str) -> Any:
        return json.loads(self.member.ctl("get", f"/registry/{path}", "--print-value-only").stdout or "null")

    def delete(self, *paths: str) -> int:
        """Returns the last revision."""
        answers = [self.member.ctl("del", f"/registry/{path}", "-w", "json").stdout for path in paths]
        return int(json.loads(answers[-1])["header"]["revision"])

    def await_backup(self, revision: int) -> None:
        until(lambda: any(span["toRevision"] >= revision for span in json.loads(
            self.member.ctl("backup", "list", self.backups, "-w", "json", check=False).stdout or "[]")))

    def shell(self, line: str, status: int = 0) -> str:
        environment = {"PATH": str(PROGRAMS), "ETCDCTL_ENDPOINTS": self.member.url, "ETCDCTL_COMMAND_TIMEOUT": "60s"}
        done = subprocess.run(line, shell=True, env=environment, text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=120)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def test_every_source_lists_a_deletion_whose_command_undoes_it(self) -> None:
        self.assertIn("No object was deleted", self.shell("martletctl deleted"))
        self.put("clusterroles/shop")
        self.put("configmaps/shop/a")
        self.member.ctl("snapshot", "save", self.folder / "before")
        number = self.put("namespaces/shop", **ENDING)
        self.member.ctl("del", "--prefix", "/registry/c")
        self.await_backup(self.delete("namespaces/shop"))
        self.member.ctl("snapshot", "save", self.folder / "after")
        self.assertIn("and not in this plan: 1 key\n  clusterroles.", self.shell("martletctl undelete -n shop"))
        commands = []
        for source, moment in [("", f"revision {number}"), (f" --from {self.folder}/after", f"revision {number}"),
                               (f" --from {self.folder}/before", f"after revision {number - 1}"),
                               (f" --from '{self.backups}'", r"\d{4}-\S+Z")]:
            [line] = self.shell(f"martletctl deleted{source}").splitlines()
            commands.append(f"martletctl undelete --deletion {number}{source}")
            self.assertRegex(line, rf"^{moment}  namespace shop, 1 cluster-wide object  ")
            self.assertTrue(line.endswith(commands[-1]), line)
            self.assertIn("Comes back: 3 keys", self.shell(commands[-1]))
        since = f"martletctl deleted --from '{self.backups}' --since "
        self.assertIn("namespace shop", self.shell(since + "2h"))
        self.assertIn("No object was deleted", self.shell(since + "2999-01-01T00:00:00Z"))
        self.assertIn("has no times", self.shell("martletctl deleted --since 2h"))
        self.assertIn("Wrote 3 keys", self.shell(commands[-1] + " --yes"))
        for command in commands:
            self.assertIn("nothing to write", self.shell(command + " --yes"))
        [listed] = json.loads(self.member.ctl("deleted", "-w", "json").stdout)["deletions"]
        self.assertEqual([listed["deletion"], len(listed["keys"])], [number, 3])
        self.assertIn("no deletion begins", self.shell(f"martletctl undelete --deletion {number - 1} --yes", status=1))
        for words in ["deleted --since soon", "undelete --deletion 0", "undelete --deletion 5 -n shop",
                      "undelete --deletion 5 --to-revision 4"]:
            self.shell(f"martletctl {words}", status=128)

    def test_a_kind_is_found_by_its_deleted_definition_or_called_unknown(self) -> None:
        names = {"plural": "widgets", "singular": "widget", "kind": "Widget", "shortNames": ["wd"]}
        self.put(DEFINITION, "CustomResourceDefinition", {"group": "example.com", "scope": "Cluster", "names": names},
                 "apiextensions.k8s.io/v1")
        self.put("example.com/widgets/a")
        self.delete("example.com/widgets/a")
        for word in ["widget.example.com", "Widget.v1.example.com", "wd"]:
            self.assertIn("Comes back: 1 key", self.shell(f"martletctl undelete {word}/a"))
        self.delete(DEFINITION)
        for word in ["widget.example.com", "widgets.example.com", "widget"]:
            self.assertIn("undelete crd widgets.example.com", self.shell(f"martletctl undelete {word}/a", status=1))
        for word in ["deployment.app", "gadgets.example.com", "gadget"]:
            self.assertIn("unknown kind", self.shell(f"martletctl undelete {word} a", status=1))

    def test_a_release_comes_back_as_deployed(self) -> None:
        record = "secrets/shop/sh.helm.release.v1.web.v1"
        for status in ["deployed", "uninstalling", "uninstalling"]:
            revision = self.put(record, labels={"owner": "helm", "status": status})
        self.delete(record)
        self.shell(f"martletctl undelete -n shop --to-revision {revision} --yes")
        self.assertEqual(self.get(record)["metadata"]["labels"]["status"], "deployed")

        self.put("deployments/shop/web")
        number = self.put(record, labels={"owner": "helm", "status": "uninstalling"})
        self.delete("deployments/shop/web")
        self.put(record, labels={"owner": "helm", "status": "uninstalled"})
        text = self.shell(f"martletctl undelete --deletion {number} --yes")
        self.shell(text[text.index("`martletctl revert"):].split("`")[1])
        self.assertEqual(self.get(record)["metadata"]["labels"]["status"], "deployed")
        self.assertIsNotNone(self.get("deployments/shop/web"))

    def test_an_interrupted_tree_gets_its_owners_in_the_next_run(self) -> None:
        self.member.put("/registry/masterleases/127.0.0.1")
        paths = ["example.com/tops/shop/a", "example.com/middles/shop/a", "example.com/leaves/shop/a"]
        self.put(paths[0])
        for owner, path in zip(paths, paths[1:], strict=False):
            self.put(path, ownerReferences=[{"uid": owner}])
        before = [self.get(path) for path in paths]
        self.delete(*paths)
        undelete = ["undelete", f"--exact=/registry/{paths[0]}", "--yes", "--settle=0s"]
        relayed(self.member.port, undelete, lambda _: self.get(paths[2]) is not None, lambda process: process.kill())
        self.assertNotIn("ownerReferences", self.get(paths[1])["metadata"])
        self.member.ctl(*undelete)
        self.assertEqual([self.get(path) for path in paths], before)
        self.assertIn("nothing to write", self.member.ctl(*undelete).stdout)

    def test_no_write_takes_a_port_in_use(self) -> None:
        def service(name: str, port: int) -> int:
            return self.put(f"services/specs/shop/{name}", "Service", {"ports": [{"nodePort": port}]})

        revision = service("moved", 30081)
        service("moved", 30082)
        service("next", 30081)
        self.assertIn("node port 30081, which services shop/next has now",
                      self.shell(f"martletctl revert svc moved -n shop --to-revision {revision} --yes", status=1))
        self.put("configmaps/shop/first", note="first value")
        service("web", 30080)
        self.member.ctl("del", "--prefix", "/registry/services/specs/shop/web")
        number = self.delete("configmaps/shop/first") - 1
        _, text = relayed(self.member.port, ["undelete", f"--deletion={number}", "--yes", "--max-txn-ops=1"],
                          lambda sent: b"first value" in sent, lambda _: service("rival", 30080))
        self.assertIn("another client wrote first: 1 key\n  services", text)
        self.assertIsNone(self.get("services/specs/shop/web"))

    def test_volumes_in_danger_are_named_and_no_others(self) -> None:
        def volume(name: str, policy: str) -> int:
            return self.put(f"persistentvolumes/{name}", "PersistentVolume", {
                "persistentVolumeReclaimPolicy": policy,
                "claimRef": {"namespace": "shop", "name": name, "uid": f"persistentvolumeclaims/shop/{name}"}})

        for name, policy in [("kept", "Retain"), ("doomed", "Delete")]:
            self.put(f"persistentvolumeclaims/shop/{name}")
            revision = volume(name, policy)
        self.assertNotIn("kubectl", self.shell("martletctl deleted"))
        number = self.put("namespaces/shop", **ENDING)
        for words, status in [("deleted", 0), ("changes", 0), ("undelete -n shop", 1),
                              (f"undelete --deletion {number}", 1)]:
            text = self.shell(f"martletctl {words}", status)
            self.assertRegex(text, r"^Warning: .*\n  kubectl patch pv doomed .*\n(?!  kubectl)")
        volume("doomed", "Retain")
        self.delete("persistentvolumeclaims/shop/doomed")
        self.assertIn("erase the data", self.shell(f"martletctl revert pv doomed --to-revision {revision} --yes", 1))

    def test_no_workload_comes_back_to_an_object_that_waits_for_an_operator(self) -> None:
        app, operator = "example.com/apps/shop/db", "deployments/tools/operator"
        own = ["foregroundDeletion", "kubernetes.io/pvc-protection", "customresourcecleanup.apiextensions.k8s.io"]
        self.put("persistentvolumeclaims/shop/data", ownerReferences=[{"uid": "a StatefulSet of the object"}])
        self.put("persistentvolumes/disk", "PersistentVolume", {
            "persistentVolumeReclaimPolicy": "Delete",
            "claimRef": {"namespace": "shop", "name": "data", "uid": "persistentvolumeclaims/shop/data"}})
        for path in [app, operator, "configmaps/tools/settings"]:
            self.put(path)
        number = self.put(app, finalizers=[own[0], "cluster.x-k8s.io/erase", *own[1:]], **ENDING)
        self.delete(operator, "configmaps/tools/settings")
        self.assertIn("(1 still terminating)", self.shell("martletctl deleted"))
        for words in [f"--deletion {number}", "deployment operator -n tools"]:
            text = self.shell(f"martletctl undelete {words} --yes", status=1)
            self.assertRegex(text, r"apps.example.com shop/db .*\n  kubectl patch pv disk .*\n.*\n"
                                   r"  kubectl patch apps.example.com db -n shop .*/finalizers/1")
            self.assertFalse([name for name in own if name in text])
        self.assertIsNone(self.get(operator))
        self.shell("martletctl undelete configmap settings -n tools --yes")
        self.put(app, finalizers=own, **ENDING)
        self.shell("martletctl undelete deployment operator -n tools --yes")

    def test_the_list_tells_an_object_that_is_back_from_another_of_its_name(self) -> None:
        self.put("persistentvolumeclaims/shop/data")
        number = self.delete("persistentvolumeclaims/shop/data")
        self.put("persistentvolumeclaims/shop/data", uid="another")
        self.assertIn("shop/data (replaced)", self.shell("martletctl deleted"))
        self.delete("persistentvolumeclaims/shop/data")
        self.shell(f"martletctl undelete --deletion {number} --yes")
        self.assertRegex(self.shell("martletctl deleted"), r"\(replaced\).*\n.*\(exists now\)")

    def test_the_list_goes_on_in_the_backups_also_across_a_restore(self) -> None:
        def listed() -> list[str]:
            lines = self.shell(f"martletctl deleted --backups '{self.backups}'").splitlines()
            self.assertEqual([line.split("  ")[1].strip() for line in lines],
                             [f"configmap shop/{name}" for name in names])
            return [line[line.index("martletctl"):] for line in lines]

        self.put("configmaps/shop/old")
        self.delete("configmaps/shop/old")
        moment = self.put("configmaps/shop/kept")
        self.member.ctl("compact", moment)
        self.await_backup(moment)
        names = ["old"]
        listed()
        self.assertIn("cannot be read", self.shell(f"martletctl deleted --backups {self.folder}/none", status=1))
        self.put("configmaps/shop/new")
        revision = self.delete("configmaps/shop/new")
        names = ["new", "old"]
        listed()
        self.await_backup(revision)
        self.assertEqual(["--from" in command for command in listed()], [False, True])

        self.member.stop()
        self.member.ctl("snapshot", "restore", self.backups, f"--to-revision={moment}", "--replace", "--name=m1",
                        f"--data-dir={self.member.directory}", f"--initial-cluster=m1={self.member.peer_url}",
                        f"--initial-advertise-peer-urls={self.member.peer_url}")
        self.launch([self.member])
        self.await_backup(self.put("configmaps/shop/later"))
        names = ["old"]
        [command] = listed()
        changes = self.shell(f"martletctl changes --backups '{self.backups}'")
        self.assertIn(f"the store was restored to revision {moment}\n", changes)
        self.assertNotIn("a gap", changes)
        self.assertIn(command, changes)
        self.assertIn("Wrote 1 key", self.shell(command + " --yes"))
