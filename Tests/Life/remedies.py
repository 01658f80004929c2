"""An operator who knows nothing but what the doctor and the last line of a log say, and does exactly that."""
import collections
import re
import shlex
import shutil
import time

from .cluster import Cluster
from .excuses import COMMAND_EXCUSES, STOPPING, May
from .host import PATIENCE_SECONDS, Host, Violation, wait

# The operator asks the doctor when the cluster has been weak for this long. Asking early does no harm.
DOCTOR_SECONDS = 4
# A member with an empty disk and its old token keeps asking if the others have moved. The operator gives it this long.
JOIN_SECONDS = 20
# These findings say that the cluster is not at its full strength, if they name a member.
ABSENCE_RULES = {"member-down", "quorum-at-risk", "quorum-lost", "repairing", "recovering"}

followed: collections.Counter[str] = collections.Counter()


def heal(cluster: Cluster) -> None:
    """Returns when the cluster is at its full strength, by itself or by the printed remedies."""
    end = time.monotonic() + PATIENCE_SECONDS
    next_visit = time.monotonic() + DOCTOR_SECONDS
    tried: set[tuple[str, str]] = set()
    findings: list[dict[str, str]] = []
    while weakness := cluster.weakness():
        cluster.raise_pending()
        is_late = time.monotonic() > end - PATIENCE_SECONDS + JOIN_SECONDS
        if failed := next((host for host in cluster.hosts if host.has_failed or is_late and is_stuck(host)), None):
            line = failed.last_line()
            if not failed.has_failed:
                failed.kill()
            if (failed.name, line) in tried:
                raise Violation(f"the remedy does not heal {failed.name}: {line}")
            tried.add((failed.name, line))
            mend(cluster, failed, line)
            end = time.monotonic() + PATIENCE_SECONDS
        elif time.monotonic() > end:
            said = [finding["problem"] for finding in findings]
            raise Violation(f"the cluster does not heal: {weakness}; the doctor finds {said}")
        elif time.monotonic() > next_visit:
            findings = cluster.doctor(cluster.hosts)
            for finding in findings:
                follow(cluster, finding)
            next_visit = time.monotonic() + DOCTOR_SECONDS
        time.sleep(0.15)
    for host in cluster.hosts:
        host.exits = 0
        host.has_lost_disk = False


def follow(cluster: Cluster, finding: dict[str, str]) -> None:
    words = shlex.split(finding["command"]) if finding["command"].startswith("martletctl ") else []
    if excuse := COMMAND_EXCUSES.get(" ".join(words[:3])):
        if not cluster.excuses(excuse):
            raise Violation(f"the doctor advises `{finding['command']}` without need: {finding['problem']}")
        followed[" ".join(words[1:3])] += 1
        cluster.run(cluster.hosts, *words[1:])
    elif "accept-data-loss" in words and all(host.is_running for host in cluster.hosts):
        # The doctor names this as the last resort of every recovery that has no leader yet, so it is no false alarm.
        for host in cluster.hosts:
            if host.is_recovering and May.NEED_ACCEPTED_LOSS in host.excuse:
                followed["member accept-data-loss"] += 1
                cluster.run([], *(word.replace("DATA_DIR", str(host.disk.path)) for word in words[1:]))


def waits_to_join(host: Host) -> bool:
    return host.last_line().startswith("waiting to join the cluster")


def is_stuck(host: Host) -> bool:
    return host.has_lost_disk and waits_to_join(host)


def await_finding(cluster: Cluster, command: str, trouble: str) -> dict[str, str]:
    """The doctor's first finding that advises this command."""

    def visit() -> dict[str, str] | None:
        time.sleep(1)
        return next((finding for finding in cluster.doctor(cluster.hosts) if command in finding["command"]), None)

    return wait(visit, f"{trouble}, and the doctor does not advise `{command}`")


