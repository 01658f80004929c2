"""Events of a store-only member that runs as in a container on a NAS: without root, a unit or host commands."""
from support import run

from . import promise
from .events import admit, event, has_free_address, invite, on_store, others
from .machine import SLOWNESS, Machine, Violation, wait
from .mishaps import move
from .user import User
from .world import World

VOLUME = "/srv/volume"
LOG = "/srv/container.log"
IN_CONTAINER = f"env --chdir=/ ETCD_DEFAULT_DATA_DIR={VOLUME} setpriv --reuid 65532 --regid 65532 --clear-groups"
REMOVE = "martletctl member remove store-only"


def two_servers(world: World) -> bool:
    return len(world.servers) == 2


class Nas:
    """A machine whose member has joined the cluster."""

    def __init__(self, world: World, user: User, server: Machine) -> None:
        self.server = server
        self.machine = world.spare(is_new=True)
        self.code = invite(user, server, "--store-only").split()[-1]

        self.machine.run(f"install -d -o 65532 -g 65532 {VOLUME}")
        self.start()
        self.await_health()

    def start(self, address: str = "", flags: str = "") -> None:
        member = f"martlet --store-only {address or self.machine.address} --join {self.code} {flags}"
        self.machine.run(f"{IN_CONTAINER} {member} </dev/null >>{LOG} 2>&1 &")

    def await_health(self, ignored: str = "") -> None:
        doctor = f"{IN_CONTAINER} martletctl doctor --ignore {SLOWNESS},{ignored}"
        wait(lambda: "3 of 3" in (self.machine.ask(doctor) or ""),
             lambda: f"the third member is not healthy: {self.machine.attempt(f'tail -5 {LOG}; {doctor}').output}")

    def retire(self) -> None:
        self.machine.power_off()
        wait(lambda: self.server.ask(REMOVE), lambda: self.server.attempt(REMOVE).output)


def listening_at(address: str) -> str:
    return (f"--listen-peer-urls https://{address}:2380 --advertise-client-urls https://{address}:2379 "
            f"--listen-client-urls https://{address}:2379")


def free_addresses(world: World, nas: Nas) -> list[str]:
    used = [each.address for each in [*world.servers, *world.spares, nas.machine]]
    return [new for new in (f"10.0.0.{number}" for number in range(20, 30)) if new not in used]


@event(on_store, two_servers, weight=2)
def nas_is_off(world: World, user: User, machine: Machine) -> None:
    """The NAS misses writes and restarts of the servers. Afterwards its vote keeps one server running."""
    nas = Nas(world, user, machine)
    nas.machine.power_off()
    for server in world.servers:
        server.run("systemctl restart martlet")
        promise.check_cluster(world, server)

    nas.machine.power_on()
    nas.start()
    nas.await_health()

    [other] = others(world, machine)
    other.power_off()
    promise.check_cluster(world, machine)
    other.power_on()
    promise.check_cluster(world, other)
    nas.retire()


@event(on_store, two_servers, weight=2)
def nas_dies(world: World, user: User, machine: Machine) -> None:
    """The user buys a third server instead, and is told the first step."""
    nas = Nas(world, user, machine)
    nas.machine.power_off()

    refusal = user.expect_refusal(machine, "martletctl invite --yes")
    if REMOVE not in refusal:
        raise Violation(f"invite does not say to remove the dead member: {refusal}")

    nas.retire()
    admit(world, user, machine, world.spare(is_new=True))


@event(on_store, two_servers, has_free_address, weight=2)
def nas_moves(world: World, user: User, machine: Machine) -> None:
    """All three machines get new addresses, and the user fixes the servers first."""
    nas = Nas(world, user, machine)
    move([*world.servers, nas.machine], free_addresses(world, nas))
    user.mend_addresses(machine, others(world, machine))

    nas.start()
    user.order(machine, f"martletctl setup --moved store-only={nas.machine.address}")
    nas.await_health()
    nas.retire()


@event(on_store, two_servers)
def old_nas_returns(world: World, user: User, machine: Machine) -> None:
    """The volume moves to a new address. Then the old copy starts again at the old address, and must do no harm."""
    nas = Nas(world, user, machine)
    old_address = nas.machine.address
    move([nas.machine], free_addresses(world, nas))
    nas.machine.run(f"cp -a {VOLUME} {VOLUME}.old")
    nas.start()
    nas.await_health()

    # One machine plays both, so each member listens only at its own address.
    nas.machine.reboot()
    run(f"ip -n {nas.machine.name} address add {old_address}/24 dev eth0")
    nas.start(flags=listening_at(nas.machine.address) + ",https://127.0.0.1:2379")
    nas.await_health()
    nas.start(old_address, f"--data-dir {VOLUME}.old {listening_at(old_address)}")

    wait(lambda: nas.machine.ask(f"grep 'remove the container' {LOG}"),
         lambda: f"the old copy does not say what to do: {nas.machine.ask(f'tail -5 {LOG}')}")
    nas.await_health(ignored="duplicate-member")
    promise.check_cluster(world, machine)
    nas.retire()
