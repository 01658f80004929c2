"""Booted machines with SSH and without Martlet, and the real ansible-playbook with the manual's inventory."""
import json
import os
import re
import subprocess
import time
from pathlib import Path

import yaml
from host_case import HostCase
from hosts import address
from k3s_hosts import K3sHost
from support import PACKAGES, ROOT, blocks, run
from waiting import eventually

INVENTORY, COMMANDS = blocks("docs/getting-started/ansible.md", "Run the playbook")
INSTALL, PLAY = COMMANDS.splitlines()
TOKEN = yaml.safe_load(INVENTORY)["k3s_cluster"]["vars"]["token"]
PLAY_SECONDS = 900
# A restart changes the first part of this output, and a rewritten file the second.
FINGERPRINT = """
    systemctl show --value --property InvocationID martlet martlet-volatile k3s
    find /etc/martlet /etc/rancher /usr/bin/martlet* /var/cache/martlet* -type f -printf '%p %i %T@\\n' || true
"""


class AnsibleCase(HostCase):
    def setUp(self) -> None:
        super().setUp()
        self.hosts: list[K3sHost] = []
        self.url, self.messages = self.listen_for_messages()
        (self.folder / "ansible.cfg").write_text(f"""
[defaults]
home = {self.folder}/ansible
collections_path = {self.folder}/collections
collections_scan_sys_path = false
interpreter_python = /usr/bin/python3
private_key_file = {self.folder}/key
host_key_checking = false
internal_poll_interval = 0.02
[ssh_connection]
pipelining = true
timeout = 60
control_path_dir = {self.folder}/ssh
ssh_args = -F none -o ControlMaster=auto -o ControlPersist=600 -o UserKnownHostsFile=/dev/null
""")
        self.run_here(f"""
            ssh-keygen -q -t ed25519 -N '' -f key
            mkdir release
            ln -s {PACKAGES}/* release
            {ROOT}/packaging/package-collection release
            {ROOT}/scripts/ansible {INSTALL}
        """)

    def add_host(self, name: str) -> K3sHost:
        host = K3sHost(self, name, self.nas, system="debian-ssh", has_package=False)
        host.run(f"""
            useradd --create-home debian
            echo 'debian ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/debian
            mkdir /home/debian/.ssh
            echo '{(self.folder / "key.pub").read_text()}' >/home/debian/.ssh/authorized_keys
            systemctl start ssh systemd-user-sessions
        """)
        self.hosts.append(host)
        return host

    def write_inventory(self, servers: list[K3sHost], third: K3sHost | None = None, **variables: object) -> None:
        inventory = yaml.safe_load(INVENTORY)
        cluster = inventory["k3s_cluster"]
        cluster["children"]["server"]["hosts"] = {address(host.name): None for host in servers}
        if third:
            cluster["children"]["martlet_third_vote"] = {"hosts": {address(third.name): None}}

        cluster["vars"] |= {"martlet_notify": self.url, "martlet_recovery_dir": "recovery"} | variables
        (self.folder / "inventory.yml").write_text(yaml.safe_dump(inventory, sort_keys=False))

    def attempt(self, flags: str) -> tuple[int, str]:
        """Runs the playbook, and checks that its most detailed output has no secret."""
        start = time.monotonic()
        done = subprocess.run(
            f"exec {ROOT}/scripts/ansible {PLAY} -vvv --diff {flags}", shell=True, cwd=self.folder, text=True,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=PLAY_SECONDS)
        if os.environ.get("SHOW"):
            print(f"{done.stdout}\nThe playbook took {time.monotonic() - start:.0f} s.", flush=True)

        # The last two are the token and the start of a recovery file, as Ansible transfers them.
        encoded = [run(f"printf %s '{text}' | base64") for text in (TOKEN, "# Martlet")]
        for secret in ["martlet1.", "AGE-SECRET-KEY", TOKEN, self.url, *encoded]:
            self.assertEqual([line for line in done.stdout.splitlines() if secret in line], [])
        return done.returncode, done.stdout

    def play(self, flags: str = "") -> str:
        status, output = self.attempt(flags)
        self.assertEqual(status, 0, output[-6000:])
        return output

    def expect_failure(self, reason: str, flags: str = "") -> None:
        status, output = self.attempt(flags)
        self.assertNotEqual(status, 0, output[-6000:])
        self.assertTrue(reason in output.partition("fatal: ")[2] or reason in output.partition("failed: ")[2],
                        output[-6000:])

    def expect_stop(self, reason: str, flags: str = "") -> None:
        """The playbook must fail before any change."""
        before = self.fingerprints()
        self.expect_failure(reason, flags)
        self.assertEqual(self.fingerprints(), before)

    def expect_no_change(self, flags: str = "") -> None:
        before = self.fingerprints()
        self.assertEqual(self.changed_hosts(self.play(flags)), [])
        self.assertEqual(self.fingerprints(), before)

    @staticmethod
    def changed_hosts(output: str) -> list[str]:
        counts = re.findall(r"^(\S+) +: ok=\d+ +changed=(\d+)", output, re.M)
        assert counts, output
        return [host for host, count in counts if count != "0"]

    def fingerprints(self) -> list[str]:
        return [host.run(FINGERPRINT) for host in self.hosts]

    def recovery_files(self) -> list[Path]:
        return sorted((self.folder / "recovery").iterdir())

    @staticmethod
    def state(host: K3sHost) -> dict:
        return json.loads(host.run("martletctl setup --dry-run -w json"))["host"]

    @staticmethod
    def install_k3s(host: K3sHost) -> None:
        """Gives k3s the inventory's token as k3s-ansible does."""
        host.run(f"mkdir -p /etc/rancher/k3s; echo 'token: {TOKEN}' >/etc/rancher/k3s/config.yaml")
        host.install_k3s()
        eventually(host.run, "systemctl is-active k3s")

    def expect_all_writes(self, writer: K3sHost, reader: K3sHost) -> None:
        writer.await_write()
        written = set().union(*[host.acknowledged() for host in self.hosts])
        self.assertEqual(written - reader.objects(), set())
