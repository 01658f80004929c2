"""install.sh on booted hosts. `make soak` runs the long tests, and those on Debian 13."""
import os
import re
import subprocess
import unittest
from pathlib import Path

from hosts import NAMES, Host
from k3s_hosts import K3sHost
from support import PACKAGES, ROOT, Case, blocks, run
from waiting import eventually

is_long = unittest.skipUnless(os.environ.get("MARTLET_SOAK"), "make soak runs it")

VERSION = run(f"dpkg-deb --field {PACKAGES}/martlet_*.deb Version")
WITH_RELEASE = f"--bind-ro {PACKAGES}:/mnt/release"
INSTALL = "sh /mnt/release/install.sh"
PIPED = "cat /mnt/release/install.sh | sh -s -- --from /mnt/release"
LOGIN = "export HOME=/root; . /etc/profile"
READ_ONLY_USR = "mount --bind /usr /usr; mount -o remount,bind,ro /usr"
# Drop-ins are settings, which the uninstaller keeps. systemd removes a service's temporary directory in the background.
INSTALLED_FILES = ("find /usr /opt /srv /var/tmp /etc/profile.d /etc/systemd -ignore_readdir_race "
                   "-name '*.service.d' -prune -o -name 'systemd-private-*' -prune -o -name '*martlet*' -print")
READ = "martletctl get --print-value-only /hello"


def refusal(host: Host, command: str) -> str:
    """Runs a command that must fail, and returns its output."""
    return host.run(f"exec 2>&1; ! {{ {command}; }}")


def pretend_version(host: Host, directory: str, version: str) -> None:
    """Replaces the installed server with a script that reports another version. A running server is not affected."""
    host.run(f"""
        rm {directory}/martlet
        printf '#!/bin/sh\\necho Martlet Version: {version}\\n' >{directory}/martlet
        chmod +x {directory}/martlet
    """)


def dead_links(directory: Path) -> list[str]:
    """Returns the links that do not lead to a file in the directory. DocumentTests check the anchors."""
    links = [(page, path) for page in directory.rglob("*.md")
             for path in re.findall(r"\]\(([^)#:\s]+)[#)]", page.read_text())]
    assert len(links) > 100, f"{directory} contains no manual"

    files = {path.resolve() for path in directory.rglob("*")}
    return [f"{page}: {path}" for page, path in links if (page.parent / path).resolve() not in files]


class Script(Case):
    def test_a_cut_off_script_runs_nothing(self) -> None:
        script = (PACKAGES / "install.sh").read_text().rstrip()

        def trace(length: int) -> list[str]:
            done = subprocess.run(["sh", "-xs", "--", "--help"], input=script[:length], text=True, capture_output=True)
            return re.findall(r"^\+.*", done.stderr, re.M)

        self.assertIn("+ usage", trace(len(script)))
        line_ends = [match.end() for match in re.finditer("\n", script)]
        for length in [*line_ends, *range(len(script) - 40, len(script))]:
            self.assertEqual(trace(length), [], f"cut after {length} characters")


class HostCase(Case):
    system = "debian"

    def boot(self) -> Host:
        host = Host(self, NAMES[0], WITH_RELEASE, system=self.system)
        host.profile = LOGIN
        return host

    def check_store_with_backups(self, host: Host) -> None:
        host.run("martletctl put /hello world; systemctl is-active martlet martlet-doctor.timer martlet-renew.timer")
        self.assertIn("The rehearsal passed", host.run("martletctl restore --rehearse"))

    def check_second_run_restarts_nothing(self, host: Host) -> None:
        server = host.server_pid()
        host.run(INSTALL)
        self.assertEqual(host.server_pid(), server)

    def check_upgrade(self, host: Host) -> str:
        server = host.server_pid()
        output = host.run(f"{INSTALL} 2>&1")
        self.assertNotIn(host.server_pid(), [server, "0"])
        self.assertIn(VERSION, host.run("martlet --version"))
        self.assertEqual(host.run(READ), "world")
        return output

    def check_tarball_life(self, host: Host, directory: str) -> None:
        """Takes a running store through a refused downgrade, an upgrade and the uninstaller."""
        pretend_version(host, directory, "10.0.0")
        self.assertIn("refusing to downgrade", refusal(host, INSTALL))
        self.assertIn(f"installed in {directory}", refusal(host, f"{INSTALL} --bin-dir /srv/other"))

        pretend_version(host, directory, "0.7.0")
        self.assertNotIn("keeping", self.check_upgrade(host))

        server = host.server_pid()
        host.run(f"martlet-uninstall.sh; test ! -e /proc/{server}; test -s /var/lib/martlet/store/data.mdb")
        self.assertEqual(host.run(INSTALLED_FILES), "")


