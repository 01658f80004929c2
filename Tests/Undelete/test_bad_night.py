"""A night of accidents under a real control plane, undone with only the commands that `changes` prints.

If K3S names a k3s binary, that is the control plane. It needs root, and a network namespace with a default route.
k3s 1.22 leaves some writes without a manager, so the apply has two entries there, and the check for one fails.
"""
import json
import os
import re
import time
from pathlib import Path
from typing import Any

from accidents import pods
from plane import Object, Plane
from server_process import ServerProcess
from waiting import eventually, until

CONTROLLERS = "--controllers=deployment,replicaset,endpoint,endpointslice,serviceaccount,garbagecollector"
SCREEN_LINES = 24


def application(name: str, version: str) -> list[Object]:
    """Five objects, each of which depends on the version."""
    workload = pods(name, 1)
    workload["template"]["spec"]["containers"][0]["image"] = f"shop:{version}"
    objects: list[Object] = [
        {"apiVersion": "v1", "kind": "ConfigMap", "data": {"version": version}},
        {"apiVersion": "v1", "kind": "Secret", "stringData": {"password": version}},
        {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role",
         "rules": [{"apiGroups": [""], "resources": ["pods"], "resourceNames": [version], "verbs": ["get"]}]},
        {"apiVersion": "v1", "kind": "Service",
         "spec": {"selector": {"app": name}, "ports": [{"port": 80, "targetPort": version}]}},
        {"apiVersion": "apps/v1", "kind": "Deployment", "spec": workload}]
    return [{**item, "metadata": {"name": name}} for item in objects]


class BadNight(Plane):
    maxDiff = None

    def test_the_printed_commands_undo_every_accident(self) -> None:
        self.place, key = self.folder / "backups", self.folder / "key"
        self.store = self.start_with_encrypted_backups(self.place, key)
        self.start_control_plane()
        self.install()
        before = self.contents()

        self.age()
        start = int(time.time()) + 1
        until(lambda: time.time() >= start)
        self.have_accidents()
        self.assertEqual([name for name, content in self.contents().items() if content == before.get(name)], [])

        since = time.strftime("%FT%TZ", time.gmtime(start))
        listing = f"martletctl changes --since {since} --backups {self.place} --identity {key}"
        text = self.sh(listing)
        self.assertLessEqual(len(text.splitlines()), SCREEN_LINES)
        for entry in ["configmap shop/settings modified 5 times", "Helm release shop/proxy, ",
                      "Helm release shop/cache upgraded to revision 3", "helm rollback cache 1 -n shop",
                      "a rollback deletes persistentvolumeclaim shop/extra,", "25 objects modified by kubectl"]:
            self.assertIn(entry, text)

        for command in re.findall(r"(?:martletctl|helm rollback) .*", text):
            self.sh(re.sub(r"^martletctl .*", r"\g<0> --yes --settle=0s", command))
        eventually(lambda: self.assertEqual(self.contents(), before))
        self.assertIn("STATUS: deployed", self.sh("helm status proxy -n shop"))
        self.assertIn("deletionTimestamp", self.sh("martletctl resource history pvc extra -n shop"))
        self.assertIn("Helm release shop/cache rolled back as revision 5", self.sh(listing))

    def sh(self, line: str) -> str:
        return self.shell(self.store, line)

    def start_control_plane(self) -> None:
        if "K3S" not in os.environ:
            self.start_api_server(self.store)
            self.start_controllers(CONTROLLERS)
            return

        self.enterContext(ServerProcess([
            Path(os.environ["K3S"]), "server", "--disable-agent", f"--datastore-endpoint={self.store.url}",
            f"--data-dir={self.folder}/k3s", f"--write-kubeconfig={self.folder}/kubeconfig",
            "--disable=traefik,metrics-server"], self.folder / "k3s.log"))
        until((self.folder / "kubeconfig").exists)
        eventually(self.sh, "kubectl get serviceaccount default")

    def install(self) -> None:
        self.chart = self.folder / "chart"
        (self.chart / "templates").mkdir(parents=True)
        (self.chart / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
        for item in application("{{ .Release.Name }}", "{{ .Values.version }}"):
            (self.chart / f"templates/{item['kind']}.yaml").write_text(json.dumps(item))

        self.sh("kubectl create namespace shop")
        self.apply("right")
        self.sh("kubectl -n shop create configmap settings --from-literal=size=0")
        for release in ["cache", "proxy"]:
            self.sh(f"helm install -n shop {release} {self.chart} --set version=first")

    def have_accidents(self) -> None:
        self.apply("wrong")
        self.age()

        self.sh(f"helm upgrade -n shop cache {self.chart} --set version=second")
        (self.chart / "templates/Role.yaml").unlink()
        (self.chart / "templates/claim.yaml").write_text(json.dumps({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "extra"},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}))
        self.sh(f"helm upgrade -n shop cache {self.chart} --set version=third")
        self.sh("helm uninstall -n shop proxy")
        self.age()

        for size in "12345":
            self.sh(f"kubectl -n shop patch configmap settings -p '{json.dumps({'data': {'size': size}})}'")
        self.age()

    def apply(self, version: str) -> None:
        items = [item for number in range(5) for item in application(f"web-{number}", version)]
        (self.folder / "all.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        self.sh(f"kubectl apply -n shop --validate=false -f {self.folder}/all.json")

    def age(self) -> None:
        """Leaves what has happened so far only in the backups."""
        revision = self.revision(self.store)
        self.await_backup(self.store, self.place)
        self.store.ctl("compact", revision)

    def contents(self) -> dict[str, Any]:
        self.sh(f"kubectl get -n shop configmaps,secrets,roles,services,deployments -o json >{self.folder}/now.json")
        return {f"{item['kind']} {item['metadata']['name']}": [item.get(part) for part in ["spec", "data", "rules"]]
                for item in json.loads((self.folder / "now.json").read_text())["items"]
                if item["metadata"]["name"].startswith(("web-", "cache", "proxy", "settings"))}
