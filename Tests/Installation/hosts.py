"""Clean Debian machines without Swift. systemd-nspawn boots them on one private network."""
import os
import signal
import uuid
from pathlib import Path

from support import CACHE, PACKAGES, run
from waiting import eventually

NAMES = ["store-0", "store-1", "store-2"]


def address(name):
    return f"10.0.0.{10 + int(name.removeprefix('store-'))}"


class Host:
    """A booted machine with the package's file in /root. It ends with the test case."""

    def __init__(self, case, name, options="", system="debian"):
        self.name = name
        # More arguments for systemd-nspawn.
        self.options = options
        self.root = case.folder / name
        self.home = self.root / "root"
        # Commands that run before each script.
        self.profile = ""
        run(f"""
            mkdir {self.root}
            tar -C {self.root} --numeric-owner -xf {CACHE}/{system}.tar
            cp {PACKAGES}/martlet_*.deb {self.home}
            echo {name} >{self.root}/etc/hostname
            ip netns add {name}
            ip link add {name} up master hosts type veth peer name eth0 netns {name}
            ip -n {name} address add {address(name)}/24 dev eth0
            ip -n {name} link set eth0 up
            ip -n {name} link set lo up
        """)
        case.addCleanup(run, f"ip link delete {name}; ip netns delete {name}")
        names = "".join(f"{address(other)} {other}.example.com {other}\n" for other in NAMES)
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n::1 localhost\n" + names)
        self.boot(case, "Multi-User System")

    def boot(self, case, target):
        self.container = case.start(f"""
            {self.enter_cgroups(case)}
            exec systemd-nspawn --boot --directory {self.root} --register=no --keep-unit --link-journal=no \
                --resolv-conf=off --console=read-only --network-namespace-path /run/netns/{self.name} {self.options}
        """, ready=target)
        self.init = int(run(f"pgrep --parent {self.container.pid} --exact systemd"))
        case.addCleanup(self.power_off)

    @staticmethod
    def enter_cgroups(case):
        """Makes empty cgroups and returns the commands that enter them. systemd must find no other process there."""
        mounts = ["/sys/fs/cgroup", "/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified"]
        name = f"martlet-test-{uuid.uuid4().hex}"
        groups = [Path(mount, name) for mount in mounts if Path(mount, "cgroup.procs").exists()]
        assert groups, "no cgroup file system is mounted"
        for group in groups:
            group.mkdir()
            case.addCleanup(eventually, run, f"[ ! -e {group} ] || find {group} -depth -type d -delete")
        return "\n".join(f"echo $$ >{group}/cgroup.procs" for group in groups)

    def reboot(self, case):
        """Cuts the power, and boots again. Returns before the services run."""
        self.power_off()
        # systemd stops writing to the console at the login prompt, which does not wait for slow services.
        self.boot(case, "Basic System")

    def power_off(self):
        if self.container.poll() is None:
            os.kill(self.init, signal.SIGKILL)
        self.container.wait()

    def run(self, script, seconds=None):
        """Runs a script as root, in /root. A failure shows the end of the services' log."""
        enter = ["nsenter", "--all", "--target", str(self.init), "env", "-i", "PATH=/usr/sbin:/usr/bin"]
        try:
            return run(f"cd /root\n{self.profile}\n{script}", prefix=enter, seconds=seconds)
        except AssertionError as error:
            log = run("journalctl --unit 'martlet*' --lines 10 || true", prefix=enter)
            raise AssertionError(f"{self.name}: {error}\n{log}") from None

    def server_pid(self):
        return self.run("systemctl show --value -p MainPID martlet")

    def offer_upgrade(self):
        """Replaces the package's file with the same package under a later version, and adds its installer."""
        run(f"cp {PACKAGES}/install.sh {self.home}")
        self.run("""
            dpkg-deb --raw-extract martlet_*.deb next
            rm martlet_*.deb
            sed -i 's/^Version: .*/&+next/' next/DEBIAN/control
            dpkg-deb -Znone --build next .
            rm -r next
            sed -i "s/^MARTLET_RELEASE=.*/MARTLET_RELEASE=$(dpkg-deb --field martlet_*.deb Version)/" install.sh
            sha256sum martlet_*.deb >SHA256SUMS
        """)
