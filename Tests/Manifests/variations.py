"""Seeded variations of the sample manifests: everyday slips, and valid forms that are easy to get wrong."""
import copy
import dataclasses
import random
from typing import Any

Object = dict[str, Any]
STORED, WARNED, REFUSED = "stored", "warned", "refused"
LARGE_BYTES = 300_000


@dataclasses.dataclass
class Variation:
    """Inputs that are applied in their order. `outcome` is what the last one must cause for `subject`."""
    subject: Object
    outcome: str
    inputs: list[list[Object]]
    is_large: bool = False


def group(item: Object) -> str:
    return str(item["apiVersion"]).rpartition("/")[0]


def is_custom(item: Object) -> bool:
    return group(item).endswith("example.com")


def with_version(item: Object, version: str) -> Object:
    return {**item, "apiVersion": f"{group(item)}/{version}".lstrip("/")}


def single(item: Object, outcome: str) -> Variation:
    return Variation(item, outcome, [[item]])


def definition(kind_group: str, kind: str, plural: str, scope: str, description: str = "") -> Object:
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True, "description": description}
    return {
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{kind_group}"},
        "spec": {"group": kind_group, "scope": scope, "names": {"kind": kind, "plural": plural},
                 "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}]}}


class Variations:
    def __init__(self, samples: list[Object], seed: int) -> None:
        # A second definition of a kind is no variation of the first.
        self.samples = [item for item in samples if item["kind"] != "CustomResourceDefinition"]
        self.random = random.Random(seed)
        self.number = 0
        self.makers = [
            self.other_version, self.other_group, self.misspelt_kind, self.other_namespace, self.twice, self.changed,
            self.exported, self.without_definition, self.before_definition, self.large, self.large_definition]

    def next(self) -> Variation:
        self.number += 1
        return self.makers[self.number % len(self.makers)]()

    def pick(self, condition: Any = lambda item: True) -> Object:
        item = copy.deepcopy(self.random.choice([item for item in self.samples if condition(item)]))
        item["metadata"]["name"] += f"-{self.number}"
        return item

    def other_version(self) -> Variation:
        return single(with_version(self.pick(), self.random.choice(["v1beta1", "v1alpha1", "v3", "V1"])), WARNED)

    def other_group(self) -> Variation:
        item = self.pick(lambda item: not is_custom(item))
        versions = ["v1", "apps/v1", "extensions/v1beta1", "batch/v1", "networking.k8s.io/v1", "policy/v1"]
        version = self.random.choice([other for other in versions if other.rpartition("/")[0] != group(item)])
        return single({**item, "apiVersion": version}, REFUSED)

    def misspelt_kind(self) -> Variation:
        item = self.pick()
        if self.random.random() < 0.5:
            return single({**item, "kind": item["kind"].lower()}, REFUSED)
        return single({**item, "kind": item["kind"] + "Set2"}, WARNED)

    def other_namespace(self) -> Variation:
        item = self.pick()
        item["metadata"]["namespace"] = self.random.choice([None, "", "shop", "absent"])
        return single(item, STORED)

    def twice(self) -> Variation:
        item = self.pick()
        other = copy.deepcopy(item)
        if self.random.random() < 0.5:
            other["metadata"]["labels"] = {"copy": "second"}
        return Variation(item, STORED if other == item else REFUSED, [[item, other]])

    def changed(self) -> Variation:
        item = self.pick()
        before = copy.deepcopy(item)
        before["metadata"]["annotations"] = {"dropped": "later"}
        return Variation(item, STORED, [[before], [item]])

    def exported(self) -> Variation:
        item = self.pick()
        export = copy.deepcopy(item)
        export["metadata"].update(uid="other", resourceVersion="7", creationTimestamp=None, generation=4)
        return Variation(item, STORED, [[{**export, "status": {"conditions": "none"}}]])

    def custom(self) -> Object:
        kind = self.random.choice(["Ox", "Proxy", "ClusterIssuer", "Prometheus", "Service", "Gateway"])
        return {**self.pick(is_custom), "apiVersion": f"g{self.number}.example.com/v1", "kind": kind}

    def without_definition(self) -> Variation:
        return single(self.custom(), WARNED)

    def before_definition(self) -> Variation:
        item = self.custom()
        plural = item["kind"].lower() + self.random.choice(["s", "en"])
        later = definition(group(item), item["kind"], plural, self.random.choice(["Cluster", "Namespaced"]))
        return Variation(item, STORED, [[item], self.random.choice([[later], [item, later], [later, item]])])

    def large(self) -> Variation:
        item = self.pick(lambda item: item["kind"] == "ConfigMap" and "data" in item and "immutable" not in item)
        before = copy.deepcopy(item)
        size = self.random.choice([250_000, 257_000, 262_000, LARGE_BYTES])
        if self.random.random() < 0.5:
            item["data"]["large"] = self.random.randbytes(size // 2).hex()
        else:
            item["data"].update({f"key-{number:020}": "x" for number in range(size // 30)})
        return Variation(item, STORED, [[before], [item]], is_large=True)

    def large_definition(self) -> Variation:
        item = definition(f"g{self.number}.example.com", "Monitor", "monitors", "Namespaced", "x" * LARGE_BYTES)
        return Variation(item, STORED, [[item]], is_large=True)
