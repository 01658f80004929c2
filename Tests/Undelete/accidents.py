"""Accidents under a real control plane. Each makes its objects at first, and `check` deletes and undeletes them.

The remedies are run as `martletctl` prints them.
"""
import json
import re
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any

from members import Member
from plane import DEFINITIONS, Object, Plane
from provisioner import VOLUMES, Provisioner
from waiting import eventually, until

ADDRESSES = "/apis/networking.k8s.io/v1/ipaddresses"


def pods(name: str, replicas: int) -> Object:
    return {"replicas": replicas, "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}}


class Accident:
    def __init__(self, plane: Plane, store: Member, namespace: str) -> None:
        self.plane, self.store, self.namespace = plane, store, namespace
        self.core = f"/api/v1/namespaces/{namespace}"
        self.apps = f"/apis/apps/v1/namespaces/{namespace}"
        plane.create("/api/v1/namespaces", namespace)
        eventually(plane.call, "GET", f"{self.core}/configmaps/kube-root-ca.crt")
        eventually(plane.call, "GET", f"{self.core}/serviceaccounts/default")

    def run(self, line: str, status: int = 0) -> str:
        return self.plane.shell(self.store, line, status)

    def state(self, paths: list[str]) -> dict[str, Any]:
        """The UIDs of the objects and of their owners."""
        return {f"{path} {metadata.get('namespace')} {metadata['name']}":
                [metadata["uid"], metadata.get("ownerReferences")]
                for path in paths for metadata in (item["metadata"] for item in self.plane.items(path))}

    def command_for(self, summary: str, source: list[str]) -> str:
        """The command in the newest line of `deleted` with this summary."""
        lines = self.run(shlex.join(["martletctl", "deleted", *source])).splitlines()
        line = next(line for line in lines if f"  {summary}" in line)
        return line[line.index("martletctl undelete --deletion"):]


class Tree(Accident):
    """An object owns workloads and Services, as an operator's does, and these have dependents of their own."""

    def __init__(self, plane: Plane, store: Member) -> None:
        super().__init__(plane, store, "tree")
        top = plane.create(f"{self.core}/configmaps", "top")
        for name in "abc":
            plane.create(f"{self.apps}/deployments", name, top, spec=pods(name, 1))
            plane.create(f"{self.apps}/statefulsets", name, top, spec=pods(f"set-{name}", 0))
            plane.create(f"{self.core}/services", name, top, spec={"selector": {"app": name}, "ports": [{"port": 80}]})

    def check(self) -> None:
        lowest = [f"{self.apps}/replicasets", f"{self.apps}/controllerrevisions"]
        paths = [*lowest, f"{self.apps}/deployments", f"{self.apps}/statefulsets", f"{self.core}/services",
                 f"{self.core}/configmaps", ADDRESSES]
        until(lambda: len(self.state(lowest)) == 6)
        before = self.state(paths)
        self.plane.call("DELETE", f"{self.core}/configmaps/top")
        slices = f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices"
        until(lambda: not self.state([*lowest, slices, f"{self.core}/services", f"{self.core}/pods"]))
        text = self.run(self.command_for("configmap tree/top", []) + " --yes")
        self.plane.assertIn("systemctl restart k3s", text)
        until(lambda: len(self.plane.items(f"{self.core}/pods")) == 3)
        self.plane.assertEqual(self.state(paths), before)


class Install(Accident):
    """`kubectl delete -f` of an operator's manifests: its namespace, its definition, and cluster-wide objects."""

    def __init__(self, plane: Plane, store: Member) -> None:
        super().__init__(plane, store, "operator")
        self.manifests = plane.folder / "install.json"
        self.gadgets = "/apis/example.org/v1/namespaces/operator/gadgets"
        self.manifests.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "operator"}},
            {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
             "metadata": {"name": "gadgets.example.org"}, "spec": {
                 "group": "example.org", "scope": "Namespaced", "names": {"plural": "gadgets", "kind": "Gadget"},
                 "versions": [{"name": "v1", "served": True, "storage": True,
                               "schema": {"openAPIV3Schema": {"type": "object"}}}]}},
            {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "operator"}},
            {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "operator", "namespace": "default"}}]}))
        self.run(f"kubectl apply -f {self.manifests}")
        eventually(plane.call, "GET", self.gadgets)
        gadget = plane.create(self.gadgets, "a", apiVersion="example.org/v1", kind="Gadget")
        plane.create(f"{self.core}/configmaps", "a", gadget)
        plane.create(f"{self.apps}/deployments", "a", gadget, spec=pods("a", 0))

    def check(self) -> None:
        paths = ["/api/v1/namespaces", DEFINITIONS, self.gadgets, f"{self.core}/configmaps", f"{self.apps}/deployments",
                 f"{self.apps}/replicasets", "/api/v1/serviceaccounts",
                 "/apis/rbac.authorization.k8s.io/v1/clusterroles"]
        until(lambda: self.plane.items(f"{self.apps}/replicasets"))
        before = self.state(paths)
        self.run(f"kubectl delete -f {self.manifests}")
        self.run(self.command_for("namespace operator, definition gadgets.example.org", []) + " --yes --settle=2s")
        self.plane.assertEqual(eventually(self.state, paths), before)


