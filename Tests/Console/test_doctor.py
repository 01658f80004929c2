"""Clusters and data directories that are broken in one way each, and the words of `martletctl doctor` for them."""
import glob
import hashlib
import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

from members import ETCD, ROOT, Case, Member, martletctl
from waiting import eventually, until


class DoctorCase(Case):
    def findings(self, member, *flags):
        return json.loads(member.ctl("doctor", "-w", "json", *flags, check=False).stdout)["findings"]

    def rules(self, member, *flags):
        """Leaves out the findings that the machine itself can cause."""
        found = {finding["rule"] for finding in self.findings(member, *flags)}
        return found - {"slow-disk", "disk-space", "frequent-elections", "code-not-locked"}

    def says(self, member, problem, command, *flags):
        """Waits for a finding and returns its command. In both texts, * stands for any characters."""
        problem, command = (re.escape(text).replace(r"\*", ".*") for text in (problem, command))
        pattern = rf"\d\. {problem}\n   .+\.\n   .+:\n   \$ ({command})\n"

        def attempt():
            done = member.ctl("doctor", *flags, check=False)
            self.assertRegex(done.stdout + done.stderr, pattern)
            self.assertEqual(done.returncode, 1)
            return re.search(pattern, done.stdout)[1]

        return until(attempt)

    def mend(self, member, command):
        for part in command.split(" && "):
            member.ctl(*part.split()[1:])
        until(lambda: not self.rules(member))


