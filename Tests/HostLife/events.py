"""What a user does with their hosts, and what happens to those. Each event leaves the world as it is meant to be."""
import concurrent.futures
import dataclasses
import json
import re
from collections.abc import Callable

from . import promise, traits
from .machine import UNFINISHED, Machine, Violation, wait
from .user import User
from .world import BACKUPS, NAMESPACE, World

Action = Callable[[World, User, Machine], None]
Condition = Callable[[World], bool]
STOP = "systemctl disable --now martlet; systemctl disable --now k3s"
HISTORIES = ('martletctl backup list --histories -w json '
             '"$(sed -n s/^ETCD_BACKUP_TO=//p /etc/martlet/setup.env | xargs)"')
LATE_UNIT = f"""[Unit]
Before=k3s.service
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'until [ -e /{UNFINISHED} ]; do sleep 0.05; done'
"""


@dataclasses.dataclass(frozen=True)
class Event:
    action: Action
    fits: Condition
    weight: int
    # True if it has a command that can be run in several manners.
    has_manner: bool


EVENTS: dict[str, Event] = {}


def event(*conditions: Condition, weight: int = 1, has_manner: bool = False) -> Callable[[Action], Action]:
    def register(action: Action) -> Action:
        EVENTS[action.__name__.replace("_", "-")] = Event(
            action, lambda world: all(fits(world) for fits in conditions), weight, has_manner)
        return action

    return register


def on_store(world: World) -> bool:
    return world.has_store and world.servers[0].has_k3s


def on_sqlite(world: World) -> bool:
    return not world.has_store and world.servers[0].has_k3s


def alone(world: World) -> bool:
    return len(world.servers) == 1


def several(world: World) -> bool:
    return len(world.servers) > 1


def has_room(world: World) -> bool:
    return len(world.servers) < 3


def leaves_ports_free(world: World) -> bool:
    """Whether k3s can run on its own datastore beside a member."""
    return "embedded-etcd" not in world.traits


def has_nas(world: World) -> bool:
    return "backups-on-card" not in world.traits


def has_free_address(world: World) -> bool:
    """Whether k3s runs on whichever address its host has."""
    return not traits.uses_vpn(world.traits)


def needs_k3s_first(world: World) -> bool:
    """Whether k3s has settings that no command can know before it is installed."""
    return traits.uses_vpn(world.traits) or bool(world.traits & {"config-elsewhere", "config-variable", "data-dir"})


def others(world: World, machine: Machine) -> list[Machine]:
    return [other for other in world.servers if other is not machine]


# Setting up


def setup_command(world: World) -> str:
    url = world.receiver.url
    location = f" --backup-to {BACKUPS}" if has_nas(world) else ""
    return f"martletctl setup --notify {url}/notify --heartbeat {url}/heartbeat{location}"


@event(lambda world: not world.servers[0].has_k3s, weight=12)
def install_k3s(world: World, user: User, machine: Machine) -> None:
    traits.install_k3s(machine, world.traits)
    if world.has_store and world.traits & {"config-elsewhere", "config-variable"}:
        # No command can know beforehand of a settings file at another place.
        connect_k3s(world, user, machine)


def connect_k3s(world: World, user: User, machine: Machine) -> None:
    world.stop_writing(machine)
    user.await_findings(machine, "k3s does not read Martlet's settings")
    user.order(machine, "martletctl setup --no-afresh")


@event(lambda world: not world.has_store, weight=10, has_manner=True)
def setup(world: World, user: User, machine: Machine) -> None:
    output = user.perform(machine, setup_command(world))
    world.has_store = True
    promise.check_metrics(world, machine)
    is_k3s_on_ssd = machine.has_k3s and world.traits & {"linked-rancher", "data-dir"}
    if is_k3s_on_ssd and output and "/mnt/ssd" not in output and not list(machine.ssd.glob("**/member/snap/db")):
        raise Violation("setup has moved the cluster's data from the SSD to the card, and has not said so")


