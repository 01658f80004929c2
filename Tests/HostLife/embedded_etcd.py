"""Events in which the user comes to Martlet from an embedded etcd that has several servers, or is in trouble."""
import re

from k3s_hosts import fill_etcd

from . import promise, traits
from .events import event, invite, on_sqlite, setup, setup_command
from .machine import Machine, Violation
from .user import User
from .world import World


def on_etcd(world: World) -> bool:
    return on_sqlite(world) and "embedded-etcd" in world.traits


def add_etcd_server(world: World, founder: Machine) -> Machine:
    second = world.spare(is_new=True)
    traits.install_k3s(second, world.traits, founder=founder)
    promise.await_k3s(second)
    return second


def follow_refusal(user: User, machine: Machine, command: str) -> None:
    """Runs the first command that a refusal prints."""
    output = user.expect_refusal(machine, command)
    advice = re.findall(r"^ +(systemctl stop k3s; .*)", output, re.M)
    if not advice:
        raise Violation(f"`{command}` refuses, and names no way: {output}")
    machine.run(advice[0] + "; systemctl start k3s")
    promise.await_k3s(machine)


@event(on_etcd, weight=5, has_manner=True)
def two_etcd_servers(world: World, user: User, machine: Machine) -> None:
    """The user gives the flags once, and then runs the commands that `setup` lists."""
    second = add_etcd_server(world, machine)
    output = user.expect_refusal(machine, setup_command(world) + " --yes")
    listed = dict(re.findall(r"^  (\S+)# (martletctl (?:leave|setup).*)", output, re.M))
    if listed.keys() != {machine.name, second.name}:
        raise Violation(f"setup does not list the commands for both servers: {output}")
    user.order(second, listed[second.name])
    user.perform(machine, listed[machine.name])
    world.has_store = True
    promise.check_flags(world, machine)
    user.order(second, invite(user, machine))
    world.servers.append(second)


@event(on_etcd, weight=5, has_manner=True)
def full_etcd(world: World, user: User, machine: Machine) -> None:
    world.stop_writing(machine)
    machine.run(fill_etcd(f"{traits.k3s_folder(world.traits)}/server"))
    setup(world, user, machine)


@event(on_etcd, weight=5, has_manner=True)
def dead_etcd_server(world: World, user: User, machine: Machine) -> None:
    second = add_etcd_server(world, machine)
    world.stop_writing(machine)
    second.power_off()
    follow_refusal(user, machine, setup_command(world) + " --yes")
    setup(world, user, machine)


# k3s' restore renames the directory of its etcd, which fails for a mount point.
@event(on_etcd, lambda world: "mounted-etcd" not in world.traits, weight=5, has_manner=True)
def damaged_etcd(world: World, user: User, machine: Machine) -> None:
    """The log is damaged, and the user has a snapshot of k3s."""
    server = f"{traits.k3s_folder(world.traits)}/server"
    snapshot, keys = f"{server}/db/snapshots/etcd-snapshot-1", f"{server}/tls/etcd"
    world.stop_writing(machine)
    machine.run(f"""
        mkdir -p {server}/db/snapshots
        martletctl --endpoints https://127.0.0.1:2379 --cacert {keys}/server-ca.crt --cert {keys}/client.crt \\
            --key {keys}/client.key snapshot save {snapshot}
        systemctl stop k3s
        printf damage | dd of=$(ls {server}/db/etcd/member/wal/*.wal | tail -1) bs=1 seek=200 conv=notrunc
    """)
    user.expect_refusal(machine, setup_command(world) + " --yes")
    follow_refusal(user, machine, f"martletctl restore {snapshot}")
    setup(world, user, machine)
