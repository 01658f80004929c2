"""Draws the hosts and the steps of a life from its seed, and checks the promise after each step."""
import argparse
import itertools
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Collection

from support import Case

# Importing a module registers its events.
from . import disk_copies, drift, embedded_etcd, mishaps, promise, third_member, traits  # noqa: F401
from .events import EVENTS
from .machine import Violation
from .user import MANNERS, NeedlessRefusal, User
from .world import Lab, World


def names_of(known: Collection[str]) -> Callable[[str], list[str]]:
    """A parser for lists such as setup:kill,grow."""

    def parse(text: str) -> list[str]:
        for word in filter(None, text.replace(":", ",").split(",")):
            if word not in known:
                raise argparse.ArgumentTypeError(f"{word} is none of {', '.join(known)}")
        return [name for name in text.split(",") if name]

    return parse


def draw(world: World, chance: random.Random, skipped: list[str]) -> str:
    fitting = [name for name, event in EVENTS.items() if event.fits(world) and name not in skipped]
    [name] = chance.choices(fitting, [EVENTS[name].weight for name in fitting])
    manner = chance.choice([manner for manner in MANNERS if manner not in skipped])
    return f"{name}:{manner}" if EVENTS[name].has_manner else name


def take(world: World, step: str, chance: random.Random) -> None:
    name, _, manner = step.partition(":")
    if name not in EVENTS or not EVENTS[name].fits(world):
        raise SystemExit(f"{name} does not fit these hosts")
    EVENTS[name].action(world, User(world, chance, manner or "yes"), chance.choice(world.servers))
    promise.check(world)
    world.lab.counts.update(["steps", f"event: {name}"])


def live(lab: Lab, seed: int, options: argparse.Namespace) -> bool:
    """Runs one life. False if it has found a fault."""
    drawn = traits.draw(random.Random(seed)) - set(options.skip) if options.traits is None else set(options.traits)
    work = pathlib.Path(tempfile.mkdtemp(prefix=f"martlet-host-life-{seed}-"))
    print(f"seed {seed}: hosts with {', '.join(sorted(drawn)) or 'no trait'}", flush=True)
    case = Case()
    case.setUp()
    taken: list[str] = []
    fault = ""
    try:
        world = World(lab, case, drawn, work / "steps.log")
        case.addCleanup(world.end)
        try:
            for number in range(len(options.events) or options.steps):
                began = time.monotonic()
                chance = random.Random(f"{seed} {number}")
                taken.append(options.events[number] if options.events else draw(world, chance, options.skip))
                world.note(f"step {number}: {taken[-1]} of {[machine.name for machine in world.servers]}")
                take(world, taken[-1], random.Random(f"{seed} {number} details"))
                print(f"seed {seed}, step {number}: {taken[-1]} ({time.monotonic() - began:.0f} s)", flush=True)
        except NeedlessRefusal as refusal:
            world.count_needless("refusal", str(refusal))
        except Violation as violation:
            fault = str(violation)
            lab.counts["violations"] += 1
            print(f"VIOLATION in seed {seed}, step {len(taken) - 1}: {fault}")
        world.end()
        if not fault and not world.needless:
            shutil.rmtree(work)
            return True
        world.keep_logs(work)
        print(f"  The logs are in {work}. To repeat the steps:")
        print(f"  scripts/host-life --seed {seed} --traits={','.join(sorted(drawn))} --events {','.join(taken)}",
              flush=True)
        return False
    finally:
        case.doCleanups()


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/host-life", description="Lets hosts with k3s live through mishaps.")
    parser.epilog = f"The events are: {', '.join(EVENTS)}."
    parser.add_argument("--seed", type=int, default=int(time.time()), help="of the first life (default: the time)")
    parser.add_argument("--steps", type=int, default=20, help="of each life (default: 20)")
    parser.add_argument("--total", type=int, default=1, help="begins lives until this many steps have passed")
    parser.add_argument("--traits", type=names_of(traits.TRAITS), help="in the place of drawn ones, such as data-dir")
    parser.add_argument("--events", type=names_of([*EVENTS, *MANNERS]), default=[],
                        help="steps in the place of drawn ones, such as install-k3s,setup:kill")
    parser.add_argument("--skip", type=names_of([*EVENTS, *MANNERS, *traits.TRAITS]), default=[],
                        help="events, manners and traits that are not drawn")
    parser.add_argument("--keep-going", action="store_true", help="begins the next life after a fault")
    options = parser.parse_args()
    # The first process of a namespace would ignore this signal.
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
    case = Case()
    case.setUp()
    lab = Lab(case)
    is_sound = True
    try:
        for seed in itertools.count(options.seed):
            is_sound &= live(lab, seed, options)
            if options.events or lab.counts["steps"] >= options.total or not (is_sound or options.keep_going):
                break
    finally:
        case.doCleanups()
        for name in sorted({*lab.counts, "steps", "violations", "needless refusal", "needless message"}):
            print(f"{lab.counts[name]:6} {name}")
    raise SystemExit(0 if is_sound else 1)