@event(on_sqlite, leaves_ports_free, lambda world: not world.has_other_backups, weight=2)
def setup_after_trial(world: World, user: User, machine: Machine) -> None:
    """The user has tried the service with one write. The store and SQLite then both have data."""
    if "linked-store" in world.traits:
        # systemd refuses a link as a state directory.
        machine.write("/etc/systemd/system/martlet.service.d/override.conf", "[Service]\nStateDirectory=\n")
        machine.run("systemctl daemon-reload")
    # The member refuses a setting for backups while it has no location for them.
    machine.run("""
        sed -i.kept /^ETCD_BACKUP/d /etc/default/martlet
        systemctl enable --now martlet; martletctl put /hello world
        mv /etc/default/martlet.kept /etc/default/martlet
    """)
    if not User(world, user.chance, "enter").decline(machine, setup_command(world)):
        user.order(machine, setup_command(world) + " --afresh")
    world.has_store = True


@event(on_sqlite, leaves_ports_free, weight=2)
def setup_during_boot(world: World, user: User, machine: Machine) -> None:
    """The start of k3s waits for another unit, which finishes just when `setup` has begun."""
    machine.write("/etc/systemd/system/late.service", LATE_UNIT)
    machine.run("""
        systemctl stop k3s; systemctl daemon-reload
        systemctl start --no-block late; systemctl start --no-block k3s
    """)
    setup(world, user, machine)


@event(on_sqlite, weight=2)
def failing_setup(world: World, user: User, machine: Machine) -> None:
    """The member cannot start. k3s must run again as before, and the user must learn systemd's reason."""
    obstacle = "/etc/systemd/system/martlet.service.d/obstacle.conf"
    machine.write(obstacle, "[Service]\nWorkingDirectory=/nowhere\n")
    machine.run("systemctl daemon-reload")
    outcome = user.agree(machine, setup_command(world))
    if outcome.status == 0:
        raise Violation("setup succeeds although the member cannot start")
    promise.check_cluster(world, machine)
    if "CHDIR" not in outcome.output:
        raise Violation(f"setup does not show why systemd cannot start the member: {outcome.output}")
    machine.run(f"rm {obstacle}; systemctl daemon-reload")


@event(on_store, has_manner=True)
def setup_again(world: World, user: User, machine: Machine) -> None:
    user.perform(machine, "martletctl setup")


@event(on_store, leaves_ports_free, weight=3, has_manner=True)
def reinstall_k3s(world: World, user: User, machine: Machine) -> None:
    """The uninstaller takes Martlet's settings with it, so the new k3s makes a cluster of its own."""
    world.stop_writing(machine)
    machine.run(f"K3S_DATA_DIR={traits.k3s_folder(world.traits)} /usr/local/bin/k3s-uninstall.sh")
    machine.run("rm -rf /etc/k3s")
    traits.install_k3s(machine, world.traits)
    new = promise.await_k3s(machine)
    user.await_findings(machine, "k3s does not use the store")
    if several(world):
        user.perform(machine, "martletctl setup --no-afresh")
        return
    user.expect_refusal(machine, "martletctl setup --yes")
    if user.chance.random() < 0.5:
        user.perform(machine, "martletctl setup --no-afresh")
    else:
        user.perform(machine, "martletctl setup --afresh")
        world.give_up_cluster(successor=new)


# Members


def invite(user: User, inviter: Machine, flags: str = "", is_main: bool = False) -> str:
    command = f"martletctl invite {flags}".strip()
    output = user.perform(inviter, command) if is_main else user.order(inviter, command)
    joins = re.findall(r"^ *(martletctl join \S{40,})$", output, re.M)
    # A lost terminal has taken the code with it.
    return str(joins[-1]) if joins else invite(user, inviter)


def install_afterwards(world: World, user: User, machine: Machine) -> None:
    """k3s comes after `join` or `restore`. A playbook may repeat the flags that the command has given it."""
    is_plain = "plain-installs" in world.traits
    traits.install_k3s(machine, world.traits, is_plain)
    if traits.has_networks_as_flags(world.traits) and not is_plain:
        user.obey(machine, user.await_findings(machine, "k3s has its networks twice", "k3s-down"))


