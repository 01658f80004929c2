"""The list of events. An event is a generator: it begins, yields while it lasts, and ends.

An event that yields a second time goes on until the cluster has healed. What an event leaves broken is for the cluster
or for the operator of `remedies` to heal.
"""
import dataclasses
import enum
import random
from collections.abc import Callable, Iterator

from .cluster import Cluster
from .excuses import May
from .host import Host

Action = Callable[[Cluster, Host, random.Random], Iterator[None]]
Excuse = Callable[[Cluster, Host], May]


class Area(enum.Enum):
    """What an event touches, which decides what may overlap with it."""

    PROCESS = enum.auto()
    DAMAGE = enum.auto()
    EMPTY_DISK = enum.auto()
    PLACE = enum.auto()
    NOTHING = enum.auto()
    EVERYTHING = enum.auto()


@dataclasses.dataclass(frozen=True)
class Event:
    name: str
    area: Area
    action: Action
    excuse: Excuse
    fits: Callable[[Cluster], bool]


EVENTS: dict[str, Event] = {}


def event(
    area: Area, may: May | Excuse, sizes: tuple[int, ...] = (1, 2, 3), tokens: bool | None = None
) -> Callable[[Action], Action]:
    """`may` is the excuse of the event's own host. An event that harms other hosts excuses each of them itself."""

    def excuse(cluster: Cluster, host: Host) -> May:
        return may if isinstance(may, May) else may(cluster, host)

    def fits(cluster: Cluster) -> bool:
        return len(cluster.hosts) in sizes and tokens in (None, cluster.has_tokens)

    def register(action: Action) -> Action:
        name = action.__name__.replace("_", "-")
        EVENTS[name] = Event(name, area, action, excuse, fits)
        return action

    return register


def may_overlap(first: Event, second: Event, size: int) -> bool:
    areas = {first.area, second.area}
    if Area.NOTHING in areas:
        return len(areas) == 2
    if Area.PLACE in areas and areas & {Area.DAMAGE, Area.EMPTY_DISK}:
        # A smaller cluster may need its backups to heal.
        return size == 3
    # An empty first member that meets nobody founds a cluster, so nothing else may stop the others meanwhile.
    return areas in ({Area.PROCESS, Area.DAMAGE}, {Area.PROCESS, Area.PLACE}) or areas == {Area.PROCESS} and size > 1
