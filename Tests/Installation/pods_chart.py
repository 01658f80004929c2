"""The page on Helm under a real kubelet, with an API server and a writer on the members. `make test-k3s` runs it."""
import base64
import contextlib
import http.client
import json
import re
import shutil
import ssl
import threading
import time
import urllib.request
from collections.abc import Iterator
from typing import Any

import yaml

from containers import ARCHIVE
from hosts import NAMES, address
from pod_hosts import BUSYBOX, PodHost, pod_network
from support import CACHE, ROOT, blocks, run
from test_walk import HostCase
from waiting import eventually

NODE = NAMES[0]
PODS = [f"martlet-{number}" for number in range(3)]
S3_ADDRESS = "10.0.0.5:9000"
CONFIG_MAPS = f"https://{address(NODE)}:7443/api/v1/namespaces/default/configmaps"
CODE_KILOBYTES_MIN = 12_000
LIST_KEYS = "martletctl get --keys-only --prefix /registry/configmaps/"
VALUES = "placement: {antiAffinity: preferred}\nresources: {requests: {cpu: 250m, memory: 64Mi}}\n"
API_SERVER = ("/usr/bin/kube-apiserver --secure-port=7443 --service-cluster-ip-range=10.96.0.0/16 "
              "--tls-cert-file=server.crt --tls-private-key-file=server.key --client-ca-file=ca.crt "
              "--service-account-issuer=test --service-account-key-file=peer.crt "
              "--service-account-signing-key-file=peer.key")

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

        [install] = blocks("docs/getting-started/helm.md", "Install")
        self.start_api_server(notes=self.as_user(install))
        # What an unprivileged member can lock depends on the limits of the machine, so the test only prints it.
        self.locked_kilobytes("martlet-0")

        with self.writing():
            self.turn_on_backups()
            self.upgrade()
            self.delete_each_pod()
            self.replace_volume()
        self.restore()

        # The restored cluster has another ID than the one that an empty member derives from its flags.
        with self.writing():
            self.replace_volume()
        self.host.run("systemctl stop api-server")

        self.host_k3s_on_one_member()
        self.move_to_one_member()
        self.run_plain_manifests()

    def as_user(self, commands: str) -> str:
        """Runs commands of the manual. A failure shows the state of the pods."""
        try:
            return self.command(self.host, commands)
        except AssertionError:
            print(self.host.run("kubectl get pods,pvc,events; kubectl logs --prefix --selector app || true"))
            raise

    def start_node(self) -> None:
        self.host = PodHost(self, NODE, self.nas)
        self.host.import_image(ARCHIVE)
        self.host.start_node()
        self.host.start_name_server()
        run(f"ip route replace {pod_network(NODE)} via {address(NODE)}")

        for program in ["helm/bin/helm", "kubernetes/bin/kube-apiserver"]:
            shutil.copy(CACHE / program, self.host.root / "usr/bin")
        shutil.copy("/usr/bin/age-keygen", self.host.root / "usr/bin")
        shutil.copytree(ROOT / "manifests/deploy", self.host.home / "deploy")
        (self.host.home / "martlet.yaml").write_text(VALUES)

        self.host.run("mkdir -p /volumes/{0..5}; kubectl config set-context --current --namespace martlet")
        self.host.apply(*[yaml.safe_load(VOLUME.format(number=number)) for number in range(6)])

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

        keys = self.host.home / "api"
        run(f"{ROOT}/scripts/certificates {keys} {address(NODE)}")
        self.context = ssl.create_default_context(cafile=keys / "ca.crt")
        self.context.load_cert_chain(keys / "client.crt", keys / "client.key")

        flags = " ".join(re.findall(r"--etcd-\S+", notes))
        unit = f"[Service]\nWorkingDirectory=/root/api\nKillSignal=KILL\nExecStart={API_SERVER} {flags}\n"
        (self.host.root / "etc/systemd/system/api-server.service").write_text(unit)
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

        def write_until_end() -> None:
            while not has_ended.wait(0.2):
                with contextlib.suppress(OSError, http.client.HTTPException):
                    self.write()

        thread = threading.Thread(target=write_until_end)
        thread.start()
        try:
            yield
        finally:
            has_ended.set()
            thread.join()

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

    def turn_on_backups(self) -> None:
        """The bucket is down at first, which the doctor must report."""
        [backups] = blocks("docs/getting-started/helm.md", "Backups")
        credentials = "[default]\naws_access_key_id = tester\naws_secret_access_key = password\n"
        (self.host.home / "credentials").write_text(credentials)
        self.as_user(backups.replace("https://s3.example.com", f"http://{S3_ADDRESS}"))
        self.check_cluster()

        doctor = "kubectl exec martlet-0 -- martletctl doctor --ignore slow-disk,frequent-elections"
        eventually(lambda: self.assertIn("backup-lags", self.host.run(f"{doctor} || true")))
        self.start_bucket()
        self.assertIn("3 of 3 members", eventually(self.host.run, doctor))

    def upgrade(self) -> None:
        """Changes the image, and renews the certificates. The API server keeps its old certificate."""
        [upgrade] = blocks("docs/getting-started/helm.md", "Upgrade")
        image = self.host.get("pod martlet-0")["spec"]["containers"][0]["image"]
        self.host.run(f"""
            ctr --namespace k8s.io images tag docker.io/library/{image} docker.io/library/martlet:next
            echo 'image: {{tag: next}}' >>martlet.yaml
            echo 'tls: {{chart: {{generation: 2}}}}' >>martlet.yaml
        """)

        self.as_user(upgrade)
        images = [pod["spec"]["containers"][0]["image"] for pod in self.host.get("pods")["items"]]
        self.assertEqual(images, ["martlet:next"] * 3)
        self.check_cluster()

    def delete_each_pod(self) -> None:
        for pod in PODS:
            self.as_user(f"kubectl delete pod {pod}")
            self.check_cluster()

    def replace_volume(self) -> None:
        [replace] = blocks("docs/getting-started/helm.md", "Replace a volume")
        old_volume = self.host.get("pvc data-martlet-1")["spec"]["volumeName"]
        self.as_user(replace)

        # Older versions of Kubernetes create a claim only together with its pod, which may be too early.
        eventually(lambda: self.assertNotIn(old_volume, self.host.run("kubectl get pvc")))
        eventually(self.host.get, "pod martlet-1")
        if "data-martlet-1" not in self.host.run("kubectl get pvc"):
            self.as_user("kubectl delete pod martlet-1")
        self.check_cluster()

    def await_backup(self) -> int:
        """Waits until the bucket has the store's current revision, and returns it."""
        revision = self.revision(self.host, "kubectl exec martlet-0 -- martletctl")
        eventually(run, f"""
            cd {self.host.home}
            martletctl snapshot restore s3://backups/martlet --to-revision {revision} --data-dir trial-{revision} \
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

    def host_k3s_on_one_member(self) -> None:
        [as_root] = blocks("docs/getting-started/helm.md", "Lock the code in memory")
        (self.host.home / "one.yaml").write_text(
            as_root + "members: 1\nbackup: {location: 's3://backups/one'}\ntls: {chart: {generation: 1}}\n")
        notes = self.as_user("helm install one deploy/helm -f martlet.yaml -f one.yaml --wait")
        self.assertGreater(self.locked_kilobytes("one-martlet-0"), CODE_KILOBYTES_MIN)

        flags = json.dumps(re.findall(r"--(?:datastore|disable)-\S+", notes))
        self.host.apply(yaml.safe_load(HOSTED_K3S.format(image=BUSYBOX, flags=flags, secret=client_secret(notes))))

        eventually(self.host.run, "sleep 2; kubectl exec k3s -- /k3s kubectl create configmap hosted-$RANDOM")
        keys = self.as_user(f"kubectl exec one-martlet-0 -- {LIST_KEYS}")
        self.assertIn("/default/hosted-", keys)
        self.as_user("kubectl delete pod k3s")

    def move_to_one_member(self) -> None:
        upgrade = "helm upgrade one deploy/helm -f martlet.yaml -f one.yaml --wait"
        self.await_backup()
        self.as_user("helm upgrade martlet deploy/helm -f martlet.yaml --set mode=stop --wait")
        self.as_user(f"""
            kubectl create secret generic identity --from-file identity.txt
            {upgrade} --set mode=stop
            {upgrade} --set mode=restore,restore.identitySecret=identity,restore.from=s3://backups/martlet
            {upgrade}
        """)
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