def admit(world: World, user: User, inviter: Machine, new: Machine, flags: str = "") -> None:
    """k3s comes to the new host before or after the join. The step's manner is that of one of the two commands."""
    is_plain = "plain-installs" in world.traits
    if not new.has_k3s and (user.chance.random() < 0.5 or needs_k3s_first(world)):
        traits.install_k3s(new, world.traits, is_plain)
        promise.await_k3s(new)
    is_invite_main = not flags and user.chance.random() < 0.3
    join = invite(user, inviter, flags, is_invite_main)
    if is_invite_main:
        user.order(new, join)
    else:
        user.perform(new, join, renew=lambda: invite(user, inviter))
    if not new.has_k3s:
        install_afterwards(world, user, new)
    world.servers.append(new)


@event(on_store, has_room, weight=6, has_manner=True)
def grow(world: World, user: User, machine: Machine) -> None:
    admit(world, user, machine, world.spare())


@event(on_store, several, weight=3, has_manner=True)
def shrink(world: World, user: User, machine: Machine) -> None:
    output = user.perform(machine, "martletctl leave")
    world.servers.remove(machine)
    world.spares.append(machine)
    if machine.is_enabled("k3s") or machine.is_enabled("martlet") or machine.cluster_uid():
        raise Violation(f"{machine.name} has left, and still runs k3s or its member")
    if "The plan" in output and user.manner in ("yes", "y") and "drain" not in output:
        raise Violation(f"leave does not say to drain the node: {output}")


@event(on_store, lambda world: len(world.servers) == 2, weight=4, has_manner=True)
def third_vote(world: World, user: User, machine: Machine) -> None:
    """A host without k3s votes for a while, so that one server is enough."""
    third = world.spare(is_new=True)
    user.perform(third, invite(user, machine, "--store-only"), renew=lambda: invite(user, machine, "--store-only"))
    promise.check_doctor(world, third)
    [other] = others(world, machine)
    other.power_off()
    promise.check_cluster(world, machine)
    other.power_on()
    promise.check_cluster(world, other)
    user.perform(third, "martletctl leave")
    if third.is_enabled("martlet"):
        raise Violation(f"{third.name} has left, and still starts its member")
    third.power_off()


@event(on_store, alone, weight=2, has_manner=True)
def go_back(world: World, user: User, machine: Machine) -> None:
    # A k3s that was installed after `setup` has come from nowhere.
    needs_choice = "embedded-etcd" in world.traits and not machine.run("martletctl get /martlet/k3s-etcd")
    user.perform(machine, "martletctl leave" + " --to etcd" * needs_choice)
    if "embedded-etcd" in world.traits:
        machine.run(f"test -d {traits.k3s_folder(world.traits)}/server/db/etcd/member/wal")
    world.has_store = False
    world.has_other_backups = True


@event(on_store, several, weight=2, has_manner=True)
def replace(world: World, user: User, machine: Machine) -> None:
    """A card dies."""
    world.stop_writing(machine)
    world.servers.remove(machine)
    world.reinstall(machine)
    admit(world, user, world.servers[0], machine, f"--replace {machine.name}")


# Restores


def await_backup(world: World, machine: Machine) -> tuple[str, set[str]]:
    """The flags of `restore` for a revision that the backups have, and the writes that it includes."""
    kept = set(world.acknowledged)
    began = machine.run("date --utc +%FT%TZ")
    revision = int(json.loads(machine.run("martletctl put /moment now -w json"))["header"]["revision"])

    def flags() -> str | None:
        # After `setup --afresh`, the history that was given up can have a revision of the same number.
        listed = json.loads(machine.ask(HISTORIES) or "[]")
        having = [each for each in listed if each.get("toRevision", 0) >= revision]
        own = [each["history"] for each in having if each["to"] >= began]
        return f"--to-revision {revision}" + f" --history {own[0]}" * (len(having) > 1) if own else None

    moment = wait(flags, lambda: f"the backups lack revision {revision}: {machine.attempt(HISTORIES).output}")
    rehearse = f"martletctl restore --rehearse {moment}"
    wait(lambda: machine.ask(rehearse), lambda: f"the backups lack a write: {machine.attempt(rehearse).output}")
    return moment, kept


