"""Booted machines that run pods with Debian's containerd.

The machines reach no registry. So a bridge with static routes replaces flannel, and the only images are those that a
test imports.
"""
import json
import uuid
from pathlib import Path
from typing import Any

from hosts import NAMES, address
from k3s_hosts import K3sHost
from support import CACHE, Case, run
from waiting import eventually

BUSYBOX = "localhost/busybox:test"
NSPAWN_OPTIONS = "--capability=CAP_NET_ADMIN,CAP_IPC_LOCK --system-call-filter='add_key keyctl bpf'"

K3S_UNIT = """[Unit]
Requires=pod-host.service containerd.service
After=pod-host.service containerd.service
[Service]
Type=notify
ExecStart=/usr/bin/k3s server --node-ip {address} --container-runtime-endpoint /run/containerd/containerd.sock \\
    --flannel-backend none --disable-network-policy --disable coredns,servicelb,traefik,local-storage,metrics-server \\
    --kubelet-arg cluster-dns={address} --kubelet-arg image-gc-high-threshold=100
Delegate=yes
KillMode=process
TimeoutStartSec=0
Restart=always
RestartSec=5s
[Install]
WantedBy=multi-user.target
"""

# Without CAP_SYS_RESOURCE, which the tests may lack, a process cannot lower its OOM score.
CONTAINERD_SETTINGS = f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{BUSYBOX}"
restrict_oom_score_adj = true
disable_apparmor = true
cni.bin_dir = "/usr/lib/cni"
containerd.snapshotter = "native"
"""

PREPARATION_UNIT = """[Unit]
Before=containerd.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/bash -e /usr/local/bin/pod-host
"""

# The kubelet insists on changing settings of the kernel, which belongs to the real machine. It gets copies of them.
# The cgroups and the network settings belong to the booted host, so they become writable.
PREPARATION = """
for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops} kernel/keys/root_max{keys,bytes}; do
    copy=$(mktemp -p /run)
    cat /proc/sys/$setting >$copy
    mount --bind $copy /proc/sys/$setting
done
for hierarchy in $(findmnt --list --noheadings --types cgroup --output TARGET); do
    mount -o remount,bind,rw $hierarchy
done
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
mount --make-rshared /
ln -sf /dev/null /dev/kmsg
"""


def pod_network(name: str) -> str:
    return f"10.42.{NAMES.index(name)}.0/24"


def controller_cgroups() -> list[Path]:
    """The cgroups of this process in the controller hierarchies of cgroup v1. There are none with cgroup v2."""
    groups = []
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if controllers not in ("", "name=systemd"):
            groups.append(Path("/sys/fs/cgroup", controllers, path.lstrip("/")))
    return groups


class PodHost(K3sHost):
    """A machine with the package and containerd. `start_node` adds the k3s that the variable K3S names."""

    def __init__(self, case: Case, name: str, nas: Path) -> None:
        super().__init__(case, name, nas, options=NSPAWN_OPTIONS)
        for other in set(NAMES) - {name}:
            run(f"ip -n {name} route add {pod_network(other)} via {address(other)}")
        self.import_busybox()

    def boot(self, case: Case, target: str) -> None:
        if not (self.root / "usr/bin/containerd").exists():
            self.install_runtime()
        super().boot(case, target)

    @staticmethod
    def enter_cgroups(case: Case) -> str:
        """A kubelet removes the cgroups of pods that it does not know, so hosts must share no cgroup."""
        commands = [K3sHost.enter_cgroups(case)]
        for parent in controller_cgroups():
            group = parent / f"martlet-test-{uuid.uuid4().hex}"
            group.mkdir()
            case.addCleanup(eventually, run, f"[ ! -e {group} ] || find {group} -depth -type d -delete")

            # A new cpuset accepts no process until it has processors and memory.
            for setting in ["cpuset.cpus", "cpuset.mems"]:
                if (parent / setting).exists():
                    (group / setting).write_text((parent / setting).read_text())
            commands.append(f"echo $$ >{group}/cgroup.procs")
        return "\n".join(commands)

    def install_runtime(self) -> None:
        run(f"tar -C {self.root} --numeric-owner --exclude './etc/host*' -xf {CACHE}/debian-pods.tar")

        addresses = {"type": "host-local", "subnet": pod_network(self.name), "dataDir": "/run/pod-addresses"}
        bridge = {"type": "bridge", "isDefaultGateway": True, "hairpinMode": True, "ipam": addresses}
        files = {
            "etc/cni/net.d/pods.conflist": json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]}),
            "etc/containerd/config.toml": CONTAINERD_SETTINGS,
            "etc/resolv.conf": f"nameserver {address(self.name)}\n",
            "etc/systemd/system/pod-host.service": PREPARATION_UNIT,
            "usr/local/bin/pod-host": PREPARATION,
        }
        for path, text in files.items():
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            (self.root / path).write_text(text)

    def import_busybox(self) -> None:
        """This image is the sandbox of every pod, and also has a web server."""
        directory = self.home / "busybox"
        directory.mkdir()
        run(f"""
            umoci init --layout layout
            umoci new --image layout:image
            umoci insert --image layout:image {self.root}/bin/busybox /busybox
            umoci config --image layout:image --config.cmd /busybox --config.cmd sleep --config.cmd 1000000
            skopeo --insecure-policy copy --quiet oci:layout:image docker-archive:image.tar:{BUSYBOX}
        """, cwd=directory)
        self.import_image(directory / "image.tar")

    def import_image(self, archive: Path) -> None:
        run(f"cp {archive} {self.home}/image.tar")
        self.run("ctr --namespace k8s.io images import --snapshotter native image.tar; rm image.tar")

    def start_node(self) -> None:
        """Installs and starts k3s, and waits until it can run pods."""
        self.profile += " KUBECONFIG=/etc/rancher/k3s/k3s.yaml"
        (self.root / "usr/bin/kubectl").symlink_to("k3s")

        (self.root / "etc/systemd/system/k3s.service").write_text(K3S_UNIT.format(address=address(self.name)))
        self.run("systemctl daemon-reload; systemctl enable --now k3s")
        self.await_node()

    def await_node(self) -> None:
        eventually(self.run, f"kubectl wait --for=condition=Ready node/{self.name}")
        eventually(self.run, "kubectl get serviceaccount default")

    def apply(self, *objects: dict[str, Any]) -> None:
        (self.home / "objects.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        self.run("kubectl apply --filename objects.json")

    def get(self, arguments: str) -> Any:
        return json.loads(self.run(f"kubectl get {arguments} --output=json --request-timeout=20s"))
