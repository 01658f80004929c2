"""The machines of one life, what their user expects of them, and the writer."""
import collections
import http.server
import itertools
import pathlib
import threading
import time

from hosts import NAMES, address
from shares import mount_share
from support import Case, run

from . import traits
from .machine import Machine

BACKUPS = "/mnt/nas/martlet"
# The commands make their test writes in other namespaces, and the trait `policy` guards one of those.
NAMESPACE = "--namespace=kube-public"
WRITER_PAUSE_SECONDS = 1


class Lab:
    """What outlasts a life, because it takes long to make."""

    def __init__(self, case: Case) -> None:
        self.case = case
        # Each life mounts its own share here.
        self.nas: pathlib.Path = case.folder / "nas"
        self.nas.mkdir()
        self.machines: dict[str, Machine] = {}
        self.counts: collections.Counter[str] = collections.Counter()

    def machine(self, name: str) -> Machine:
        if name not in self.machines:
            self.machines[name] = Machine(self.case, name, self.nas)
        return self.machines[name]


class Receiver(http.server.ThreadingHTTPServer):
    """Takes the messages and the heartbeats of all hosts."""

    def __init__(self) -> None:
        self.messages: list[str] = []
        self.heartbeats: collections.Counter[str] = collections.Counter()
        receiver = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def answer(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
                if self.path == "/heartbeat":
                    receiver.heartbeats[self.client_address[0]] += 1
                else:
                    receiver.messages.append(body)
                self.send_response(200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            do_GET = do_POST = answer

            def log_message(self, format: str, *args: object) -> None:
                pass

        super().__init__(("10.0.0.5", 0), Handler)
        self.url = f"http://10.0.0.5:{self.server_port}"


class World:
    def __init__(self, lab: Lab, case: Case, drawn: set[str], log: pathlib.Path) -> None:
        self.lab = lab
        self.case = case
        self.traits = drawn
        self.log = case.enterContext(log.open("w", buffering=1))
        options = traits.share_options(drawn)
        run(f"mount --bind {mount_share(case, options, mode='0777' if options else '0755')} {lab.nas}")
        case.addCleanup(run, f"umount --lazy {lab.nas}")
        # The hosts that are meant to serve the cluster, and the others that are on.
        self.servers: list[Machine] = []
        self.spares: list[Machine] = []
        # False while k3s is meant to use its SQLite.
        self.has_store = False
        # The UID of kube-system. None until k3s has first served a new cluster.
        self.uid: str | None = None
        self.acknowledged: set[str] = set()
        # The user's copy of the recovery file.
        self.recovery = ""
        # True once the backups' location has those of a cluster that was given up, or of the time before a restore.
        self.has_other_backups = False
        self.needless: list[str] = []
        # The servers on which the user knows k3s to be off, or to have another cluster.
        self.unwritten: set[Machine] = set()
        self.writing = threading.RLock()
        self.numbers = itertools.count()
        self.has_ended = threading.Event()
        self.receiver = case.enterContext(Receiver())
        threading.Thread(target=self.receiver.serve_forever, daemon=True).start()
        case.addCleanup(self.receiver.shutdown)
        self.servers.append(self.spare())
        threading.Thread(target=self.write_on, daemon=True).start()

    def note(self, text: str) -> None:
        self.log.write(f"{time.strftime('%T')} {text}\n")

    def count_needless(self, kind: str, text: str) -> None:
        self.lab.counts[f"needless {kind}"] += 1
        self.note(f"needless {kind}: {text}")
        if text not in self.needless:
            self.needless.append(text)
            print(f"NEEDLESS {kind}: {text}", flush=True)

    def spare(self, is_new: bool = False) -> Machine:
        """A host outside the cluster. Unless it must be new, it is one that has left, with all that it has kept."""
        if self.spares and not is_new:
            return self.spares.pop()
        taken = [machine.name for machine in self.servers]
        machine = self.lab.machine(next(name for name in NAMES if name not in taken))
        self.reinstall(machine)
        return machine

    def reinstall(self, machine: Machine) -> None:
        self.spares = [spare for spare in self.spares if spare is not machine]
        machine.case, machine.note = self.case, self.note
        self.note(f"{machine.name} gets a new card")
        machine.take_disks(machine.new_card)
        used = [other.address for other in self.servers + self.spares if other is not machine]
        own: str = address(machine.name)
        machine.set_address(next(new for new in [own, *(f"10.0.0.{n}" for n in range(40, 44))] if new not in used))
        machine.power_on()
        traits.prepare_disks(machine, self.traits)

    def write(self, machine: Machine) -> str | None:
        """The name of the object that k3s has acknowledged, if it has."""
        name = f"written-{next(self.numbers)}"
        if machine.kubectl(f"create configmap {name} {NAMESPACE}") is None:
            return None
        self.acknowledged.add(name)
        return name

    def write_on(self) -> None:
        for turn in itertools.count():
            if self.has_ended.wait(WRITER_PAUSE_SECONDS):
                return
            with self.writing:
                machines = [each for each in self.servers if each not in self.unwritten and each.has_k3s]
                if machines:
                    self.write(machines[turn % len(machines)])

    def stop_writing(self, *machines: Machine) -> None:
        """Returns when no write to these hosts is under way. The check after the step lets the writer go on."""
        with self.writing:
            self.unwritten.update(machines)

    def give_up_cluster(self, successor: str | None) -> None:
        self.uid = successor
        self.acknowledged.clear()
        self.has_other_backups = True

    def keep_logs(self, folder: pathlib.Path) -> None:
        for machine in self.servers + self.spares:
            journal = machine.ask("journalctl -o short-precise -u k3s -u 'martlet*' | cut -c1-600")
            (folder / f"{machine.name}.log").write_text(journal or "")

    def end(self) -> None:
        self.has_ended.set()
        self.stop_writing(*self.servers)
