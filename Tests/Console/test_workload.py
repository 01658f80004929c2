"""A looping and a leaking client on a real member, whose clock jumps ahead by minutes at a time."""
import glob
import json

from members import Case
from waiting import until

LOOPING_KEY = "/registry/configmaps/shop/state"


def stored_object(manager, size):
    managers = [
        {"manager": manager, "time": "2026-01-02T00:00:00Z"},
        {"manager": "helm", "time": "2026-01-01T00:00:00Z"},
    ]
    return json.dumps({"metadata": {"managedFields": managers}, "data": {"padding": "x" * size}})


class Workload(Case):
    def setUp(self):
        super().setUp()
        self.seconds = 0
        self.clock = self.folder / "clock"
        self.clock.write_text("+0")

        # The quota holds the loop's history, and the leak takes more than a twentieth of it.
        [self.member] = self.plan(1, "--unsafe-no-fsync", "--quota-backend-bytes=420000000")
        self.member.environment = {
            "LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
            "FAKETIME_TIMESTAMP_FILE": str(self.clock),
            "FAKETIME_NO_CACHE": "1",
        }
        self.launch([self.member])

    def pass_time(self, seconds):
        """Moves the clock, and waits for the member's next sample."""
        self.seconds += seconds
        draft = self.folder / "next-clock"
        draft.write_text(f"+{self.seconds}")
        draft.replace(self.clock)
        until(lambda: self.member.api("history", seconds=100)["rows"])

    def problems(self):
        findings = json.loads(self.member.ctl("doctor", "-w", "json", check=False).stdout)["findings"]
        return {found["rule"]: found["problem"] for found in findings}

    def test_doctor_names_a_loop_and_a_leak_until_they_stop(self):
        for period in range(16):
            for _ in range(15):
                self.member.put(LOOPING_KEY, stored_object("looper", 1_400_000))
            # A sample has only the newest writes, and the jumps leave few samples. So each client gets its own.
            self.pass_time(150)
            self.member.put(f"/registry/jobs/shop/run-{period}", stored_object("leaker", 1_400_000))
            self.pass_time(150)

        problems = self.problems()
        self.assertIn(f"The busiest object is {LOOPING_KEY}, written by looper.", problems["heavy-writes"])
        self.assertIn("The resource is /registry/jobs/", problems["store-grows"])
        self.assertIn("written by leaker.", problems["store-grows"])

        # The metrics port shows no keys.
        public = self.member.http("/console/api/cluster", port=self.member.metrics_port).body.decode()
        self.assertIn("heavy-writes", public)
        self.assertNotIn("/registry/", public)

        self.pass_time(300)
        self.pass_time(300)
        self.assertNotIn("heavy-writes", self.problems())
        self.assertNotIn("store-grows", self.problems())
