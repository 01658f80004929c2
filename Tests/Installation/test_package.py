"""The Debian package and the guides, on clean machines with systemd."""
import json
import re
import time

from hosts import NAMES, Host
from support import PACKAGES, ROOT, Case, blocks, run
from waiting import eventually


class Files(Case):
    def test_tarball_checksums_and_components(self):
        run("sha256sum --check SHA256SUMS", cwd=PACKAGES)
        self.run_here(f"tar --strip-components 1 -xf {PACKAGES}/*.tar.gz; ./martlet --version; ./martlet-bench --help")
        sections = re.findall(r"^\.eh_frame(?:_hdr)? +(\d+)", self.run_here("size -A martlet"), re.M)
        self.assertEqual(len(sections), 2, "the last line of a crash needs the unwind tables")
        components = json.loads(run(f"cat {PACKAGES}/*.spdx.json"))["packages"]
        self.assertLessEqual({"swift", "swift-nio", "liblmdb0", "libjs-dygraphs"},
                             {component["name"] for component in components})
        self.assertIn("dygraphs", (self.folder / "LICENSE.dygraphs").read_text())

    def test_programs_need_only_the_declared_libraries(self):
        # The newest versions of symbols in RHEL 9.
        limits = {"GLIBC": "2.34", "GLIBCXX": "3.4.29", "CXXABI": "1.3.13", "GCC": "7.0.0", "OPENSSL": "3.0.0",
                  "XCRYPT": "2.0", "ZLIB": "1.2.9"}
        owners = {"libc.so.6": "libc6", "libm.so.6": "libc6", "libcrypt.so.1": "libcrypt1", "libz.so.1": "zlib1g",
                  "libgcc_s.so.1": "libgcc-s1", "libssl.so.3": "libssl3", "libcrypto.so.3": "libssl3",
                  "libstdc++.so.6": "libstdc++6"}
        self.run_here(f"tar --strip-components 1 -xf {PACKAGES}/*.tar.gz")
        text = self.run_here("readelf --wide --dynamic --version-info martlet martletctl martlet-bench")
        self.assertNotIn("RELR", text)
        versions = set(re.findall(r"Name: (\S+)_(\S+)", text))
        self.assertIn(("GLIBC", "2.34"), versions)
        for family, version in versions:
            self.assertLessEqual(*([int(part) for part in each.split(".")] for each in [version, limits[family]]), family)
        needed = {owners[name] for name in re.findall(r"Shared library: \[(lib.*)\]", text)}
        declared = run(f"dpkg-deb --field {PACKAGES}/martlet_*.deb Depends")
        self.assertEqual(set(re.findall(r"\bz?lib[^ ,]*", declared)), needed)

    def test_tarball_on_a_bare_host(self):
        host = Host(self, NAMES[0])
        run(f"tar -C {host.home} --strip-components 1 -xf {PACKAGES}/*.tar.gz")
        self.assertEqual((host.home / "README.md").read_text(), (ROOT / "packaging/tarball-readme.md").read_text())
        [install] = blocks("packaging/tarball-readme.md", "Install")
        host.profile = "PATH=/usr/local/bin:$PATH"
        host.run("rm -f /usr/lib/*/lib{lmdb,nghttp2,yaml}*\n" + install)
        self.assertEqual(host.run("martletctl get --print-value-only /hello"), "world")


class OneHost(Case):
    def setUp(self):
        super().setUp()
        self.host = Host(self, NAMES[0])
        [install] = blocks("docs/reference/by-hand.md", "One member")
        begin = time.monotonic()
        self.host.run(install + "martletctl put /registry/hello world")
        print(f"(first write after {time.monotonic() - begin:.1f} s)", end=" ", flush=True)

    def test_install_upgrade_remove(self):
        host = self.host
        self.assertEqual(host.run("find /usr /opt -name 'libswift*'"), "")
        self.assertEqual(host.run(f"stat -c %U /proc/{host.server_pid()}"), "martlet")
        host.run("zgrep -q 'data.-dir' /usr/share/man/man8/martlet.8.gz")
        host.run(". /usr/share/bash-completion/completions/martletctl; complete -p martletctl")

        host.run("echo ETCD_NAME=kept >>/etc/default/martlet")
        host.offer_upgrade()
        host.run("apt-get install -y ./martlet_*.deb")
        self.assertIn("kept", host.run("martletctl member list"))
        self.assertEqual(host.run("martletctl get --print-value-only /registry/hello"), "world")

        server = host.server_pid()
        host.run("apt-get purge -y martlet")
        host.run(f"test ! -e /proc/{server}; test ! -e /usr/bin/martlet; test -s /var/lib/martlet/store/data.mdb")

    def test_socket(self):
        host = self.host
        read, close = blocks("docs/reference/by-hand.md", "A socket for one machine")
        self.assertIn("is healthy", host.run(read))
        self.assertEqual(host.run("stat -c %a:%G /run/martlet /run/martlet/martlet.sock").split(),
                         ["750:martlet", "770:martlet"])
        host.run(close)
        self.assertIn("is healthy", host.run(read))
        for port in [2379, 2380]:
            host.run(f"! (: </dev/tcp/127.0.0.1/{port})")

    def test_data_directory_in_the_other_file(self):
        host = self.host
        host.run("""
            systemctl stop martlet
            mkdir -p /etc/martlet /etc/systemd/system/martlet.service.d /srv
            echo ETCD_DATA_DIR=/srv/store >/etc/martlet/martlet.env
            systemctl start --no-block martlet
        """)
        eventually(host.run, "journalctl --unit martlet | grep 'also holds data'")
        host.run("""
            systemctl stop martlet
            mv /var/lib/martlet /srv/store
            printf '[Service]\\nReadWritePaths=/srv/store\\n' >/etc/systemd/system/martlet.service.d/data.conf
            systemctl daemon-reload
            systemctl start martlet
        """)
        self.assertEqual(host.run("martletctl get --print-value-only /registry/hello"), "world")

    def test_sizing(self):
        [measure] = blocks("docs/operating/sizing.md", "Measure a running store")
        [sync] = blocks("docs/operating/sizing.md", "Disk")
        figures = self.host.run(measure)
        self.assertIn('"Count" : 1', figures)
        self.assertLess(int(figures.split("RssAnon:")[1].split()[0]), 15_000)
        self.host.run(sync)

    def test_full_quota(self):
        host = self.host
        [first] = blocks("docs/operating/full-store.md", "")
        [find] = blocks("docs/operating/full-store.md", "Find the cause")
        [make_room] = blocks("docs/operating/full-store.md", "Make room")
        [raise_quota] = blocks("docs/operating/full-store.md", "Raise the quota")
        host.run("echo ETCD_QUOTA_BACKEND_BYTES=4000000 >>/etc/default/martlet; systemctl restart martlet")
        write = "printf %500000s x | martletctl put /registry/events/default/$SRANDOM"
        for remedy in [make_room, raise_quota]:
            self.assertIn("database space exceeded", host.run(f"while {write} 2>&1; do :; done"))
            eventually(lambda: self.assertIn("NOSPACE", host.run(find)))
            self.assertIn("quota", host.run(f"! {first}"))
            host.run(remedy)
            eventually(host.run, write)
            self.assertEqual(host.run("martletctl alarm list"), "")


