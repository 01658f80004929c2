"""Events that happen to hosts without a command of their user."""
import json

from . import promise
from .events import alone, event, has_free_address, on_sqlite, on_store, others, several
from .machine import Machine, Violation, wait
from .user import User
from .world import World


@event(lambda world: world.has_store or on_sqlite(world), weight=2)
def reboot(world: World, user: User, machine: Machine) -> None:
    machine.reboot()


@event(on_store, several)
def power_cut(world: World, user: User, machine: Machine) -> None:
    for each in world.servers:
        each.power_off()
    for each in user.chance.sample(world.servers, len(world.servers)):
        each.power_on()


@event(on_store, weight=2)
def lose_settings(world: World, user: User, machine: Machine) -> None:
    """A playbook writes k3s' settings again, and removes the files that it does not know."""
    machine.run("""
        rm -f /etc/rancher/k3s/config.yaml.d/martlet* /etc/k3s/*.d/martlet*
        systemctl stop k3s; systemctl start --no-block k3s
    """)
    remedy = "journalctl -u k3s -n 20 -o cat | grep martletctl"
    wait(lambda: machine.cluster_uid() or machine.ask(remedy),
         lambda: f"k3s has lost Martlet's settings, and its log leads to no remedy: {machine.k3s_log()}")
    if machine.cluster_uid():
        raise Violation("k3s has lost Martlet's settings, and serves other data")
    user.obey(machine, user.await_findings(machine, "k3s has lost Martlet's settings"))


@event(on_store)
def break_k3s(world: World, user: User, machine: Machine) -> None:
    """k3s ends at each start, for a setting of the user's."""
    broken = "/etc/systemd/system/k3s.service.d/broken.conf"
    machine.write(broken, "[Service]\nExecStart=\nExecStart=/usr/bin/false\n")
    machine.run("systemctl daemon-reload; systemctl restart --no-block k3s")
    findings = user.await_findings(machine, "k3s does not stay up")
    user.expect_no_heartbeat(machine)
    machine.run(f"rm {broken}; systemctl daemon-reload; systemctl restart --no-block k3s")
    user.obey(machine, findings)


@event(on_store)
def disable_member(world: World, user: User, machine: Machine) -> None:
    machine.run("systemctl disable martlet")
    user.obey(machine, user.await_findings(machine, "the member does not start at boot"))


@event(on_store, alone)
def dead_node(world: World, user: User, machine: Machine) -> None:
    """The Node of a server that has died is still in the data."""
    for name, ready in [("dead", "Unknown"), (machine.name, "True")]:
        node = {"apiVersion": "v1", "kind": "Node", "status": {"conditions": [{"type": "Ready", "status": ready}]},
                "metadata": {"name": name, "uid": name, "labels": {"node-role.kubernetes.io/control-plane": "true"}}}
        machine.run(f"martletctl put /registry/minions/{name} '{json.dumps(node)}'")
    promise.check_doctor(world, machine)
    machine.run("martletctl del --prefix /registry/minions/")


@event(on_store)
def timer_rounds(world: World, user: User, machine: Machine) -> None:
    """A sound host sends heartbeats and no message. The first round may still tell of the end of earlier trouble."""
    machine.run("systemctl start martlet-doctor.service")
    messages, heartbeats = len(world.receiver.messages), world.receiver.heartbeats[machine.address]
    machine.run("systemctl start martlet-doctor.service")
    if alone(world):
        for message in world.receiver.messages[messages:]:
            world.count_needless("message", f"{machine.name} has sent: {message}")
    if world.receiver.heartbeats[machine.address] == heartbeats and not machine.doctor():
        raise Violation(f"{machine.name} is sound, and sends no heartbeat")


def move(machines: list[Machine], addresses: list[str]) -> None:
    for each in machines:
        each.power_off()
    for each, new in zip(machines, addresses, strict=False):
        each.set_address(new)
    for each in machines:
        each.power_on()


@event(on_store, has_free_address, weight=2)
def new_addresses(world: World, user: User, machine: Machine) -> None:
    """A router gives all hosts new addresses. One command on each host must mend that."""
    used = [each.address for each in world.servers + world.spares]
    move(world.servers, [new for new in (f"10.0.0.{number}" for number in range(20, 30)) if new not in used])
    if several(world):
        user.await_findings(machine, "all hosts have moved", "address-lost")
    user.mend_addresses(machine, others(world, machine))


@event(on_store, several, has_free_address, weight=2)
def swap_addresses(world: World, user: User, machine: Machine) -> None:
    """Two hosts get each other's address."""
    other = user.chance.choice(others(world, machine))
    move([machine, other], [other.address, machine.address])
    if len(world.servers) == 2:
        user.mend_addresses(machine, [other])
        return
    for each in (machine, other):
        promise.await_k3s(each)
        user.order(each, "martletctl setup")


@event(on_store)
def cold_cache(world: World, user: User, machine: Machine) -> None:
    """The member's store, log and certificates leave the page cache, as when an image is pulled."""
    before = machine.state()
    # The running member may remove a file meanwhile.
    machine.attempt("find /var/lib/martlet/ -type f -exec dd if={} iflag=nocache count=0 status=none ';'")
    promise.check_cluster(world, machine)
    user.expect_state(machine, before, "a cold page cache")
