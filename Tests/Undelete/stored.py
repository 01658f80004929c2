"""A member with the objects that an API server would write, as JSON."""
import json

from plane import Plane


class Stored(Plane):
    def setUp(self):
        super().setUp()
        [self.member] = self.start(1)
        self.put("namespaces/shop")

    def put(self, path, metadata=(), **fields):
        """The object's UID is its path. Returns the revision."""
        value = {"apiVersion": "v1", "kind": "Thing", "metadata": {"uid": path, **dict(metadata)}, **fields}
        return self.member.put(f"/registry/{path}", json.dumps(value))

    def text(self, path):
        return self.member.ctl("get", f"/registry/{path}", "--print-value-only").stdout.strip()

    def get(self, path):
        return json.loads(self.text(path))

    def ctl(self, words, status=0):
        return self.shell(self.member, f"martletctl {words}", status)