def accept_loss(world: World, machine: Machine, kept: set[str], output: str) -> None:
    """A restore may lose the writes after its backup, if its plan has said so."""
    world.stop_writing(*world.servers)
    promise.await_k3s(machine)
    lost = world.acknowledged - kept - promise.objects(machine)
    if lost and "The plan" in output and "given up" not in output:
        raise Violation(f"the restore has lost {len(lost)} writes, and its plan has not said so: {output}")
    world.acknowledged -= lost
    world.has_other_backups = True


def rejoin(world: World, user: User, restored: Machine) -> None:
    for other in others(world, restored):
        user.order(other, invite(user, restored))


@event(on_store, lambda world: alone(world) or has_nas(world), weight=4, has_manner=True)
def restore(world: World, user: User, machine: Machine) -> None:
    """The user undoes a mistake."""
    moment, kept = await_backup(world, machine)
    mistake = f"mistake-{next(world.numbers)}"
    machine.run(f"k3s kubectl create configmap {mistake} {NAMESPACE}")
    command = f"martletctl restore {moment}"
    if several(world):
        advice = re.findall(r"^ +(systemctl .*)", user.expect_refusal(machine, command + " --yes"), re.M)
        for other in others(world, machine):
            other.run(advice[0] if advice else STOP)

    def is_undone() -> bool:
        return machine.cluster_uid() is not None and mistake not in promise.objects(machine)

    # Without the other members, k3s serves nothing until the restore.
    output = user.perform(machine, command, is_undone)
    accept_loss(world, machine, kept, output)
    if not is_undone():
        raise Violation("the restore has succeeded, and the mistake is still there")
    rejoin(world, user, machine)


@event(on_store, alone, has_manner=True)
def damage_store(world: World, user: User, machine: Machine) -> None:
    _, kept = await_backup(world, machine)
    machine.run("""
        systemctl stop k3s martlet-volatile martlet
        truncate -s 9000 /var/lib/martlet/member/snap/db
        systemctl start --no-block martlet
    """)
    user.await_findings(machine, "the store is damaged")
    accept_loss(world, machine, kept, user.perform(machine, "martletctl restore", lambda: bool(machine.cluster_uid())))


@event(on_store, has_nas, weight=2, has_manner=True)
def new_machine(world: World, user: User, machine: Machine) -> None:
    """All hosts die. The user has the recovery file and the share."""
    _, kept = await_backup(world, machine)
    world.stop_writing(*world.servers)
    for dead in world.servers:
        dead.power_off()
    # The new machine has another name, if there is one to be had.
    world.servers = [machine]
    new = world.spare(is_new=True)
    world.stop_writing(new)
    world.servers = [new]
    is_plain = "plain-installs" in world.traits
    if user.chance.random() < 0.5 or needs_k3s_first(world):
        traits.install_k3s(new, world.traits, is_plain)
        promise.await_k3s(new)
    new.write("/root/copy.key", world.recovery, 0o600)
    ends_history = user.chance.random() < 0.5
    output = user.perform(new, f"martletctl restore {BACKUPS} --key copy.key" + " --end-history" * ends_history,
                          lambda: new.has("etc/martlet/host.conf"))
    if not new.has_k3s:
        install_afterwards(world, user, new)
    accept_loss(world, new, kept, output)


@event(on_store, several, has_nas, weight=2)
def restore_everywhere(world: World, user: User, machine: Machine) -> None:
    """A playbook runs the restore on all hosts at once. At most one may come up."""
    _, kept = await_backup(world, machine)
    for each in world.servers:
        each.run(STOP)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        outcomes = list(pool.map(lambda each: user.agree(each, "martletctl restore"), world.servers))
    serving = [each for each in world.servers if each.ask("martletctl put /probe value")]
    if len(serving) > 1:
        raise Violation(f"{len(serving)} hosts serve a restore of their own: {[each.status for each in outcomes]}")
    restored = serving[0] if serving else machine
    output = outcomes[world.servers.index(restored)].output if serving else user.order(machine, "martletctl restore")
    accept_loss(world, restored, kept, output)
    rejoin(world, user, restored)


@event(on_store, lambda world: alone(world) or has_nas(world))
def rehearse(world: World, user: User, machine: Machine) -> None:
    before = machine.state()
    await_backup(world, machine)
    machine.run("martletctl restore --rehearse")
    user.expect_state(machine, before, "a rehearsal")
