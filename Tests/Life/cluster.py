"""A cluster of hosts with its writer and its backups, and the manual's recipes for it."""
import json
import pathlib
import re
import shutil
import ssl
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from typing import Any

from .excuses import ABSENCE_FINDINGS, FINDING_EXCUSES, May
from .host import PATIENCE_SECONDS, Disk, Host, Programs, Violation, wait
from .ledger import Ledger
from .network import Network

# Members are founded together with etcd's flags, grown from one with them as kubeadm does, or joined by tokens.
# The kind `third` has tokens too, and a member that joins two servers is store-only.
KINDS = ["flags", "grown", "tokens"]
BACKUP_SETTINGS = {"backup-changes-interval": "1s", "backup-interval": "20s", "backup-keep": "3"}
# Answers after which an operator repeats a command.
PASSING_ERRORS = re.compile("unhealthy cluster|not enough started|timed out|deadline exceeded|leader changed|no leader")


def empty(folder: pathlib.Path) -> None:
    for path in folder.iterdir():
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)


class Cluster:
    def __init__(self, kind: str, work: pathlib.Path, programs: Programs) -> None:
        self.kind = kind
        self.has_tokens = kind in ("tokens", "third")
        self.work = work
        self.programs = programs
        self.hosts: list[Host] = []
        self.place = Disk(work / "backups")
        self.ledger = Ledger(lambda: list(self.hosts))
        # The backups have promised this revision.
        self.promised_revision = 0
        self._machines: list[Host] = []
        self._network = Network()
        self._foundings = 0
        self._tls: ssl.SSLContext | None = None
        self._ends = threading.Event()
        self._threads = [
            self._repeat(self.ledger.write_next, 0.1),
            self._repeat(self.ledger.read_next, 0.2),
            self._repeat(self._supervise, 0.2),
        ]

    @property
    def is_closed(self) -> bool:
        return self._ends.is_set()

    def close(self, keeps_files: bool) -> None:
        self._ends.set()
        for thread in self._threads:
            thread.join()
        for host in self._machines:
            host.kill()
            host.port.close()
        self._network.close()
        for disk in [self.place, *(host.disk for host in self._machines)]:
            if keeps_files:
                subprocess.run(["cp", "-a", "--sparse=always", disk.device, disk.path.with_suffix(".files")])
            disk.discard()

    def note(self, text: str) -> None:
        with open(self.work / "steps.log", "a") as log:
            print(time.strftime("%H:%M:%S", time.gmtime()), text, file=log)

    def new_address(self) -> str:
        return self._network.new_address()

    def new_host(self) -> Host:
        host = Host(f"m{len(self._machines)}", self.new_address(), self.work, self.programs, self.has_tokens)
        host.settings |= BACKUP_SETTINGS | {"backup-to": str(self.place.path)}
        host.tls = self._tls
        self._machines.append(host)
        return host

    def others(self, host: Host) -> list[Host]:
        return [other for other in self.hosts if other is not host]

    def raise_pending(self) -> None:
        """Raises what the client or the service manager has seen."""
        for text in self.pending:
            raise Violation(text)

    @property
    def pending(self) -> list[str]:
        return [text for text in [self.ledger.violation, *(host.violation for host in self._machines)] if text]

    @property
    def exit_count(self) -> int:
        return sum(host.exit_count for host in self._machines)

    def excuses(self, excuse: May) -> bool:
        """Whether any machine has this excuse."""
        return any(host.excuse & excuse for host in self._machines)

    def end_step(self) -> None:
        self.raise_pending()
        for host in self._machines:
            host.end_step()

    # Commands

    def run(self, at: list[Host], *arguments: str) -> subprocess.CompletedProcess[str]:
        command = [str(self.programs.client), *arguments]
        if at:
            command.append("--endpoints=" + ",".join(host.client_url for host in at))
        if at and self.has_tokens:
            files = {"cacert": "ca.crt", "cert": "client.crt", "key": "client.key"}
            command += [f"--{flag}={self.work / 'admin' / name}" for flag, name in files.items()]
        try:
            result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, cwd=self.work)
        except subprocess.TimeoutExpired:
            raise Violation(f"`martletctl {' '.join(arguments)}` does not end") from None
        self.note(f"$ martletctl {' '.join(arguments)}\n{result.stdout}{result.stderr}".rstrip())
        return result

    def command(self, at: list[Host], *arguments: str) -> str:
        """Runs a command that must succeed, and returns its output."""
        end = time.monotonic() + PATIENCE_SECONDS
        while (result := self.run(at, *arguments)).returncode:
            if not PASSING_ERRORS.search(result.stderr) or time.monotonic() > end:
                raise Violation(f"`martletctl {' '.join(arguments)}` fails: {result.stderr.strip()}")
            time.sleep(1)
        return result.stdout

    def doctor(self, at: list[Host]) -> list[dict[str, str]]:
        """The warnings and the critical findings. A critical one needs an excuse."""
        result = self.run(at, "doctor", "-w", "json")
        if "--listen-metrics-urls" in result.stdout and '"unreachable"' in result.stdout:
            # A member that has started without a quorum answers only there, as the doctor says.
            result = self.run([], "doctor", "-w", "json", "--endpoints=" + ",".join(host.metrics_url for host in at))
        if not result.stdout:
            raise Violation(f"the doctor gives no report: {result.stderr}")
        findings = json.loads(result.stdout).get("findings", [])
        for finding in findings:
            if finding["severity"] == "critical" and finding["rule"] not in ABSENCE_FINDINGS:
                if not self.excuses(FINDING_EXCUSES.get(finding["rule"], May.NOTHING)):
                    raise Violation(f"the doctor raises the false alarm {finding['rule']}: {finding['problem']}")
        return [finding for finding in findings if finding["severity"] != "note"]

    # What the members say

    def members(self, at: Host) -> list[dict[str, Any]]:
        return list((at.call("cluster/member/list", {}) or {}).get("members", []))

    def member_id(self, host: Host, at: Host) -> str:
        found = wait(lambda: [m for m in self.members(at) if m.get("name") == host.name], f"{host.name} is not listed")
        return f"{int(found[0]['ID']):x}"

    def weakness(self) -> str | None:
        """What keeps the cluster from its full strength."""
        for host in self.hosts:
            if not host.is_running or not host.revision():
                return f"{host.name} does not serve"
            if host.is_recovering:
                return f"{host.name} recovers"
            if len(self.hosts) > 1 and not (host.folder / "wal/repair.note").exists():
                return f"{host.name} has not noted its peers"
        expected = sorted((host.name, [host.peer_url], [host.client_url], False) for host in self.hosts)
        for host in self.hosts:
            listed = sorted(
                (member.get("name", ""), member["peerURLs"], member.get("clientURLs", []), "isLearner" in member)
                for member in self.members(host))
            if listed != expected:
                return f"{host.name} lists the members {listed}"
        alarms = self.hosts[0].call("maintenance/alarm", {})
        return None if alarms and not alarms.get("alarms") else f"the alarms are {alarms}"

    def await_strength(self) -> None:
        """Waits for a cluster that needs no operator."""

        def is_whole() -> bool:
            self.raise_pending()
            for host in self.hosts:
                if host.has_failed:
                    raise Violation(f"{host.name} has stopped: {host.last_line()}")
            return not self.weakness()

        wait(is_whole, lambda: f"the cluster does not return by itself: {self.weakness()}")

    def note_promise(self) -> None:
        """Takes the members at their word: the backups have everything that is older than the lag."""
        moment = time.monotonic()
        pages = [host.fetch("/metrics") or b"" for host in self.hosts]
        lags = [float(lag) for page in pages for lag in re.findall(rb"\nmartlet_backup_lag_seconds (\S+)", page)]
        if len(lags) == len(self.hosts):
            # The lag does not count a change that is still on its way to the thread of the backups.
            self.promised_revision = max(self.promised_revision, self.ledger.revision_at(moment - max(lags) - 2))

    # The manual's recipes

    def found(self, size: int) -> None:
        self.install([self.new_host() for _ in range(size)])

    def install(self, hosts: list[Host]) -> None:
        """Founds a cluster on stopped hosts. With tokens, --cluster-init stays in the settings of the first."""
        founders = hosts if self.kind == "flags" else hosts[:1]
        self.hosts = founders
        self.begin_founding()
        for host in founders:
            self.prepare_founder(host)
        for host in founders:
            host.start()
        if self.has_tokens:
            first = hosts[0]
            wait(lambda: self.pending or self._copy_admin_files(first) and first.revision(), "no founder serves")
        self.await_strength()
        self.add_again(hosts[len(founders):])

    def begin_founding(self) -> None:
        self._foundings += 1

    def prepare_founder(self, host: Host) -> None:
        self._reset(host)
        if self.has_tokens:
            host.settings["cluster-init"] = "true"
        else:
            host.settings["initial-cluster"] = self.initial_cluster
            host.settings["initial-cluster-token"] = f"founding-{self._foundings}"

    def give_up(self) -> None:
        """Switches all hosts off, for a new installation."""
        for host in self.hosts:
            host.kill()
        self.forget_data()

    def forget_data(self) -> None:
        self.ledger.forget()
        self.promised_revision = 0
        empty(self.place.path)

    @property
    def initial_cluster(self) -> str:
        return ",".join(f"{host.name}={host.peer_url}" for host in self.hosts)

    def update_settings(self) -> None:
        """Writes today's members into the settings. The first member of a grown cluster goes on naming only itself."""
        for host in [] if self.has_tokens else self.hosts:
            is_alone = self.kind == "grown" and "initial-cluster-state" not in host.settings
            host.settings["initial-cluster"] = f"{host.name}={host.peer_url}" if is_alone else self.initial_cluster

    def add(self, host: Host) -> None:
        """Makes a member of a host with an empty disk."""
        if self.has_tokens:
            host.is_store_only = self.kind == "third" and [each.is_store_only for each in self.hosts] == [False] * 2
            role = ["--store-only"] * host.is_store_only
            self.start_with_token(host, self.command(self.hosts[:1], "token", "create", *role))
        else:
            output = self.command(self.hosts[:1], "member", "add", host.name, "--peer-urls", host.peer_url)
            self.start_with_settings(host, output)
        self.hosts = [*self.hosts, host]
        self.update_settings()
        self.await_strength()

    def add_again(self, hosts: list[Host]) -> None:
        """Empties stopped hosts, and adds them as new members."""
        for host in hosts:
            self._reset(host)
            self.add(host)

    def remove(self, host: Host) -> None:
        others = self.others(host)
        self.command(others, "member", "remove", self.member_id(host, at=others[0]))
        self.hosts = others
        self.update_settings()

    def start_with_token(self, host: Host, output: str) -> None:
        host.settings.pop("cluster-init", None)
        host.settings["join"] = output.split()[-1]
        host.start()

    def start_with_settings(self, host: Host, output: str) -> None:
        for name, value in re.findall(r'^ETCD_(INITIAL_CLUSTER\w*)="(.*)"$', output, re.MULTILINE):
            host.settings[name.lower().replace("_", "-")] = value
        host.start()

    def continue_alone(self, survivor: Host) -> None:
        """Starts a member whose files or flags make it the only one."""
        self.hosts = [survivor]
        survivor.start()
        self.await_strength()

    def force(self, survivor: Host) -> None:
        """Forces a new cluster on a stopped member, and leaves the flag in its settings."""
        # One start without the flag arms it, which it needs after an earlier force or a restore.
        survivor.settings.pop("force-new-cluster", None)
        survivor.start_and_open()
        survivor.stop()
        survivor.settings["force-new-cluster"] = "true"
        self.continue_alone(survivor)

    def restore_command(self, host: Host) -> list[str]:
        return ["snapshot", "restore", str(self.place.path), "--replace", "--data-dir", str(host.disk.path)]

    def restore(self, first: Host) -> None:
        """Restores the whole cluster from the place of its backups. A --join stays in the settings."""
        for host in self.hosts:
            host.stop()
        self.ledger.allow_loss(self.promised_revision)
        if self.has_tokens:
            others = self.others(first)
            self.command([], *self.restore_command(first))
            first.is_store_only = False
            self.continue_alone(first)
            self.add_again(others)
            return
        try:
            self._restore_each()
        except Violation as refusal:
            # The place has no backup since the last restore, so the members must be told how far to go.
            if not (remedy := re.search(r"Restore every member with (--bump-revision \d+)", str(refusal))):
                raise
            self._restore_each(*remedy[1].split())
        for host in self.hosts:
            host.start()

    def _restore_each(self, *more: str) -> None:
        for host in self.hosts:
            flags = ["--name", host.name, "--initial-cluster", self.initial_cluster] if len(self.hosts) > 1 else []
            self.command([], *self.restore_command(host), *flags, *more)

    def try_restore(self) -> tuple[int, str]:
        """The revision that a restore from the place gives now, or 0, and what the command says."""
        with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
            result = self.run([], "snapshot", "restore", str(self.place.path), "--data-dir", f"{folder}/data")
        text = (result.stdout + result.stderr).strip()
        match = re.search(r"Restored revision (\d+)", text)
        return int(match[1]) if match and not result.returncode else 0, text

    def _reset(self, host: Host) -> None:
        empty(host.disk.path)
        host.is_store_only = False
        for name in ("join", "cluster-init", "force-new-cluster", "initial-cluster-state"):
            host.settings.pop(name, None)

    def _copy_admin_files(self, founder: Host) -> bool:
        try:
            folder = shutil.copytree(founder.disk.path / "pki", self.work / "admin", dirs_exist_ok=True)
            context = ssl.create_default_context(cafile=folder / "ca.crt")
            context.load_cert_chain(folder / "client.crt", folder / "client.key")
        except OSError:
            return False
        self._tls = context
        for host in self._machines:
            host.tls = context
        return True

    def _supervise(self) -> None:
        for host in list(self._machines):
            host.supervise()

    def _repeat(self, action: Callable[[], None], seconds: float) -> threading.Thread:
        def loop() -> None:
            while not self._ends.wait(seconds):
                action()

        thread = threading.Thread(target=loop, daemon=True)
        thread.start()
        return thread
