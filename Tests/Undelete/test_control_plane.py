"""`undelete` under an API server that encrypts Secrets, and its controllers.

MARTLET_UNDELETE_OBJECTS is the number of objects in the namespace. The test on etcd runs with MARTLET_SOAK=1.
"""
import base64
import os
import time
import unittest
from collections.abc import Callable

from accidents import Install, Operator, Release, Tree, Volumes
from members import ETCD, Member
from plane import DEFINITIONS, WIDGETS, Plane
from relay import relayed
from waiting import eventually, until

OBJECTS = int(os.environ.get("MARTLET_UNDELETE_OBJECTS", "500"))
SHOP = "/api/v1/namespaces/shop"
APPS = "/apis/apps/v1/namespaces/shop"
LISTS = ["/api/v1/namespaces", "/api/v1/persistentvolumes", "/apis/networking.k8s.io/v1/ipaddresses", DEFINITIONS,
         WIDGETS, f"{APPS}/deployments", f"{APPS}/replicasets",
         *(f"{SHOP}/{name}" for name in ["configmaps", "secrets", "services", "serviceaccounts",
                                         "persistentvolumeclaims"])]
Step = Callable[[], object]


class ControlPlane(Plane):
    def uids(self) -> dict[str, str]:
        return {f"{path} {item['metadata'].get('namespace')} {item['metadata']['name']}": item["metadata"]["uid"]
                for path in LISTS for item in self.items(path)}

    def fill(self) -> None:
        for namespace in ["depot", "shop"]:
            self.create("/api/v1/namespaces", namespace)
            for number in range(5):
                widget = self.create(f"/apis/example.com/v1/namespaces/{namespace}/widgets", f"w{number}",
                                     apiVersion="example.com/v1", kind="Widget")
            self.create(f"/api/v1/namespaces/{namespace}/secrets", "token", stringData={"password": "swordfish"})
        self.create(f"{SHOP}/configmaps", "of-widget", widget)
        for number in range(OBJECTS):
            self.create(f"{SHOP}/{'configmaps' if number % 10 else 'secrets'}", f"item-{number}", data={"a": "YQ=="})
        labels = {"app": "web"}
        self.create(f"{APPS}/deployments", "web", spec={
            "replicas": 2, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "web"}]}}})
        self.create(f"{SHOP}/services", "web",
                    spec={"type": "LoadBalancer", "selector": labels, "ports": [{"port": 80}]})
        for number in range(5):
            self.create(f"{SHOP}/services", f"internal-{number}", spec={"ports": [{"port": 80}]})
        volume = {"accessModes": ["ReadWriteOnce"], "storageClassName": "local"}
        self.create("/api/v1/persistentvolumes", "data",
                    spec={**volume, "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/data"}})
        self.create(f"{SHOP}/persistentvolumeclaims", "data",
                    spec={**volume, "resources": {"requests": {"storage": "1Gi"}}})
        self.await_controllers()

    def await_controllers(self) -> None:
        for path in [f"{SHOP}/persistentvolumeclaims/data", "/api/v1/persistentvolumes/data"]:
            until(lambda path=path: self.call("GET", path)["status"]["phase"] == "Bound")
        until(lambda: len(self.items(f"{SHOP}/pods")) == 2)
        eventually(self.call, "GET", f"{SHOP}/configmaps/kube-root-ca.crt")

    def check(self, store: Member, source: list[str], before: Step, after: Step, has_times: bool) -> None:
        """`before` and `after` complete the source, before and after the deletions."""
        self.start_kubernetes(store)
        self.fill()
        # The API server sweeps an address only if it is older than a minute. The other accidents fill that minute.
        aged = time.monotonic() + 61
        Volumes(self, store).check()
        Tree(self, store).check()
        Install(self, store).check()
        Operator(self, store).check()
        Release(self, store, "cache", "configmap").check([], lambda: None)
        Release(self, store, "proxy", "secret").check(*((source, after) if has_times else ([], lambda: None)))
        time.sleep(max(0.0, aged - time.monotonic()))

        uids = self.uids()
        address = self.call("GET", f"{SHOP}/services/web")["spec"]["clusterIP"]
        before()
        self.delete(store, SHOP, "/registry/namespaces/shop")
        self.delete(store, f"{DEFINITIONS}/widgets.example.com",
                    "/registry/apiextensions.k8s.io/customresourcedefinitions/widgets.example.com")
        later = self.create("/api/v1/namespaces/depot/configmaps", "later", data={"a": "b"})
        store.ctl("compact", self.revision(store))
        after()

        events = self.watch(f"{SHOP}/configmaps")
        print(store.ctl("undelete", "--prefix=/registry/example.com/widgets/", *source, "--yes", "--settle=1s").stdout)
        undelete = ["undelete", "--namespace=shop", *source]
        plan = store.ctl(*undelete).stdout
        print(plan)
        for text in ["Load balancers do not come back", "Node ports are not reserved", "Pods that have a controller",
                     "Objects that were deleted before namespace"]:
            self.assertIn(text, plan)
        relayed(store.port, [*undelete, "--yes"], lambda _: self.has(store, "/registry/namespaces/shop"),
                lambda process: process.kill())
        self.assertFalse(self.has(store, "/registry/deployments/shop/web"), "the kill came in the middle")
        self.assertIn("Wrote ", store.ctl(*undelete, "--yes", "--settle=2s").stdout)

        self.await_controllers()
        self.assertEqual(eventually(self.uids), uids)
        self.assertEqual(self.call("GET", f"{SHOP}/services/web")["spec"]["clusterIP"], address)
        self.assertEqual(base64.b64decode(self.call("GET", f"{SHOP}/secrets/token")["data"]["password"]), b"swordfish")
        self.assertEqual(self.call("GET", "/api/v1/namespaces/depot/configmaps/later"), later)
        added = sorted(("ADDED", item["metadata"]["uid"]) for item in self.items(f"{SHOP}/configmaps"))
        eventually(lambda: self.assertEqual(sorted(events), added))
        self.assertIn("There is nothing to write.", store.ctl(*undelete, "--yes").stdout)

        self.call("DELETE", f"{APPS}/deployments/web")
        until(lambda: not self.items(f"{APPS}/replicasets") and not self.items(f"{SHOP}/pods"))
        print(store.ctl("undelete", "deployment", "web", "-n", "shop", "--yes", "--settle=1s").stdout)
        self.await_controllers()
        self.assertEqual(self.uids(), uids)

        settings = self.create(f"{SHOP}/configmaps", "settings", data={"a": "right"})
        self.call("PUT", f"{SHOP}/configmaps/settings", {**settings, "data": {"a": "wrong value"}})
        revert = ["revert", "configmap", "settings", "-n", "shop", "--settle=0s",
                  f"--to-revision={settings['metadata']['resourceVersion']}"]
        print(plan := store.ctl(*revert).stdout)
        store.ctl(*revert, *plan.partition("Add ")[2].split()[:3])
        self.assertEqual(self.call("GET", f"{SHOP}/configmaps/settings")["data"], {"a": "right"})

    def test_from_encrypted_backups(self) -> None:
        key, place = self.folder / "key", self.folder / "place"
        store = self.start_with_encrypted_backups(place, key)
        self.check(store, [f"--from={place}", f"--identity={key}"], lambda: None,
                   lambda: self.await_backup(store, place), has_times=True)

    @unittest.skipUnless(os.environ.get("MARTLET_SOAK") == "1", "runs in `make soak` only")
    def test_with_etcd_as_source_and_target(self) -> None:
        [store] = self.plan(1)
        store.program = ETCD
        self.launch([store])
        snapshot = self.folder / "snapshot"
        self.check(store, [f"--from={snapshot}"], lambda: store.ctl("snapshot", "save", snapshot), lambda: None,
                   has_times=False)
