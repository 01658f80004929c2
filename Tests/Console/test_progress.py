"""The progress of long commands. A disk that hangs holds each command until its progress has been seen."""
import json
import os
import pty
import subprocess

from members import PROGRAMS, Case
from waiting import PATIENCE_SECONDS, until


class Progress(Case):
    def setUp(self):
        super().setUp()
        [self.member] = self.start(1, "--election-timeout=30000")
        self.member.put_all((f"/a/{number}", os.urandom(1000)) for number in range(300))

    def begin(self, line, errors=subprocess.PIPE):
        command = [PROGRAMS / "martletctl", f"--endpoints={self.member.url}", "--command-timeout=3m", *line.split()]
        process = self.enterContext(subprocess.Popen(
            command, cwd=self.folder, env=self.member.environment, stdout=subprocess.PIPE, stderr=errors, text=True))
        self.addCleanup(process.kill)
        return process

    def progress(self, process, field="step"):
        return next(line for line in map(json.loads, process.stderr) if field in line)

    def finish(self, *processes):
        self.member.slow_down(0)
        self.assertEqual({process.wait(PATIENCE_SECONDS) for process in processes}, {0})

    def test_terminal_json_and_pipe(self):
        self.member.ctl("snapshot", "save", self.folder / "saved")
        screen, terminal = (self.enterContext(open(end, "rb", buffering=0)) for end in pty.openpty())
        self.member.slow_down(PATIENCE_SECONDS)
        quiet = self.begin("snapshot convert saved a")
        drawn = self.begin("snapshot convert saved b", terminal)
        convert = self.begin("snapshot convert saved c -w json")
        restore = self.begin("snapshot restore saved --data-dir restored -w json")
        save = self.begin("snapshot save again -w json")
        until(lambda: b"writing  [####################]" in screen.read(1000))
        until(lambda: self.progress(convert, "remainingSeconds")["step"] == "writing")
        until(lambda: self.progress(save, "remainingSeconds")["done"] > 300_000)
        self.assertIn(self.progress(restore)["step"], ["preparing", "copying"])
        self.finish(quiet, drawn, convert, restore, save)
        self.assertEqual(quiet.stderr.read(), "")

    def test_requests(self):
        self.member.slow_down(PATIENCE_SECONDS)
        delete, defrag = self.begin("del --prefix /a/ -w json"), self.begin("defrag -w json")
        line = self.progress(delete, "total")
        self.assertEqual((line["total"], line["unit"], "remainingSeconds" in line), (300, "keys", False))
        self.assertEqual(self.progress(defrag, "total")["step"], "defragmenting")
        self.finish(delete, defrag)
        self.assertEqual(json.loads(delete.stdout.read())["deleted"], 300)
