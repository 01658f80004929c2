"""The page on Helm under a real kubelet, with an API server and a writer on the members. `make test-chart` runs it.

PREVIOUS_IMAGE may name the archive of 0.9.0's image, for the released chart. K3S may name a k3s to run on the chart.
"""
import base64
import contextlib
import http.client
import itertools
import json
import os
import re
import shutil
import ssl
import threading
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from containers import ARCHIVE
from host_case import HostCase
from hosts import NAMES, address
from k3s_hosts import REAL_K3S
from kubelet_hosts import API_SERVER, DIRECTORY, KubeletHost
from pod_hosts import BUSYBOX, pod_network
from support import CACHE, ROOT, blocks, run
from waiting import eventually

NODE = NAMES[0]
PODS = [f"martlet-{number}" for number in range(3)]
S3_ADDRESS = "10.0.0.5:9000"
CONFIG_MAPS = f"https://{address(NODE)}:7443/api/v1/namespaces/default/configmaps"
CODE_KILOBYTES_MIN = 12_000
LIST_KEYS = "martletctl get --keys-only --prefix /registry/configmaps/"
VALUES = "placement: {antiAffinity: preferred}\nresources: {requests: {cpu: 100m, memory: 64Mi}}\n"
UPGRADE = "helm upgrade martlet deploy/helm -f martlet.yaml"
UPGRADE_ONE = "helm upgrade one deploy/helm -f martlet.yaml -f one.yaml --wait"
VOLUME_COUNT = 12
# Helm itself waits for five minutes.
SECONDS_MAX = 400

VOLUME = """
apiVersion: v1
kind: PersistentVolume
metadata: {{name: volume-{number}}}
spec:
  capacity: {{storage: 20Gi}}
  accessModes: [ReadWriteOnce]
  local: {{path: /volumes/{number}}}
  nodeAffinity:
    required:
      nodeSelectorTerms: [matchExpressions: [{{key: kubernetes.io/hostname, operator: Exists}}]]
"""
HOSTED_K3S = """
apiVersion: v1
kind: Pod
metadata: {{name: k3s}}
spec:
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 1
  containers:
  - name: k3s
    image: {image}
    command: [/k3s, server, --token=secret]
    args: {flags}
    volumeMounts: [{{name: k3s, mountPath: /k3s}}, {{name: datastore, mountPath: /etc/datastore}}]
  volumes:
  - {{name: k3s, hostPath: {{path: /usr/bin/k3s}}}}
  - {{name: datastore, secret: {{secretName: {secret}}}}}
"""


def client_secret(notes: str) -> str:
    [name] = re.findall(r"mount the Secret (\S+) at /etc/datastore", notes)
    return str(name)


