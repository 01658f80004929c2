"""A real API server judges `revert`: one twin is reverted, and the other gets the request of `kubectl replace`.

MARTLET_TWINS_SEED chooses the order of the edits, and the versions. The soak draws a new seed, and tries all versions.
"""
import contextlib
import copy
import json
import os
import random
import re
import time
from pathlib import Path

import yaml
from accidents import pods
from plane import DEFINITIONS, Plane
from waiting import eventually, until

IS_SOAK = os.environ.get("MARTLET_SOAK") == "1"
SEED = int(os.environ.get("MARTLET_TWINS_SEED", time.time() if IS_SOAK else 1))
KINDS = yaml.safe_load(Path(__file__).with_name("twins.yaml").read_text())
COMMON_EDITS = [{"metadata": {"labels": {"tier": "front"}}}, {"metadata": {"annotations": {"note": "café"}}},
                {"metadata": {"finalizers": ["example.com/keep"]}}]
APPS = "/apis/apps/v1/namespaces/default"
BATCH = "/apis/batch/v1/namespaces/default"


def draw_steps(kind, chance):
    """Returns the subresource and the body of each request."""
    steps = [("", edit) for edit in kind.get("edits", []) + COMMON_EDITS]
    steps += [("/status", {"status": status}) for status in kind.get("statuses", [])]
    steps += [(subresource, kind[name]) for name, subresource in [("one-way", ""), ("binding", "/binding")]
              if name in kind]
    chance.shuffle(steps)
    return [("/status" if "status" in patch else "", patch) for patch in kind.get("in-order", [])] + steps


class Twin:
    def __init__(self, plane, kind, name):
        self.plane, self.name = plane, name
        self.versions = [plane.call("POST", f"/{kind['path']}", self.own(kind["object"]))]
        self.path = f"/{kind['path']}/{self.versions[0]['metadata']['name']}"

    def own(self, body):
        return {"metadata": {"name": self.name}, **self.named(body)}

    def named(self, body):
        return json.loads(json.dumps(body).replace("TWIN", self.name))

    def get(self):
        return self.plane.call("GET", self.path)

    def edit(self, subresource, body):
        if subresource == "/binding":
            self.plane.call("POST", self.path + subresource, self.own(body))
        else:
            self.plane.call("PATCH", self.path + subresource, self.named(body))
        self.versions.append(self.get())

    def replace(self, number):
        """Returns the API server's refusal, if there is one."""
        live, old = self.get()["metadata"], copy.deepcopy(self.versions[number])
        old["metadata"].pop("managedFields", None)
        old["metadata"].update(resourceVersion=live["resourceVersion"], finalizers=live.get("finalizers"))

        with contextlib.closing(self.plane.send("PUT", self.path, old)) as connection:
            response = connection.getresponse()
            body = json.load(response)
        assert response.status in (200, 422), body
        return body.get("message")

    def content(self):
        """The object without what the API server chooses anew for each twin. The tests' own times lie in 2020."""
        live = self.get()
        metadata = live["metadata"]
        del metadata["resourceVersion"]
        # Who owns the status must match. The other entries differ on purpose.
        entries = metadata.pop("managedFields", [])
        metadata["statusManagers"] = sorted(entry["manager"] for entry in entries
                                            if entry.get("subresource") == "status")

        text = json.dumps(live, indent=1, sort_keys=True).replace(self.name, "TWIN").replace(metadata["uid"], "UID")
        return re.sub(r'"(?!2020)\d{4}-[\dT:-]+Z"|"10\.[\d.]+"|(?<="nodePort": )\d+', "CHOSEN", text)