class BrokenClusters(DoctorCase):
    def test_quorum_at_risk(self):
        m1, _, m3 = self.start(3)
        until(lambda: not self.rules(m1))
        m3.kill()
        self.says(m1, "CRITICAL: m3 does not respond; 2 of 3 voting members are left.", "systemctl restart martlet")
        m3.launch()
        until(lambda: not self.rules(m1))

    def test_quorum_lost(self):
        m1, _, _ = self.plan(3)
        self.says(m1, "CRITICAL: The cluster cannot be examined: *", "martletctl doctor --endpoints *",
                  "--command-timeout=100ms")
        m1.launch()
        self.says(m1, "CRITICAL: m*, m* do not respond; 1 of 3 voting members is left.", "systemctl start martlet",
                  f"--endpoints=127.0.0.1:{m1.metrics_port}", "--command-timeout=2s")

    def test_endpoint_unreachable(self):
        [member] = self.start(1)
        self.assertNotIn("endpoint-unreachable", self.rules(member, f"--endpoints=127.0.0.1:{member.metrics_port}"))
        nobody = f"127.0.0.1:{self.free_port()}"
        self.says(member, f"WARNING: The endpoint {nobody} cannot be reached: *connection refused.",
                  "martletctl member list -w table", f"--endpoints={nobody}")

    def test_peers_refuse_certificates(self):
        members = [Member(self, f"m{number}") for number in (1, 2, 3)]
        urls = [member.peer_url.replace("http:", "https:") for member in members]
        cluster = ",".join(f"{member.name}={url}" for member, url in zip(members, urls))
        for member, url, authority in zip(members, urls, "aab"):
            pki = self.folder / authority
            subprocess.run([ROOT / "scripts/certificates", pki, "127.0.0.1"], check=True)
            member.flags = [f"--initial-cluster={cluster}", f"--listen-peer-urls={url}",
                            f"--initial-advertise-peer-urls={url}", f"--peer-cert-file={pki}/peer.crt",
                            f"--peer-key-file={pki}/peer.key", f"--peer-trusted-ca-file={pki}/ca.crt",
                            "--peer-client-cert-auth"]
        members[2].launch()
        self.launch(members[:2])
        self.says(members[0], "CRITICAL: m3 does not respond; 2 of 3 voting members are left.", "journalctl *")
        self.assertRegex(self.findings(members[0])[0]["consequence"], "m[12] cannot connect to m3: .*certificate")

        def alone():
            done = martletctl("doctor", f"--endpoints=127.0.0.1:{members[2].metrics_port}")
            self.assertRegex(done.stdout, "m3 cannot connect to m1: .*certificate")
            self.assertNotIn("systemctl start", done.stdout)

        eventually(alone)

    def test_clocks_apart(self):
        members = self.plan(3)
        members[1].environment = {"LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketime.so.1")[0],
                                  "FAKETIME": "+10m", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
        self.launch(members)
        self.says(members[0], "WARNING: The clock of m2 is 10 min ahead of m*'s.", "timedatectl set-ntp true")

    def test_slow_disk(self):
        [member] = self.start(1)
        member.slow_down(0.02)
        for _ in range(25):
            member.put("key")
        problem = "WARNING: The disk of m1 is slow: syncs take * (p99), and etcd's limit is 10 ms."
        self.says(member, problem, "ionice *")

    def test_quota_nearly_reached(self):
        [member] = self.start(1, "--quota-backend-bytes=1000000")
        member.put("/registry/pods/shop/web", "x" * 50_000)
        for _ in range(40):
            member.put("/registry/configmaps/shop/state", "x" * 20_000, source="127.0.0.7")
        self.mend(member, self.says(
            member, "WARNING: The store uses 85 % of its quota of 1 MB; /registry/configmaps/ holds 80* kB; "
            "most recent writes came from 127.0.0.7.", "martletctl compaction 42"))

    def test_certificate_near_its_end(self):
        [member] = self.plan(1)
        member.use_tls()
        subprocess.run("openssl req -x509 -key server.key -CA ca.crt -CAkey ca.key -days 3 -subj /CN=server "
                       "-addext subjectAltName=IP:127.0.0.1 -out server.crt",
                       shell=True, check=True, cwd=member.pki)
        self.launch([member])
        self.says(member, "CRITICAL: The certificate of m1 (--cert-file) expires in 3 days.", "martlet-certificates *")

    def test_other_flags(self):
        members = self.plan(3)
        members[2].flags.append("--max-txn-ops=64")
        members[1].flags.append("--enable-console=false")
        self.launch(members)
        self.says(members[0], "WARNING: --max-txn-ops differs: m1 has 128, m3 has 64.", "systemctl restart martlet")
        until(lambda: "Not checked: m2, which has no console." in members[0].ctl("doctor", check=False).stdout)

    def test_lagging_watch(self):
        [member] = self.start(1, "--unsafe-no-fsync")
        watch = member.watch("/a/")
        while not member.api("member")["slowWatchers"]:
            member.put("/a/large", "x" * 200_000)
        while member.api("member")["pendingRevisions"] < 1100:
            for _ in range(100):
                member.put("/a/small", "x" * 2000)
        self.says(member, "WARNING: Watches lag on m1: 1 of 1, by * revisions on average.", "ss *")
        watch.close()
        until(lambda: not self.rules(member))

    def test_leases_pile_up(self):
        [member] = self.start(1, "--unsafe-no-fsync")
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda _: member.json("/v3/lease/grant", {"TTL": 86400}), range(1000)))
        self.says(member, "WARNING: 1000 leases exist, and at least 1000 of them have no key.",
                  "martletctl lease revoke LEASE_ID")

    def test_nobody_compacts(self):
        [member] = self.start(1)
        member.put_all((f"key{number % 100}", "") for number in range(10_100))
        self.mend(member, self.says(member, "WARNING: The store was never compacted, and keeps 10000 old versions.",
                                    "martletctl compaction 102"))

    def test_failing_backups(self):
        [member] = self.start(1, "--backup-to=/dev/null/backups", "--backup-interval=1s")
        self.says(member, "WARNING: No scheduled backup of m1 has succeeded.", "martletctl snapshot save *")

    def test_etcd_with_doctor_top_and_du(self):
        [member] = self.plan(1, "--quota-backend-bytes=2000000", "--backend-batch-limit=1")
        member.program = ETCD
        self.launch([member])
        member.put_all((f"/registry/pods/a/{number:03}", "x" * 80) for number in range(100))
        self.assertRegex(member.ctl("du", "--interval=0s").stdout, r"/registry/pods/ +100 +~10000 ")
        self.assertRegex(member.ctl("du", "--interval=10ms", "--exact").stdout, r"/registry/pods/ +100 +10000 ")
        top = ["top", "--once", "--interval=10ms"]
        until(lambda: re.search(r"m1 .* leader .*ms +\S+ms", member.ctl(*top).stdout))
        self.assertEqual(self.rules(member), set())
        while member.ctl("put", "/registry/events/a/e", "x" * 100_000, check=False).returncode == 0:
            pass
        command = self.says(member, "CRITICAL: The store uses * of its quota of 2 MB; /registry/events/ holds 100 kB.",
                            "martletctl compaction * && martletctl defrag --cluster && martletctl alarm disarm")
        self.mend(member, command)