def diagnose_absence(cluster: Cluster, absent: Host) -> dict[str, str]:
    """The finding of the doctor, asked at the other members, about a member that does not run."""

    def visit() -> list[dict[str, str]]:
        findings = cluster.doctor(cluster.others(absent))
        if not findings:
            raise Violation(f"{absent.name} is absent, and the doctor finds no problem")
        # The others may be starting. Then the doctor says that it cannot examine them.
        return [
            finding for finding in findings
            if finding["rule"] in ABSENCE_RULES and re.search(rf"\b{absent.name}\b", finding["problem"])]

    return wait(visit, f"{absent.name} is absent, and the doctor does not name it")[0]


def mend(cluster: Cluster, host: Host, line: str) -> None:
    """Follows the last line of a member that its service manager has given up."""
    cluster.note(f"{host.name} has stopped: {line}")
    others = cluster.others(host)

    def take(remedy: str, excuse: May) -> None:
        if not host.excuse & excuse:
            raise Violation(f"{host.name} needs the remedy `{remedy}` without a cause: {line}")
        followed[remedy] += 1

    has_quorum = 2 * len(others) > len(cluster.hosts)
    if has_quorum:
        wait(lambda: all(other.revision() for other in others), f"the majority beside {host.name} does not serve")
    advice = diagnose_absence(cluster, host)["remedy"] if others else ""
    commands = [shlex.split(command) for command in re.findall(r"`martletctl ([^`]*)`", line)]
    changes = [command for command in commands if command[0] == "member"]
    restores = [command for command in commands if command[:2] == ["snapshot", "restore"]]
    clearing = re.search(r"move (\S+) away", line)
    if re.search("Start the (member again|other members)", line):
        take("start it again", STOPPING)
        host.start()
    elif restores and not others:
        take("snapshot restore --replace", May.NEED_RESTORE)
        cluster.ledger.allow_loss(cluster.promised_revision)
        cluster.command([], *restores[0])
        host.start()
    elif clearing and not changes:
        take("move member away", May.NEED_REBUILD)
        host.excuse |= May.REPAIR
        shutil.rmtree(clearing[1], ignore_errors=True)
        host.start()
    elif clearing and has_quorum:
        take(" and ".join(" ".join(command[:2]) for command in changes), May.NEED_REBUILD)
        shutil.rmtree(clearing[1], ignore_errors=True)
        output = [cluster.command(others, *command) for command in changes][-1]
        (cluster.start_with_token if "--join and the token" in line else cluster.start_with_settings)(host, output)
    elif "start with an empty directory, --join and the token" in line and has_quorum:
        take("member replace", May.NEED_REBUILD)
        replace(cluster, host)
    elif ["invite", "--store-only"] in commands and has_quorum:
        take("invite --store-only", May.NEED_REBUILD)
        # These hosts have no systemd, which `invite` needs. It would print a token that replaces the member.
        replace(cluster, host)
    elif "--force-new-cluster" in advice and not has_quorum and (host.has_lost_disk or clearing):
        take("--force-new-cluster", May.NEED_REBUILD)
        # One of two members has every acknowledged write, so nothing may be lost.
        others[0].stop()
        cluster.force(others[0])
        cluster.add_again([host])
    elif "If its disk is lost, replace it" in advice and host.has_lost_disk:
        take("replace the member, by the manual", May.NEED_REBUILD)
        replace(cluster, host)
    else:
        raise Violation(f"{host.name} has stopped without a remedy that the operator can follow: {line}")


def replace(cluster: Cluster, host: Host) -> None:
    """Gives a stopped member a successor on the same host."""
    others = cluster.others(host)
    shutil.rmtree(host.folder, ignore_errors=True)
    if cluster.has_tokens:
        cluster.start_with_token(host, cluster.command(others, "member", "replace", host.name))
        return
    cluster.command(others, "member", "remove", cluster.member_id(host, at=others[0]))
    cluster.start_with_settings(host, cluster.command(others, "member", "add", host.name, "--peer-urls", host.peer_url))
