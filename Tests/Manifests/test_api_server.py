"""What `martletctl apply` stores can be listed and deleted. Without a warning, a real API server serves it."""
import base64
import json
import os
import subprocess
from typing import Any

from members import PROGRAMS, ROOT, Member, encoded
from plane import Plane
from variations import REFUSED, STORED, WARNED, Object, Variation, Variations, group
from waiting import PATIENCE_SECONDS, eventually

SEED = int(os.environ.get("MARTLET_MANIFEST_SEED", "1"))
COUNT = int(os.environ.get("MARTLET_MANIFEST_VARIATIONS", "44"))
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"

# The API server acts on these kinds itself, and crashes on objects that lack a required field.
SPECS = {
    "PriorityLevelConfiguration": {"type": "Exempt"},
    "IPAddress": {"parentRef": {"resource": "things", "name": "a"}},
    "APIService": {"group": "stub.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1},
}


def contains(served: Any, wanted: Any) -> bool:
    """True if `served` has all fields of `wanted`. The API server adds defaults, and omits empty values."""
    if isinstance(wanted, dict):
        return all(contains((served or {}).get(key), value) for key, value in wanted.items())
    if isinstance(wanted, list):
        return len(served or []) == len(wanted) and all(map(contains, served or [], wanted))
    return bool(served == wanted or not wanted and served is None)


class Manifests(Plane):
    store: Member

    def tool(self, *arguments: str, objects: list[Object] | None = None) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [PROGRAMS / "martletctl", f"--endpoints={self.store.url}", "--command-timeout=60s", *arguments],
            input="".join(map(json.dumps, objects or [])), text=True, capture_output=True, timeout=PATIENCE_SECONDS)

    def apply_samples(self) -> list[Object]:
        done = self.tool("apply", "-f", str(ROOT / "manifests/samples"))
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        records = json.loads(self.tool("get", "--prefix", "/registry/", "-w", "json").stdout)["kvs"]
        stored = [json.loads(base64.b64decode(record["value"])) for record in records]
        return [json.loads(item["metadata"]["annotations"][LAST_APPLIED]) for item in stored]

    def is_listed(self, item: Object) -> bool:
        done = self.tool("resource", "get", f"{item['kind']}.{group(item)}".rstrip("."), "-A", "-o", "name")
        # A kind without a definition is known only while it has objects.
        self.assertTrue(done.returncode == 0 or "the store has no kind" in done.stderr, done.stderr)
        return any(line.endswith("/" + item["metadata"]["name"]) for line in done.stdout.splitlines())

    def check_without_api_server(self, variation: Variation) -> None:
        """Leaves the object in the store if it drew no warning."""
        item = variation.subject
        revision = self.revision(self.store)
        for objects in variation.inputs:
            done = self.tool("apply", "-f", "-", objects=objects)
        outcome = REFUSED if done.returncode else WARNED if done.stderr else STORED
        self.assertEqual(outcome, variation.outcome, done.stderr)
        if outcome == REFUSED:
            return self.assertEqual(self.revision(self.store), revision)
        self.assertTrue(self.is_listed(item))
        if outcome == WARNED:
            return self.check_deletion(item)

    def check_deletion(self, item: Object) -> None:
        kind = f"{item['kind']}.{group(item)}".rstrip(".")
        namespace = item["metadata"].get("namespace") or "default"
        done = self.tool("delete", kind, item["metadata"]["name"], "-n", namespace, "--force", "--bypass-api-server")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertFalse(self.is_listed(item))

    def resources(self, api_version: str) -> list[Object]:
        root = f"/apis/{api_version}" if "/" in api_version else f"/api/{api_version}"
        return [{**resource, "root": root} for resource in self.call("GET", root)["resources"]
                if "/" not in resource["name"] and {"create", "list"} <= set(resource["verbs"])]

    def resource(self, item: Object) -> Object:
        matches = [resource for resource in self.resources(item["apiVersion"]) if resource["kind"] == item["kind"]]
        self.assertEqual(len(matches), 1)
        return matches[0]

    def check_served(self, item: Object, is_large: bool) -> None:
        # The API server serves a custom kind a moment after its start, and fills its cache at the first request.
        resource, name = eventually(self.resource, item), item["metadata"]["name"]
        listed = eventually(self.items, f"{resource['root']}/{resource['name']}?fieldSelector=metadata.name%3D{name}")
        namespace = (item["metadata"].get("namespace") or "default") if resource["namespaced"] else None
        self.assertIn(namespace, [found["metadata"].get("namespace") for found in listed])
        path = f"{resource['root']}{f'/namespaces/{namespace}' if namespace else ''}/{resource['name']}/{name}"
        served = self.call("GET", path)
        wanted = {**item, "metadata": {**item["metadata"], "namespace": namespace}}
        if "stringData" in wanted:
            wanted["data"] = {key: encoded(text) for key, text in wanted.pop("stringData").items()}
        self.assertTrue(contains(served, wanted), f"{served}\n{wanted}"[:4000])
        if is_large:
            # The API server checks the size of the annotations at every change.
            served["metadata"]["labels"] = {"changed": "yes"}
            self.call("PUT", path + "?dryRun=All", served)

    def check_built_in_kinds(self) -> None:
        """Every kind and version that the API server stores has the right key, and draws no warning."""
        versions = ["v1"] + [version["groupVersion"] for api in self.call("GET", "/apis")["groups"]
                             for version in api["versions"] if not api["name"].endswith("example.com")]
        kinds = [(version, resource) for version in versions for resource in self.resources(version)
                 if resource["kind"] != "CustomResourceDefinition"]
        self.assertGreater(len(kinds), 50)
        stubs = [{"apiVersion": version, "kind": resource["kind"], "metadata": {"name": f"stub-{number}"},
                  "spec": SPECS.get(resource["kind"])} for number, (version, resource) in enumerate(kinds)]
        done = self.tool("apply", "-f", "-", "--bypass-api-server", objects=stubs)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        for number, (_, resource) in enumerate(kinds):
            scope = "/namespaces/default" if resource["namespaced"] else ""
            self.call("GET", f"{resource['root']}{scope}/{resource['name']}/stub-{number}")

    def test_what_apply_stores_is_served(self) -> None:
        self.store, = self.start(1)
        samples = self.apply_samples()
        maker = Variations(samples, SEED)
        variations = [maker.next() for _ in range(COUNT)]
        for number, variation in enumerate(variations):
            with self.subTest(seed=SEED, variation=number + 1, kind=variation.subject["kind"]):
                self.check_without_api_server(variation)
        kept = [variation for variation in variations if variation.outcome == STORED]

        self.start_api_server(self.store)
        for variation in [Variation(item, STORED, []) for item in samples] + kept:
            with self.subTest(seed=SEED, served=variation.subject["metadata"]["name"], kind=variation.subject["kind"]):
                self.check_served(variation.subject, variation.is_large)
        self.check_built_in_kinds()
        for variation in kept:
            self.check_deletion(variation.subject)
