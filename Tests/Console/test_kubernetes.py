"""What a member and the doctor do for a store that an API server uses, and for endpoints of two clusters."""
import json
import socket

from members import PROGRAMS, Member, encoded
from test_doctor import DoctorCase
from server_process import ServerProcess
from waiting import PATIENCE_SECONDS, eventually, until

OF_MACHINE = "--ignore=slow-disk,disk-space"


def frozen_range(member: Member, key: bytes, end: bytes) -> socket.socket:
    """Asks for a range over HTTP/2, and takes no more of the answer than the first window."""

    def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
        return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload

    def sized(text: bytes) -> bytes:
        return bytes([len(text)]) + text

    fields = {b":method": b"POST", b":scheme": b"http", b":path": b"/etcdserverpb.KV/Range", b":authority": b"m1",
              b"content-type": b"application/grpc", b"te": b"trailers"}
    headers = b"".join(b"\0" + sized(name) + sized(value) for name, value in fields.items())
    message = b"\x0a" + sized(key) + b"\x12" + sized(end)
    connection = socket.create_connection(("127.0.0.1", member.port), PATIENCE_SECONDS)
    connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, b"") + frame(1, 4, 1, headers)
                       + frame(0, 1, 1, len(message).to_bytes(5) + message))
    until(lambda: key in connection.recv(65536, socket.MSG_PEEK))
    return connection


class UnderAPIServer(DoctorCase):
    def test_notes_keep_the_exit_code_and_can_be_ignored(self) -> None:
        [member] = self.start(1)
        self.assertEqual(self.rules(member), set())
        member.put("/registry/ranges/serviceips", "k8s\0")
        said = member.ctl("doctor", OF_MACHINE).stdout
        self.assertIn("NOTE: No member writes backups.", said)
        self.assertIn(f"no certificate or password at {member.url} and {member.peer_url}.", said)
        verdict = json.loads(member.ctl("doctor", OF_MACHINE, "--ignore=no-backup", "-w", "json").stdout)
        self.assertEqual([finding["rule"] for finding in verdict["findings"]], ["open-port"])
        self.assertIn("no-backup", verdict["ignored"])

    def test_history_gives_way_only_there(self) -> None:
        [member] = self.start(1, "--quota-backend-bytes=2000000")

        def store() -> dict[str, int]:
            return member.api("member")["store"]

        for _ in range(15):
            member.put("/object", "x" * 100_000)
        self.assertNotIn("NOSPACE", member.ctl("alarm", "list").stdout)
        self.assertEqual(store()["compactRevision"], 0)
        member.put("compact_rev_key", "1")
        for _ in range(30):
            until(lambda: store()["usedBytes"] < 1_300_000)
            member.put("/object", "x" * 100_000)
        self.assertGreater(store()["oldVersions"], 1)

    def test_frozen_reader_is_named(self) -> None:
        [member] = self.start(1, "--quota-backend-bytes=14000000")
        for number in range(12):
            revision = member.put(f"/large/{number}", "x" * 1_000_000)
        # After a restart the values are on the disk only, so an answer needs their history.
        member.stop()
        self.launch([member])
        reader = self.enterContext(frozen_range(member, b"/large/", b"/large0"))
        member.json("/v3/kv/deleterange", {"key": encoded("/large/"), "range_end": encoded("/large0")})
        member.ctl("compaction", str(revision + 1))

        def named() -> None:
            [finding] = [finding for finding in self.findings(member) if finding["rule"] == "quota"]
            self.assertIn(f"the client at 127.0.0.1:{reader.getsockname()[1]} does not read", finding["remedy"])

        eventually(named)
        reader.close()
        until(lambda: not self.rules(member))

    def test_volatile_store_is_asked(self) -> None:
        [member] = self.plan(1)
        durable, path = f"unix://{self.folder}/d.sock", self.folder / "v.sock"
        member.flags.append(f"--listen-client-urls={member.url},{durable}")
        self.launch([member])
        volatile = self.enterContext(ServerProcess([
            PROGRAMS / "martlet", f"--volatile-beside={durable}", f"--volatile-revision-file={self.folder}/revision",
            f"--data-dir={self.folder}/run", f"--listen-client-urls=unix://{path}",
            f"--advertise-client-urls=unix://{path}", "--log-level=error"], self.folder / "volatile.log"))
        until(path.exists)
        until(lambda: not self.rules(member))
        volatile.kill()
        volatile.wait(PATIENCE_SECONDS)
        self.assertEqual(self.rules(member), {"volatile-store-down"})
        path.unlink()
        [finding] = [finding for finding in self.findings(member) if finding["rule"] == "volatile-mark-left"]
        self.mend(member, finding["command"])


class Endpoints(DoctorCase):
    def test_restored_member_with_the_old_ids(self) -> None:
        [old] = self.start(1)
        new = Member(self, "restored")
        cluster = [f"--name={old.name}", f"--initial-cluster={old.name}={old.peer_url}",
                   f"--initial-advertise-peer-urls={old.peer_url}"]
        old.ctl("snapshot", "save", self.folder / "backup")
        old.ctl("snapshot", "restore", self.folder / "backup", f"--data-dir={new.directory}", *cluster)
        new.flags = cluster
        self.launch([new])
        self.assertEqual(self.rules(old, f"--endpoints=127.0.0.1:{old.metrics_port}"), set())
        self.says(old, f"CRITICAL: The endpoints {old.url} and {new.url} belong to different clusters: *",
                  "martletctl endpoint status *", f"--endpoints={new.url}")

    def test_follower_confirms_its_own_removal(self) -> None:
        members = self.start(3, "--election-timeout=3000", "--strict-reconfig-check=false")
        self.assertNotIn("clusters-differ", self.rules(members[0], *(f"--endpoints={m.url}" for m in members[1:])))
        reports = {member: member.api("cluster")["observer"] for member in members}
        leader = members[0].api("member")["leader"]
        follower = next(member for member in members if reports[member] != leader)
        answer = json.loads(follower.ctl("member", "remove", reports[follower], "-w", "json").stdout)
        self.assertEqual(len(answer["members"]), 2)
        self.assertEqual(follower.process.wait(PATIENCE_SECONDS), 0)
