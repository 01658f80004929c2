"""Events of the network: links that fail, and machines that dial without being members."""
import contextlib
import http.client
import json
import random
import threading
import time
from collections.abc import Iterator

from . import remedies
from .catalog import Area, event
from .cluster import Cluster, empty
from .excuses import May
from .host import Host, Violation, wait

# Members dial each other several times within this time, and can hold an election.
MEETING_SECONDS = 4


@contextlib.contextmanager
def cut(host: Host, others: list[Host]) -> Iterator[None]:
    for other in others:
        host.port.set_link(other.port, works=False)
    yield
    for other in others:
        host.port.set_link(other.port, works=True)


@event(Area.PROCESS, May.NOTHING, sizes=(2, 3))
def lose_link(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The link to one other member goes silent."""
    with cut(host, [chance.choice(cluster.others(host))]):
        yield
        time.sleep(chance.uniform(1, MEETING_SECONDS))


@event(Area.EVERYTHING, May.NOTHING, sizes=(3,))
def partition(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The others go on without this member, and the client reads from it meanwhile."""
    with cut(host, cluster.others(host)):
        yield
        cluster.ledger.await_writes()
        cluster.ledger.await_read(host)


@event(Area.EVERYTHING, May.NOTHING, sizes=(2, 3))
def late_network(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The host boots, and its network comes only after the member has decided how to start."""
    host.kill()
    with cut(host, cluster.others(host)):
        yield
        if len(cluster.hosts) == 3:
            cluster.ledger.await_writes()
        host.start_and_open()
        time.sleep(MEETING_SECONDS)


@event(Area.NOTHING, May.NOTHING)
def probe(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """A monitor asks the peer ports for /health, in plain text."""
    ends = threading.Event()

    def ask() -> None:
        while not ends.wait(0.3) and not cluster.is_closed:
            for each in list(cluster.hosts):
                connection = http.client.HTTPConnection(each.address, 2380, timeout=1)
                with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
                    connection.request("GET", "/health")
                    connection.getresponse()

    monitor = threading.Thread(target=ask, daemon=True)
    monitor.start()
    yield
    time.sleep(1)
    yield
    ends.set()
    monitor.join()


@contextlib.contextmanager
def other_cluster(cluster: Cluster) -> Iterator[Host]:
    stranger = cluster.new_host()
    stranger.settings = {"name": stranger.name, "data-dir": str(stranger.disk.path)}
    stranger.settings["initial-cluster"] = f"{stranger.name}={stranger.peer_url}"
    stranger.start()
    wait(stranger.revision, "another cluster does not serve")
    yield stranger
    stranger.kill()
    empty(stranger.disk.path)


@event(Area.EVERYTHING, May.NOTHING, tokens=False)
def other_cluster_dials(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """An unrelated cluster has added this member's peer URL by mistake. The doctor must name the caller."""

    def is_named() -> bool:
        time.sleep(1)
        cluster.raise_pending()
        return stranger.address in json.dumps(cluster.doctor([host]))

    with other_cluster(cluster) as stranger:
        cluster.command([stranger], "member", "add", "mistake", "--learner", "--peer-urls", host.peer_url)
        yield
        wait(is_named, f"{stranger.address} dials {host.name} from another cluster, and the doctor does not name it")


@event(Area.EVERYTHING, May.NOTHING, tokens=False)
def list_other_cluster(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The clients' list of endpoints has one of another cluster. The doctor must say so."""
    with other_cluster(cluster) as stranger:
        yield
        result = cluster.run([host, stranger], "doctor", "-w", "json")
        findings = json.loads(result.stdout or "{}").get("findings", [])
        if stranger.address not in json.dumps([each for each in findings if each["severity"] == "critical"]):
            raise Violation("the endpoints are of two clusters, and the doctor does not name the second")


@event(Area.EVERYTHING, May.STAY_DOWN, sizes=(3,))
def removed_member_returns(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """A member is removed while it is off, and another host takes its place. Then it boots with its old disk."""
    host.kill()
    yield
    cluster.remove(host)
    cluster.add(cluster.new_host())
    host.start()
    wait(lambda: host.exits, f"{host.name} was removed long ago, and keeps running")
    host.kill()
    empty(host.disk.path)


@event(Area.EVERYTHING, May.NOTHING, sizes=(2, 3))
def old_member_dials(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """All hosts are off, and one is installed anew as a single member. Then an old one boots, without a quorum."""
    others = cluster.others(host)
    cluster.give_up()
    cluster.install([host])
    yield
    cluster.ledger.await_writes()
    host.restart()
    cluster.await_strength()
    old = chance.choice(others)
    old.excuse |= May.STAY_DOWN
    old.start_and_open()
    time.sleep(MEETING_SECONDS)
    cluster.ledger.await_writes()
    old.kill()
    cluster.add_again(others)


@event(Area.EVERYTHING, May.NOTHING)
def reinstall(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """All hosts get a new system and a new cluster, with their old names and addresses."""
    cluster.give_up()
    yield
    cluster.install(cluster.hosts)


@event(Area.EVERYTHING, May.BE_APART, sizes=(3,), tokens=False)
def reinstall_in_turn(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The old member on `host` still runs when the two others start with empty disks and a new cluster token."""
    others = cluster.others(host)
    with cluster.ledger.paused():
        for other in others:
            other.kill()
            other.excuse |= May.REPAIR | May.EXIT
        # An installation takes longer than an election timeout. A member that still leads would refill the empty ones.
        time.sleep(MEETING_SECONDS)
        cluster.kind = "flags"
        cluster.begin_founding()
        for other in others:
            cluster.prepare_founder(other)
            other.start()
        yield
        time.sleep(MEETING_SECONDS)
        host.kill()
        cluster.forget_data()
        cluster.prepare_founder(host)
        host.start()
        remedies.heal(cluster)
