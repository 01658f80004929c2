"""The entries of `changes`. The field managers supply the times, so the speed of the machine does not matter."""
import json
import time
from typing import Any

from plane import Object, Plane

OF_RELEASE = {"meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop"}
RECORD = "secrets/shop/sh.helm.release.v1.web.v"


class ChangeGroups(Plane):
    def setUp(self) -> None:
        super().setUp()
        [self.store] = self.start(1)
        self.seconds = 1_800_000_000

    def put(self, path: str, manager: str = "", spec: Object | None = None, **metadata: Any) -> int:
        """Writes an object one second after the last."""
        self.seconds += 1
        if manager:
            stamp = time.strftime("%FT%TZ", time.gmtime(self.seconds))
            metadata["managedFields"] = [{"manager": manager, "time": stamp}]
        value = {"apiVersion": "v1", "kind": "Thing", "metadata": {"uid": path, **metadata},
                 "spec": spec or {"value": self.seconds}}
        return int(self.store.put(f"/registry/{path}", json.dumps(value)))

    def put_encrypted(self, path: str) -> None:
        self.store.put(f"/registry/{path}", f"k8s:enc:aescbc:v1:key:{self.revision(self.store)}")

    def record(self, version: int, status: str) -> None:
        self.put(f"{RECORD}{version}", labels={"owner": "helm", "status": status})

    def compact(self) -> None:
        self.store.ctl("compact", self.revision(self.store))

    def begin_with(self, *paths: str) -> None:
        for path in paths:
            self.put(path, "earlier")
        self.compact()

    def report(self, *flags: object) -> Any:
        return json.loads(self.store.ctl("changes", "-o", "json", *flags).stdout)

    def groups(self, *flags: object) -> Any:
        return self.report(*flags)["groups"]

    def values(self, *paths: str) -> list[str]:
        return [self.store.ctl("get", f"/registry/{path}", "--print-value-only").stdout for path in paths]

    def test_a_pause_or_a_second_write_ends_a_group(self) -> None:
        self.begin_with(*(f"configmaps/shop/{name}" for name in "abcde"))
        first = self.put("configmaps/shop/a", "kubectl")
        self.put("configmaps/shop/e", "k9s")
        self.put("configmaps/depot/new", "kubectl")
        last = self.put("configmaps/shop/b", "kubectl")
        for names in ["ab", "cd"]:
            for name in names:
                self.put(f"configmaps/shop/{name}", "kubectl")
                self.seconds += 20
            self.seconds += 10

        report = self.report("-A")
        command = f"martletctl revert --revisions {first}-{last} --manager kubectl"
        self.assertEqual([change["group"] for change in report["changes"]], [1, 1, 2, 2, 4, 4, 3, 4])
        self.assertIn("2 objects modified and 1 created by kubectl", report["groups"][3]["summary"])
        self.assertEqual(report["groups"][3]["command"], command)
        self.assertEqual(self.groups("-n", "shop")[3]["command"], command + " -n shop")
        self.assertEqual({group["kind"] for group in self.groups("configmaps")}, {"object"})

    def test_a_group_continues_from_one_source_into_the_next(self) -> None:
        self.begin_with("configmaps/shop/a", "configmaps/shop/b")
        first = self.put("configmaps/shop/a", "kubectl")
        self.store.ctl("snapshot", "save", self.folder / "saved")
        self.compact()
        last = self.put("configmaps/shop/b", "kubectl")

        [group] = self.groups("--backups", self.folder / "saved")
        self.assertEqual(group["revisions"], {"first": first, "last": last})
        refusal = self.shell(self.store, f"martletctl revert --revisions {first}-{last} --manager kubectl", status=1)
        self.assertIn("lacks some of the revisions", refusal)

    def test_an_encrypted_object_joins_the_group_around_it_in_its_namespace(self) -> None:
        own, other = secrets = ["secrets/shop/password", "secrets/depot/certificate"]
        for path in secrets:
            self.put_encrypted(path)
        self.begin_with("configmaps/shop/a", "configmaps/shop/b")
        expected = self.values(own)

        self.put("configmaps/shop/a", "kubectl")
        for path in secrets:
            self.put_encrypted(path)
        self.put("configmaps/shop/b", "kubectl")
        expected += self.values(other)

        groups = self.groups()
        self.assertEqual([group["objects"] for group in groups], [1, 3])
        self.shell(self.store, groups[1]["command"] + " --yes --settle=0s")
        self.assertEqual(self.values(*secrets), expected)

    def test_repeated_edits_reach_the_version_before_the_first(self) -> None:
        created = self.put("services/specs/shop/web", "kubectl")
        for number, manager in enumerate(["kubectl"] * 6 + ["k9s"]):
            last = self.put("services/specs/shop/web", manager, labels=dict.fromkeys("abcde", str(number)))

        [group] = self.groups()
        self.assertIn("modified 7 times by k9s, kubectl: spec.value, metadata.labels.a", group["summary"])
        self.assertEqual(group["command"], f"martletctl revert service web -n shop --to-revision {last - 1}")
        self.assertEqual(group["commandForAll"], f"martletctl revert service web -n shop --to-revision {created}")

    def test_a_rollback_skips_a_failed_upgrade_and_names_what_it_deletes(self) -> None:
        for path in ["configmaps/shop/a", "configmaps/shop/dropped", "persistentvolumeclaims/shop/old"]:
            self.put(path, "helm", annotations=OF_RELEASE)
        self.record(1, "deployed")
        self.record(2, "pending-upgrade")
        self.put("persistentvolumeclaims/shop/added", "helm", annotations=OF_RELEASE)
        self.record(2, "failed")
        self.begin_with("namespaces/adopted")

        self.record(3, "pending-upgrade")
        self.put("namespaces/adopted", "helm", annotations=OF_RELEASE)
        self.put("namespaces/kept", "helm", annotations={**OF_RELEASE, "helm.sh/resource-policy": "keep"})
        self.seconds += 100
        self.put("configmaps/shop/a", "helm", annotations=OF_RELEASE)
        self.store.ctl("del", "/registry/configmaps/shop/dropped")
        self.record(1, "superseded")
        self.record(3, "deployed")

        [group] = self.groups()
        self.assertEqual(group["summary"], "Helm release shop/web upgraded to revision 3: 4 objects")
        self.assertEqual(group["command"], "helm rollback web 1 -n shop")
        self.assertIn("deletes namespace adopted, persistentvolumeclaim shop/added, with", group["notes"][0])

        self.store.ctl("del", f"/registry/{RECORD}1")
        [group] = self.groups()
        self.assertNotIn("command", group)
        self.assertIn("no longer has revision 1", group["notes"][0])

    def test_a_claim_that_an_upgrade_deleted_is_left_to_undelete(self) -> None:
        self.put("persistentvolumeclaims/shop/data", "helm", annotations=OF_RELEASE)
        self.record(1, "deployed")
        self.compact()
        self.record(2, "pending-upgrade")
        self.store.ctl("del", "/registry/persistentvolumeclaims/shop/data")

        [group] = self.groups()
        self.assertEqual(group["command"], f"martletctl undelete --deletion {self.revision(self.store)}")

    def test_encrypted_records_lead_to_helms_history(self) -> None:
        self.put_encrypted(f"{RECORD}1")
        self.begin_with("configmaps/shop/a")
        self.put_encrypted(f"{RECORD}2")
        self.put_encrypted("secrets/shop/of-the-chart")
        self.put("configmaps/shop/a", "helm", annotations=OF_RELEASE)
        self.put_encrypted(f"{RECORD}2")
        self.put_encrypted("secrets/shop/later")

        groups = self.groups()
        self.assertEqual([group["objects"] for group in groups], [1, 2])
        self.assertEqual(groups[1]["command"], "helm history web -n shop")

    def test_a_name_that_is_a_flag_gets_no_helm_command(self) -> None:
        self.begin_with("configmaps/shop/a")
        self.put("configmaps/shop/a", "helm", annotations={**OF_RELEASE, "meta.helm.sh/release-name": "--debug"})

        self.assertNotIn("command", self.groups()[0])

    def test_a_tool_that_would_apply_it_again_gets_no_revert(self) -> None:
        def flux(group: str) -> Object:
            return {"labels": {f"{group}.toolkit.fluxcd.io/name": "web", f"{group}.toolkit.fluxcd.io/namespace": "git"}}

        tools = [
            ("argocd-controller", {"annotations": {"argocd.argoproj.io/tracking-id": "web:/ConfigMap:shop/a"}},
             "Argo CD", "application web"),
            ("kustomize-controller", flux("kustomize"), "Flux", "Kustomization git/web"),
            ("helm-controller", {"annotations": OF_RELEASE, **flux("helm")}, "Flux", "HelmRelease git/web"),
            ("deploy@pi1", {"annotations": {"objectset.rio.cattle.io/owner-name": "web"}}, "k3s", "/manifests/web.yml"),
            ("helm", {"annotations": OF_RELEASE}, "k3s", "HelmChart kube-system/web")]
        self.put("k3s.cattle.io/addons/kube-system/web", spec={"source": "/manifests/web.yml"})
        self.put("helm.cattle.io/helmcharts/kube-system/web", spec={"targetNamespace": "shop"})
        self.begin_with("configmaps/shop/a", "configmaps/shop/b")

        for manager, metadata, tool, application in tools:
            self.put("configmaps/shop/a", manager, **metadata)
            self.put("configmaps/shop/b", manager, **metadata)
            self.put("configmaps/shop/a", "kubectl-edit", **metadata)
            self.put("secrets/kube-system/k3s-serving", "k3s-supervisor@pi1")

            by_hand, by_tool = self.groups()[:2]
            self.assertIn("martletctl revert configmap a", by_hand["command"])
            self.assertIn(f"{tool} applied 2 objects from {application}:", by_tool["summary"])
            self.assertNotIn("command", by_tool)

    def test_only_a_users_endpoints_are_missed(self) -> None:
        for name, manager in [("nas", "kubectl-create"), ("web", "kube-controller-manager")]:
            self.put(f"services/endpoints/shop/{name}", manager)
        self.compact()
        self.store.ctl("del", "--prefix", "/registry/services/endpoints/")

        [deletion] = json.loads(self.store.ctl("deleted", "-w", "json").stdout)["deletions"]
        self.assertEqual(deletion["missing"], ["/registry/services/endpoints/shop/nas"])
        self.assertEqual([change["name"] for change in self.report()["changes"]], ["nas"])
        self.assertEqual(self.groups()[0]["command"], deletion["command"])

    def test_people_get_their_local_time_and_scripts_utc(self) -> None:
        self.begin_with("configmaps/shop/a")
        for manager in ["first", "second"]:
            self.put("configmaps/shop/a", manager)

        command = "TZ=JST-9 martletctl changes --until '2027-01-15 17:00:02'"
        self.assertIn("2027-01-15 17:00:02 JST  configmap shop/a modified by first", self.shell(self.store, command))
        self.assertIn('"time":"2027-01-15T08:00:02Z"', self.shell(self.store, command + " -ojson"))
        for flags in ["--since 1h --until 2h", "--until soon", "-A -n shop", "-o yaml"]:
            self.shell(self.store, f"martletctl changes {flags}", status=128)

    def test_the_paths_below_a_huge_key_are_counted(self) -> None:
        for value in [0, 1]:
            self.put("example.com/widgets/shop/a", spec={"k" * 100_000: dict.fromkeys(map(str, range(20_000)), value)})

        change = self.report()["changes"][0]
        self.assertEqual(len(change["fields"]) + change["moreFields"], 20_000)
        self.assertLess(len(json.dumps(change)), 10_000)
