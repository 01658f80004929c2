"""A booted machine with a cluster of one node, from conda-forge's Kubernetes and CoreDNS."""
import shutil

from hosts import address
from pod_hosts import PodHost
from support import CACHE, ROOT, run

PROGRAMS = ["kubectl", "kubelet", "kube-apiserver", "kube-controller-manager", "kube-scheduler"]
# All components share one certificate, and run in its directory.
DIRECTORY = "/etc/kubernetes"
API_SERVER = ("kube-apiserver --service-cluster-ip-range=10.96.0.0/16 "
              "--tls-cert-file=server.crt --tls-private-key-file=server.key --client-ca-file=ca.crt "
              "--service-account-issuer=test --service-account-key-file=peer.crt "
              "--service-account-signing-key-file=peer.key")
COMPONENTS = {
    "node-store": "martlet --data-dir=/var/lib/node-store",
    "kube-apiserver": f"{API_SERVER} --etcd-servers=http://127.0.0.1:2379 "
                      "--kubelet-client-certificate=client.crt --kubelet-client-key=client.key",
    "kube-controller-manager": "kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0",
    "kube-scheduler": "kube-scheduler --kubeconfig=kubeconfig --leader-elect=false --secure-port=0",
    "kubelet": "kubelet --kubeconfig=kubeconfig --config=kubelet.yaml",
    "coredns": "coredns",
}
KUBELET_SETTINGS = """
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {{x509: {{clientCAFile: ca.crt}}}}
clusterDNS: [{address}]
clusterDomain: cluster.local
failSwapOn: false
imageGCHighThresholdPercent: 100
evictionHard: {{memory.available: 100Mi}}
"""
# These are the times for which kubeadm lets CoreDNS cache an answer.
COREFILE = """.:53 {
    kubernetes cluster.local {
        kubeconfig kubeconfig test
        ttl 30
    }
    cache 30
}
"""


class KubeletHost(PodHost):
    def start_node(self) -> None:
        for program in PROGRAMS:
            shutil.copy(CACHE / "kubernetes/bin" / program, self.root / "usr/bin")
        shutil.copy(CACHE / "coredns/bin/coredns", self.root / "usr/bin")

        directory = self.root / DIRECTORY[1:]
        run(f"{ROOT}/scripts/certificates {directory} {address(self.name)}")
        (directory / "kubelet.yaml").write_text(KUBELET_SETTINGS.format(address=address(self.name)))
        (directory / "Corefile").write_text(COREFILE)
        self.profile += f" KUBECONFIG={DIRECTORY}/kubeconfig"
        self.run(f"""
            cd {DIRECTORY}
            kubectl config set-cluster test --server=https://{address(self.name)}:6443 --certificate-authority=ca.crt
            kubectl config set-credentials test --client-certificate=client.crt --client-key=client.key
            kubectl config set-context test --cluster=test --user=test
            kubectl config use-context test
        """)

        for name, command in COMPONENTS.items():
            self.add_service(name, command)
        self.run(f"""
            systemctl start pod-host node-store kube-apiserver
            systemctl restart containerd
            until kubectl get --raw /readyz; do sleep 3; done
            systemctl start {" ".join(COMPONENTS)}
        """)
        self.await_node()

    def add_service(self, name: str, command: str) -> None:
        settings = [f"WorkingDirectory={DIRECTORY}", f"ExecStart=/usr/bin/{command}", "Restart=always", "RestartSec=3",
                    "KillSignal=KILL"]
        (self.root / f"etc/systemd/system/{name}.service").write_text("\n".join(["[Service]", *settings, ""]))
