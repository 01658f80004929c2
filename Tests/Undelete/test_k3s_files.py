"""`--from` with the files of a k3s that has no Martlet. SQLite itself writes the database."""
import contextlib
import json
import os
import shutil
import sqlite3
import threading

from members import martletctl
from plane import Plane

MAPS = "/registry/configmaps/shop/"


class Kine:
    """Writes rows as kine does. They stay in the write-ahead file until the database is closed."""

    def __init__(self, path):
        self.database = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
        self.database.executescript("""
            PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;
            CREATE TABLE kine (id INTEGER PRIMARY KEY AUTOINCREMENT, name INTEGER, created, deleted, create_revision,
                prev_revision, lease, value, old_value)""")
        self.living = {}
        self.write("compact_rev_key", "")

    def write(self, key, value, deleted=False):
        creation, previous = self.living.pop(key, (0, 0))
        row = (key, not creation and not deleted, deleted, creation, previous, value.encode())
        revision = self.database.execute("INSERT INTO kine VALUES (NULL, ?, ?, ?, ?, ?, 0, ?, NULL)", row).lastrowid
        if not deleted:
            self.living[key] = (creation or revision, revision)
        return revision

    def config_map(self, name, colour, deleted=False):
        content = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "shop"},
                   "data": {"colour": colour}}
        return self.write(MAPS + name, json.dumps(content), deleted)

    def compact(self, revision):
        self.database.executescript(f"""
            DELETE FROM kine WHERE id IN (SELECT prev_revision FROM kine WHERE id BETWEEN 2 AND {revision})
                OR deleted AND id <= {revision};
            UPDATE kine SET prev_revision = {revision} WHERE id = 1""")


class K3sFiles(Plane):
    def setUp(self):
        super().setUp()
        self.path = self.folder / "k3s' db?" / "state.db"
        self.path.parent.mkdir()
        self.scratch = self.folder / "scratch"
        self.scratch.mkdir()

        self.kine = kine = Kine(self.path)
        self.enterContext(contextlib.closing(kine.database))
        for name, colour in [("web", "red"), ("web", "green"), ("old", "grey"), ("lost", "white")]:
            kine.config_map(name, colour)
        lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "a"},
                 "spec": {"renewTime": "2026-01-31T12:00:00.000000Z"}}
        kine.compact(kine.write("/registry/leases/kube-node-lease/a", json.dumps(lease)))
        kine.database.execute("PRAGMA wal_checkpoint(TRUNCATE)")

        kine.config_map("web", "blue")
        kine.write("gap-8", "", deleted=True)
        kine.config_map("lost", "white", deleted=True)

    def read(self, line, path, status=0):
        done = martletctl(*line.split(), "--from", path, f"--endpoints=127.0.0.1:{self.free_port()}",
                          environment={"TZ": "UTC", "TMPDIR": str(self.scratch)})
        self.assertEqual(done.returncode, status, done.stderr)
        self.assertEqual(os.listdir(self.scratch), [])
        return done

    def check_history(self, path):
        done = self.read("changes -w json", path)
        self.assertIn("the revisions 6 to 9, since about 2026-01-31 12:00:00 UTC", done.stderr)
        self.assertNotIn("Warning", done.stderr)
        changes = [(change["name"], change["action"]) for change in json.loads(done.stdout)["changes"]]
        self.assertEqual(changes, [("lost", "deleted"), ("web", "modified")])

        get = "resource get cm -n shop -o yaml"
        self.assertIn("grey", self.read(f"{get} old", path).stdout)
        self.assertIn("green", self.read(f"{get} web --to-revision 6", path).stdout)
        self.assertIn("does not reach back", self.read(f"{get} web --to-revision 5", path, status=1).stderr)

    def test_database_of_a_running_k3s(self):
        self.check_history(self.path)

        refusal = martletctl("migrate", "from-kine", self.path, "--data-dir", self.folder / "data")
        self.assertIn("stop k3s or kine first", refusal.stderr)

    def test_copy_with_and_without_its_log(self):
        copy = shutil.copytree(self.path.parent, self.folder / "copy")
        before = {path: path.read_bytes() for path in copy.iterdir()}
        self.check_history(copy / "state.db")
        self.assertEqual({path: path.read_bytes() for path in copy.iterdir()}, before)
        self.assertIn(f"--from {copy}/state.db", self.read("changes", copy, status=1).stderr)

        (copy / "state.db-wal").unlink()
        self.assertIn("state.db-wal is missing", self.read("changes", copy / "state.db").stderr)
        os.truncate(copy / "state.db", 5000)
        self.assertIn("is damaged", self.read("changes", copy / "state.db", status=1).stderr)

    def test_one_state_is_read_during_writes_and_checkpoints(self):
        ended = threading.Event()
        self.kine.database.execute("PRAGMA wal_autocheckpoint = 5")

        def write_pair():
            colour = os.urandom(8).hex()
            self.kine.database.execute("BEGIN")
            self.kine.config_map("web", colour)
            revision = self.kine.config_map("old", colour)
            self.kine.database.execute("COMMIT")
            self.kine.compact(revision)

        def keep_writing():
            while not ended.wait(0.001):
                write_pair()

        write_pair()
        writer = threading.Thread(target=keep_writing)
        writer.start()
        self.addCleanup(writer.join)
        self.addCleanup(ended.set)

        for _ in range(5):
            first, second = json.loads(self.read("resource get cm -n shop -o json", self.path).stdout)["items"]
            self.assertEqual(first["data"], second["data"])
        self.assertTrue(writer.is_alive())

    def test_deletion_from_before_the_switch_is_undone(self):
        [store] = self.start(1)
        store.put("/registry/namespaces/shop", '{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"shop"}}')

        deletion = json.loads(self.read("changes -w json", self.path).stdout)["changes"][0]
        self.shell(store, deletion["command"] + " --yes")
        self.assertIn("white", store.ctl("get", MAPS + "lost").stdout)

    def test_directory_of_snapshots_names_the_newest(self):
        [store] = self.start(1)
        directory = self.folder / "snapshots"
        directory.mkdir()
        newest = directory / "etcd-snapshot-pi.lan-1700000900"
        store.ctl("snapshot", "save", "--format=etcd", newest)
        shutil.copy(newest, directory / "on-demand-pi.lan-1700000000")
        (directory / "notes").write_text("The newest file is no snapshot.")

        self.assertIn(f"the newest: --from {newest}\n", self.read("changes", directory, status=1).stderr)
        self.read("changes", newest)
