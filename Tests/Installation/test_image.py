"""The image's root file system, started as a kubelet starts a static pod."""
import json
import shlex

import yaml

from support import PACKAGES, ROOT, Case, blocks, needs_kubernetes, run
from waiting import eventually

ARCHIVE = PACKAGES / "martlet-image.tar"
PKI = "/etc/kubernetes/pki/etcd"


class Image(Case):
    def setUp(self):
        super().setUp()
        self.run_here(f"""
            skopeo --insecure-policy copy --quiet docker-archive:{ARCHIVE} oci:layout:image
            umoci unpack --image layout:image bundle
        """)
        self.root = self.folder / "bundle/rootfs"
        self.process = json.loads((self.folder / "bundle/config.json").read_text())["process"]

    def inside(self, words, user):
        return shlex.join(["env", "-i", *self.process["env"], "/usr/sbin/chroot", f"--userspec={user}:{user}",
                           str(self.root), *words])

    def check_pod(self, manifest, user):
        [container] = yaml.safe_load(manifest)["spec"]["containers"]
        self.start("exec " + self.inside(container["command"], user), ready="ready to serve client requests")
        ports = {port["name"]: port["containerPort"] for port in container.get("ports", [])}
        self.assertEqual(container["startupProbe"]["httpGet"]["path"], "/livez")
        self.assertEqual(container["securityContext"]["capabilities"]["add"], ["IPC_LOCK"])
        for kind in ["startupProbe", "livenessProbe", "readinessProbe"]:
            probe = container[kind]["httpGet"]
            eventually(run, f"curl -sSf http://{probe['host']}:{ports.get(probe['port'], probe['port'])}{probe['path']}")
        etcdctl = self.inside(["etcdctl", "--endpoints=https://127.0.0.1:2379", f"--cacert={PKI}/ca.crt",
                               f"--cert={PKI}/server.crt", f"--key={PKI}/server.key"], user)
        run(f"{etcdctl} put /key value; {etcdctl} snapshot save /tmp/backup")
        self.assertEqual(run(f"{etcdctl} get --print-value-only /key"), "value")
        run(self.inside(["/usr/local/bin/etcdutl", "snapshot", "status", "/tmp/backup"], user))

    def test_default_command_and_name(self):
        self.assertIn("Martlet", run(self.inside([*self.process["args"], "--version"], 0)))
        name = json.loads(run(f"tar -xOf {ARCHIVE} manifest.json"))[0]["RepoTags"][0].split("/")[-1]
        for path in ["kubeadm/etcd.yaml", "kubernetes/statefulset.yaml"]:
            self.assertIn(f"image: {name}\n", (ROOT / "manifests/deploy" / path).read_text())

    def test_static_pod_without_root(self):
        run(f"{ROOT}/scripts/certificates {self.root}{PKI} 127.0.0.1 10.0.0.5; chown -R 65532 {self.root}/etc/kubernetes")
        manifest = (ROOT / "manifests/deploy/kubeadm/etcd.yaml").read_text()
        self.check_pod(manifest.replace("NODE_NAME", "node").replace("NODE_IP", "10.0.0.5"), user=65532)

    @needs_kubernetes
    def test_pod_that_kubeadm_writes(self):
        # ServerTests runs the other blocks of the page, with a real etcd.
        [init] = blocks("docs/getting-started/kubeadm.md", "A new cluster")
        run(f"""
            cp -r {ROOT}/manifests/deploy {self.root}
            mkdir -p {self.root}/proc/net
            cp /proc/net/*route {self.root}/proc/net
        """)
        # The other phases need a kubelet.
        for phase in ["certs etcd-ca", "certs etcd-server", "certs etcd-peer", "etcd local"]:
            run(init.replace("init", f"--rootfs {self.root} init phase {phase}", 1).replace("--upload-certs", ""))
        self.check_pod((self.root / "etc/kubernetes/manifests/etcd.yaml").read_text(), user=0)
