"""Mishaps of processes, disks, addresses and the place of the backups."""
import base64
import pathlib
import random
import re
import shlex
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator

from . import remedies
from .catalog import Area, event
from .cluster import Cluster, empty
from .excuses import May
from .host import Host, Violation, inode, wait

DAY = 86400


def after_loss(cluster: Cluster, host: Host) -> May:
    """A member sees at its start that a file is missing."""
    return May.REPAIR if cluster.others(host) else May.NEED_RESTORE


def after_damage(cluster: Cluster, host: Host) -> May:
    """A member may find damage while it runs, and then ends."""
    return May.EXIT | after_loss(cluster, host)


def after_wipe(cluster: Cluster, host: Host) -> May:
    """With tokens, the member's key is gone with its disk."""
    return May.NEED_REBUILD if cluster.has_tokens else May.REPAIR


def after_wipe_in_silence(cluster: Cluster, host: Host) -> May:
    """One of two whose partner has restarted needs consent. A sole founder may have taken writes. A joiner waits."""
    excuse = after_wipe(cluster, host) | (May.NEED_ACCEPTED_LOSS if len(cluster.hosts) == 2 else May.NOTHING)
    if host.settings.get("initial-cluster-state") == "existing":
        return excuse | May.STAY_DOWN
    if "," in host.settings.get("initial-cluster", ""):
        return excuse | May.BE_APART
    return excuse | May.BE_APART | May.NEED_REBUILD


def copy(source: pathlib.Path, target: pathlib.Path) -> None:
    subprocess.run(["cp", "-a", "--sparse=always", f"{source}/.", target], check=True)


# Processes and power