class ThreeHosts(Case):
    def test_life_of_a_cluster(self):
        self.hosts = [Host(self, name) for name in NAMES]
        self.first = self.hosts[0]
        self.everywhere("apt-get install -y ./martlet_*.deb")
        self.install_certificates()
        start, self.check = blocks("docs/reference/certificates.md", "Three members on hosts")
        self.everywhere("cd /usr/share/martlet\n" + start)
        for host in self.hosts:
            host.profile = self.check.split("martletctl")[0]
        self.wait_for_members()
        self.first.run("martletctl put /state first")

        self.renew_certificates()
        self.upgrade_in_turn()
        self.upgrade_at_once()
        self.back_up_by_timer()
        self.back_up_and_restore()

    def everywhere(self, script):
        return [host.run(script) for host in self.hosts]

    def wait_for_members(self):
        for host in self.hosts:
            eventually(host.run, "systemctl is-active martlet\n" + self.check)

    def install_certificates(self):
        [make] = blocks("docs/reference/certificates.md", "Make them")
        [install] = blocks("docs/reference/certificates.md", "Install them")
        self.first.run(make)
        for host in self.hosts[1:]:
            run(f"cp -r --parents pki/{host.name} {host.home}", cwd=self.first.home)
        self.everywhere(install)

    def renew_certificates(self):
        [expiry] = blocks("docs/reference/certificates.md", "Renew them")
        self.assertIn("notAfter=", self.first.run(expiry))
        served = "{ openssl s_client -connect localhost:2379 || true; } | openssl x509 -serial -noout"
        before = self.everywhere(served)
        self.first.run("rm pki/store-0/server.crt")
        self.install_certificates()
        eventually(lambda: self.assertNotEqual(self.first.run(served), before[0]))
        self.assertEqual(self.everywhere(served)[1:], before[1:])

    def upgrade_in_turn(self):
        [upgrade] = blocks("docs/operating/upgrade.md", "One member at a time")
        for host in self.hosts:
            before = host.server_pid()
            host.offer_upgrade()
            host.run(upgrade)
            self.assertNotEqual(host.server_pid(), before)
            host.run(f"systemctl is-active martlet; martletctl put /upgraded/{host.name} yes")

    def upgrade_at_once(self):
        install, start = blocks("CHANGELOG.md", "From 0.1.0")
        for host in self.hosts:
            host.offer_upgrade()
            host.run(install)
            self.assertEqual(host.server_pid(), "0")
        self.everywhere(start)
        self.wait_for_members()
        self.assertEqual(self.first.run("martletctl get --print-value-only --prefix /upgraded").split(), ["yes"] * 3)

    def back_up_by_timer(self):
        [enable] = blocks("docs/reference/backups-by-hand.md", "Backups by a timer")
        host = self.first
        oldest = host.run(enable).split()[0]
        host.run("systemctl is-active martlet-backup.timer; systemctl stop martlet-backup.timer")
        host.run("echo KEEP=2 >>/etc/default/martlet-backup" + "; systemctl start martlet-backup" * 2)
        kept = host.run("ls /var/lib/martlet-backup").split()
        self.assertEqual((len(kept), oldest in kept), (2, False))
        host.run("printf 'KEEP=1\\nETCDCTL_KEY=lost\\n' >>/etc/default/martlet-backup; ! systemctl start martlet-backup")
        self.assertEqual(host.run("ls /var/lib/martlet-backup").split(), kept)

    def back_up_and_restore(self):
        [save] = blocks("docs/reference/backups-by-hand.md", "One backup")
        restore, start, check = blocks("docs/reference/backups-by-hand.md", "A cluster with your own certificates")
        self.first.run(save + "martletctl put /state second")
        for host in self.hosts[1:]:
            run(f"cp {self.first.home}/backup {host.home}")
        self.everywhere(restore)
        self.everywhere(start)
        self.wait_for_members()
        eventually(self.first.run, check)
        self.assertEqual(self.everywhere("martletctl get --print-value-only /state"), ["first"] * 3)
