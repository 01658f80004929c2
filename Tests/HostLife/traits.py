"""Hosts as people have them. A seed draws at most one trait of each group, and all hosts of its life have those."""
import random

from k3s_hosts import AUDIT_POLICY, OWN_KEY
from shares import SHARES

from .machine import VPN_INTERFACE, Machine

MOUNTS = {"mounted-server": "server", "mounted-db": "server/db", "mounted-etcd": "server/db/etcd"}
GROUPS: list[list[str]] = [
    # Where k3s' settings are. Without one of these, they are flags in the unit.
    ["config-file", "drop-in", "config-flag", "config-elsewhere", "config-variable"],
    ["token-setting", "token-variable", "token-file"],
    ["linked-rancher", "data-dir", "linked-store"],
    ["spelled-false"],
    # k3s uses the machine's second address, which is that of its VPN interface.
    ["node-ip", "flannel-iface"],
    ["own-networks"],
    ["disabled-component"],
    ["audit-policy"],
    ["secrets-encryption", "own-key"],
    # A quota denies new ConfigMaps in the namespace default.
    ["policy"],
    # Further hosts get k3s without the settings that all servers must share.
    ["plain-installs"],
    # Without one of these, the backups go to a plain folder that all hosts share.
    ["backups-on-card", *(kind for kind, options in SHARES.items() if options)],
    # Every host has `cluster-init`.
    ["embedded-etcd"],
    # A disk is mounted inside k3s' directory, unless another trait uses the SSD.
    list(MOUNTS),
    # The API server needs a file of the user's in k3s' directory `tls`.
    ["file-in-tls"],
    # It counts only together with embedded etcd.
    ["etcd-metrics"],
]
TRAITS = [trait for group in GROUPS for trait in group]
TOKEN = "the-users-own-token"
SERVICE_RANGE = "10.96.0.0/16"
DEFAULT_CONFIG = "/etc/rancher/k3s/config.yaml"
OTHER_CONFIG = "/etc/k3s/server.yaml"
POLICY_FILE = "/etc/rancher/k3s/audit.yaml"
KEY_FILE = "/etc/rancher/k3s/encryption.yaml"


def draw(chance: random.Random) -> set[str]:
    return {chance.choice(group) for group in GROUPS if chance.random() < len(group) / (len(group) + 2)}


def share_options(traits: set[str]) -> str:
    return next((str(options) for kind, options in SHARES.items() if kind in traits), "")


def k3s_folder(traits: set[str]) -> str:
    return "/mnt/ssd/k3s" if "data-dir" in traits else "/var/lib/rancher/k3s"


def mount_point(traits: set[str]) -> str | None:
    if traits & set(GROUPS[2]):
        return None
    return next((f"{k3s_folder(traits)}/{path}" for trait, path in MOUNTS.items() if trait in traits), None)


def issuer_file(traits: set[str]) -> str:
    return f"{k3s_folder(traits)}/server/tls/issuer.cer"


def uses_vpn(traits: set[str]) -> bool:
    return bool(traits & {"node-ip", "flannel-iface"})


def node_address(machine: Machine, traits: set[str]) -> str:
    return machine.second_address if uses_vpn(traits) else machine.address


def has_own_token(traits: set[str]) -> bool:
    return any(trait.startswith("token-") for trait in traits)


def prepare_disks(machine: Machine, traits: set[str]) -> None:
    if "linked-rancher" in traits:
        machine.run("mkdir /mnt/ssd/rancher; ln -s /mnt/ssd/rancher /var/lib/rancher")
    if "linked-store" in traits:
        machine.run("install -d -m 0700 -o martlet -g martlet /mnt/ssd/store; ln -s /mnt/ssd/store /var/lib/martlet")
    if point := mount_point(traits):
        machine.run(f"""
            mkdir -p /mnt/ssd/disk {point}
            echo '/mnt/ssd/disk {point} none bind' >>/etc/fstab; mount {point}
        """)


