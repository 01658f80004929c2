"""A user who tries a command first, presses Enter, interrupts it, forgets it, and then does what `doctor` says."""
import dataclasses
import random
import re
from collections.abc import Callable

from . import promise
from .machine import UNFINISHED, Blow, Finding, Interruption, Machine, Outcome, Violation, wait
from .world import World

HOST_COMMAND = re.compile(r"martletctl (setup|invite|join|restore|leave)\b")
PLACEHOLDER = re.compile(r"(?<![\w=/-])[A-Z_]{3,}(?![\w=/-])")
MANNERS = ["yes", "y", "enter", "dry-run", *(blow.value for blow in Blow)]
CHANGES_MAX = 9


class NeedlessRefusal(Exception):
    """A command has refused, or failed, without a cause. The life cannot go on without it."""


@dataclasses.dataclass
class User:
    world: World
    chance: random.Random
    # How the step's main command is run.
    manner: str

    def perform(self, machine: Machine, command: str, is_done: Callable[[], bool] = lambda: False,
                renew: Callable[[], str] | None = None) -> str:
        """Brings a command to its end in this step's manner, and returns what it has printed.

        After an interruption, the user repeats it unless `is_done`. `renew` gives a command whose code is unused.
        """
        had_k3s = machine.has_k3s and machine.cluster_uid() is not None
        if self.manner in ("enter", "dry-run") and (outcome := self.decline(machine, command)):
            return self.accept(machine, command, outcome, had_k3s)
        if self.manner == "y":
            return self.accept(machine, command, machine.attempt(command, "y\n" * 3), had_k3s)
        blow = next((blow for blow in Blow if blow.value == self.manner), None)
        interruption = Interruption(blow, self.chance.randrange(CHANGES_MAX)) if blow else None
        outcome = self.agree(machine, command, interruption)
        if not outcome.was_interrupted or blow is Blow.LOST_TERMINAL and outcome.status == 0:
            return self.accept(machine, command, outcome, had_k3s)
        self.world.lab.counts["interruptions"] += 1
        if blow is Blow.LOST_TERMINAL and machine.has(UNFINISHED):
            raise Violation(f"`{command}` has ended halfway on {machine.name}, because its terminal was lost")
        if blow is Blow.POWER_CUT or self.chance.random() < 0.3:
            machine.reboot()
        output = outcome.output + self.finish(machine, command, had_k3s, renew)
        if is_done():
            return output
        outcome = self.agree(machine, command)
        if renew and outcome.status and "martletctl invite" in outcome.output:
            outcome = self.agree(machine, renew())
        return output + "\n" + self.accept(machine, command, outcome, had_k3s=False)

    def order(self, machine: Machine, command: str) -> str:
        """Runs a command with --yes."""
        return self.accept(machine, command, self.agree(machine, command), had_k3s=False)

    def agree(self, machine: Machine, command: str, interruption: Interruption | None = None) -> Outcome:
        outcome = machine.attempt(command + " --yes" * ("--yes" not in command), interruption=interruption)
        choice = re.search(r"--yes --history \w+", outcome.output)
        if outcome.status and choice and not outcome.was_interrupted:
            if not self.world.has_other_backups and "backups-on-card" not in self.world.traits:
                self.world.count_needless("refusal", f"`{command}` wants to be told the only history")
            return machine.attempt(f"{command} {choice[0]}", interruption=interruption)
        return outcome

    def decline(self, machine: Machine, command: str, answers: str = "\ny\n") -> Outcome | None:
        """Enter and --dry-run change nothing. Returns the outcome if the command had no question, and has run."""
        before = machine.state()
        is_dry = self.manner == "dry-run"
        outcome = machine.attempt(command + " --dry-run" * is_dry, "" if is_dry else answers)
        if not is_dry and outcome.status == 0 and "[y/N]" not in outcome.output:
            return outcome
        self.expect_state(machine, before, f"`{command}` with {'--dry-run' if is_dry else 'Enter as the answer'}")
        return None

    def expect_refusal(self, machine: Machine, command: str) -> str:
        before = machine.state()
        outcome = machine.attempt(command)
        if outcome.status == 0:
            raise Violation(f"`{command}` succeeds on {machine.name}, and must refuse: {outcome.output}")
        self.expect_state(machine, before, f"the refused `{command}`")
        return outcome.output

    @staticmethod
    def expect_state(machine: Machine, before: set[str], cause: str) -> None:
        # A service that was starting may run by now.
        after = machine.state()
        if changes := before - after | {line for line in after - before if " runs as " not in line}:
            raise Violation(f"{cause} has changed {machine.name}: {sorted(changes)[:6]}")

    def accept(self, machine: Machine, command: str, outcome: Outcome, had_k3s: bool) -> str:
        if outcome.status:
            if had_k3s and not machine.has(UNFINISHED):
                promise.await_k3s(machine)
            raise NeedlessRefusal(f"`{command[:120]}` on {machine.name}: {outcome.output[-700:]}")
        if machine.is_enabled("k3s") and "invite" not in command and machine.ask("systemctl is-active k3s") is None:
            raise Violation(f"`{command}` has ended with 0, and k3s does not run: {machine.k3s_log()}")
        if machine.has("root/martlet-recovery.key") and "leave" not in command:
            self.world.recovery = (machine.root / "root/martlet-recovery.key").read_text()
        return outcome.output

    def finish(self, machine: Machine, command: str, had_k3s: bool, renew: Callable[[], str] | None) -> str:
        """After an interruption, k3s is as it was or as it shall be, or `doctor` names the command that finishes it."""
        if not machine.has(UNFINISHED):
            if had_k3s and (machine.is_enabled("k3s") or "leave" not in command):
                promise.await_k3s(machine)
            return ""
        named = [finding for finding in machine.doctor() if HOST_COMMAND.match(finding.command)]
        if not named:
            raise Violation(f"`{command[:60]}` is unfinished on {machine.name}, and doctor names no command")
        self.expect_no_heartbeat(machine)
        advice = named[0].command.replace("CODE", command.split()[2] if renew else "CODE")
        self.world.lab.counts[f"remedy: {' '.join(advice.split()[:2])}"] += 1
        outcome = self.agree(machine, advice)
        if renew and outcome.status and "martletctl invite" in outcome.output:
            outcome = self.agree(machine, renew())
        if outcome.status or machine.has(UNFINISHED):
            raise Violation(f"doctor's `{advice[:120]}` does not finish `{command[:60]}`: {outcome.output}")
        if "--notify" in command:
            promise.check_flags(self.world, machine)
        return "\n" + outcome.output

    def expect_no_heartbeat(self, machine: Machine) -> None:
        before = self.world.receiver.heartbeats[machine.address]
        machine.attempt("systemctl start martlet-doctor.service")
        if self.world.receiver.heartbeats[machine.address] > before:
            raise Violation(f"{machine.name} needs its user, and sends a heartbeat")

    def await_findings(self, machine: Machine, trouble: str, rule: str = "") -> list[Finding]:
        """The doctor's findings, or those of one rule."""
        return wait(lambda: [each for each in machine.doctor()
                             if each.rule == rule or not (rule or promise.is_justified(self.world, each))],
                    lambda: f"{trouble} on {machine.name}, and doctor does not find it", promise.SETTLING_SECONDS)

    def mend_addresses(self, machine: Machine, others: list[Machine]) -> None:
        """One command on each host. Until most have had theirs, it may end without a majority."""
        moved = " --moved " + ",".join(f"{other.name}={other.address}" for other in others) if others else ""
        commands = [(machine, "martletctl setup" + moved), *((other, "martletctl setup") for other in others)]
        for done, (each, command) in enumerate(commands, start=1):
            outcome = self.agree(each, command)
            if 2 * done > len(commands) or "no majority answers yet" not in outcome.output:
                self.accept(each, command, outcome, had_k3s=False)

    def obey(self, machine: Machine, findings: list[Finding]) -> None:
        """Runs the commands of the findings as they are printed. Each must succeed."""
        for command in dict.fromkeys(finding.command for finding in findings):
            if not command or PLACEHOLDER.search(command):
                continue
            self.world.lab.counts[f"remedy: {' '.join(command.split()[:2])}"] += 1
            outcome = self.agree(machine, command) if HOST_COMMAND.match(command) else machine.attempt(command)
            if outcome.status:
                raise Violation(f"doctor's `{command}` fails on {machine.name}: {outcome.output}")