class Installer(HostCase):
    def test_refusals_tarball_and_package(self) -> None:
        """These steps share one host, to save its boots."""
        host = self.boot()
        self.check_refused_systems(host)
        self.check_refused_input(host)
        self.assertEqual(host.run(f"! id martlet && {INSTALLED_FILES}"), "")

        host.run(f"{READ_ONLY_USR}; umask 077; {PIPED} setup")
        self.check_store_with_backups(host)
        self.assertEqual(dead_links(host.root / "opt/share/martlet"), [])
        self.check_tarball_life(host, "/opt/bin")

        [install] = blocks("docs/getting-started/install.md", "")
        host.run(f"mount -o remount,bind,rw /usr; cd /mnt/release\n{install}")
        self.assertEqual(host.run(f"dpkg --verify martlet; {READ}"), "world")
        self.assertEqual(dead_links(host.root / "usr/share/martlet"), [])
        self.assertIn("has the Debian package", refusal(host, f"{INSTALL} --tarball"))

    def check_refused_systems(self, host: Host) -> None:
        uname = '[ "$1" = -m ] && echo {} || echo Linux'
        systems = {
            "32-bit system (armv7l)": {"uname": uname.format("armv7l")},
            "this machine is riscv64": {"uname": uname.format("riscv64")},
            "32-bit system on a 64-bit kernel": {"getconf": "echo 32"},
            "uses musl": {"getconf": "exit 1", "ldd": "echo 'musl libc (x86_64)' >&2; exit 1"},
            "has glibc 2.9,": {"getconf": "echo glibc 2.9"},
            "has glibc 2.33,": {"getconf": "echo glibc 2.33"},
            "needs coreutils": {"readlink": "exit 1"},
            # This system is accepted, and only its package is missing.
            f"does not list martlet_{VERSION}_arm64.deb":
                {"uname": uname.format("aarch64"), "getconf": "echo glibc 2.34"},
        }
        host.run("mkdir empty; touch empty/SHA256SUMS")
        for number, (cause, commands) in enumerate(systems.items()):
            mocks = host.home / f"mocks{number}"
            mocks.mkdir()
            for name, script in commands.items():
                (mocks / name).write_text(f"#!/bin/sh\n{script}\n")
                (mocks / name).chmod(0o755)
            self.assertIn(cause, refusal(host, f"PATH=/root/{mocks.name}:$PATH {INSTALL} --from empty"))

        without_systemd = f"unshare --mount sh -c 'mount -t tmpfs none /run; {INSTALL}'"
        self.assertIn("does not run systemd", refusal(host, without_systemd))
        self.assertIn("as root", refusal(host, "setpriv --reuid nobody sh </mnt/release/install.sh"))

        library = host.run("ls /usr/lib/*/libstdc++.so.6")
        host.run(f"mv {library} library")
        self.assertIn("libraries are missing: libstdc++.so.6.", refusal(host, f"{INSTALL} --tarball"))
        host.run(f"mv library {library}")

    def check_refused_input(self, host: Host) -> None:
        host.run("""
            mkdir cut
            for file in /mnt/release/{SHA256SUMS,martlet_*.deb,*.tar.gz}; do head -c 9999 $file >cut/${file##*/}; done
            install -d -o nobody /srv/theirs
            install -d -m 0700 /srv/closed
        """)
        causes = {
            "--from cut": ".deb has a wrong checksum",
            "--from=cut --tarball": ".tar.gz has a wrong checksum",
            "--from nowhere": "cannot copy nowhere/SHA256SUMS",
            "--from": "needs a directory or a URL",
            "--yes setup": "unknown argument --yes",
            "--bin-dir bin": "absolute path",
            "--bin-dir /srv/theirs/bin": "other than root can write to /srv/theirs",
            "--bin-dir /srv/closed/bin": "that the user martlet can enter",
            "--bin-dir /root/bin": "home directories",
        }
        for arguments, cause in causes.items():
            self.assertIn(cause, refusal(host, f"{INSTALL} {arguments}"))

    @is_long
    def test_download(self) -> None:
        host = self.boot()
        url = "http://10.0.0.5:8079"
        self.run_here(f"""
            cp /usr/bin/curl {host.root}/usr/bin
            cp $(ldd /usr/bin/curl | grep -o '/[^ ]*') {host.root}/usr/lib
            mkdir site
            cp {PACKAGES}/{{SHA256SUMS,martlet_*.deb}} site
            DOWNLOAD_URL={url} {ROOT}/packaging/write-installer site {VERSION}
            DOWNLOAD_URL= {ROOT}/packaging/write-installer {host.home} {VERSION}
        """)
        self.start("exec python3 -u -m http.server --bind 10.0.0.5 --directory site 8079", ready="Serving HTTP")

        # Neither a pipe nor another user's files make the current directory the source.
        host.run("install -o nobody /mnt/release/SHA256SUMS .")
        self.assertIn("with --from", refusal(host, "sh install.sh"))
        self.assertIn("with --from", refusal(host, "cd /mnt/release; sh </root/install.sh"))
        self.assertIn("cannot download", refusal(host, f"sh install.sh --from {url} --tarball"))

        [download] = blocks("docs/getting-started/install.md", "Install from a URL")
        host.run(download.replace("URL", url))
        self.check_store_with_backups(host)
        self.assertIn(f"the package in {url}", host.run(f"curl -fsS {url}/install.sh | sh"))

    @is_long
    def test_upgrade_of_an_installation_by_hand(self) -> None:
        """Up to 0.7.0, the tarball's README had its reader copy the files."""
        host = self.boot()
        host.run("""
            tar --strip-components 1 -xf /mnt/release/*.tar.gz
            install -m 0755 martlet martletctl martlet-bench martlet-certificates /usr/bin/
            install -m 0644 *.service *.timer /etc/systemd/system/
            mkdir -p /usr/share/martlet && cp -r docs /usr/share/martlet/
            useradd --system --user-group --no-create-home --shell /usr/sbin/nologin martlet
            install -d -o martlet /srv/store
            sed -i 's,--default-data-dir=.*,--data-dir=/srv/store,' /etc/systemd/system/martlet.service
            systemctl daemon-reload
            systemctl enable --now martlet
            martletctl put /hello world
        """)
        self.assertEqual(dead_links(host.home), [])
        self.assertIn("wrong checksum", refusal(host, "echo >>martletctl; ./install.sh"))

        pretend_version(host, "/usr/bin", "0.7.0")
        self.assertIn("keeping /etc/systemd/system/martlet.service", self.check_upgrade(host))

        # A unit that the previous release has installed is replaced.
        units = "{/etc/systemd/system,/usr/share/martlet/deploy/systemd}/martlet-doctor.timer"
        host.run(f"echo '# previous' | tee -a {units}; {INSTALL}; ! grep previous {units}")

        pretend_version(host, "/usr/bin", "0.7.0")
        host.run("echo ETCD_HEARTBEAT_INTERVAL=wrong >>/etc/default/martlet")
        self.assertIn("does not serve clients yet", refusal(host, INSTALL))
        # The second run finds a member that is already failing.
        self.assertIn("does not serve clients yet", refusal(host, INSTALL))
        host.run("martlet-uninstall.sh; grep /srv/store /etc/systemd/system/martlet.service")


