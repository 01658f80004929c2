"""What must hold after each step."""
import time

from . import traits
from .machine import UNFINISHED, Finding, Machine, Violation, wait
from .world import BACKUPS, NAMESPACE, World

# The time in which a finding of the last step may pass, such as that of a member that has just started.
SETTLING_SECONDS = 40
METRICS_UNIT = "usr/local/lib/systemd/system/martlet-metrics.socket"
MEMBERS = "martletctl member list"


def check(world: World) -> None:
    for machine in world.servers:
        if machine.has_k3s:
            check_cluster(world, machine)
            check_settings(world, machine)
    world.unwritten.clear()
    if world.has_store:
        check_members(world)
        for machine in world.servers:
            check_files(world, machine)
            check_flags(world, machine)
            check_doctor(world, machine)
            if machine.has(METRICS_UNIT):
                check_metrics(world, machine)


def await_k3s(machine: Machine) -> str:
    return wait(machine.cluster_uid, lambda: f"k3s does not serve on {machine.name}: {machine.k3s_log()}")


def objects(machine: Machine) -> set[str]:
    listed = wait(lambda: machine.kubectl(f"get configmaps --output=name {NAMESPACE}"),
                  lambda: f"k3s lists no objects on {machine.name}: {machine.k3s_log()}")
    return {line.removeprefix("configmap/") for line in listed.split()}


def check_cluster(world: World, machine: Machine) -> None:
    """k3s serves the expected cluster from the expected datastore, with every acknowledged write."""
    uid = await_k3s(machine)
    if world.uid is None and "policy" in world.traits:
        machine.kubectl("create quota no-configmaps --hard=count/configmaps=0 --namespace=default")
    world.uid = world.uid or uid
    if uid != world.uid:
        raise Violation(f"k3s on {machine.name} serves the cluster {uid}, and not {world.uid}")
    name = wait(lambda: world.write(machine), lambda: f"k3s takes no write on {machine.name}: {machine.k3s_log()}")
    acknowledged = set(world.acknowledged)
    if lost := acknowledged - objects(machine):
        raise Violation(f"{machine.name} lacks {len(lost)} of {len(acknowledged)} acknowledged writes: {min(lost)}")
    read = f"martletctl get --keys-only /registry/configmaps/kube-public/{name}"
    if world.has_store and name not in (machine.ask(read) or machine.run(read)):
        raise Violation(f"k3s on {machine.name} does not write to the store")
    if machine.kubectl("get secrets --all-namespaces --output=name") is None:
        raise Violation(f"k3s on {machine.name} cannot read the Secrets")


def check_settings(world: World, machine: Machine) -> None:
    """k3s runs with the user's token, and with the settings that all servers must share."""
    token = machine.ask(f"cat {traits.k3s_folder(world.traits)}/server/token") or ""
    if traits.has_own_token(world.traits) and not token.endswith(":" + traits.TOKEN):
        raise Violation(f"k3s on {machine.name} has another token than the user's")
    manifest = f"test -e {traits.k3s_folder(world.traits)}/server/manifests/traefik.yaml"
    if "disabled-component" in world.traits and machine.ask(manifest) is not None:
        raise Violation(f"k3s on {machine.name} deploys a component that the cluster has disabled")
    if "file-in-tls" in world.traits and machine.ask(f"cat {traits.issuer_file(world.traits)}") != "issuer":
        raise Violation(f"{machine.name} lacks the user's file in k3s' directory tls")
    if (point := traits.mount_point(world.traits)) and machine.ask(f"mountpoint {point}") is None:
        raise Violation(f"the user's disk is no longer mounted at {point} on {machine.name}")
    needed = {"own-networks": traits.SERVICE_RANGE, "audit-policy": "audit-policy-file="}
    if world.traits & needed.keys():
        flags = machine.ask("journalctl -u k3s -o cat | grep 'Running kube-apiserver' | tail -1") or ""
        for trait in sorted(world.traits & needed.keys()):
            if needed[trait] not in flags:
                raise Violation(f"k3s on {machine.name} runs without the cluster's setting {trait}: {flags}")


def check_members(world: World) -> None:
    first = world.servers[0]
    listed = wait(lambda: first.ask(MEMBERS), lambda: f"the store of {first.name} does not serve")
    members = [line.split(", ") for line in listed.splitlines()]
    if sorted(member[2] for member in members if member[-1] == "false") != sorted(each.name for each in world.servers):
        raise Violation(f"the voters are not {[each.name for each in world.servers]}: {listed}")
    for machine in world.servers if traits.uses_vpn(world.traits) and len(members) > 1 else []:
        if f"https://{machine.second_address}:2380" not in listed:
            raise Violation(f"the member on {machine.name} does not use k3s' address: {listed}")


def check_files(world: World, machine: Machine) -> None:
    if machine.has(UNFINISHED):
        raise Violation(f"the command on {machine.name} has succeeded, and is marked as unfinished")
    if not machine.is_enabled("martlet") or machine.has_k3s and not machine.is_enabled("k3s"):
        raise Violation(f"{machine.name} does not start its member and k3s at boot")
    # `k3s kubectl` opens these files for every user.
    closed = machine.ask("""
        token=$(sed -n 's/^# k3s-token: //p' /etc/martlet/backup-identity.txt | head -1)
        for file in /etc/rancher/k3s/config.yaml.d/martlet* /etc/k3s/*.d/martlet*; do
            [ ! -e $file ] || { find $file ! -perm -o+r; grep -lF "${token:-no token}" $file || true; }
        done
    """)
    if closed:
        raise Violation(f"on {machine.name}, a file that kubectl opens is closed or has the token: {closed}")


def check_flags(world: World, machine: Machine) -> None:
    """The host has the flags that the user gave once, to the first `setup`."""
    wanted = [f"NOTIFY={world.receiver.url}/notify", f"HEARTBEAT={world.receiver.url}/heartbeat"]
    wanted += [] if "backups-on-card" in world.traits else [f"BACKUP_TO={BACKUPS}"]
    lines = (machine.root / "etc/martlet/host.conf").read_text().splitlines()
    if lost := [line for line in wanted if line not in lines]:
        raise Violation(f"{machine.name} has lost the user's flags: {lost}")


def check_metrics(world: World, machine: Machine) -> None:
    """Port 2381 serves metrics after the move from an etcd that has exposed them."""
    if not {"embedded-etcd", "etcd-metrics"} <= world.traits or not machine.has_k3s:
        return
    for address in ["127.0.0.1", traits.node_address(machine, world.traits)]:
        scrape = f"exec 3<>/dev/tcp/{address}/2381; printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' >&3; timeout 20 cat <&3"
        if "etcd_server_has_leader" not in (machine.ask(scrape) or ""):
            raise Violation(f"{machine.name} serves no metrics at {address}:2381")


def is_justified(world: World, finding: Finding) -> bool:
    """Whether a finding tells of a risk that the user has chosen."""
    if finding.rule == "quorum-at-risk":
        return len(world.servers) == 2 and "two voting members" in finding.problem
    return len(world.servers) > 1 and "backups-on-card" in world.traits and finding.rule.startswith("backup")


def check_doctor(world: World, machine: Machine) -> None:
    """The host is sound, so each finding is a message without need. The life goes on after it."""
    deadline = time.monotonic() + SETTLING_SECONDS
    while findings := [each for each in machine.doctor() if not is_justified(world, each)]:
        texts = [f"doctor on {machine.name}: {finding.rule}: {finding.problem}" for finding in findings]
        if time.monotonic() > deadline or set(texts) <= set(world.needless):
            for text in texts:
                world.count_needless("message", text)
            return
        time.sleep(3)
