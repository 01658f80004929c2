"""Draws the steps of a life from its seed, and checks the promises after each."""
import argparse
import collections
import itertools
import os
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Iterable

from . import commands, events, meetings, remedies, strangers  # noqa: F401 (the modules of events fill the catalog)
from .catalog import EVENTS, Area, may_overlap
from .cluster import KINDS, Cluster
from .host import EXITS_MAX, Programs, Violation, wait

SHAPES = [f"{kind}-{size}" for size in (3, 2, 1) for kind in KINDS]
# It comes from every tenth seed, so that the others keep their shapes.
THIRD = "third-3"
OVERLAP_SHARE = 0.5
# Faults that show that the test can fail, each with the words of the violation that it must cause.
PLANTS = {"refusing-server": "has ended without need", "stale-reads": "serves a stale read"}

# The names of one or two events, each with the position of its host in the cluster.
Step = list[tuple[str, int]]


def parse_steps(text: str) -> list[Step]:
    steps = [[part.partition(":") for part in step.split("+")] for step in text.split(",")]
    for name, _, _ in itertools.chain(*steps):
        if name not in EVENTS:
            raise argparse.ArgumentTypeError(f"{name} is none of the events {', '.join(EVENTS)}")
    return [[(name, int(position or 0)) for name, _, position in step] for step in steps]


def step_text(step: Step) -> str:
    return "+".join(f"{name}:{position}" for name, position in step)


def draw(cluster: Cluster, chance: random.Random, skipped: list[str]) -> Step:
    size = len(cluster.hosts)
    fitting = [event for event in EVENTS.values() if event.fits(cluster) and event.name not in skipped]
    chosen = [chance.choice(fitting)]
    partners = [event for event in fitting if may_overlap(chosen[0], event, size)]
    if partners and chance.random() < OVERLAP_SHARE:
        chosen.append(chance.choice(partners))
    position = chance.randrange(size)
    # A monitor begins first, so that it lasts through all of the other event.
    chosen.sort(key=lambda event: event.area is not Area.NOTHING)
    return [(event.name, (position + offset) % size) for offset, event in enumerate(chosen)]


def take(cluster: Cluster, step: Step, chance: random.Random) -> None:
    for name, position in step:
        if not EVENTS[name].fits(cluster) or position >= len(cluster.hosts):
            raise SystemExit(f"{name}:{position} does not fit this cluster of {len(cluster.hosts)}")
    cluster.note_promise()
    for name, position in step:
        cluster.hosts[position].excuse |= EVENTS[name].excuse(cluster, cluster.hosts[position])
    running = [EVENTS[name].action(cluster, cluster.hosts[position], chance) for name, position in step]
    for action in running:
        next(action)
    time.sleep(chance.uniform(0, 0.5))
    for action in running:
        next(action, None)
    remedies.heal(cluster)
    for action in running:
        next(action, None)


def check(cluster: Cluster) -> None:
    for _ in range(EXITS_MAX):
        remedies.heal(cluster)
        exits = cluster.exit_count
        try:
            cluster.ledger.await_writes(len(cluster.hosts))
            check_backups(cluster, cluster.ledger.check())
            check_doctor(cluster)
        except Violation:
            if cluster.exit_count == exits or cluster.pending:
                raise
        # The reads of the check may have led a member to damage that it had not found yet.
        if cluster.exit_count == exits:
            return cluster.end_step()
    raise Violation("a member ends at every check")


def check_doctor(cluster: Cluster) -> None:
    """A cluster at its full strength has no critical finding, once its members have reported their state."""
    critical: list[str] = []

    def is_quiet() -> bool:
        critical[:] = [each["problem"] for each in cluster.doctor(cluster.hosts) if each["severity"] == "critical"]
        time.sleep(1 if critical else 0)
        return not critical

    wait(is_quiet, lambda: f"the cluster is at its full strength, and the doctor finds {critical}")


def check_backups(cluster: Cluster, revision: int) -> None:
    """The place is in order again after each step, so a restore from it must come to give this revision."""
    last = ""

    def is_restorable() -> bool:
        nonlocal last
        time.sleep(0.7)
        restored, last = cluster.try_restore()
        return restored >= revision

    def failure() -> str:
        found = [finding["problem"] for finding in cluster.doctor(cluster.hosts)]
        return f"the backups do not restore revision {revision}: {last}; the doctor finds {found}"

    wait(is_restorable, failure)
    cluster.promised_revision = revision


