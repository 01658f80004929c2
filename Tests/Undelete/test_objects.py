"""Reading, comparing and exporting the objects of a real API server, while its controllers run."""
import json
import subprocess
import time
from pathlib import Path

from members import encoded
from plane import Object, Plane
from waiting import eventually, until

SHOP = "/api/v1/namespaces/shop"
APPS = "/apis/apps/v1/namespaces/shop"
CONTROLLERS = ("--controllers=deployment,replicaset,statefulset,daemonset,job,endpoint,endpointslice,serviceaccount,"
               "garbagecollector,persistentvolume-binder,root-ca-cert-publisher,disruption")
# The API server has these resources, but stores no protobuf for them.
NOT_PROTOBUF = {"customresourcedefinitions.apiextensions.k8s.io", "apiservices.apiregistration.k8s.io",
                "widgets.example.com"}


class Objects(Plane):
    maxDiff = None

    def test_changes_are_listed_and_a_namespace_moves(self) -> None:
        self.place, key = self.folder / "backups", self.folder / "key"
        self.store = self.start_with_encrypted_backups(self.place, key)
        self.source = f"{self.place} --identity {key}"
        # Some kinds are stored in a beta version, which the comparison needs. The other control plane lacks it.
        self.start_api_server(self.store, "--runtime-config=storage.k8s.io/v1beta1,resource.k8s.io/v1beta2")
        self.start_controllers(CONTROLLERS)

        self.fill()
        for resource in set(self.sh("kubectl api-resources --verbs=create,watch -o name").split()) - NOT_PROTOBUF:
            eventually(self.check_decoding, resource)
        self.check_changes()
        self.check_export()

    def sh(self, line: str) -> str:
        return self.shell(self.store, line)

    def fill(self) -> None:
        self.sh("kubectl create namespace shop")
        eventually(self.call, "GET", f"{SHOP}/serviceaccounts/default")
        self.sh(f"kubectl create -n shop --validate=false -f {Path(__file__).with_name('kinds.yaml')}")
        self.create(f"{SHOP}/configmaps", "owned", self.call("GET", f"{APPS}/deployments/web"), data={"a": "b"})

        request = subprocess.check_output(
            ["openssl", "req", "-new", "-key", self.folder / "accounts.key", "-subj", "/CN=someone"])
        self.create("/apis/certificates.k8s.io/v1/certificatesigningrequests", "someone",
                    spec={"request": encoded(request), "signerName": "example.com/a", "usages": ["client auth"]})

        self.chart = self.folder / "chart"
        (self.chart / "templates").mkdir(parents=True)
        (self.chart / "Chart.yaml").write_text("{apiVersion: v2, name: cache, version: 1.0.0}")
        (self.chart / "templates/settings.yaml").write_text(
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: cache}\ndata:\n  size: {{ .Values.size }}\n")
        self.sh(f"helm install -n shop cache {self.chart} --set size=small")
        until(lambda: self.call("GET", f"{SHOP}/persistentvolumeclaims/data")["status"]["phase"] == "Bound")

    def check_decoding(self, resource: str) -> None:
        """It fails while a controller has yet to create the objects, or changes one between the two reads."""
        done = self.store.ctl("resource", "get", resource, "-A", "-o", "json")
        decoded = json.loads(done.stdout)["items"]
        self.assertEqual(done.stderr, "")
        self.assertTrue(decoded, resource)

        kind = {field: decoded[0][field] for field in ["apiVersion", "kind"]}
        path = f"/apis/{kind['apiVersion']}/{resource.partition('.')[0]}".replace("/apis/v1/", "/api/v1/")
        served = {item["metadata"]["uid"]: {**kind, **item} for item in self.items(path)}
        for item in decoded:
            self.assertEqual(item, served.get(item["metadata"]["uid"]))

    def check_changes(self) -> None:
        self.await_backup(self.store, self.place)
        start = int(time.time()) + 1
        until(lambda: time.time() >= start)
        since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(start))

        self.sh("kubectl -n shop set image deployment/web web=shop:tuesday")
        self.sh("kubectl -n shop scale statefulset/db --replicas=2")
        self.sh("""kubectl -n shop patch secret web -p '{"stringData": {"password": "barracuda"}}'""")
        self.sh(f"helm upgrade -n shop cache {self.chart} --set size=large")
        self.sh("kubectl -n shop delete ingress web")
        until(lambda: len(self.items(f"{APPS}/replicasets")) == 2)
        self.await_backup(self.store, self.place)
        self.store.ctl("compact", self.revision(self.store))

        command = f"martletctl changes --since {since} --backups {self.source}"
        *entries, total, hidden = self.sh(command).splitlines()
        self.assertEqual([line.partition("  ")[2] for line in entries[::2]], [
            "ingress shop/web deleted",
            "Helm release shop/cache upgraded to revision 2: configmap shop/cache: data.size",
            "secret shop/web modified by kubectl-patch: data.password",
            "statefulset shop/db modified by kubectl: spec.replicas",
            "deployment shop/web modified by kubectl-set: spec.template.spec.containers[web].image"])
        self.assertIn("5 changes", total)
        self.assertIn("that controllers derived", hidden)

        differences = self.sh(f"{command} --all --diff")
        self.assertRegex(differences, r"\n- .*image: shop:monday\n\+ .*image: shop:tuesday\n")
        for text in [differences, self.sh("martletctl describe secret web -n shop")]:
            self.assertIn("password: (9 bytes", text)
            self.assertNotIn(encoded("barracuda"), text)

        self.sh(f"{entries[1]} --yes --settle=0s")
        self.sh(entries[3])
        self.assertEqual(self.call("GET", f"{SHOP}/configmaps/cache")["data"], {"size": "small"})
        self.sh("kubectl -n shop get ingress web")
        self.assertIn("ingress shop/web created", self.sh(command))

    def check_export(self) -> None:
        files = self.folder / "files"
        self.await_backup(self.store, self.place)
        said = self.sh(f"martletctl resource export {files} -n shop --from {self.source}")
        for text in ["the Job runs again", "bound to the volume data", "4 Secrets", "2 replicasets.apps"]:
            self.assertIn(text, said)
        for resource, names in [("pods", {"alone"}), ("endpoints", {"headless"}), ("serviceaccounts", {"web"}),
                                ("configmaps", {"web", "owned", "cache"})]:
            self.assertEqual({file.stem for file in (files / "shop" / resource).iterdir()}, names)
        self.assertEqual((files / "shop/services/web.yaml").read_text().count("nodePort"), 1)

        said = self.sh(f"martletctl resource export {self.folder}/all")
        self.assertIn("are stored as apiextensions.k8s.io/v1beta1", said)
        stored_as_beta = self.folder / "all/_cluster/volumeattributesclasses.storage.k8s.io"

        other = Plane()
        other.setUp()
        self.addCleanup(other.doCleanups)
        [store] = other.start(1)
        other.start_api_server(store, "--service-cluster-ip-range=10.43.0.0/16")
        other.start_controllers(CONTROLLERS)
        other.shell(store, f"kubectl apply -R -f {files}/_cluster -f {stored_as_beta}")
        eventually(other.call, "GET", f"{SHOP}/serviceaccounts/default")
        other.shell(store, f"kubectl apply -R -f {files}")

        # When this orphan is gone, the garbage collector has seen the applied objects too.
        deployment: Object = self.call("GET", f"{APPS}/deployments/web")
        other.create(f"{SHOP}/configmaps", "orphan", deployment)
        until(lambda: not other.has(store, "/registry/configmaps/shop/orphan"))
        until(lambda: other.items(f"{APPS}/replicasets"))

        other.shell(store, f"kubectl get -R -f {files} -o name")
        self.assertEqual(other.call("GET", f"{APPS}/deployments/web")["spec"], deployment["spec"])
        self.assertEqual(other.call("GET", f"{SHOP}/secrets/web")["data"], {"password": encoded("barracuda")})
        self.assertEqual(other.call("GET", f"{SHOP}/persistentvolumeclaims/data")["status"]["phase"], "Pending")