class Twins(Plane):
    maxDiff = None

    def test_a_revert_has_the_outcome_of_a_replace(self):
        print(f"MARTLET_TWINS_SEED={SEED}")
        self.place, key = self.folder / "place", self.folder / "key"
        self.store = self.start_with_encrypted_backups(self.place, key)
        self.start_api_server(self.store, "--disable-admission-plugins=ServiceAccount")
        self.create("/apis/storage.k8s.io/v1/storageclasses", "growing", provisioner="example.com/disk",
                    allowVolumeExpansion=True)
        self.define("Login", subresources={"status": {}})
        self.define("Note")

        for index, kind in enumerate(KINDS):
            with self.subTest(kind["path"], index=index, seed=SEED):
                self.check_twins(kind, index, random.Random(f"{SEED} {index}"))

        self.source = [f"--from={self.place}", f"--identity={key}"]
        self.start_controllers("--controllers=deployment,replicaset,statefulset,daemonset,cronjob")
        for plural in ["deployments", "statefulsets", "daemonsets"]:
            with self.subTest(plural):
                self.check_rollout(plural)
        with self.subTest("cronjobs"):
            self.check_nightly_job()

    def define(self, kind, **version):
        plural = f"{kind.lower()}s"
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        self.create(DEFINITIONS, f"{plural}.example.com", spec={
            "group": "example.com", "scope": "Namespaced", "names": {"plural": plural, "kind": kind},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema, **version}]})
        eventually(self.call, "GET", f"/apis/example.com/v1/{plural}")

    def revert(self, version, *flags, check=True):
        metadata = version["metadata"]
        return self.store.ctl(
            "revert", version["kind"], metadata["name"], "-n", metadata.get("namespace", "default"),
            f"--to-revision={metadata['resourceVersion']}", "--yes", "--settle=0s", *flags, check=check)

    def settle(self, twin):
        """The API server itself writes the status of a definition."""
        def is_settled():
            live = twin.get()
            conditions = {each["type"]: each["status"] for each in live["status"]["conditions"] or []}
            return conditions.get("Established") == "True" and live["status"]["acceptedNames"] == live["spec"]["names"]

        if twin.path.startswith(DEFINITIONS):
            until(is_settled)

    def check_twins(self, kind, index, chance):
        ours, theirs = twins = [Twin(self, kind, f"{name}-{index}") for name in ["reverted", "replaced"]]
        steps = draw_steps(kind, chance)
        for twin in twins:
            self.settle(twin)
            for step in steps:
                twin.edit(*step)
                self.settle(twin)

        # The last step alone is undone first, and then all steps.
        others = chance.sample(range(1, len(steps) + 1), len(steps) if IS_SOAK else 1)
        for number in [len(steps) - 1, 0, *others]:
            done, refusal = self.revert(ours.versions[number], check=False), theirs.replace(number)
            story = f"version {number} of {steps}: {done.stdout}{done.stderr}; the API server says: {refusal}"
            self.assertEqual(done.returncode, int(refusal is not None), story)
            if refusal or number == 0:
                self.assertIn(kind.get("refusal", ""), done.stderr, story)

            for twin in twins:
                self.settle(twin)
            self.assertEqual(ours.content(), theirs.content(), story)

        # The API server can go on with what the revert has written.
        for twin in twins:
            twin.edit("", {"metadata": {"labels": {"later": "yes"}}})
        self.assertEqual(ours.content(), theirs.content())

    def revert_from_backups(self, version):
        self.await_backup(self.store, self.place)
        self.store.ctl("compact", self.revision(self.store))
        self.revert(version, *self.source)

    def check_rollout(self, plural):
        """The controller acts on the revert, and takes its first template up again as the third revision."""
        path = f"{APPS}/{plural}/{plural}"
        self.create(f"{APPS}/{plural}", plural, spec=pods(plural, 0))
        until(lambda: self.call("GET", path)["status"].get("observedGeneration") == 1)
        first = self.call("GET", path)
        self.call("PATCH", path, {"spec": {"template": {"spec": {"containers": [{"name": "a", "image": "b"}]}}}})
        until(lambda: self.call("GET", path)["status"]["observedGeneration"] == 2)

        self.revert_from_backups(first)

        def revisions():
            sets = self.items(f"{APPS}/replicasets?labelSelector=app={plural}")
            numbers = [int(each["metadata"]["annotations"]["deployment.kubernetes.io/revision"]) for each in sets]
            history = self.items(f"{APPS}/controllerrevisions?labelSelector=app={plural}")
            return sorted(numbers + [each["revision"] for each in history])

        self.assertEqual(self.call("GET", path)["metadata"]["generation"], 3)
        until(lambda: self.call("GET", path)["status"]["observedGeneration"] == 3)
        until(lambda: revisions() == [2, 3])
        self.assertIn("has that value already", self.revert(first, *self.source).stdout)

    def check_nightly_job(self):
        """The version has a run that is due. That run has happened since, and must not happen again."""
        def jobs(name):
            return self.items(f"{BATCH}/jobs?labelSelector=app={name}")

        def create_overdue(name):
            template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}}
            self.create(f"{BATCH}/cronjobs", name, spec={
                "schedule": f"0 {time.gmtime(time.time() - 6 * 3600).tm_hour} * * *", "timeZone": "Etc/UTC",
                "jobTemplate": {"metadata": {"labels": {"app": name}}, "spec": {"template": template}}})
            earlier = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 29 * 3600))
            return self.call("PATCH", f"{BATCH}/cronjobs/{name}/status", {"status": {"lastScheduleTime": earlier}})

        path = f"{BATCH}/cronjobs/invoices"
        overdue = create_overdue("invoices")
        until(lambda: "active" in self.call("GET", path)["status"])
        self.call("PATCH", path, {"spec": {"failedJobsHistoryLimit": 7}})
        self.call("DELETE", f"{BATCH}/jobs?labelSelector=app=invoices&propagationPolicy=Background")
        until(lambda: "active" not in self.call("GET", path)["status"])

        self.revert_from_backups(overdue)

        # The controller has had its chance once it has served a later CronJob.
        create_overdue("witness")
        until(lambda: jobs("witness"))
        self.assertEqual(self.call("GET", path)["spec"], overdue["spec"])
        self.assertEqual(jobs("invoices"), [])