@event(Area.PROCESS, May.NOTHING)
def restart(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.stop()
    yield
    host.start()


@event(Area.PROCESS, May.NOTHING)
def kill(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.kill()
    yield
    host.start()


@event(Area.PROCESS, May.NOTHING)
def kill_all(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The power fails, and again while the members start."""
    for each in cluster.hosts:
        each.kill()
    yield
    for each in cluster.hosts:
        each.start()
    time.sleep(chance.uniform(0, 1.5))
    for each in cluster.hosts:
        each.kill()
    for each in cluster.hosts:
        each.start()


@event(Area.PROCESS, May.NOTHING)
def freeze(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The machine goes silent, and its connections stay open."""
    host.send(signal.SIGSTOP)
    yield
    time.sleep(chance.uniform(0.5, 3))
    host.send(signal.SIGCONT)


@event(Area.EVERYTHING, May.NOTHING, sizes=(2, 3))
def stay_down(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.kill()
    yield
    finding = remedies.diagnose_absence(cluster, host)
    if not re.fullmatch("systemctl (re)?start martlet", finding["command"]):
        raise Violation(f"{host.name} is only stopped, and the doctor advises `{finding['command']}`")
    remedies.followed["systemctl start"] += 1
    host.start()


@event(Area.EVERYTHING, May.MISTRUST_CERTIFICATES)
def wrong_clock(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The machine boots in 1970, a month behind or years ahead, and then a time server answers."""
    host.stop()
    offset = chance.choice([DAY - int(time.time()), -30 * DAY, 1000 * DAY])
    cluster.note(f"the clock of {host.name} is off by {offset // DAY} days")
    host.set_clock(offset)
    host.start()
    yield
    time.sleep(chance.uniform(2, 4))
    host.set_clock(0)
    remedies.heal(cluster)
    host.stop()
    host.clock.unlink()
    host.start()


# Disks


def harm(host: Host, path: pathlib.Path, chance: random.Random, cuts: bool) -> None:
    host.harmed[path] = inode(path)
    with open(path, "r+b") as file:
        data = file.read(4 << 20)
        share = chance.random()
        places = [match.start() for match in re.finditer(rb"[^\0]", data)]
        place = places[int(share * len(places))]
        if cuts:
            file.truncate(place)
        else:
            file.seek(place)
            file.write(bytes([data[place] ^ 1 << chance.randrange(8)]))


@event(Area.DAMAGE, after_damage)
def damage_store(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.kill()
    harm(host, host.folder / "snap/db", chance, cuts=chance.random() < 0.4)
    yield
    host.start()


@event(Area.DAMAGE, after_damage)
def damage_log(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    # Nobody can tell a damaged last record from a torn one. So a single member stops cleanly, with all in its store.
    host.stop(signal.SIGKILL if len(cluster.hosts) > 1 else signal.SIGTERM)
    harm(host, max(host.folder.glob("wal/*.wal")), chance, cuts=chance.random() < 0.4)
    yield
    host.start()


@event(Area.DAMAGE, after_damage)
def damage_both(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.stop(signal.SIGKILL if len(cluster.hosts) > 1 else signal.SIGTERM)
    for path in (host.folder / "snap/db", max(host.folder.glob("wal/*.wal"))):
        harm(host, path, chance, cuts=False)
    yield
    host.start()


@event(Area.DAMAGE, after_loss)
def remove_log(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.kill()
    shutil.rmtree(host.folder / "wal")
    yield
    host.start()


@event(Area.DAMAGE, after_loss)
def remove_store(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.kill()
    (host.folder / "snap/db").unlink()
    yield
    host.start()


@event(Area.DAMAGE, May.NOTHING, tokens=True)
def damage_certificate(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """One bit flips in the signature of a certificate that a voter can make again."""
    host.stop()
    path = host.folder / "pki" / chance.choice(["server.crt", "peer.crt", "ca.crt", "peer-ca.crt"])
    cluster.note(f"a bit flips in {path}")
    head, body, rest = re.split(r"(?<=-\n)([^-]+)", path.read_text(), maxsplit=1)
    data = bytearray(base64.b64decode(body))
    data[-chance.randrange(1, 20)] ^= 1
    path.write_text(head + base64.encodebytes(data).decode() + rest)
    yield
    host.start()


@event(Area.EMPTY_DISK, after_wipe, sizes=(2, 3))
def wipe(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.kill()
    empty(host.disk.path)
    host.lose_disk()
    yield
    host.start()


@event(Area.EVERYTHING, May.REPAIR, sizes=(2, 3), tokens=False)
def wipe_with_old_settings(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The settings of the empty member name only itself and a member that has left long ago."""
    host.kill()
    empty(host.disk.path)
    host.lose_disk()
    host.settings["initial-cluster"] = f"gone=http://{cluster.new_address()}:2380,{host.name}={host.peer_url}"
    yield
    host.start()
    yield
    cluster.update_settings()


@event(Area.EVERYTHING, May.NEED_REBUILD, sizes=(2, 3), tokens=True)
def remove_key(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.kill()
    shutil.rmtree(host.folder / "pki")
    host.lose_disk()
    yield
    host.start()
    wait(lambda: host.has_failed, f"{host.name} keeps running without its key")
    if not re.search(r"\bkey\b", host.last_line()):
        raise Violation(f"{host.name} does not name its lost key: {host.last_line()}")


@event(Area.EVERYTHING, after_wipe_in_silence, sizes=(2, 3))
def wipe_and_start_first(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """Nobody can tell the empty member of its cluster, so it may found one. That must end when the others return."""
    with cluster.ledger.paused():
        for each in cluster.hosts:
            each.kill()
        empty(host.disk.path)
        host.lose_disk()
        host.start()
        yield
        time.sleep(chance.uniform(2, 5))
        for other in cluster.others(host):
            other.start()
        remedies.heal(cluster)


@event(Area.EVERYTHING, May.NOTHING, sizes=(1,), tokens=False)
def wipe_only_member(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The member starts empty. The loss must be reported, and the backups must survive it."""
    with cluster.ledger.paused():
        host.kill()
        empty(host.disk.path)
        host.settings.pop("initial-cluster-state", None)
        host.start()
        yield
        cluster.await_strength()
        finding = remedies.await_finding(cluster, "backup list", "the member has started empty beside its backups")
        host.stop()
        listing = cluster.command([], *shlex.split(finding["command"].replace("PLACE", str(cluster.place.path)))[1:])
        cluster.ledger.allow_loss(cluster.promised_revision)
        command = ["snapshot", "restore", str(cluster.place.path), "--data-dir", str(host.disk.path), "--replace"]
        refusal = cluster.run([], *command)
        if refusal.returncode:
            ends = re.findall(r"history (\w+), from .* to revision (\d+)", refusal.stderr)
            if not ends:
                raise Violation(f"the restore names no history to choose: {refusal.stderr} {listing}")
            cluster.command([], *command, "--history", max(ends, key=lambda end: int(end[1]))[0])
        remedies.followed["snapshot restore --history"] += 1
        host.start()


@event(Area.EVERYTHING, May.REPAIR, sizes=(2, 3))
def miss_mount(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The disk is missing for one boot. In a cluster of three, the last writes then reach only one other member."""
    host.stop()
    host.disk.unmount()
    host.lose_disk()
    host.excuse |= May.STAY_DOWN if cluster.has_tokens else May.NOTHING
    host.start()
    yield
    wait(
        lambda: host.has_failed or remedies.waits_to_join(host) or not cluster.weakness(),
        f"{host.name} neither recovers, nor stops, nor says why it waits without its disk")
    if remedies.waits_to_join(host):
        # One of two members with a token: the other cannot answer a join without a quorum.
        remedies.diagnose_absence(cluster, host)
    witness, *behind = cluster.others(host)
    is_needed = bool(behind) and not host.has_failed
    if is_needed:
        behind[0].stop()
        cluster.ledger.await_writes(6)
        witness.kill()
    host.kill()
    empty(host.disk.path)
    host.disk.mount()
    host.start()
    if is_needed:
        behind[0].start()
        # These two have time for an election, which they must not win.
        time.sleep(5)
        witness.start()


@event(Area.EVERYTHING, May.REPAIR, sizes=(2, 3))
def old_copy(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    image = cluster.work / "image"
    host.stop()
    copy(host.disk.path, image)
    host.start()
    cluster.await_strength()
    cluster.ledger.await_writes()
    # A new leader cannot notice an old copy. So all the others get every write before this member forgets it.
    with cluster.ledger.paused():
        cluster.await_strength()
        host.kill()
    empty(host.disk.path)
    copy(image, host.disk.path)
    # The copy has the damage that the member had not found yet.
    host.harmed = {path: inode(path) for path in host.harmed}
    shutil.rmtree(image)
    yield
    host.start()


@event(Area.EVERYTHING, May.NOTHING, sizes=(2, 3))
def clone(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    twin = cluster.new_host()
    twin.excuse = May.STAY_DOWN
    twin.settings = host.settings | {"data-dir": str(twin.disk.path)}
    host.stop()
    copy(host.disk.path, twin.disk.path)
    host.start()
    cluster.await_strength()
    twin.start()
    yield
    wait(lambda: twin.has_failed, f"a clone of {host.name} keeps running beside it")
    if "copy" not in twin.last_line():
        raise Violation(f"a clone of {host.name} does not say that it is a copy: {twin.last_line()}")
    empty(twin.disk.path)
    cluster.await_strength()


@event(Area.EVERYTHING, May.LACK_SPACE | May.STAY_DOWN)
def fill_disk(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.disk.set_full(True)
    yield
    if chance.random() < 0.5:
        host.restart()
    time.sleep(chance.uniform(1, 3))
    host.disk.set_full(False)
    # A service manager would have gone on trying.
    host.start()


@event(Area.EVERYTHING, May.STAY_DOWN)
def read_only_disk(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.kill()
    host.disk.set_read_only(True)
    host.start()
    yield
    wait(lambda: host.has_failed, f"{host.name} keeps running on a read-only disk")
    if "read-only" not in host.last_line().lower():
        raise Violation(f"{host.name} does not name its read-only disk: {host.last_line()}")
    host.disk.set_read_only(False)
    host.start()


# Addresses


@event(Area.EVERYTHING, May.NEED_NEW_URL)
def new_address(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.stop()
    host.port.move(cluster.new_address())
    cluster.update_settings()
    yield
    host.start()


@event(Area.EVERYTHING, May.NEED_NEW_URL, sizes=(2, 3))
def all_new_addresses(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    for each in cluster.hosts:
        each.kill()
        each.port.move(cluster.new_address())
    cluster.update_settings()
    yield
    host.settings["moved-members"] = ",".join(f"{other.name}={other.peer_url}" for other in cluster.others(host))
    for each in cluster.hosts:
        each.start()
    remedies.heal(cluster)
    del host.settings["moved-members"]


# The place of the backups


@event(Area.PLACE, May.NOTHING)
def empty_place(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    for path in list(cluster.place.path.iterdir()):
        path.unlink(missing_ok=True)
    yield


@event(Area.PLACE, May.NOTHING)
def mount_place_late(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    cluster.place.unmount()
    yield
    time.sleep(chance.uniform(2, 4))
    cluster.place.mount()


@event(Area.PLACE, May.NOTHING)
def fill_place(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    cluster.place.set_full(True)
    yield
    time.sleep(chance.uniform(1, 3))
    cluster.place.set_full(False)