def shared_settings(machine: Machine, traits: set[str]) -> list[tuple[str, str]]:
    settings: list[tuple[str, str]] = []
    if "own-networks" in traits:
        settings += [("service-cidr", SERVICE_RANGE), ("cluster-cidr", "10.244.0.0/16")]
    if "disabled-component" in traits:
        settings.append(("disable", "traefik"))
    if "secrets-encryption" in traits:
        settings.append(("secrets-encryption", "true"))
    if "audit-policy" in traits:
        machine.write(POLICY_FILE, AUDIT_POLICY)
        settings.append(("kube-apiserver-arg", f"audit-policy-file={POLICY_FILE}"))
    if "file-in-tls" in traits:
        # The path may lead through the machine's own mounts and symlinks.
        machine.run(f"echo issuer | install -D -m 0644 /dev/stdin {issuer_file(traits)}")
        settings.append(("kube-apiserver-arg", f"oidc-ca-file={issuer_file(traits)}"))
    if "own-key" in traits:
        machine.write(KEY_FILE, OWN_KEY, 0o600)
        settings.append(("kube-apiserver-arg", f"encryption-provider-config={KEY_FILE}"))
    return settings


def has_networks_as_flags(traits: set[str]) -> bool:
    return "own-networks" in traits and not traits & set(GROUPS[0])


def install_k3s(machine: Machine, traits: set[str], is_plain: bool = False, founder: Machine | None = None) -> None:
    """Writes the user's settings, and runs the installer. It does not wait for k3s, which joins the founder's etcd."""
    settings = [] if is_plain else shared_settings(machine, traits)
    variables = [f"K3S_TOKEN={TOKEN}"] if "token-variable" in traits else []
    if "token-setting" in traits:
        settings.append(("token", TOKEN))
    if "token-file" in traits:
        machine.write("/etc/cluster-token", TOKEN + "\n", 0o600)
        settings.append(("token-file", "/etc/cluster-token"))
    if "data-dir" in traits:
        settings.append(("data-dir", k3s_folder(traits)))
    if "node-ip" in traits:
        settings.append(("node-ip", machine.second_address))
    if "flannel-iface" in traits:
        settings.append(("flannel-iface", VPN_INTERFACE))
    if founder and not has_own_token(traits):
        settings.append(("token", founder.run(f"cat {k3s_folder(traits)}/server/token")))
    places = {"config-file": (DEFAULT_CONFIG, ""), "drop-in": (DEFAULT_CONFIG + ".d/50-own.yaml", ""),
              "config-flag": (DEFAULT_CONFIG, f"--config {DEFAULT_CONFIG}"),
              "config-elsewhere": (OTHER_CONFIG, f"-c {OTHER_CONFIG}"), "config-variable": (OTHER_CONFIG, "")}
    file, flags = next((place for trait, place in places.items() if trait in traits), ("", ""))
    if "embedded-etcd" in traits:
        server = founder and f"https://{node_address(founder, traits)}:6443"
        settings.append(("server", server) if server else ("cluster-init", "true"))
        if "etcd-metrics" in traits:
            settings.append(("etcd-expose-metrics", "true"))
    elif "spelled-false" in traits:
        settings.append(("cluster-init", "no" if file else "0"))
    if "config-variable" in traits:
        variables.append(f"K3S_CONFIG_FILE={OTHER_CONFIG}")
    if file:
        lines = [f"{name}: {value}\n" for name, value in settings if not name.endswith("-arg")]
        arguments = [f"  - {value}\n" for name, value in settings if name.endswith("-arg")]
        lines += ["kube-apiserver-arg:\n", *arguments] if arguments else []
        machine.write(file, "".join(["write-kubeconfig-mode: '0600'\n", *lines]))
    else:
        flags = " ".join(f"--{name}={value}" for name, value in settings)
    machine.note(f"{machine.name} installs k3s: {' '.join(variables)} {flags}")
    machine.host.run_installer(flags, "\n".join(variables), is_bare=True)