class ChartWithPods(HostCase):
    def test_life_of_a_release(self) -> None:
        self.acknowledged: list[str] = []
        self.start_node()

        self.start_api_server(notes=self.install_released_chart())
        # What an unprivileged member can lock depends on the limits of the machine, so the test only prints it.
        self.locked_kilobytes("martlet-0")

        with self.writing():
            self.upgrade_from_released_chart()
            self.turn_on_backups()
            self.upgrade()
            self.evict_each_pod()
        self.lose_majority()
        self.restore()

        # The restored cluster has another ID than the one that an empty member derives from its flags.
        with self.writing():
            self.replace_volume()
        self.host.run("systemctl stop api-server")

        self.install_one_member()
        self.move_to_one_member()
        self.lose_only_volume()
        self.run_plain_manifests()

    def as_user(self, commands: str) -> str:
        """Runs commands of the manual. A failure shows the state of the pods."""
        try:
            return str(self.host.run("exec 2>&1\n" + commands, seconds=SECONDS_MAX))
        except AssertionError:
            print(self.host.run("kubectl get pods,pvc,events; kubectl logs --prefix --selector app || true"))
            raise

    def start_node(self) -> None:
        self.host = KubeletHost(self, NODE, self.nas)
        self.host.import_image(ARCHIVE)
        self.host.start_node()
        run(f"ip route replace {pod_network(NODE)} via {address(NODE)}")

        shutil.copy(CACHE / "helm/bin/helm", self.host.root / "usr/bin")
        shutil.copy("/usr/bin/age-keygen", self.host.root / "usr/bin")
        shutil.copytree(ROOT / "manifests/deploy", self.host.home / "deploy")
        (self.host.home / "martlet.yaml").write_text(VALUES)

        self.host.run(f"mkdir -p /volumes/{{0..{VOLUME_COUNT}}}")
        self.host.run("kubectl config set-context --current --namespace martlet")
        self.host.apply(*[yaml.safe_load(VOLUME.format(number=number)) for number in range(VOLUME_COUNT)])

    def install_released_chart(self) -> str:
        [install] = blocks("docs/getting-started/helm.md", "Install")
        shutil.copy(ROOT / "Tests/Network/ReleaseTests/Data/0.9.0/chart/chart.tgz", self.host.home)
        if archive := os.environ.get("PREVIOUS_IMAGE"):
            self.host.import_image(Path(archive))
        else:
            self.tag_image("0.9.0")
        return self.as_user(install.replace("deploy/helm", "chart.tgz"))

    def tag_image(self, tag: str) -> None:
        version = yaml.safe_load((ROOT / "manifests/deploy/helm/Chart.yaml").read_text())["appVersion"]
        self.host.run(f"ctr --namespace k8s.io images tag docker.io/library/martlet:{{{version},{tag}}}")

    def start_bucket(self) -> None:
        self.start(f"""
            mkdir -p buckets/backups
            export HOME=$PWD MINIO_ROOT_USER=tester MINIO_ROOT_PASSWORD=password MINIO_UPDATE=off MINIO_BROWSER=off
            exec {ROOT}/.build/minio/bin/minio server --address {S3_ADDRESS} buckets
        """, ready="API:")

    def start_api_server(self, notes: str) -> None:
        """It runs on the node, because its binary needs libraries that no image here has."""
        (self.host.root / "etc/datastore").mkdir()
        for name, content in self.host.get(f"secret {client_secret(notes)}")["data"].items():
            (self.host.root / "etc/datastore" / name).write_bytes(base64.b64decode(content))

        keys = self.host.root / DIRECTORY[1:]
        self.context = ssl.create_default_context(cafile=keys / "ca.crt")
        self.context.load_cert_chain(keys / "client.crt", keys / "client.key")

        flags = " ".join(re.findall(r"--etcd-\S+", notes))
        self.host.add_service("api-server", f"{API_SERVER} --secure-port=7443 {flags}")
        self.host.run("echo search cluster.local >>/etc/resolv.conf; systemctl start api-server")
        eventually(self.write)

    def call(self, method: str, body: Any = None) -> Any:
        data = json.dumps(body).encode() if body else None
        request = urllib.request.Request(CONFIG_MAPS, data, {"Content-Type": "application/json"}, method=method)
        with urllib.request.urlopen(request, timeout=60, context=self.context) as response:
            return json.load(response)

    def write(self) -> None:
        name = f"written-{time.time_ns()}"
        self.call("POST", {"metadata": {"name": name}})
        self.acknowledged.append(name)

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        has_ended = threading.Event()
        times = [time.monotonic()]

        def write_until_end() -> None:
            while not has_ended.wait(0.2):
                with contextlib.suppress(OSError, http.client.HTTPException):
                    self.write()
                    times.append(time.monotonic())

        thread = threading.Thread(target=write_until_end)
        thread.start()
        try:
            yield
        finally:
            has_ended.set()
            thread.join()

        pause = max(later - earlier for earlier, later in itertools.pairwise(times))
        print(f"\nMEASURED the longest pause between {len(times) - 1} writes: {pause:.1f} s", flush=True)

    def check_members(self, pods: list[str]) -> None:
        """Each member becomes ready, and has every acknowledged write."""
        for pod in pods:
            eventually(self.host.run, f"kubectl wait --for=condition=Ready pod/{pod}")
            expected = set(self.acknowledged)
            keys = eventually(self.host.run, f"kubectl exec {pod} -- {LIST_KEYS}")
            self.assertEqual(expected - {key.split("/")[-1] for key in keys.split()}, set(), pod)
        print(f"\n{', '.join(pods)}: none of {len(expected)} acknowledged writes is missing", flush=True)

    def check_cluster(self) -> None:
        eventually(self.write)
        self.check_members(PODS)

    def locked_kilobytes(self, pod: str) -> int:
        process = run(f"pgrep --full '^martlet --name={pod} '")
        _, locked, _ = run(f"grep VmLck /proc/{process}/status").split()
        print(f"\nMEASURED {pod}: VmLck is {locked} kB", flush=True)
        return int(locked)

    def upgrade_from_released_chart(self) -> None:
        identities = "kubectl get pvc,secrets,services --selector app --output=jsonpath={..metadata.uid}"
        before = self.host.run(identities)

        self.as_user("helm upgrade martlet deploy/helm --reuse-values --wait")
        self.assertEqual(self.host.run(identities), before)
        self.check_cluster()

    def turn_on_backups(self) -> None:
        """The bucket is down at first, which the doctor must report."""
        backups, check = blocks("docs/getting-started/helm.md", "Backups")
        credentials = "[default]\naws_access_key_id = tester\naws_secret_access_key = password\n"
        (self.host.home / "credentials").write_text(credentials)
        self.as_user(backups.replace("https://s3.example.com", f"http://{S3_ADDRESS}"))
        self.check_cluster()

        doctor = "kubectl exec martlet-0 -- martletctl doctor --ignore slow-disk,frequent-elections"
        eventually(lambda: self.assertIn("backup-lags", self.host.run(f"{doctor} || true")))
        self.start_bucket()
        self.assertIn("3 of 3 members", eventually(self.host.run, doctor))
        self.as_user(check)

    def upgrade(self) -> None:
        """Changes the image, and renews the certificates. The API server keeps its old certificate."""
        [upgrade] = blocks("docs/getting-started/helm.md", "Upgrade")
        self.tag_image("next")
        self.host.run("""
            echo 'image: {tag: next}' >>martlet.yaml
            echo 'tls: {chart: {generation: 2}}' >>martlet.yaml
        """)

        self.as_user(upgrade)
        images = [pod["spec"]["containers"][0]["image"] for pod in self.host.get("pods")["items"]]
        self.assertEqual(images, ["martlet:next"] * 3)
        self.check_cluster()

    def evict_each_pod(self) -> None:
        """Only the disruption budget holds each eviction back. The node must stay open for the new pods."""
        self.as_user(f"kubectl drain {NODE} --dry-run=client")
        for pod in PODS:
            eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
            path = f"/api/v1/namespaces/martlet/pods/{pod}/eviction"
            self.as_user(f"until echo '{eviction}' | kubectl create --raw {path} -f -; do sleep 2; done")
        self.check_cluster()

    def lose_majority(self) -> None:
        """The pod with the data comes late, because its volume cannot be mounted at first."""
        replace, accept = blocks("docs/getting-started/helm.md", "A majority is lost")
        stop, delete_claims, start = replace.splitlines()
        path = self.host.get("pvc data-martlet-2")["spec"]["volumeName"].replace("volume-", "/volumes/")
        self.as_user(f"systemctl stop api-server\n{stop}\n{delete_claims}\nmv {path} /volumes/away")
        self.assertIn("data-martlet-0 is missing", self.refused(self.host, f"{UPGRADE} --set mode=restore"))

        self.as_user(start)
        for pod in PODS[:2]:
            self.await_finding(pod, "waits for martlet-2,")

        self.host.run(f"mv /volumes/away {path}")
        for pod in PODS[:2]:
            self.await_finding(pod, f"exec {pod} -- martletctl member accept-data-loss")
        self.as_user(accept)
        self.check_members(PODS)

    def await_finding(self, pod: str, text: str) -> None:
        doctor = f"sleep 3; kubectl exec {pod} -- martletctl doctor || true"
        eventually(lambda: self.assertIn(text, self.host.run(doctor)))

    def replace_volume(self) -> None:
        [replace] = blocks("docs/getting-started/helm.md", "Replace a volume")
        old_volume = self.host.get("pvc data-martlet-1")["spec"]["volumeName"]
        self.as_user(replace)

        self.assertNotIn(old_volume, self.host.run("kubectl get pvc"))
        self.check_cluster()

    def await_backup(self, pod: str = "martlet-0", prefix: str = "martlet") -> int:
        """Waits until the bucket has the store's current revision, and returns it."""
        revision = self.revision(self.host, f"kubectl exec {pod} -- martletctl")
        eventually(run, f"""
            cd {self.host.home}
            martletctl snapshot restore s3://backups/{prefix} --to-revision {revision} --data-dir trial-$RANDOM \
                --identity identity.txt --backup-s3-endpoint http://{S3_ADDRESS} \
                --backup-s3-credentials-file credentials
        """)
        return revision

    def restore(self) -> None:
        """Goes back to the moment before all ConfigMaps are deleted. The first attempt lacks the private key."""
        restore, start = blocks("docs/getting-started/helm.md", "Restore a backup")
        self.host.run("systemctl stop api-server")
        revision = self.await_backup()
        self.as_user("kubectl exec martlet-0 -- martletctl del --prefix /registry/configmaps/")
        self.assertGreater(self.await_backup(), revision)

        create_secret, stop, run_jobs, show_logs = restore.splitlines()
        self.as_user(f"{create_secret}\n{stop}")
        self.refused(self.host, run_jobs.replace("martlet-identity", ""))
        self.assertIn("encrypted", self.as_user(show_logs))

        self.as_user(f"{run_jobs},restore.flags.to-revision={revision}")
        results = re.findall(r"of cluster \w+, revision \d+", self.as_user(show_logs))
        self.assertEqual(results, [results[0]] * 3)

        self.as_user(start)
        self.host.run("systemctl start api-server")
        self.check_cluster()
        served = {item["metadata"]["name"] for item in eventually(self.call, "GET")["items"]}
        self.assertEqual(set(self.acknowledged) - served, set())

    def install_one_member(self) -> None:
        [as_root] = blocks("docs/getting-started/helm.md", "Lock the code in memory")
        (self.host.home / "one.yaml").write_text(
            as_root + "members: 1\nbackup: {location: 's3://backups/one'}\ntls: {chart: {generation: 1}}\n")
        notes = self.as_user("helm install one deploy/helm -f martlet.yaml -f one.yaml --wait")
        self.assertGreater(self.locked_kilobytes("one-martlet-0"), CODE_KILOBYTES_MIN)
        if REAL_K3S:
            self.host_k3s(notes)

    def host_k3s(self, notes: str) -> None:
        flags = json.dumps(re.findall(r"--(?:datastore|disable)-\S+", notes))
        self.host.apply(yaml.safe_load(HOSTED_K3S.format(image=BUSYBOX, flags=flags, secret=client_secret(notes))))

        eventually(self.host.run, "sleep 2; kubectl exec k3s -- /k3s kubectl create configmap hosted-$RANDOM")
        keys = self.as_user(f"kubectl exec one-martlet-0 -- {LIST_KEYS}")
        self.assertIn("/default/hosted-", keys)
        self.as_user("kubectl delete pod k3s")

    def move_to_one_member(self) -> None:
        """The backups have authentication on, and no user for the API server."""
        [disable] = blocks("docs/getting-started/helm.md", "A snapshot with authentication")
        self.as_user("""
            ctl='kubectl exec martlet-0 -- martletctl'
            for user in root martlet-server; do $ctl user add $user:PASSWORD; $ctl user grant-role $user root; done
            $ctl auth enable; $ctl put /last write
        """)
        self.await_backup()

        self.as_user(f"""
            {UPGRADE} --set mode=stop --wait
            kubectl create secret generic identity --from-file identity.txt
        """)
        self.restore_one_member("restore.from=s3://backups/martlet")
        self.as_user("kubectl exec one-martlet-0 -- martletctl user delete martlet-server")
        self.assertIn("permission denied", self.refused(self.host, f"kubectl exec one-martlet-0 -- {LIST_KEYS}"))

        self.as_user(disable.replace("martlet-0", "one-martlet-0"))
        self.check_members(["one-martlet-0"])

    def restore_one_member(self, values: str) -> None:
        self.as_user(f"""
            {UPGRADE_ONE} --set mode=stop
            {UPGRADE_ONE} --set mode=restore,restore.identitySecret=identity --set-string {values}
            {UPGRADE_ONE}
            kubectl delete jobs -l app=one-martlet-restore
        """)

    def lose_only_volume(self) -> None:
        [commands] = blocks("docs/getting-started/helm.md", "All volumes are lost")
        replace, wait, show = commands.replace("martlet-0", "one-martlet-0").splitlines()
        self.as_user("kubectl exec one-martlet-0 -- martletctl put /last write")
        revision = self.await_backup("one-martlet-0", "one")

        self.as_user(replace + "\n" + wait.replace("statefulset martlet", "statefulset one-martlet"))
        self.await_finding("one-martlet-0", "All volumes are lost")
        listing = self.as_user(show.replace("backups/martlet", "backups/one"))
        [history] = set(re.findall(rf" {revision} .* ([0-9a-f]{{16}}) ", listing))

        self.restore_one_member(f"restore.flags.history={history}")
        self.check_members(["one-martlet-0"])

    def run_plain_manifests(self) -> None:
        """They start on the volumes and with the Secrets that the uninstalled release has left."""
        variables = self.host.get("statefulset martlet")["spec"]["template"]["spec"]["containers"][0]["env"]
        self.as_user("helm uninstall martlet one --wait")

        *others, members = yaml.safe_load_all((ROOT / "manifests/deploy/kubernetes/statefulset.yaml").read_text())
        pod = members["spec"]["template"]["spec"]
        del pod["affinity"]
        pod["containers"][0]["env"] = variables
        self.host.apply(*others, members)
        self.check_members(PODS)

        # The plain manifests also bootstrap a cluster on empty volumes.
        self.as_user("kubectl delete statefulset/martlet pvc/data-martlet-{0,1,2}")
        self.acknowledged.clear()
        self.host.apply(members)
        self.check_members(PODS)
