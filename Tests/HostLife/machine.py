"""A booted host that can be reinstalled, cloned and moved, and whose commands can be interrupted."""
import contextlib
import dataclasses
import enum
import json
import os
import pathlib
import signal
import subprocess
import time
from collections.abc import Callable
from typing import TypeVar

from hosts import address
from k3s_hosts import REAL_K3S, K3sHost
from support import Case, run

PATIENCE_SECONDS = 300 if REAL_K3S else 90
# A command's own time-outs are shorter.
COMMAND_SECONDS = 420
UNFINISHED = "etc/martlet/unfinished"
VPN_INTERFACE = "wg0"
# All that a life changes on a card.
CHANGING = "etc root srv usr/local var"
# A command has taken a step when one of these folders has changed.
WATCHED = ["etc/martlet", "etc/rancher/k3s/config.yaml.d", "etc/systemd/system/multi-user.target.wants", "var/lib",
           "var/lib/martlet/member", "var/lib/martlet/member/pki", "run/systemd/units"]
# A busy test machine is no finding.
SLOWNESS = "slow-disk,frequent-elections"

T = TypeVar("T")


class Violation(Exception):
    """The product has broken a promise."""


def wait(condition: Callable[[], T | None], failure: Callable[[], str], seconds: float = PATIENCE_SECONDS) -> T:
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise Violation(failure())
        time.sleep(1)
    return result


class Blow(enum.Enum):
    CTRL_C = "ctrl-c"
    KILL = "kill"
    LOST_TERMINAL = "lost-terminal"
    POWER_CUT = "power-cut"


@dataclasses.dataclass(frozen=True)
class Interruption:
    blow: Blow
    # It comes after this many changes of the host, counted from the command's mark that it has begun.
    changes: int


@dataclasses.dataclass(frozen=True)
class Outcome:
    status: int
    output: str
    was_interrupted: bool = False


@dataclasses.dataclass(frozen=True)
class Finding:
    rule: str
    problem: str
    command: str
    severity: str