class StoppedMembers(DoctorCase):
    def setUp(self):
        super().setUp()
        [self.member] = self.start(1)
        self.flag = f"--data-dir={self.member.directory}"
        for name in ["first", "needle", "last"]:
            self.member.put(f"/registry/pods/a/{name}", name * 6000)
        self.assertIn("a member runs on", martletctl("doctor", self.flag).stderr)
        self.member.stop()

    def files(self):
        return {path: hashlib.sha1(path.read_bytes()).digest() for path in self.member.directory.rglob("*")
                if path.is_file() and not path.name.endswith("lock")}

    def damage(self, pattern):
        for path in self.member.directory.glob(pattern):
            path.write_bytes(path.read_bytes().replace(b"needleneedle", b"needlenoodle"))

    def test_sound_files_stay_unchanged(self):
        before = self.files()
        self.assertEqual(self.rules(self.member, self.flag), set())
        self.says(self.member, "WARNING: The store uses 9* % of its quota of 100 kB; /registry/pods/ holds 90 kB.",
                  "martletctl du", self.flag, "--quota-backend-bytes=100000")
        self.member.slow_down(0.011)
        self.assertIn("is slow", martletctl("doctor", self.flag, environment=self.member.environment).stdout)
        self.assertEqual(self.files(), before)
        self.assertIn("not a data directory", martletctl("doctor", f"--data-dir={self.folder}").stderr)

    def test_damaged_store(self):
        self.damage("member/snap/db")
        self.says(self.member, "CRITICAL: The store is damaged: revision 3: *", "* restore --salvage *", self.flag)

    def test_unusable_catalog(self):
        # Damages only the catalog: there the key is followed by its revision, but in a record by a protobuf tag.
        store = self.member.directory / "member/snap/db"
        store.write_bytes(store.read_bytes().replace(b"/needle\x03", b"/noodle\x03"))
        self.says(self.member, "WARNING: The store's catalog cannot be used: its block at revision * is damaged.",
                  "martletctl member remove *", self.flag)
        self.assertEqual(self.rules(self.member, self.flag), {"unusable-catalog"})
        self.launch([self.member])
        self.member.put("after", "repair")
        self.member.stop()
        self.assertEqual(self.rules(self.member, self.flag), set())

    def test_log_in_another_place(self):
        (self.member.directory / "member/wal").rename(self.member.directory / "moved")
        self.assertIn("if the member has --wal-dir, give that flag here too", martletctl("doctor", self.flag).stderr)
        self.assertEqual(self.rules(self.member, self.flag, f"--wal-dir={self.member.directory}/moved"), set())

    def test_damaged_log(self):
        self.damage("member/wal/*.wal")
        before = self.files()
        self.says(self.member, "CRITICAL: The log cannot be used: *", "* restore --salvage * --replace", self.flag)
        self.assertEqual(self.files(), before)
