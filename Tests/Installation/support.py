"""Commands, processes and the manuals' command blocks. scripts/test-installation provides the namespaces."""
import os
import re
import signal
import subprocess
import tempfile
import textwrap
import unittest
from pathlib import Path

from waiting import PATIENCE_SECONDS, eventually

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ROOT / ".build/packages"
CACHE = ROOT / ".build/installation"

needs_kubernetes = unittest.skipUnless((CACHE / "kubernetes/bin/kubeadm").exists(), "Kubernetes was not downloaded")


def run(script, prefix=(), cwd=None, seconds=None):
    """Runs a bash script and returns its output. Every command must succeed."""
    done = subprocess.run([*prefix, "bash", "-eo", "pipefail", "-c", script], cwd=cwd, text=True,
                          timeout=seconds or PATIENCE_SECONDS, stdin=subprocess.DEVNULL, capture_output=True)
    assert done.returncode == 0, f"exit status {done.returncode}:\n{script}\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def sections(path):
    """The command blocks of a manual, by the heading above them. Blocks marked `text` or `console` have output."""
    parts = re.split(r"^##+ (.*)\n", (ROOT / path).read_text(), flags=re.M)
    fence = re.compile(r"^ *```(\w*)\n(.*?)^ *```", re.M | re.S)
    return {heading: [textwrap.dedent(block) for kind, block in fence.findall(text) if kind not in ("text", "console")]
            for heading, text in zip(["", *parts[1::2]], parts[::2])}


def blocks(path, heading):
    """The command blocks of a section. Tests unpack the list, so that a new block cannot go unnoticed."""
    return sections(path)[heading]


class Case(unittest.TestCase):
    """A test with a folder and background processes, which end with it."""

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="martlet-")))

    def run_here(self, script):
        return run(script, cwd=self.folder)

    def start(self, script, ready, cwd=None):
        """Starts a script, and waits until its output contains the text `ready`."""
        log = self.enterContext(tempfile.NamedTemporaryFile())
        process = subprocess.Popen(["bash", "-ec", script], cwd=cwd or self.folder, stdin=subprocess.DEVNULL,
                                   stdout=log, stderr=log, start_new_session=True)
        self.addCleanup(self.stop, process)

        def is_ready():
            output = Path(log.name).read_text(errors="replace")
            if process.poll() is not None:
                raise RuntimeError(f"the command has ended:\n{script}\n{output[-3000:]}")
            assert ready in output, output[-3000:]

        eventually(is_ready)
        return process

    @staticmethod
    def stop(process):
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()


# The commands below must not change the machine's own mounts and network.
isolated = os.getpid() == 1 and os.readlink("/proc/self") == "1" and not run("ip link show up")
assert isolated, "run these tests with scripts/test-installation"
os.environ["PATH"] = f"{ROOT}/.build/release:{CACHE}/kubernetes/bin:{os.environ['PATH']}"
os.environ["no_proxy"] = os.environ["NO_PROXY"] = "*"
run("""
    mount -t tmpfs none /run
    ip link set lo up
    ip link add hosts up type bridge
    ip address add 10.0.0.5/24 dev hosts
    ip route add default via 10.0.0.1
""")
