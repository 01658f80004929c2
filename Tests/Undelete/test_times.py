"""Times without a zone. systemd, whose spellings they are, says what each one means."""
import json
import re
import subprocess
from datetime import datetime

from members import Case, martletctl

# These rules need no files of zones.
BERLIN = {"TZ": "CET-1CEST,M3.5.0,M10.5.0/3"}
ADELAIDE = {"TZ": "ACST-9:30ACDT,M10.1.0,M4.1.0/3"}


def by_systemd(text, zone):
    said = subprocess.check_output(["systemd-analyze", "timestamp", "--", text], env=zone, text=True)
    return int(re.search(r"@(\d+)", said)[1])


class Times(Case):
    def setUp(self):
        super().setUp()
        [self.store] = self.start(1)
        self.store.put("/registry/configmaps/shop/web", "{}")

    def changes(self, since, zone=BERLIN):
        return martletctl("changes", "--since", since, "-w", "json", f"--endpoints={self.store.url}",
                          "--command-timeout=60s", "--dial-timeout=60s", environment=zone)

    def seconds(self, since, zone=BERLIN):
        done = self.changes(since, zone)
        self.assertEqual(done.returncode, 0, done.stderr)
        return datetime.fromisoformat(json.loads(done.stdout)["since"]).timestamp()

    def test_spellings_mean_what_they_mean_to_journalctl(self):
        for zone in [BERLIN, ADELAIDE]:
            for text in ["yesterday", "today", "00:00", "12 hours ago", "-1d", "1 month 2 weeks ago", "2025-07-01",
                         "2025-12-31 20:00", "Sun 2025-03-30 03:00:01", "2025-10-26 01:59:59"]:
                with self.subTest(text=text, zone=zone):
                    earliest = by_systemd(text, zone)
                    read = self.seconds(text, zone)
                    # The kernel's coarse clock, which has whole seconds, can be a tick behind systemd's.
                    self.assertGreaterEqual(read, earliest - 1)
                    self.assertLessEqual(read, by_systemd(text, zone))

    def test_only_a_local_time_is_explained(self):
        self.assertIn("is read as 2025-12-31 20:00:00 CET (2025-12-31T19:00:00Z)",
                      self.changes("2025-12-31 20:00").stderr)
        for released in ["2025-12-31T20:00:00Z", "2h", "+2h"]:
            self.assertEqual(self.changes(released).stderr, "")

    def test_hours_in_which_the_clocks_change(self):
        self.assertIn("does not exist", self.changes("2025-03-30 02:30").stderr)
        self.assertIn("unknown zone", self.changes("2025-12-31 20:00 IST").stderr)

        refusal = self.changes("2025-10-26 02:30")
        self.assertNotEqual(refusal.returncode, 0)
        first, second = re.search(r"write (.+) or (.+)", refusal.stderr).groups()
        self.assertEqual(self.seconds(second) - self.seconds(first), 3600)
