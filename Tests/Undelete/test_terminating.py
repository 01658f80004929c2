"""`undelete` of objects whose deletion has not finished. accidents.py calls one off under real controllers."""
from relay import relayed
from stored import Stored

CLAIM, VOLUME = "persistentvolumeclaims/shop/data", "persistentvolumes/disk"
ENDING = {"deletionTimestamp": "2026-01-31T12:00:00Z"}
PROTECTION = "kubernetes.io/pvc-protection"
OWNER = "example.com/databases/shop/db"
OWNED = {"ownerReferences": [{"name": "db", "uid": OWNER}]}


class Terminating(Stored):
    def claim(self, **metadata):
        return self.put(CLAIM, {"finalizers": [PROTECTION], **metadata}, kind="PersistentVolumeClaim",
                        spec={"volumeName": "disk"})

    def volume(self, **metadata):
        self.put(VOLUME, {"finalizers": ["kubernetes.io/pv-protection"], **metadata}, kind="PersistentVolume", spec={
            "persistentVolumeReclaimPolicy": "Delete", "claimRef": {"namespace": "shop", "name": "data", "uid": CLAIM}})

    def test_a_deletion_from_before_the_history_is_called_off(self):
        self.put(OWNER)
        self.volume()
        self.claim(**OWNED)
        before = [self.get(CLAIM), self.get(VOLUME)]
        self.volume(**ENDING)
        revision = self.claim(**OWNED, **ENDING)
        self.member.ctl("compact", revision)

        self.assertIn("calls its deletion off", self.ctl("revert pvc data -n shop --to-revision 2", status=1))
        self.assertIn("The deletion is called off", self.ctl("undelete pv disk"))
        self.assertEqual(self.revision(self.member), revision)

        self.ctl("undelete pvc data -n shop --yes")
        self.assertEqual([self.get(CLAIM), self.get(VOLUME)], before)

    def test_a_workload_comes_back_to_its_saved_claim(self):
        self.volume()
        self.claim()
        self.put("deployments/shop/web")
        number = self.claim(**ENDING)
        self.member.ctl("del", "/registry/deployments/shop/web")

        self.assertIn("Wrote 2 keys", self.ctl(f"undelete --deletion {number} --yes"))
        self.assertNotIn("deletionTimestamp", self.text(CLAIM))
        self.assertIn("nothing to write", self.ctl(f"undelete --deletion {number} --yes"))

    def test_a_claim_that_would_be_deleted_again_gets_the_advice_on_retain(self):
        self.volume()
        obstacles = {
            "a missing owner": lambda: self.claim(**OWNED, **ENDING),
            "a terminating owner": lambda: self.put(OWNER, ENDING),
            "a replaced owner": lambda: self.put(OWNER, {"uid": "another"}),
            "an operator": lambda: self.claim(finalizers=[PROTECTION, "example.com/erase"], **ENDING),
            "the collector": lambda: self.claim(finalizers=[PROTECTION, "foregroundDeletion"], **ENDING),
            "a terminating namespace": lambda: (self.claim(**ENDING), self.put("namespaces/shop", ENDING)),
            "a missing namespace": lambda: self.member.ctl("del", "/registry/namespaces/shop")}
        for name, create in obstacles.items():
            with self.subTest(name):
                create()
                self.assertIn("kubectl patch pv disk", self.ctl("undelete pvc data -n shop --yes", status=1))
                self.assertIn("deletionTimestamp", self.text(CLAIM))

    def test_a_volume_without_its_claim_is_not_handed_to_the_provisioner(self):
        self.claim(uid="another")
        self.volume(**ENDING)
        self.assertIn("still terminating", self.ctl("undelete pv disk --yes", status=1))

    def test_the_successor_of_the_wanted_claim_is_not_saved(self):
        revision = self.claim()
        self.member.ctl("del", f"/registry/{CLAIM}")
        self.claim(uid="another", **ENDING)

        self.ctl(f"undelete pvc data -n shop --to-revision {revision} --yes", status=1)
        self.assertIn("deletionTimestamp", self.text(CLAIM))

    def test_a_deletion_that_finishes_after_the_plan_is_reported(self):
        self.claim(**ENDING)
        status, text = relayed(self.member.port, ["undelete", "pvc", "data", "-n", "shop", "--yes"],
                               lambda sent: b"volumeName" in sent,
                               lambda _: self.member.ctl("del", f"/registry/{CLAIM}"))
        self.assertEqual(status, 1, text)
        self.assertEqual(self.text(CLAIM), "")

    def test_nobody_is_told_to_wait_for_an_operator(self):
        def check(words):
            text = self.ctl(f"{words} --yes", status=1)
            self.assertRegex(text, r"\n +kubectl patch databases.example.com db -n shop .*/finalizers/0")
            self.assertNotRegex(text, "Wait until|when they are gone")

        waiting = {"finalizers": ["example.com/erase"], "ownerReferences": [{"uid": "configmaps/shop/top"}]}
        self.put("configmaps/shop/top")
        self.put(OWNER, waiting)
        number = self.put(OWNER, waiting | ENDING)
        check(f"undelete --deletion {number}")
        check(f"undelete --exact /registry/{OWNER}")

        self.put("configmaps/shop/top", {"finalizers": ["foregroundDeletion"], **ENDING})
        check("undelete configmap top -n shop")
        self.put("namespaces/shop", ENDING)
        check("undelete -n shop")

        self.member.ctl("del", f"/registry/{OWNER}")
        self.assertIn("Wait until it is gone", self.ctl("undelete -n shop", status=1))
