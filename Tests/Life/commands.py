"""Events that are commands of the operator. The flags that they need for one start stay in the settings."""
import random
import re
import shlex
import shutil
import time
from collections.abc import Iterator

from . import remedies
from .catalog import Area, event
from .cluster import Cluster, empty
from .events import harm
from .excuses import May
from .host import Host, Violation, wait
from .strangers import MEETING_SECONDS


@event(Area.EVERYTHING, May.NOTHING)
def compact_and_defrag(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.call("kv/compaction", {"revision": host.revision()})
    yield
    cluster.command([host], "defrag", "--cluster", "--command-timeout=60s")


@event(Area.EVERYTHING, May.NOTHING, sizes=(1, 2))
def grow(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    yield
    cluster.add(cluster.new_host())


@event(Area.EVERYTHING, May.STAY_DOWN, sizes=(2, 3))
def shrink(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    # As `leave` does, the operator does not keep a store-only member beside one server.
    host = next((each for each in cluster.hosts if each.is_store_only), host)
    host.excuse |= May.STAY_DOWN
    cluster.remove(host)
    yield
    wait(lambda: host.exits, f"{host.name} was removed, and keeps running")
    host.kill()
    empty(host.disk.path)


@event(Area.EVERYTHING, May.NOTHING, sizes=(3,))
def replace(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    host.kill()
    yield
    remedies.replace(cluster, host)


# Restores


@event(Area.EVERYTHING, May.NOTHING)
def restore(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    cluster.note_promise()
    for each in cluster.hosts:
        each.kill()
    yield
    cluster.restore(host)


@event(Area.EVERYTHING, May.NOTHING, sizes=(2, 3), tokens=True)
def restore_beside_members(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The operator forgets to stop the other members. The restore must refuse, and leave the member as it was."""
    host.stop()
    yield
    result = cluster.run([], *cluster.restore_command(host))
    if not result.returncode:
        raise Violation(f"{host.name} was restored as a second cluster, while the other members answer")
    if not any(re.search(rf"\b({other.name}|{other.address})\b", result.stderr) for other in cluster.others(host)):
        raise Violation(f"the restore refuses, and names no member that answers: {result.stderr}")
    host.start()


@event(Area.EVERYTHING, May.NOTHING, sizes=(2, 3), tokens=True)
def restore_before_members_boot(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """One host is restored. The others boot before they are emptied, and the client still lists them."""
    hosts, others = cluster.hosts, cluster.others(host)
    for each in hosts:
        each.kill()
    yield
    cluster.ledger.allow_loss(cluster.promised_revision)
    cluster.command([], *cluster.restore_command(host))
    host.is_store_only = False
    cluster.continue_alone(host)
    cluster.ledger.await_writes()
    cluster.hosts = hosts
    for other in others:
        other.excuse |= May.STAY_DOWN
        other.start()

    def have_stopped() -> bool:
        cluster.raise_pending()
        return all(other.has_failed for other in others)

    wait(have_stopped, "old members keep running beside the restored one")
    for other in others:
        if "--join" not in other.last_line() or not (other.folder / "snap/db").exists():
            raise Violation(f"{other.name} must keep its files, and say how to join: {other.last_line()}")
    cluster.hosts = [host]
    cluster.add_again(others)


@event(Area.EVERYTHING, May.NOTHING, sizes=(1,))
def salvage(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """A salvage of a damaged store loses only the keys that it lists, unless it warns of others."""
    host.kill()
    harm(host, host.folder / "snap/db", chance, cuts=chance.random() < 0.3)
    yield
    directory = str(host.disk.path)
    result = cluster.run([], "snapshot", "restore", "--salvage", directory, "--data-dir", directory, "--replace")
    if result.returncode:
        raise Violation(f"the salvage fails: {result.stderr}")
    said = result.stdout + result.stderr
    if "Warning: the store is lost" in said and "a restore or a conversion" in said:
        # The log alone has neither the member nor the revisions of the keys. The backups do.
        identity = [f"--name={host.name}", f"--initial-cluster={cluster.initial_cluster}",
                    f"--initial-advertise-peer-urls={host.peer_url}"]
        cluster.ledger.allow_loss(cluster.promised_revision)
        cluster.command([], *cluster.restore_command(host), *identity)
        host.start()
        return
    cluster.ledger.allow_loss_of(re.findall(r"^(?:lost|older|uncertain)\t(.*)$", said, re.MULTILINE))
    if re.search("^Warning", said, re.MULTILINE):
        cluster.ledger.allow_loss(0)
    host.start()


# A lost majority


def lose_others(cluster: Cluster, host: Host) -> None:
    """Stops all members, and allows the loss of what `host` had not received."""
    received = wait(host.revision, f"{host.name} does not serve")
    for other in cluster.others(host):
        other.kill()
    host.stop()
    cluster.ledger.allow_loss(received, may_repeat_revisions=True)


@event(Area.EVERYTHING, May.NOTHING, sizes=(2, 3))
def force_new_cluster(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The others are lost. The flag stays in the settings for the rest of the life."""
    others = cluster.others(host)
    lose_others(cluster, host)
    yield
    cluster.force(host)
    cluster.add_again(others)
    host.restart()


@event(Area.EVERYTHING, May.NOTHING, sizes=(1, 2), tokens=False)
def force_twice(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """After a force, the operator adds a member that never starts. The flag that is still there must remove it."""
    others = cluster.others(host)
    lose_others(cluster, host)
    cluster.force(host)
    yield
    cluster.command([host], "member", "add", "typo", "--peer-urls", f"http://{cluster.new_address()}:2380")
    host.kill()
    host.start()
    cluster.await_strength()
    cluster.add_again(others)


@event(Area.EVERYTHING, May.REPAIR | May.STAY_DOWN, sizes=(2,), tokens=False)
def stale_partner_returns(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """One of two is forced, and takes writes. It then boots without its disk beside the other, which has old data."""
    hosts, [stale] = cluster.hosts, cluster.others(host)
    lose_others(cluster, host)
    cluster.force(host)
    yield
    cluster.ledger.await_writes(6)
    host.stop()
    del host.settings["force-new-cluster"]
    host.disk.unmount()
    cluster.hosts = hosts
    stale.start_and_open()
    host.start()
    # The client reports an answer from the old data.
    time.sleep(2 * MEETING_SECONDS)
    cluster.raise_pending()
    for each in hosts:
        each.kill()
    empty(host.disk.path)
    host.disk.mount()
    cluster.continue_alone(host)
    cluster.add_again([stale])


@event(Area.EVERYTHING, May.NOTHING, sizes=(3,))
def lose_two_logs(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """Only `host` keeps its log. The operator accepts the loss on both other hosts, which must not cost its writes."""
    received = wait(host.revision, f"{host.name} does not serve")
    others = cluster.others(host)
    for other in others:
        other.kill()
    for other in others:
        other.excuse |= May.REPAIR
        shutil.rmtree(other.folder / "wal")
    yield
    cluster.ledger.allow_loss(received, may_repeat_revisions=True)
    for other in others:
        other.start()
    wait(lambda: all(each.has_failed or each.is_recovering for each in others), "none recovers")
    if any(other.has_failed for other in others):
        # A member that was repaired too often does not try.
        cluster.restore(host)
        return
    finding = remedies.await_finding(cluster, "accept-data-loss", "two of three members wait in their recovery")
    remedies.followed["member accept-data-loss"] += 1
    for other in others:
        if other.is_recovering:
            cluster.run([], *shlex.split(finding["command"].replace("DATA_DIR", str(other.disk.path)))[1:])
