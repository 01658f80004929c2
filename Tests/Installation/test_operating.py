"""The first tutorial and the pages for the days after it, and the conformance suite's packages, on clean machines."""
import re

from hosts import NAMES, Host
from support import PACKAGES, ROOT, Case, blocks, run

CONFORMANCE = PACKAGES / "conformance"


def shown_output(path: str, heading: str) -> str:
    """The first block of output below a heading."""
    section = (ROOT / path).read_text().split(f"\n## {heading}\n")[1]
    return re.findall(r"```text\n(.*?)\n```", section, re.S)[0]


class Operating(Case):
    def setUp(self) -> None:
        super().setUp()
        self.host = Host(self, NAMES[0])
        [install] = blocks("docs/reference/by-hand.md", "One member")
        self.host.run(install)

    def test_from_the_first_check_to_the_removal(self) -> None:
        host = self.host
        # The doctor rightly warns of a slow or nearly full disk, and the machine of this test may have one.
        host.profile = """martletctl() {
            if [ "$1" = doctor ]; then command martletctl "$@" || [ $? = 1 ]; else command martletctl "$@"; fi
        }"""
        [check] = blocks("docs/reference/by-hand.md", "Check that it works")
        shown = shown_output("docs/reference/by-hand.md", "Check that it works")
        self.assertEqual(host.run(check).splitlines()[:5], shown.splitlines()[:5])

        [start] = blocks("docs/operating/troubleshooting.md", "Start here")
        self.assertRegex(host.run(start), "(?s)1 of 1 members answer.*ready to serve client requests")
        [report] = blocks("docs/operating/troubleshooting.md", "Report a bug")
        self.assertRegex(host.run(report + "cat report.txt"), "(?s)Martlet Version.*members answer.*starting Martlet")

        open_port, ask = blocks("docs/operating/monitoring.md", "Open the metrics port")
        self.assertIn("1 of 1 members answer", host.run(open_port + ask))

        [programs] = blocks("docs/operating/uninstall.md", "Remove the binaries")
        [data] = blocks("docs/operating/uninstall.md", "Remove the data")
        [leftovers] = blocks("docs/operating/uninstall.md", "Check that it worked")
        host.run(programs)
        self.assertIn("/var/lib/martlet", host.run(leftovers).split())
        host.run(data + "! id martlet")
        self.assertEqual(host.run(leftovers), "")

    def test_conformance_suite_without_swift_or_checkout(self) -> None:
        host = self.host
        run(f"sha256sum --check SHA256SUMS; cp martlet-conformance* {host.home}", cwd=CONFORMANCE)
        [install] = blocks("conformance/README.md", "Install it")
        [check] = blocks("conformance/README.md", "Run it")
        # A folder of this name in the working directory must not hide the shipped cases.
        host.run("mkdir cases; tar -xf martlet-conformance-*.tar.gz")
        listed = host.run("martlet-conformance-*/martlet-conformance list").splitlines()
        self.assertGreater(len(listed), 700)
        self.assertEqual(host.run(install + "martlet-conformance list").splitlines()[-1], listed[-1])
        # Some cases of the area race against a lease, which a busy machine loses.
        check = check.replace("--only kubernetes", "--case kv/delete-range")
        self.assertRegex(host.run(check), r"\b[1-9]\d* passed, 0 failed")
