"""The playbook imports a k3s server and grows from it, under a writer and despite interruptions."""
import functools
import http.server
import threading

from ansible_hosts import PLAY, PLAY_SECONDS, AnsibleCase
from host_case import is_long, marked
from hosts import NAMES, address
from k3s_hosts import UID, K3sHost
from support import ROOT


@is_long
class Growth(AnsibleCase):
    def interrupt(self, host: K3sHost, when: str) -> None:
        """Kills the playbook, and cuts the host's power, as soon as a condition holds there."""
        playbook = self.start(f"exec {ROOT}/scripts/ansible {PLAY}", ready="PLAY")
        # The command is suspended at once, because a fast host could finish it before the power is off.
        host.run(f"until {when}; do sleep 0.02; done; kill -STOP $(pidof martletctl)", seconds=PLAY_SECONDS)
        host.power_off()
        self.stop(playbook)

        host.reboot(self)
        host.run("systemctl start ssh systemd-user-sessions")
        host.run("test -e /etc/martlet/unfinished")

    def serve_release(self) -> str:
        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=self.folder)
        server = self.enterContext(http.server.ThreadingHTTPServer(("10.0.0.5", 0), handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        return f"http://10.0.0.5:{server.server_port}/release/"

    def test_the_last_server_has_sqlite(self) -> None:
        first, second, last = [self.add_host(name) for name in NAMES]
        self.install_k3s(last)
        last.start_writer()
        uid = last.run(UID)
        self.write_inventory(self.hosts)

        before = self.fingerprints()
        self.assertEqual(len(self.changed_hosts(self.play("--check"))), 3)
        self.assertEqual(self.fingerprints(), before)
        self.expect_stop("may have a cluster already", f"--limit '!{address(last.name)}'")

        self.interrupt(last, marked("importing"))
        self.interrupt(first, marked("joining"))
        self.interrupt(second, "test -e /var/lib/martlet/member/pki/peer.crt")
        self.play()

        self.expect_voters(first, 3)
        self.expect_no_change("--check")

        self.install_k3s(first)
        self.assertEqual(first.run(UID), uid)
        self.expect_all_writes(last, first)

        # The new k3s repeats the inherited settings as flags, as under k3s-ansible.
        self.expect_no_change()

    def test_one_server_gets_a_second_and_a_third_vote(self) -> None:
        first, second, nas = [self.add_host(name) for name in NAMES]
        url = self.serve_release()
        self.write_inventory([first], martlet_release=url)
        self.play()
        self.install_k3s(first)
        first.start_writer()

        self.write_inventory([second, first], nas, martlet_release=url)
        self.assertIn("[WARNING]: whoever can read its data", self.play())
        self.expect_voters(first, 3)
        self.assertTrue(self.state(nas)["storeOnly"])
        self.expect_no_change()

        # A member that the inventory lacks stays.
        self.write_inventory([second, first], martlet_release=url)
        self.expect_no_change()
        self.expect_voters(first, 3)

        self.install_k3s(second)
        self.expect_all_writes(first, second)
