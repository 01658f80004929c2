"""Events in which k3s' installer or a playbook changes k3s without a command of Martlet."""
import contextlib
from collections.abc import Iterator

from k3s_hosts import REAL_K3S

from . import promise, traits
from .events import alone, event, on_store
from .machine import Machine, Violation, wait
from .user import User
from .world import World

UNIT = "/etc/systemd/system/k3s.service"
SETTINGS_FILES = [UNIT, traits.DEFAULT_CONFIG, traits.DEFAULT_CONFIG + ".d/50-own.yaml", traits.OTHER_CONFIG]
# The traits whose setting the cluster's data depends on.
NEEDED_SETTINGS = {"secrets-encryption": "secrets-encryption", "own-networks": "service-cidr"}
RESTART = "systemctl daemon-reload; systemctl stop k3s; systemctl start --no-block k3s"


@contextlib.contextmanager
def edited(machine: Machine, files: list[str], script: str) -> Iterator[None]:
    """Runs k3s with files that a script of sed has changed, and afterwards with the earlier files."""
    earlier = {file: (machine.root / file[1:]).read_text() for file in files if machine.has(file[1:])}
    machine.run(f"sed -i -E '{script}' {' '.join(earlier)}; {RESTART}")
    yield

    for file, text in earlier.items():
        machine.write(file, text)
    machine.run(RESTART)


@event(on_store, lambda world: bool(world.traits & NEEDED_SETTINGS.keys()), weight=2)
def fewer_flags(world: World, user: User, machine: Machine) -> None:
    """The installer runs again without a setting. The doctor names it, unless Martlet's own file supplies it."""
    name = NEEDED_SETTINGS[user.chance.choice(sorted(world.traits & NEEDED_SETTINGS.keys()))]
    shared = "/etc/rancher/k3s/config.yaml.d/martlet-shared.yaml /etc/k3s/*.d/martlet-shared.yaml"
    is_inherited = machine.ask(f"grep -qs ^{name}: {shared}") is not None

    with edited(machine, SETTINGS_FILES, f"/^{name}:/d; s/--{name}=[^ ]+//"):
        if is_inherited:
            promise.check_cluster(world, machine)
        else:
            wait(lambda: any(name in finding.problem for finding in machine.doctor()),
                 lambda: f"k3s on {machine.name} has lost {name}, and doctor does not name it")


@event(on_store, lambda world: not REAL_K3S)
def other_version(world: World, user: User, machine: Machine) -> None:
    """The installer brings another patch release of k3s, which must cause no finding and block no later step."""
    version = f"v1.36.{user.chance.randrange(2, 10)}"
    machine.run(f"sed -i -E 's/k3s version v[0-9.]+/k3s version {version}/' /usr/bin/k3s; {RESTART}")


@event(on_store)
def elections_off(world: World, user: User, machine: Machine) -> None:
    """The user turns the scheduler's election off. That is harmless only as long as there is one server."""
    with edited(machine, [UNIT], "s/k3s server /&--kube-scheduler-arg=leader-elect=false /"):
        promise.await_k3s(machine)
        if alone(world):
            promise.check_doctor(world, machine)
        else:
            user.await_findings(machine, "two schedulers act", "elections-off")

        refusal = user.expect_refusal(machine, "martletctl invite --yes")
        if "leader-elect" not in refusal:
            raise Violation(f"invite does not name the election that is off: {refusal}")
