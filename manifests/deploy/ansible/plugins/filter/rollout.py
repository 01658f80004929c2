"""Decides what no single host can know: which host has the cluster, which ones join it, and in what order."""
from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

GUIDE = "getting-started/ansible.md"
CLUSTER = "operating/cluster.md"
MIGRATION = "getting-started/k3s-migration.md"
RESTORE = "operating/restore.md"
TWO_SERVERS = "operating/two-servers.md"


class Obstacle(Exception):
    def __init__(self, problem: str, page: str) -> None:
        super().__init__(f"{problem}. Nothing was changed. See {page} in Martlet's manual.")


class Host:
    """A host of the inventory, with the state that `martletctl setup --dry-run` has reported."""

    def __init__(self, title: str, variables: Mapping[str, Any], is_server: bool) -> None:
        self.title = title
        self.is_server = is_server
        self.state = variables["martlet_inspection"]["host"]
        self.name = variables.get("martlet_name") or self.state["name"]
        self.addresses = [variables.get("martlet_address"), *self.state["addresses"]]
        self.may_replace = variables.get("martlet_replace")

        # Before the installation, `setup` always refuses.
        self.refusal = ""
        if variables["martlet_comparison"]["installed"]:
            self.refusal = variables["martlet_inspection"]["refusal"]

        # The host of the third vote may run a k3s that has nothing to do with this cluster.
        self.data = self.state["data"]
        if not is_server and self.data not in ("store", "both", "lost"):
            self.data = "none"

        self.is_joining = self.state["unfinished"] == "join"
        has_data = self.data in ("sqlite", "etcd", "store", "both") or self.state["unfinished"] == "setup"
        self.has_cluster = has_data and not self.is_joining
        self.serves = self.has_cluster and self.state["serves"] and self.state["setUp"]


def titles(hosts: list[Host]) -> str:
    return ", ".join(host.title for host in hosts)


def check_host(host: Host) -> None:
    state = host.state
    if host.data == "shared-etcd":
        raise Obstacle(f"{host.title} is one of several servers on embedded etcd", f"{MIGRATION}#from-embedded-etcd")
    if host.data == "elsewhere":
        raise Obstacle(f"k3s has run on {host.title}, but its data is in another datastore or on a missing disk",
                       MIGRATION)
    if state["copy"]:
        raise Obstacle(f"The disk of {host.title} is a copy of a running member", f"{CLUSTER}#a-copied-disk")
    if state["unfinished"] in ("restore", "leave"):
        raise Obstacle(f"`martletctl {state['unfinished']}` has not finished on {host.title}",
                       "getting-started/k3s.md#if-a-command-fails")

    if host.data not in ("store", "both") or state["unfinished"]:
        return
    if not state["setUp"]:
        raise Obstacle(f"{host.title} has a store that was set up by hand: run `martletctl setup` there first",
                       "reference/by-hand.md")
    if state["majority"] and not state["memberID"]:
        raise Obstacle(f"{host.title} was removed from its cluster: run `martletctl leave` there", CLUSTER)
    if state["storeOnly"] == host.is_server:
        raise Obstacle(f"The group of {host.title} does not match the role of its member", TWO_SERVERS)


def choose_inviter(holders: list[Host]) -> Host:
    """Returns a server of the one cluster that these hosts have."""
    has_peers = any(len(host.state["members"]) > 1 for host in holders)
    if has_peers and not any(host.state["majority"] for host in holders):
        raise Obstacle(f"The cluster of {titles(holders)} has no majority", "operating/recovery.md#a-majority-is-lost")

    # A restored or forced cluster keeps its Kubernetes UID, so only the lists of members tell clusters apart.
    ids = {host.state["memberID"] for host in holders}
    list_each_other = all(ids <= {member["id"] for member in host.state["members"]} for host in holders)
    if len(holders) > 1 and (len(ids) < len(holders) or not list_each_other):
        raise Obstacle(f"{titles(holders)} do not all have the same cluster's data", f"{GUIDE}#when-it-stops")

    servers = [host for host in holders if host.is_server]
    return max(servers or holders, key=lambda host: (host.serves, host.state["majority"]))


