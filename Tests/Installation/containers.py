"""The image on a machine of its own. With CONTAINERD=1, containerd runs it, and otherwise chroot does."""
import os
import shlex
import signal
import subprocess
from pathlib import Path

from hosts import address
from support import PACKAGES, Case, run
from waiting import eventually

ARCHIVE = PACKAGES / "martlet-image.tar"
HAS_RUNTIME = bool(os.environ.get("CONTAINERD"))


class Container:
    def __init__(self, case: Case, name: str, image: str, user: str) -> None:
        self.case, self.name, self.image, self.user = case, name, image, user
        self.folder: Path = case.folder / name
        self.volume, self.log = self.folder / "volume", self.folder / "log"
        self.process: subprocess.Popen[bytes] | None = None
        self.ctr = f"ctr --address {self.folder}/containerd.sock"
        # A new volume gets the mode of the image's directory.
        run(f"""
            mkdir {self.folder}; mkdir -m 1777 {self.volume}
            ip netns add {name}
            ip link add {name} up master hosts type veth peer name eth0 netns {name}
            ip -n {name} address add {address(name)}/24 dev eth0
            ip -n {name} link set eth0 up
            ip -n {name} link set lo up
        """)
        case.addCleanup(run, f"ip link delete {name}; ip netns delete {name}")
        # Docker gives every container such a file.
        (self.folder / "hosts").write_text("127.0.0.1 localhost\n")
        run(f"skopeo --insecure-policy copy --quiet docker-archive:{ARCHIVE} oci:layout:image", cwd=self.folder)
        if HAS_RUNTIME:
            places = f"--root {self.folder}/root --state {self.folder}/state --address {self.folder}/containerd.sock"
            case.start(f"exec containerd {places}", ready="successfully booted")
            # `ctr` of containerd 1.6 takes the user only from the image.
            run(f"""
                umoci config --image layout:image --config.user {user}
                skopeo --insecure-policy copy --quiet oci:layout:image docker-archive:image.tar:{image}
                {self.ctr} images import --snapshotter native image.tar
            """, cwd=self.folder)
        else:
            data = self.folder / "bundle/rootfs/var/lib/etcd"
            run(f"umoci unpack --image layout:image bundle; mount --bind {self.volume} {data}", cwd=self.folder)
            case.addCleanup(run, f"umount --lazy {data}")
            run("install -D -m 0644 hosts bundle/rootfs/etc/hosts", cwd=self.folder)
        case.addCleanup(self.power_off)

    def start(self, words: list[str]) -> None:
        if HAS_RUNTIME:
            mount = f"type=bind,src={self.volume},dst=/var/lib/etcd,options=rbind:rw"
            hosts = f"type=bind,src={self.folder}/hosts,dst=/etc/hosts,options=rbind:ro"
            run(f"""
                {self.ctr} containers create --snapshotter native --mount {mount} --mount {hosts} \
                    --with-ns network:/run/netns/{self.name} docker.io/library/{self.image} martlet {shlex.join(words)}
            """)
            command = f"{self.ctr} tasks start martlet"
        else:
            command = self.in_chroot(words)
        with self.log.open("w") as log:
            self.process = subprocess.Popen(shlex.split(command), stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def in_chroot(self, words: list[str]) -> str:
        return (f"ip netns exec {self.name} env -i PATH=/usr/bin ETCD_DEFAULT_DATA_DIR=/var/lib/etcd "
                f"/usr/sbin/chroot --userspec={self.user} {self.folder}/bundle/rootfs {shlex.join(words)}")

    def execute(self, words: list[str]) -> str:
        """Runs a command beside the member, as `docker exec` does."""
        if HAS_RUNTIME:
            return str(run(f"{self.ctr} tasks exec --exec-id command-$$ martlet {shlex.join(words)}"))
        return str(run(self.in_chroot(words)))

    def await_line(self, text: str) -> None:
        eventually(lambda: self.case.assertIn(text, self.log.read_text()))
        self.case.assertIsNone(self.process and self.process.poll(), self.log.read_text())

    def power_off(self) -> None:
        if not (process := self.process):
            return
        self.process = None
        if HAS_RUNTIME:
            run(f"{self.ctr} tasks kill --signal KILL martlet || true")
        else:
            process.send_signal(signal.SIGKILL)
        process.wait()
        if HAS_RUNTIME:
            run(f"{self.ctr} containers delete martlet")
