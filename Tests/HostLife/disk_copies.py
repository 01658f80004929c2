"""Events with copies of a host's disks."""
import pathlib
import tempfile

from . import promise
from .events import (STOP, admit, alone, await_backup, event, has_free_address, has_nas, has_room, on_store, others,
                     several)
from .machine import Machine, wait
from .user import User
from .world import BACKUPS, World


@event(on_store, several, has_room, has_free_address, weight=2, has_manner=True)
def clone_card(world: World, user: User, machine: Machine) -> None:
    """The user makes a further host from a copy of a member's disks, and lets it join."""
    clone = world.spare(is_new=True)
    machine.power_off()
    clone.take_disks(machine.root, machine.ssd)
    clone.host.copy_k3s()
    machine.power_on()
    promise.check_cluster(world, machine)
    clone.power_on()
    if user.chance.random() < 0.5:
        # It may refuse. The check after the step shows whether it has removed the original.
        user.agree(clone, "martletctl leave")
    admit(world, user, machine, clone)


def is_known_as_old_image(machine: Machine) -> bool:
    """A member that listens on the network is stopped by the others. Any other has only the backups to tell it."""
    critical = [finding for finding in machine.doctor() if finding.severity == "critical"]
    logs = [machine.ask(finding.command) or "" for finding in critical if finding.command.startswith("journalctl")]
    return any(finding.rule == "backup-forked" for finding in critical) or "is an old image" in "".join(logs)


@event(on_store, alone, has_nas, weight=2, has_manner=True)
def first_image(world: World, user: User, machine: Machine) -> None:
    """The cluster grows, and then its first host gets an image from the time when it was alone."""
    with tempfile.TemporaryDirectory(dir=world.lab.case.folder) as folder:
        image = machine.copy_disks(pathlib.Path(folder))
        machine.power_on()
        promise.check_cluster(world, machine)
        for _ in range(2):
            admit(world, User(world, user.chance, "yes"), machine, world.spare())
        await_backup(world, machine)
        world.stop_writing(machine)
        machine.take_disks(*image)
    machine.host.copy_k3s()
    machine.power_on()
    wait(lambda: is_known_as_old_image(machine),
         lambda: f"{machine.name} has an image from before its cluster grew, and doctor does not lead to that cause")
    # The backups of its own branch have the terms in which it has led.
    machine.run(f"""
        {STOP}
        for term in $(journalctl --boot --unit martlet | grep -oP 'became leader at term \\K\\d+'); do
            setpriv --reuid martlet --regid martlet --init-groups sh -c "rm -f {BACKUPS}/*-t$term-*"
        done
    """)
    inviter = others(world, machine)[0]
    world.servers.remove(machine)
    admit(world, user, inviter, machine, f"--replace {machine.name}")