def check_new_cluster(hosts: list[Host], recovery_dir: str) -> None:
    """Raises if there is a sign of an earlier cluster, which an empty one must not succeed unasked."""
    former = [host for host in hosts if host.data != "none" or host.is_joining]
    if former:
        raise Obstacle(f"No host has the data of the cluster to which {titles(former)} belonged", RESTORE)
    if any(Path(recovery_dir).glob("recovery-*.key")):
        raise Obstacle(f"No host has any data, but {recovery_dir} has the recovery file of an earlier cluster. Restore "
                       "that cluster, or move the directory away to create an empty one", RESTORE)


def invite_flags(host: Host, inviter: Host, hosts: list[Host]) -> dict[str, str]:
    """Returns the flags of `invite` for a host that is no member. Raises if it would displace one unasked."""
    flags = {}
    if not host.is_server:
        flags["store-only"] = "true"

    present = {other.state["memberID"] for other in hosts}
    for member in inviter.state["members"]:
        is_namesake = member["name"] == host.name or member["address"] in host.addresses
        is_other_third_vote = member["storeOnly"] and not host.is_server
        if member["id"] in present or member["learner"] or not (is_namesake or is_other_third_vote):
            continue

        if host.may_replace == member["name"]:
            flags["replace"] = member["id"]
        elif is_other_third_vote or not host.is_joining:
            raise Obstacle(f"{host.title} would take the place of the member {member['name']}, but lacks its data. If "
                           f"that data is lost, add -e martlet_replace={member['name']}", f"{CLUSTER}#replace-a-host")
    return flags


def plan(hosts: list[Host], unseen: list[str], recovery_dir: str) -> dict[str, Any]:
    for host in hosts:
        check_host(host)

    holders = [host for host in hosts if host.has_cluster]
    has_store = any(host.data in ("store", "both") for host in holders)
    if unseen and not has_store:
        raise Obstacle(f"{', '.join(unseen)} was not inspected, and may have a cluster already", GUIDE)
    if not holders:
        check_new_cluster(hosts, recovery_dir)
        holders = hosts[:1]

    inviter = choose_inviter(holders)
    for host in holders:
        if host.refusal:
            raise Obstacle(f"`martletctl setup` refuses on {host.title}: {host.refusal}", GUIDE)

    turns: dict[str, dict[str, Any]] = {}
    for host in hosts:
        if host not in holders and [other.name for other in hosts].count(host.name) > 1:
            raise Obstacle(f"Several hosts are named {host.name}: give each its own hostname or martlet_name", GUIDE)

        turns[host.title] = {"serves": host.serves, "joins": host not in holders, "setup_flags": {}, "invite_flags": {}}
        if host not in holders:
            turns[host.title]["invite_flags"] = invite_flags(host, inviter, hosts)

    # Otherwise the Leases would move to memory and back, and pods that watch them would need a restart.
    if not has_store and len(hosts) > 1:
        turns[inviter.title]["setup_flags"] = {"leases": "disk"}

    def rank(host: Host) -> int:
        """Missing votes come back before a working member restarts, and the cluster grows last."""
        if host in holders and not host.serves:
            return 0
        if host.is_joining or "replace" in turns[host.title]["invite_flags"]:
            return 1
        if host in holders:
            return 2
        return 3

    return {"inviter": inviter.title, "turns": turns, "order": [host.title for host in sorted(hosts, key=rank)]}


def rollout(hostvars: Mapping[str, Any], servers: list[str], third: list[str], recovery_dir: str) -> dict[str, Any]:
    """Returns the inviting host, each host's turn and their order, or else an obstacle."""
    inventory = [*servers, *third]
    unseen = [title for title in inventory if "host" not in hostvars[title].get("martlet_inspection", {})]
    hosts = [Host(title, hostvars[title], title in servers) for title in inventory if title not in unseen]

    try:
        if third and (len(third) > 1 or len(servers) != 2 or third[0] in servers):
            raise Obstacle("The group martlet_third_vote takes one further host beside two servers", TWO_SERVERS)
        return plan(hosts, unseen, recovery_dir)
    except Obstacle as obstacle:
        return {"obstacle": str(obstacle)}


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"rollout": rollout}