class Operator(Accident):
    """An operator goes together with an object whose finalizer waits for it."""

    def __init__(self, plane: Plane, store: Member) -> None:
        super().__init__(plane, store, "waiting")
        finalizers = ["kubernetes.io/kept", "example.com/erase"]
        plane.call("POST", f"{self.core}/configmaps", {"metadata": {"name": "db", "finalizers": finalizers}})
        plane.create(f"{self.apps}/deployments", "operator", spec=pods("operator", 0))

    def check(self) -> None:
        paths = [f"{self.core}/configmaps", f"{self.apps}/deployments"]
        before = self.state(paths)
        self.run("kubectl delete -n waiting --wait=false configmap/db deployment/operator")
        undelete = self.command_for("deployment waiting/operator", []) + " --yes --settle=1s"
        [command] = re.findall(r"kubectl patch .*", self.run(undelete, status=1))
        self.run(command)
        waiting = self.plane.call("GET", f"{self.core}/configmaps/db")
        self.plane.assertEqual(waiting["metadata"].pop("finalizers"), ["kubernetes.io/kept"])
        self.plane.call("PUT", f"{self.core}/configmaps/db", waiting)
        self.run(undelete)
        self.plane.assertEqual(self.state(paths), before)


class Release(Accident):
    """A Helm release with cluster-wide objects and a hook. Its record is encrypted if the driver is `secret`."""

    def __init__(self, plane: Plane, store: Member, name: str, driver: str) -> None:
        super().__init__(plane, store, name)
        self.helm = f"HELM_DRIVER={driver} helm --namespace {name}"
        self.chart = plane.folder / f"chart-{name}"
        self.write_chart(name)
        plane.create(f"{self.core}/configmaps", "unwanted")
        self.run(f"{self.helm} install {name} {self.chart}")
        self.run(f"{self.helm} upgrade {name} {self.chart}")

    def write_chart(self, name: str) -> None:
        rbac = "rbac.authorization.k8s.io"
        hook = {"helm.sh/hook": "pre-delete", "helm.sh/hook-delete-policy": "hook-succeeded"}
        objects: list[Object] = [
            {"kind": "ServiceAccount"},
            {"kind": "Secret", "stringData": {"password": "swordfish"}},
            {"kind": "Service", "spec": {"selector": {"app": name}, "ports": [{"port": 80}]}},
            {"kind": "ConfigMap", "metadata": {"name": "farewell", "annotations": hook}},
            {"apiVersion": "apps/v1", "kind": "Deployment", "spec": pods(name, 1)},
            {"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "spec": {"controller": "example.com/a"}},
            {"apiVersion": f"{rbac}/v1", "kind": "ClusterRole", "rules": []},
            {"apiVersion": f"{rbac}/v1", "kind": "ClusterRoleBinding",
             "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": name},
             "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": name}]}]
        (self.chart / "templates").mkdir(parents=True)
        (self.chart / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": name, "version": "1.0.0"}))
        for fields in objects:
            text = json.dumps({"apiVersion": "v1", "metadata": {"name": name}, **fields}, indent=1)
            (self.chart / "templates" / f"{fields['kind']}.yaml").write_text(text)

    def check(self, source: list[str], await_source: Callable[[], object]) -> None:
        name = self.namespace
        paths = [*(f"{self.core}/{kind}" for kind in ["serviceaccounts", "secrets", "services", "configmaps"]),
                 f"{self.apps}/deployments", f"{self.apps}/replicasets", ADDRESSES,
                 "/apis/networking.k8s.io/v1/ingressclasses", "/apis/rbac.authorization.k8s.io/v1/clusterroles",
                 "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"]
        until(lambda: self.plane.items(f"{self.core}/pods"))
        self.plane.call("DELETE", f"{self.core}/configmaps/unwanted")
        before = self.state(paths)
        self.run(f"{self.helm} uninstall {name}")
        until(lambda: not self.state([f"{self.apps}/replicasets", f"{self.core}/pods"]))
        await_source()
        text = self.run(self.command_for(f"Helm release {name}/{name}, 3 cluster-wide objects", source)
                        + " --yes --settle=2s")
        self.plane.assertRegex(text, rf"Deleted at about the same time(.*\n)+.*configmap {name}/unwanted")
        self.plane.assertEqual(self.state(paths), before)
        self.plane.assertIn("STATUS: deployed", self.run(f"{self.helm} status {name}"))
        self.run(f"{self.helm} upgrade {name} {self.chart}")


class Volumes(Accident):
    def __init__(self, plane: Plane, store: Member) -> None:
        super().__init__(plane, store, "media")
        self.provisioner = Provisioner(plane)
        self.claims = f"{self.core}/persistentvolumeclaims"

    def claim(self, name: str) -> Path:
        """Makes a claim, and returns a file on its volume."""
        self.plane.create(self.claims, name, spec={
            "accessModes": ["ReadWriteOnce"], "storageClassName": "folders",
            "resources": {"requests": {"storage": "1Gi"}}})
        file = self.provisioner.folder / self.bound_volume(name) / "data"
        file.write_text(name)
        return file

    def bound_volume(self, name: str) -> str:
        until(lambda: self.plane.call("GET", f"{self.claims}/{name}")["status"]["phase"] == "Bound")
        volume = str(self.plane.call("GET", f"{self.claims}/{name}")["spec"]["volumeName"])
        self.await_phase(volume, "Bound")
        return volume

    def await_phase(self, volume: str, phase: str) -> None:
        until(lambda: self.plane.call("GET", f"{VOLUMES}/{volume}")["status"]["phase"] == phase)

    def await_end(self, path: str) -> None:
        until(lambda: not self.plane.has(self.store, f"/registry/{path}"))

    def check(self) -> None:
        saved, held, orphaned = self.claim("saved"), self.claim("held"), self.claim("orphaned")
        before = self.state([self.claims, VOLUMES])
        self.check_deletion_called_off(saved)
        self.check_claim_in_use(held)
        self.check_volume_before_claim(orphaned)
        self.check_replaced_claim(held)
        # The provisioner has had its chance: it has erased a volume that was released later.
        erased = self.claim("erased")
        self.plane.call("DELETE", f"{self.claims}/erased")
        self.await_end(f"persistentvolumes/{erased.parent.name}")
        self.plane.assertFalse(erased.exists())
        self.plane.assertEqual([held.read_text(), orphaned.read_text()], ["held", "orphaned"])
        self.plane.assertEqual(saved.read_text(), "saved")
        self.plane.assertLessEqual(before.items(), self.state([self.claims, VOLUMES]).items())
        self.provisioner.stop()

    def start_pod(self, claim: str) -> Object:
        return self.plane.create(f"{self.core}/pods", "user", spec={
            "nodeName": "node", "containers": [{"name": "a", "image": "a"}],
            "volumes": [{"name": "a", "persistentVolumeClaim": {"claimName": claim}}]})

    def check_deletion_called_off(self, file: Path) -> None:
        """`check` later finds the claim, the volume and the data, which have outlived the pod."""
        pod = self.start_pod("saved")
        self.plane.call("DELETE", f"{VOLUMES}/{file.parent.name}")
        self.plane.call("DELETE", f"{self.claims}/saved")

        self.run("martletctl undelete pvc saved -n media --yes --settle=1s")

        self.plane.assertEqual(self.plane.call("GET", f"{self.core}/pods/user"), pod)
        self.plane.assertNotIn("Terminating", self.run("kubectl get pv,pvc -n media"))
        self.plane.call("DELETE", f"{self.core}/pods/user?gracePeriodSeconds=0")

    def check_claim_in_use(self, file: Path) -> None:
        """The user follows the plan's warning, and the pod ends before the plan is run."""
        self.start_pod("held")
        self.plane.call("DELETE", f"{self.claims}/held")
        undelete = "martletctl undelete pvc held -n media --yes --settle=1s"
        [command] = re.findall(r"kubectl patch .*", self.run("martletctl undelete pvc held -n media"))
        self.run(command)
        self.plane.call("DELETE", f"{self.core}/pods/user?gracePeriodSeconds=0")
        self.await_phase(file.parent.name, "Released")
        self.run(undelete)
        self.plane.assertEqual(self.bound_volume("held"), file.parent.name)

    def check_volume_before_claim(self, file: Path) -> None:
        volume = file.parent.name
        self.plane.call("DELETE", f"{VOLUMES}/{volume}")
        self.plane.call("DELETE", f"{self.claims}/orphaned")
        self.await_end(f"persistentvolumes/{volume}")
        self.run(f"martletctl undelete pv {volume} --yes --settle=1s")
        self.plane.assertEqual(self.bound_volume("orphaned"), volume)
        # The state before the deletion of the claim has the volume only as terminating.
        self.plane.call("DELETE", f"{VOLUMES}/{volume}")
        self.plane.call("DELETE", f"{self.claims}/orphaned")
        self.await_end(f"persistentvolumes/{volume}")
        self.run("martletctl undelete persistentvolumeclaim/orphaned -n media --yes --settle=1s")
        self.plane.assertEqual(self.bound_volume("orphaned"), volume)
        spec = self.plane.call("GET", f"{VOLUMES}/{volume}")["spec"]
        self.plane.assertEqual(spec["persistentVolumeReclaimPolicy"], "Retain")

    def check_replaced_claim(self, file: Path) -> None:
        self.plane.call("DELETE", f"{self.claims}/held")
        self.await_end("persistentvolumeclaims/media/held")
        successor = self.claim("held")
        undelete = "martletctl undelete pvc held -n media --yes --settle=1s"
        text = self.run(undelete, status=1)
        for command in re.findall(r"`(kubectl .*?)`", text):
            self.run(command)
        self.run(f"{undelete} {re.findall(r'--to-revision [0-9]+', text)[0]}")
        self.plane.assertEqual(self.bound_volume("held"), file.parent.name)
        self.await_phase(successor.parent.name, "Released")
        self.plane.assertTrue(successor.exists())
