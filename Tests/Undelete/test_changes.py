"""`changes`, and the other readers of backups, on a store with the keys that an API server would write."""
import json
import re
import time
from typing import Any

from objects import deployment, stored
from plane import Plane
from waiting import until

WEB = "/registry/deployments/shop/web"
# A child inherits the peak memory of its parent, so a new and small process starts the command.
WITH_PEAK_KIB = ("python3 -c 'import os, sys; "
                 "print(os.wait4(os.posix_spawnp(sys.argv[1], sys.argv[1:], os.environ), 0)[2].ru_maxrss)'")


class Changes(Plane):
    def setUp(self) -> None:
        super().setUp()
        self.place = self.folder / "backups"
        [self.store] = self.start(1, f"--backup-to={self.place}", "--backup-changes-interval=100ms")
        self.await_backup(self.store, self.place)

    def ctl(self, line: str, status: int = 0) -> str:
        return self.shell(self.store, f"cd {self.folder} && martletctl {line}", status)

    def changes(self, *flags: object) -> Any:
        return json.loads(self.store.ctl("changes", "-w", "json", *flags).stdout)

    def widget(self, name: str, size: int, status: int = 0) -> int:
        return int(self.store.put(f"/registry/example.com/widgets/depot/{name}", json.dumps({
            "apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": name, "namespace": "depot"},
            "spec": {"size": size}, "status": {"seen": status}})))

    def test_routine_and_a_loop_are_counted(self) -> None:
        for generation in [1, 2]:
            self.store.put(WEB, deployment("web", generation))
            self.store.put("/registry/secrets/shop/web", f"k8s:enc:aescbc:v1:key:{generation}")
        for size in range(20):
            self.widget("loop", size)
            self.widget("loop", size, status=1)
            self.store.put_all([("/registry/leases/shop/a", "{}"), ("/registry/events/shop/a", "{}")])

        for source in [[], ["--backups", self.place]]:
            report = self.changes(*source)
            self.assertEqual(report["hidden"], {"leases": 20, "events": 20, "status": 20, "derived": 0})
            self.assertEqual([change.get("earlier", 0) for change in report["changes"]], [0, 0, 17, 0, 0, 0, 0])

        self.assertEqual(len(self.changes("--all")["changes"]), 84)
        self.assertEqual(self.changes("--all", "--limit=5")["beyondLimit"], 79)
        self.assertEqual(len(self.changes("-n", "shop")["changes"]), 4)
        self.assertEqual(self.changes("deploy")["changes"][0]["fields"],
                         ["spec.replicas", "spec.template.spec.containers[web].image"])
        self.assertIn("secret shop/web modified: it is encrypted", self.ctl("changes secret/web"))
        self.assertIn("--backups '' reads only the store", self.ctl("changes --backups missing", status=1))

    def test_old_managers_do_not_hide_a_write_that_bypassed_the_api_server(self) -> None:
        managers = [{1: "helm", 4: {1: 1_700_000_000}}, {1: "k3s", 4: {1: 1_700_000_001}}]
        self.store.put(WEB, stored("apps/v1", "Deployment", {1: {17: managers}}))
        self.store.put("/registry/configmaps/shop/derived", stored("v1", "ConfigMap", {1: {17: managers[1]}}))

        [change] = self.changes()["changes"]
        self.assertEqual(change["key"], WEB)
        self.assertNotIn("manager", change)

    def test_only_its_controller_changes_an_object_routinely(self) -> None:
        managers = [{1: "operator", 4: {1: 1}}, {1: "operator", 4: {1: 2}}, {1: "k9s", 4: {1: 3}}]
        for kind in ["ConfigMap", "Secret"]:
            for value, manager in enumerate([*managers, managers[-1]]):
                fields = {1: {13: {6: 1}, 17: manager}, 2: {1: "a", 2: str(value)}}
                self.store.put(f"/registry/{kind.lower()}s/shop/owned", stored("v1", kind, fields))
        for taints in [["node.kubernetes.io/not-ready"], [], ["gpu"]]:
            self.store.put("/registry/minions/one", stored("v1", "Node", {2: {5: [{1: key} for key in taints]}}))

        for kind, listed in [("cm", [None, "k9s"]), ("secret", [None, "k9s", "operator"]), ("node", [None, None])]:
            self.assertEqual([change.get("manager") for change in self.changes(kind)["changes"]], listed)
        self.assertIn("Check the name", self.ctl("changes cm onwed"))

    def test_a_time_chooses_versions_without_a_server(self) -> None:
        self.widget("bolt", 1)
        self.store.put(WEB, deployment("web", 1))
        self.await_backup(self.store, self.place)
        between = int(time.time()) + 1
        until(lambda: time.time() >= between + 1)
        moment = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(between))
        revision = self.store.put(WEB, deployment("web", 2))
        self.await_backup(self.store, self.place)
        self.ctl("snapshot save saved.db")
        self.store.stop()

        [change] = self.changes("--from", self.place, "--since", moment)["changes"]
        self.assertEqual(change["revision"], revision)
        self.assertEqual(self.changes("--from", self.place, "--until", moment)["changes"][0]["revision"], revision - 1)
        history = self.ctl(f"resource history deployment web -n shop --from backups --since {moment}")
        self.assertEqual(history.count("Revision "), 1)
        self.assertIn("-  replicas: 2\n+  replicas: 4\n", history)

        self.ctl(f"resource export files --from backups --to-time {moment}")
        self.assertIn("web:1.1.0", (self.folder / "files/shop/deployments.apps/web.yaml").read_text())
        self.assertIn("web:1.2.0", self.ctl("resource get deployment web -n shop -o yaml --from saved.db"))
        self.assertIn("size: 1", self.ctl("resource get widget bolt -n depot -o yaml --from saved.db"))
        self.assertIn("no such object", self.ctl("resource get deployment we -n shop --from saved.db", status=1))

        deleted = self.store.ctl("deleted", "--from", self.place, "--command-timeout=1s")
        self.assertIn("No object was deleted", deleted.stdout)
        self.assertIn("the store does not respond", deleted.stderr)

    def test_a_gap_is_named_and_its_net_changes_are_listed(self) -> None:
        def await_snapshot() -> None:
            revision = self.revision(self.store)
            until(lambda: any(self.changes("--from", file)["revisions"] == {"first": revision, "last": revision}
                              for file in self.place.rglob("*.snapshot")))

        self.store.stop()
        self.store.flags.append("--backup-interval=1s")
        self.launch([self.store])
        self.widget("gone", 1)
        before = self.widget("bolt", 1)
        self.store.ctl("compact", before)
        await_snapshot()

        self.store.ctl("del", "/registry/example.com/widgets/depot/gone")
        self.widget("bolt", 2)
        self.store.ctl("compact", self.widget("bolt", 3))
        await_snapshot()
        commands = ["deleted", "changes", "resource history widget bolt -n depot"]
        for command in commands:
            self.assertNotIn("gap", self.ctl(f"{command} --from backups"))

        # Only the snapshots at the two compactions are copied, so all that lies between them is a gap.
        for file in self.place.rglob("*.snapshot"):
            revisions = self.changes("--from", file)["revisions"]
            if revisions["first"] == revisions["last"]:
                copy = self.folder / "thinned" / file.relative_to(self.place)
                copy.parent.mkdir(parents=True, exist_ok=True)
                copy.hardlink_to(file)
        for command in commands:
            self.assertIn(f"a gap at the revisions {before + 1} to {before + 3}", self.ctl(f"{command} --from thinned"))

        changes = self.changes("--from", self.folder / "thinned")["changes"][:2]
        self.assertEqual([(change["name"], change["action"]) for change in changes],
                         [("bolt", "modified"), ("gone", "deleted")])
        for change in changes:
            self.shell(self.store, change["command"] + " --yes")
        self.assertEqual(self.ctl("resource get widgets -A -o yaml").count("size: 1"), 2)

    def test_another_prefix_is_named(self) -> None:
        self.assertNotIn("--storage-prefix", self.ctl("deleted"))
        self.store.put("/k0s/namespaces/kube-system", stored("v1", "Namespace", {1: {1: "kube-system"}}))
        self.ctl("snapshot save saved.db")

        for source in ["", "--from saved.db"]:
            for command in ["deleted", "changes", "resource history cm a", "resource get cm a", "resource export files",
                            "undelete cm a"]:
                self.assertIn("--storage-prefix /k0s/", self.ctl(f"{command} {source}", status=1))
        self.assertIn("namespace kube-system created", self.ctl("changes --storage-prefix /k0s/"))

    def test_an_emptied_prefix_is_no_mistake(self) -> None:
        self.store.put("/k0s/namespaces/kube-system", stored("v1", "Namespace", {1: {1: "kube-system"}}))
        self.assertIn("No object was deleted", self.ctl("deleted --storage-prefix /registry"))
        self.assertIn("Exported 0 objects", self.ctl("resource export files --storage-prefix /manifests"))

        self.store.put(WEB, deployment("web", 1))
        self.store.ctl("del", WEB)
        self.assertIn("deployment shop/web", self.ctl("deleted"))

    def test_every_command_notices_another_clusters_backups(self) -> None:
        other = Plane()
        other.setUp()
        self.addCleanup(other.doCleanups)
        [foreign] = other.start(1)
        for store in [self.store, foreign]:
            store.put("/registry/namespaces/kube-system", stored("v1", "Namespace", {1: {5: store.url}}))
            store.ctl("compact", store.put(WEB, deployment("web", 1)))
        self.await_backup(self.store, self.place)

        for command, status in [("changes --backups", 1), ("deleted --backups", 1), ("deleted --from", 0),
                                ("resource history deployment web -n shop --backups", 0)]:
            line = f"martletctl {command} {self.place}"
            self.assertIn("not match this store", self.shell(foreign, line, status))
            self.assertNotIn("not match this store", self.shell(self.store, line))

    def test_the_history_of_a_loop_needs_less_memory_than_its_versions(self) -> None:
        for number in range(240):
            revision = self.store.put(WEB, stored("apps/v1", "Deployment", {1: {7: number}, 99: "x" * 500_000}))

        said = self.shell(self.store, f"{WITH_PEAK_KIB} martletctl resource history deploy/web -n shop --brief")
        listed = re.findall(r"Revision (\d+)", said)
        self.assertEqual(list(map(int, listed)), list(range(revision - 239, revision + 1)))
        self.assertLess(int(said.split()[-1]), 128 << 10)

    def test_an_export_reports_what_it_lacks(self) -> None:
        def put(name: str, fields: dict[int, object], metadata: dict[int, object]) -> None:
            value = stored("v1", "ConfigMap", {1: {1: name, 3: "shop", **metadata}, **fields})
            self.store.put(f"/registry/configmaps/shop/{name}", value)

        controller: dict[int, object] = {13: {1: "Widget", 6: 1}}
        put("derived", {}, controller)
        put("applied", {99: ""}, {**controller, 12: {1: "kubectl.kubernetes.io/last-applied-configuration", 2: "{}"}})
        said = self.ctl("resource export first")
        self.assertIn("(#99), which were empty", said)
        self.assertIn("by itself: 1 configmaps", said)
        self.assertNotIn("owner", (self.folder / "first/shop/configmaps/applied.yaml").read_text())
        self.assertIn("Exported 2 objects", self.ctl("resource export second --include-generated"))

        put("newer", {99: "swordfish"}, {})
        for command, status in [("resource export third", 1), ("resource get cm newer -n shop -o yaml", 0),
                                ("describe cm newer -n shop", 0), ("changes cm newer --diff", 0)]:
            said = self.ctl(command, status)
            self.assertIn("(#99)", said)
            self.assertNotIn("swordfish", said)
