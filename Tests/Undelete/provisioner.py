"""Stands in for a provisioner such as k3s' local-path: it makes a folder for each claim, and really erases it."""
import contextlib
import http.client
import shutil
import threading

from plane import Object, Plane

NAME = "example.com/folders"
VOLUMES = "/api/v1/persistentvolumes"


class Provisioner:
    def __init__(self, plane: Plane) -> None:
        self.plane = plane
        self.folder = plane.folder / "disks"
        self.served: set[str] = set()
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        plane.create("/apis/storage.k8s.io/v1/storageclasses", "folders", provisioner=NAME)
        self.thread.start()
        plane.addCleanup(self.stop)

    def stop(self) -> None:
        self.stopped.set()
        self.thread.join()

    def run(self) -> None:
        while not self.stopped.wait(0.3):
            # An object may change between a list and a write. The next round sees that.
            with contextlib.suppress(AssertionError, OSError, http.client.HTTPException):
                for claim in self.plane.items("/api/v1/persistentvolumeclaims"):
                    self.provide(claim)
                for volume in self.plane.items(VOLUMES):
                    self.reclaim(volume)

    def provide(self, claim: Object) -> None:
        metadata, spec = claim["metadata"], claim["spec"]
        if spec.get("storageClassName") != "folders" or "volumeName" in spec or metadata["uid"] in self.served:
            return
        name = f"pvc-{metadata['uid']}"
        (self.folder / name).mkdir(parents=True, exist_ok=True)
        self.plane.call("POST", VOLUMES, {
            "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": NAME}},
            "spec": {"accessModes": spec["accessModes"], "capacity": spec["resources"]["requests"],
                     "storageClassName": "folders", "persistentVolumeReclaimPolicy": "Delete",
                     "hostPath": {"path": str(self.folder / name)},
                     "claimRef": {field: metadata[field] for field in ["namespace", "name", "uid"]}}})
        self.served.add(metadata["uid"])

    def reclaim(self, volume: Object) -> None:
        """Like local-path, it leaves a volume alone that somebody has deleted."""
        metadata = volume["metadata"]
        if (volume["status"]["phase"] == "Released" and volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
                and "deletionTimestamp" not in metadata):
            shutil.rmtree(self.folder / metadata["name"], ignore_errors=True)
            self.plane.call("DELETE", f"{VOLUMES}/{metadata['name']}")