class Machine:
    """It has a card, an SSD at /mnt/ssd and the share at /mnt/nas. It serves one life after the other."""

    def __init__(self, case: Case, name: str, nas: pathlib.Path) -> None:
        self.name = name
        self.ssd = case.folder / f"{name}-ssd"
        self.new_card = case.folder / f"{name}-new"
        run(f"mkdir {self.ssd} {self.new_card}; mount -t tmpfs -o mode=0755 ssd {self.ssd}")
        case.addCleanup(run, f"umount --lazy {self.ssd}")
        self.host = K3sHost(case, name, nas, options=f"--bind {self.ssd}:/mnt/ssd")
        self.root: pathlib.Path = self.host.root
        self.host.run("rm martlet_*.deb; echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet")
        self.host.power_off()
        run(f"rm -rf {self.root}/var/log/journal/*; cd {self.root}; cp -a --parents {CHANGING} {self.new_card}")
        # It only has the second address. Its packets travel over eth0.
        run(f"""
            ip -n {name} link add {VPN_INTERFACE} up type veth peer name tunnel
            ip -n {name} link set tunnel up
            ip -n {name} address add {self.second_address}/32 dev {VPN_INTERFACE}
        """)
        self.address: str = address(name)
        self.case = case
        self.note: Callable[[str], None] = print

    @property
    def is_on(self) -> bool:
        return self.host.container.poll() is None

    @property
    def has_k3s(self) -> bool:
        return self.has("etc/systemd/system/k3s.service")

    @property
    def second_address(self) -> str:
        return str(address(self.name)).replace("10.0.0.", "10.0.1.")

    def has(self, path: str) -> bool:
        return (self.root / path).exists()

    def power_on(self) -> None:
        self.note(f"{self.name} boots")
        self.host.boot(self.case, "Basic System")

    def power_off(self) -> None:
        self.host.power_off()

    def reboot(self) -> None:
        self.power_off()
        self.power_on()

    def take_disks(self, card: pathlib.Path, ssd: pathlib.Path | None = None) -> None:
        """Switches the machine off, and gives it copies of these disks. It keeps its name."""
        self.power_off()
        run(f"""
            (cd {self.root}; rm -rf {CHANGING} usr/bin/k3s)
            (cd {card}; cp -a --parents {CHANGING} {self.root})
            echo {self.name} >{self.root}/etc/hostname
            find {self.ssd} -mindepth 1 -delete
            {f"cp -a {ssd}/. {self.ssd}" if ssd else ""}
        """)

    def copy_disks(self, folder: pathlib.Path) -> tuple[pathlib.Path, pathlib.Path]:
        """Switches the machine off, and returns images of its card and its SSD."""
        self.power_off()
        run(f"mkdir {folder}/card; cp -a {self.ssd} {folder}/ssd")
        run(f"cd {self.root}; cp -a --parents {CHANGING} {folder}/card")
        return folder / "card", folder / "ssd"

    def set_address(self, new: str) -> None:
        self.address = new
        # The namespace of a dead machine would still answer for its last address.
        run(f"""
            ip -all netns exec ip address flush to {new}/32
            ip -n {self.name} address flush dev eth0
            ip -n {self.name} address add {new}/24 dev eth0
            ip -n {self.name} route replace 10.0.1.0/24 dev eth0 src {self.second_address}
            ip -n {self.name} route replace default via 10.0.0.5
            ip -all netns exec ip neighbour flush all
        """)

    def write(self, path: str, text: str, mode: int = 0o644) -> None:
        self.note(f"{self.name}: {path} gets:\n{text}")
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(mode)

    def attempt(self, script: str, answers: str = "", interruption: Interruption | None = None,
                is_noted: bool = True) -> Outcome:
        """Runs a script as root. Its standard input has the answers."""
        if not self.is_on:
            return Outcome(1, "the machine is off")
        enter = ["nsenter", "--all", "--target", str(self.host.init), "setsid", "env", "--default-signal", "-i",
                 "--chdir=/root", "PATH=/usr/sbin:/usr/bin", "HOME=/root"]
        with subprocess.Popen([*enter, "bash", "-ec", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, bufsize=0) as process:
            assert process.stdin and process.stdout
            with contextlib.suppress(BrokenPipeError):
                process.stdin.write(answers.encode())
            was_interrupted = interruption is not None and self.interrupt(process, interruption)
            if was_interrupted and interruption and interruption.blow is Blow.LOST_TERMINAL:
                process.stdout.close()
                process.stdout = None
            try:
                output = process.communicate(timeout=COMMAND_SECONDS)[0] or b""
            except subprocess.TimeoutExpired as error:
                self.send(process, signal.SIGKILL)
                raise Violation(f"`{script}` does not end on {self.name}: {error.output!r}") from None
        outcome = Outcome(process.returncode, output.decode(errors="replace").strip(), was_interrupted)
        if is_noted:
            remarks = f" <<< {answers!r}" * bool(answers) + f" ({interruption})" * was_interrupted
            self.note(f"{self.name}# {script}{remarks}\n{outcome.output}\n[{outcome.status}]")
        return outcome

    def run(self, script: str) -> str:
        outcome = self.attempt(script)
        if outcome.status:
            raise Violation(f"`{script}` fails on {self.name}: {outcome.output}")
        return outcome.output

    def ask(self, script: str) -> str | None:
        """The output of a script that changes nothing, or None if it fails."""
        outcome = self.attempt(script, is_noted=False)
        return None if outcome.status else outcome.output

    def interrupt(self, process: subprocess.Popen[bytes], interruption: Interruption) -> bool:
        """False if the command has ended before its moment."""
        seen: list[list[int]] = []
        deadline = time.monotonic() + COMMAND_SECONDS
        while len(seen) <= interruption.changes:
            time.sleep(0.02)
            if process.poll() is not None or time.monotonic() > deadline:
                return False
            if seen or self.has(UNFINISHED):
                times = [self.change_time(folder) for folder in WATCHED]
                seen += [times] if times not in seen else []
        if interruption.blow is Blow.POWER_CUT:
            self.power_off()
        else:
            signals = {Blow.CTRL_C: signal.SIGINT, Blow.KILL: signal.SIGKILL, Blow.LOST_TERMINAL: signal.SIGHUP}
            self.send(process, signals[interruption.blow])
        return True

    def change_time(self, folder: str) -> int:
        try:
            return os.stat(f"/proc/{self.host.init}/root/{folder}").st_mtime_ns
        except OSError:
            return 0

    @staticmethod
    def send(process: subprocess.Popen[bytes], number: int) -> None:
        """Signals the command and its programs, as a terminal does. nsenter must live on to collect it."""
        with contextlib.suppress(OSError):
            for child in run(f"pgrep --parent {process.pid} || true").split():
                os.killpg(int(child), number)

    def kubectl(self, arguments: str) -> str | None:
        return self.ask(f"k3s kubectl {arguments} --request-timeout=10s 2>/dev/null")

    def cluster_uid(self) -> str | None:
        """None unless k3s serves."""
        return self.kubectl("get namespace kube-system --output=jsonpath={.metadata.uid}")

    def is_enabled(self, unit: str) -> bool:
        return (self.root / f"etc/systemd/system/multi-user.target.wants/{unit}.service").is_symlink()

    def k3s_log(self) -> str:
        return self.ask("systemctl is-active k3s || true; journalctl -u k3s -n 4 -o cat | cut -c1-400") or ""

    def doctor(self) -> list[Finding]:
        """The warnings and the critical findings. A host without a store has none."""
        output = self.attempt(f"martletctl doctor --ignore {SLOWNESS} -w json", is_noted=False).output
        reports = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
        findings = [Finding(each["rule"], each["problem"], each["command"], each["severity"])
                    for report in reports for each in report["findings"] if each["severity"] != "note"]
        self.note(f"{self.name}: doctor finds {findings if reports else output}")
        return findings

    def state(self) -> set[str]:
        """What a command that changes nothing must leave: the settings, the folders of data, and what runs."""
        return set(self.attempt("""
            set +e
            find /etc/martlet /etc/rancher /etc/k3s /etc/systemd/system /etc/default /usr/local/lib /root/*.key \
                ! -type d -printf '%p %T@\\n' 2>/dev/null
            stat -c '%n %i' /var/lib/martlet*/member /mnt/ssd/*/member 2>/dev/null
            for unit in k3s martlet martlet-volatile; do
                systemctl -q is-active $unit && echo $unit runs as $(systemctl show --value -p InvocationID $unit)
            done
        """, is_noted=False).output.splitlines())