def live(seed: int, options: argparse.Namespace, drawn: collections.Counter[str]) -> bool:
    """Runs one life, and counts the steps that pass. False after a violation, or if a planted fault causes none."""
    shape = options.shape or (THIRD if seed % 10 == 0 else SHAPES[seed % len(SHAPES)])
    kind, _, size = shape.partition("-")
    work = pathlib.Path(tempfile.mkdtemp(prefix=f"martlet-life-{seed}-"))
    programs = Programs(options.programs / "martlet", options.programs / "martletctl")
    if options.plant == "refusing-server":
        os.environ["REAL_SERVER"] = str(programs.server)
        programs = Programs(pathlib.Path(__file__).with_name("refusing_server.sh"), programs.client)
    cluster = Cluster(kind, work, programs)
    cluster.ledger.is_serializable = options.plant == "stale-reads"
    taken: list[str] = []
    is_violated = False
    try:
        cluster.found(int(size))
        check(cluster)
        for number in range(len(options.events) if options.events else options.steps):
            began = time.monotonic()
            chance = random.Random(f"{seed} {number}")
            step = options.events[number] if options.events else draw(cluster, chance, options.skip)
            taken.append(step_text(step))
            cluster.note(f"step {number}: {taken[-1]} of {[host.name for host in cluster.hosts]}")
            take(cluster, step, random.Random(f"{seed} {number} details"))
            check(cluster)
            drawn.update(["steps", *(name for name, _ in step)])
            drawn["steps with two events"] += len(step) - 1
            print(f"seed {seed}, {shape}, step {number}: {taken[-1]} ({time.monotonic() - began:.0f} s)", flush=True)
    except Violation as violation:
        texts = list(dict.fromkeys([*cluster.pending, str(violation)]))
        if options.plant and PLANTS[options.plant] in texts[0]:
            print(f"seed {seed}, {shape}: found the planted fault: {texts[0]}", flush=True)
            return True
        is_violated = True
        for text in texts:
            print(f"VIOLATION in seed {seed}: {text}")
        repeated = f" --events {','.join(taken)}" if taken else ""
        print(f"  The logs and the disks' files are in {work}. To repeat the steps:")
        print(f"  scripts/life {options.programs} --seeds {seed} --shape {shape}{repeated}", flush=True)
    finally:
        cluster.close(keeps_files=is_violated)
        if not is_violated:
            shutil.rmtree(work)
    if options.plant and not is_violated:
        print(f"VIOLATION in seed {seed}: the test has not found the planted fault {options.plant}")
    return not is_violated and not options.plant


def parse_seeds(text: str) -> Iterable[int]:
    return itertools.count(int(text[:-2])) if text.endswith("..") else [int(seed) for seed in text.split(",")]


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/life", description="Lets clusters live through mishaps.")
    parser.epilog = f"The events are: {', '.join(EVENTS)}."
    parser.add_argument("programs", type=lambda path: pathlib.Path(path).absolute(), help="has martlet and martletctl")
    parser.add_argument("--seeds", type=parse_seeds, default=f"{int(time.time())}..", help="such as 1,2,3 or 100..")
    parser.add_argument("--steps", type=int, default=20, help="of each life (default: 20)")
    parser.add_argument("--total", type=int, help="begins no life after this many steps")
    parser.add_argument("--shape", choices=[*SHAPES, THIRD], help="the kind and size of cluster (default: by the seed)")
    parser.add_argument("--events", type=parse_steps, help="steps in the place of drawn ones, such as wipe:0,kill:1")
    parser.add_argument("--skip", action="append", default=[], choices=EVENTS, metavar="EVENT", help="is not drawn")
    parser.add_argument("--plant", choices=PLANTS, help="passes only if the test finds this fault")
    parser.add_argument("--keep-going", action="store_true", help="begins the next life after a violation")
    options = parser.parse_args()
    # The first process of a namespace would ignore this signal.
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
    drawn: collections.Counter[str] = collections.Counter()
    violations = 0
    try:
        for seed in options.seeds:
            violations += not live(seed, options, drawn)
            if violations and not options.keep_going or options.total and drawn["steps"] >= options.total:
                break
    finally:
        for name, count in drawn.most_common():
            print(f"{count:6} {name}")
        for name, count in remedies.followed.most_common():
            print(f"{count:6} remedy: {name}")
        print(f"{violations:6} violations")
    raise SystemExit(1 if violations else 0)
