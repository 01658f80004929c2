"""Events in which members of one descent turn up as two clusters, or at each other's addresses."""
import contextlib
import random
import shutil
import time
from collections.abc import Iterator

from . import remedies
from .catalog import Area, event
from .cluster import Cluster, empty
from .commands import lose_others
from .events import copy
from .excuses import May
from .host import Host, Violation, inode, wait
from .network import ip


@contextlib.contextmanager
def without_backups(hosts: list[Host]) -> Iterator[None]:
    """A second cluster would fork the backups. Every restore would then ask which chain is meant."""
    settings = [{name: host.settings.pop(name) for name in list(host.settings) if "backup" in name} for host in hosts]
    yield
    for host, kept in zip(hosts, settings, strict=True):
        host.settings |= kept


@contextlib.contextmanager
def aside(hosts: list[Host]) -> Iterator[None]:
    """These hosts serve as clusters that the operator will give up. They are off in the end."""
    for host in hosts:
        host.excuse |= May.BE_APART
    with without_backups(hosts):
        yield
        for host in hosts:
            host.kill()


def await_split(cluster: Cluster, one: Host, other: Host) -> None:
    """Each of the two must have a critical finding that names the other."""
    for own, rival in ((one, other), (other, one)):

        def is_reported(own: Host = own, rival: Host = rival) -> bool:
            time.sleep(2)
            cluster.raise_pending()
            findings = [each for each in cluster.doctor([own]) if each["rule"] == "cluster-split"]
            return any(f"{rival.name} at {rival.peer_url}" in each["problem"] for each in findings)

        wait(is_reported, f"{own.name} and {rival.name} serve as two clusters, and {own.name} does not report it")


@event(Area.EVERYTHING, May.NOTHING, sizes=(2, 3), tokens=True)
def restore_on_every_host(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The operator restores as for etcd, which makes a cluster of each host. None stops, and all report it."""
    others = cluster.others(host)
    for each in cluster.hosts:
        each.kill()
    yield
    cluster.ledger.allow_loss(cluster.promised_revision)
    for each in cluster.hosts:
        cluster.command([], *cluster.restore_command(each))
    with aside(others):
        cluster.continue_alone(host)
        for other in others:
            other.start()
        for other in others:
            await_split(cluster, host, other)
    cluster.add_again(others)


@event(Area.EVERYTHING, May.NOTHING, sizes=(2, 3))
def force_on_two_hosts(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """Each of two members is forced while the other is off."""
    others = cluster.others(host)
    lose_others(cluster, host)
    yield
    with aside(others[:1]):
        with cluster.ledger.paused():
            cluster.force(others[0])
            others[0].stop()
            cluster.force(host)
        others[0].start()
        await_split(cluster, host, others[0])
    cluster.add_again(others)


@event(Area.EVERYTHING, May.NOTHING, sizes=(3,), tokens=True)
def rehearse_in_place(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """One member is restored and started although the others run. They must go on."""
    hosts, others = cluster.hosts, cluster.others(host)
    host.stop()
    cluster.hosts = others
    yield
    cluster.command([], *cluster.restore_command(host), "--ignore-running-members")
    with aside([host]):
        host.start()
        await_split(cluster, host, others[0])
        cluster.ledger.await_writes()
    cluster.hosts = hosts
    with cluster.ledger.paused():
        remedies.replace(cluster, host)


@event(Area.EVERYTHING, May.NOTHING, sizes=(1,))
def old_image_returns(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """A single member's disk is imaged. The cluster grows to three, and the image is put back."""
    image = cluster.work / "image"
    host.stop()
    copy(host.disk.path, image)
    host.start()
    cluster.await_strength()
    yield
    for _ in range(2):
        cluster.add(cluster.new_host())
    cluster.ledger.await_writes()
    # The image serves its old data until it has met the others.
    with cluster.ledger.paused(), without_backups([host]):
        host.kill()
        empty(host.disk.path)
        copy(image, host.disk.path)
        shutil.rmtree(image)
        host.harmed = {path: inode(path) for path in host.harmed}
        host.excuse |= May.NEED_REBUILD | May.BE_APART
        offset = host.log.stat().st_size
        host.start()

        def has_met() -> bool:
            return host.has_failed or "descends from the same data" in host.said(offset)

        wait(has_met, f"an old image of {host.name} serves beside its cluster in silence")
        if not host.has_failed:
            # An image from after a removal or a force cannot be told from a sibling.
            await_split(cluster, host, cluster.others(host)[0])
            host.kill()
        elif "old image" not in host.last_line():
            raise Violation(f"{host.name} does not say that it is an old image: {host.last_line()}")
    if not host.has_failed:
        remedies.replace(cluster, host)


@event(Area.EVERYTHING, May.NEED_NEW_URL, sizes=(2, 3), tokens=True)
def swap_addresses(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """The router gives two hosts each other's addresses."""
    other = chance.choice(cluster.others(host))
    for each in (host, other):
        each.kill()
    first, second = host.address, other.address
    host.port.move(second)
    other.port.move(first)
    # A machine that boots announces its address.
    for prefix in [None, *(each.port.prefix for each in cluster.hosts)]:
        ip("neigh flush all", prefix=prefix)
    yield
    for each in (host, other):
        each.start()
    cluster.await_strength()


@event(Area.EVERYTHING, May.NOTHING, sizes=(3,))
def miss_new_leader(cluster: Cluster, host: Host, chance: random.Random) -> Iterator[None]:
    """While a member is off, a new host joins and comes to lead. Afterwards the cluster shrinks to three again."""
    # Two of three would refuse the addition.
    cluster.add(cluster.new_host())
    others, new = cluster.others(host), cluster.new_host()
    host.kill()
    yield
    if cluster.has_tokens:
        cluster.start_with_token(new, cluster.command(others, "token", "create"))
    else:
        output = cluster.command(others, "member", "add", new.name, "--learner", "--peer-urls", new.peer_url)
        cluster.start_with_settings(new, output)
    new_id = cluster.member_id(new, at=others[0])

    def leads() -> bool:
        time.sleep(0.5)
        if not cluster.has_tokens:
            cluster.run(others, "member", "promote", new_id)
        return not cluster.run([*others, new], "move-leader", new_id).returncode

    wait(leads, f"{new.name} does not come to lead")
    cluster.hosts = [*cluster.hosts, new]
    host.start()
    cluster.await_strength()
    for leaving in chance.sample(others, 2):
        leaving.excuse |= May.STAY_DOWN
        cluster.remove(leaving)
        leaving.kill()
        empty(leaving.disk.path)
        cluster.await_strength()