@is_long
class Debian12(HostCase):
    def test_package(self) -> None:
        host = self.boot()
        host.run(f"{INSTALL}; dpkg --status martlet; test ! -e /var/lib/martlet; ! systemctl is-active martlet")
        host.run(f"{PIPED} setup --backup-to '/srv/my backups'; test -d '/srv/my backups'")
        self.check_store_with_backups(host)
        self.check_second_run_restarts_nothing(host)

        set_version = "sed -i '/^Package: martlet$/,/^$/s/^Version: .*/Version: {}/' /var/lib/dpkg/status"
        host.run(set_version.format("10.0.0"))
        self.assertIn("refusing to downgrade", refusal(host, INSTALL))
        host.run(set_version.format("0.7.0"))
        self.check_upgrade(host)

    def test_tarball(self) -> None:
        host = self.boot()
        host.run(f"rm /usr/bin/apt-get; mount -t tmpfs -o noexec none /var/tmp; {INSTALL} setup")
        self.check_store_with_backups(host)
        self.check_second_run_restarts_nothing(host)
        self.check_tarball_life(host, "/usr/local/bin")

        host.run(f"{INSTALL} --bin-dir /srv/tools setup")
        host.reboot(self)
        self.assertEqual(eventually(host.run, READ), "world")

        # A message cites the manual where it is installed.
        host.run("echo ETCD_AUTO_TLS=true >>/etc/default/martlet")
        page = refusal(host, "martletctl setup").split()[-1]
        self.assertEqual(host.run(f"ls {page}"), "/srv/tools/share/martlet/docs/reference/by-hand.md")

    def test_k3s_with_a_read_only_usr(self) -> None:
        nas = self.folder / "nas"
        nas.mkdir()
        host = K3sHost(self, NAMES[0], nas, options=WITH_RELEASE, system=self.system)
        host.profile = LOGIN
        host.run("apt-get purge -y martlet")

        # The stand-in's sqlite3 needs the library that was copied with it, and Debian 13 has another.
        host.run("""
            mv /usr/bin/sqlite3 /usr/lib
            printf '#!/bin/sh\\nLD_LIBRARY_PATH=/usr/lib exec /usr/lib/sqlite3 "$@"' >/usr/bin/sqlite3
            chmod +x /usr/bin/sqlite3
        """)
        host.install_k3s()
        objects = host.objects()
        host.run(READ_ONLY_USR)

        # `setup` asks before it stops k3s. `script` gives it a terminal.
        setup = f"{PIPED} setup --backup-to /mnt/nas/martlet"
        self.assertIn("confirm the plan on a terminal", refusal(host, f"setsid --wait sh -c '{setup}'"))
        self.assertIn("nothing was changed", refusal(host, f"echo n | script -qec '{setup}' /dev/null"))
        host.run(f"echo y | script -qec '{setup}' /dev/null")

        self.assertLessEqual(objects, host.objects())
        host.run("k3s kubectl create configmap after; martletctl get /registry/configmaps/default/after | grep -ac .")
        self.assertRegex(host.run("systemctl restart k3s; systemctl show --property ExecStartPost k3s"),
                         "path=/opt/bin/martletctl .* code=exited ; status=0")
        self.assertNotIn("/usr/bin/martlet", host.run("cat /etc/systemd/system/martlet*.service; systemctl cat k3s"))
        self.assertIn("martletctl leave", refusal(host, "martlet-uninstall.sh"))

        host.run("martletctl leave --yes; martlet-uninstall.sh")
        self.assertIn("after", host.objects())
        self.assertNotIn("martlet", host.run("systemctl cat k3s"))
        self.assertEqual(host.run(INSTALLED_FILES), "")


class Debian13(Debian12):
    system = "debian-13"
