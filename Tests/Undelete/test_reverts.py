"""`revert` without a running API server: few rights, encrypted values, races, and groups."""
import itertools
import json
import re

from relay import relayed
from stored import Stored

WEB = "deployments/shop/web"
DEPLOYMENT = {"apiVersion": "apps/v1", "kind": "Deployment"}


class Reverts(Stored):
    def setUp(self):
        super().setUp()
        self.seconds = itertools.count()

    def write(self, path, manager, spec, owned=None, generation=1, **fields):
        """Stores a version whose manager owns these fields of `spec`, or all."""
        entry = {"manager": manager, "operation": "Update", "time": f"2026-01-31T12:00:{next(self.seconds):02}Z",
                 "fieldsV1": {"f:spec": {f"f:{name}": {} for name in owned or spec}}}
        return self.put(path, {"managedFields": [entry], "generation": generation}, spec=spec, **DEPLOYMENT | fields)

    def test_the_status_is_kept_with_the_rights_for_the_object_alone(self):
        revision = self.write(WEB, "kubectl", {"image": "good"}, status={"replicas": 1})
        self.member.ctl("snapshot", "save", self.folder / "before")
        self.write(WEB, "kubectl", {"image": "bad"}, generation=2, status={"replicas": 2})
        self.member.enable_users("shop", "--prefix readwrite /registry/deployments/",
                                 "--prefix read /registry/namespaces/")
        self.member.tool_flags = ["--user=shop:pw"]

        text = self.ctl(f"revert deploy web -n shop --to-revision {revision} --from {self.folder}/before --diff --yes "
                        "--user=shop:pw")

        self.assertIn("its generation rises to 3", text)
        self.assertEqual(re.findall(r"(?m)^[-+] .*", text), ["-  image: bad", "+  image: good"])
        self.assertEqual(self.get(WEB)["status"], {"replicas": 2})

    def test_a_store_of_manifests_gets_its_old_bytes(self):
        revision = self.put(WEB, {"generation": 1}, **DEPLOYMENT, status={"replicas": 1})
        before = self.text(WEB)
        self.put(WEB, {"generation": 2, "finalizers": ["a"]}, **DEPLOYMENT, status={"replicas": 2})

        self.ctl(f"revert deploy web -n shop --to-revision {revision} --yes")
        self.assertEqual(self.text(WEB), before)

    def test_the_plan_says_if_encrypted_bytes_rewind_a_status(self):
        for plural, has_status in [("secrets", False), ("cronjobs", True)]:
            revision = self.member.put(f"/registry/{plural}/shop/a", "k8s:enc:aescbc:v1:key:old")
            self.member.put(f"/registry/{plural}/shop/a", "k8s:enc:aescbc:v1:key:new")

            text = self.ctl(f"revert {plural} a -n shop --to-revision {revision} --yes")

            self.assertEqual("rewinds the object's status" in text, has_status)
            self.assertEqual(self.text(f"{plural}/shop/a"), "k8s:enc:aescbc:v1:key:old")

    def test_a_status_that_is_written_after_the_plan_is_kept(self):
        revision = self.write(WEB, "kubectl", {"image": "good image"})
        self.write(WEB, "kubectl", {"image": "bad"})

        status, text = relayed(
            self.member.port, ["revert", "deploy", "web", "-n", "shop", f"--to-revision={revision}", "--yes"],
            lambda sent: b"good image" in sent,
            lambda _: self.write(WEB, "kubectl", {"image": "bad"}, status={"replicas": 5}))

        self.assertEqual(status, 0, text)
        self.assertEqual(self.get(WEB)["spec"], {"image": "good image"})
        self.assertEqual(self.get(WEB)["status"], {"replicas": 5})

    def accident(self, *names):
        """Returns the words of the command that undoes it."""
        for name in names:
            self.write(f"deployments/shop/{name}", "installer", {"image": f"good {name}"})
        revisions = [self.write(f"deployments/shop/{name}", "pipeline", {"image": "bad"}) for name in [*names, "new"]]
        return f"revert --revisions {revisions[0]}-{revisions[-1]} --manager pipeline"

    def image(self, name):
        return self.get(f"deployments/shop/{name}")["spec"]["image"]

    def states(self, words, status=0):
        done = self.member.ctl(*words.split(), "-w", "json", check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        return {each["key"].rpartition("/")[2]: each["state"] for each in json.loads(done.stdout)["objects"]}

    def test_a_group_skips_later_edits_but_not_routine_writes(self):
        revert = self.accident("plain", "scaled", "edited", "deleted")
        self.write("deployments/shop/scaled", "kube-controller-manager", {"image": "bad", "replicas": 7}, ["replicas"])
        self.write("deployments/shop/edited", "kubectl-edit", {"image": "better"})
        self.member.ctl("del", "/registry/deployments/shop/deleted")

        plan = self.ctl(revert)
        self.assertEqual(self.image("plain"), "bad")

        self.assertEqual(self.states(f"{revert} --yes"), {
            "plain": "written", "scaled": "written", "edited": "skipped", "deleted": "skipped", "new": "created"})
        self.assertEqual([self.image(name) for name in ["plain", "scaled", "edited", "new"]],
                         ["good plain", "good scaled", "better", "bad"])

        self.ctl(re.search(r"edits too: martletctl (.*)", plan)[1] + " --yes")
        self.assertEqual(self.image("edited"), "good edited")

    def test_an_interrupted_group_is_finished_by_the_same_command(self):
        revert = self.accident("a", "b", "c") + " --yes"
        relayed(self.member.port, revert.split(), lambda sent: b"good b" in sent, lambda process: process.kill())

        states = self.states(revert)

        self.assertEqual(states["a"], "unchanged")
        self.assertEqual(states["c"], "written")
        self.assertEqual([self.image(name) for name in "abc"], ["good a", "good b", "good c"])

    def test_a_harmful_revert_is_left_out_of_its_group_which_then_fails(self):
        claim = {"path": "persistentvolumeclaims/shop/data", "apiVersion": "v1", "kind": "PersistentVolumeClaim"}
        self.write(manager="installer", spec={}, **claim)
        self.write(WEB, "installer", {"image": "good"})
        first = self.write(WEB, "pipeline", {"image": "bad"})
        last = self.write(manager="pipeline", spec={"volumeName": "disk"}, **claim)
        revert = f"revert --revisions {first}-{last} --manager pipeline"

        self.assertEqual(self.states(revert), {"web": "planned", "data": "refused"})
        self.assertEqual(self.states(f"{revert} --yes", status=1), {"web": "written", "data": "refused"})

    def test_a_group_must_be_named_exactly(self):
        for words in ["--revisions 2-3", "--manager a", "--revisions 3-2 --manager a", "--revisions 2- --manager a",
                      "--revisions 2-3 --manager a cm a", "--revisions 2-3 --manager a --to-revision 2"]:
            self.ctl(f"revert {words} --yes", status=128)
        self.ctl(self.accident("a").replace("pipeline", "stranger") + " --yes", status=1)
