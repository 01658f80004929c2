"""The switch of one life, and each machine's own network namespace on it."""
import itertools
import pathlib
import subprocess

SWITCH = "switch"
# No machine has this hardware address, so packets for it vanish without a reset.
NOWHERE = "02:00:00:00:00:00"


def ip(*lines: str, prefix: list[str] | None = None) -> None:
    subprocess.run([*(prefix or []), "ip", "-batch", "-"], input="\n".join(lines), text=True, check=True)


class Network:
    """The test itself is on the switch, and reaches every machine whatever links are cut."""

    def __init__(self) -> None:
        self._numbers = itertools.count()
        # Without an address of its own, a bridge takes that of one of its ports, and changes it when ports are added.
        ip(f"link add name {SWITCH} address 02:00:00:00:00:01 up type bridge", f"addr add 10.77.255.1/16 dev {SWITCH}")

    def new_address(self) -> str:
        number = next(self._numbers)
        return f"10.77.{number // 200}.{number % 200 + 1}"

    def close(self) -> None:
        ip(f"link delete {SWITCH}")


class Port:
    """The network of one machine."""

    def __init__(self, name: str, work: pathlib.Path, address: str) -> None:
        self.name = name
        self.address = address
        self._namespace = work / f"{name}.net"
        # A command that begins with these words runs on the machine.
        self.prefix = ["nsenter", f"--net={self._namespace}"]
        self._namespace.touch()
        subprocess.run(["unshare", f"--net={self._namespace}", "true"], check=True)
        ip(f"link add name {name} up master {SWITCH} type veth peer name eth0 netns {self._namespace}")
        ip("link set lo up", "link set eth0 up", f"addr add {address}/16 dev eth0", prefix=self.prefix)

    def move(self, address: str) -> None:
        ip(f"addr delete {self.address}/16 dev eth0", f"addr add {address}/16 dev eth0", prefix=self.prefix)
        self.address = address

    def set_link(self, other: "Port", works: bool) -> None:
        for here, there in ((self, other), (other, self)):
            cut = f"neigh replace {there.address} dev eth0 lladdr {NOWHERE} nud permanent"
            ip(f"neigh delete {there.address} dev eth0" if works else cut, prefix=here.prefix)

    def close(self) -> None:
        ip(f"link delete {self.name}")
        subprocess.run(["umount", "--lazy", self._namespace], check=True)
