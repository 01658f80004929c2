"""The console on the compacted data of a real API server, and the printed commands for odd names."""
import base64
import json
from urllib.parse import quote

from browser import BrowserCase
from members import encoded
from plane import DEFINITIONS, Plane
from waiting import eventually

ROLES = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/roles"
GADGETS = "/apis/example.com/v1/gadgets"
SERVICES = "/api/v1/namespaces/default/services"
ODD_NAMES = ["a'\u0301;  exit 9; '\u0301\\", "--yes", "\u0301$(exit 9)"]
UNTYPABLE = "a\x1b[2Kb"


class Console(BrowserCase, Plane):
    def open_key(self, key):
        self.browser.get("about:blank")
        self.browser.get(f"{self.store.url}/console/#keys?key={quote(quote(key))}")
        self.shows("Value", ".version button")

    def compact(self):
        self.store.ctl("compaction", self.store.put("/other"))

    def paint(self, path, colour):
        """Changes a label as the manager of that name."""
        content = self.call("GET", path)
        content["metadata"]["labels"] = {"colour": colour}
        return self.call("PUT", f"{path}?fieldManager={colour}", content)

    def check_undo(self, command, path):
        self.shell(self.store, command + " --yes --settle=0s")
        self.assertNotIn("labels", self.call("GET", path)["metadata"])

    def test_compacted_cluster(self):
        [self.store] = self.start(1)
        self.start_api_server(self.store, "--etcd-compaction-interval=0")
        self.browser.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "UTC"})
        self.create(DEFINITIONS, "gadgets.example.com", spec={
            "group": "example.com", "scope": "Cluster", "names": {"plural": "gadgets", "kind": "Gadget"},
            "versions": [{"name": "v1", "served": True, "storage": True,
                          "schema": {"openAPIV3Schema": {"type": "object",
                                                         "x-kubernetes-preserve-unknown-fields": True}}}]})
        eventually(self.call, "GET", GADGETS)
        self.create(GADGETS, "web", apiVersion="example.com/v1", kind="Gadget", spec={"size": 1})
        eventually(self.call, "GET", "/api/v1/namespaces/default")
        self.create(SERVICES + "?fieldManager=installer", "web", spec={"ports": [{"port": 80}]})
        for name in [*ODD_NAMES, UNTYPABLE]:
            self.create(ROLES, name)
        self.compact()

        self.check_unchanged_objects()
        self.check_change("/registry/services/specs/default/web", SERVICES + "/web")
        self.check_change("/registry/example.com/gadgets/web", GADGETS + "/web")
        self.check_odd_names()
        self.check_compaction_under_an_open_page()

    def check_unchanged_objects(self):
        everything = {"key": encoded("/registry/"), "range_end": encoded("/registry0"), "keys_only": True}
        keys = [base64.b64decode(pair["key"]).decode() for pair in self.store.json("/v3/kv/range", everything)["kvs"]]
        one_of_each_resource = {key.split("/")[2]: key for key in keys}
        self.assertGreater(len(one_of_each_resource), 8)
        for key in one_of_each_resource.values():
            self.open_key(key)

        self.open_key("/registry/services/specs/default/web")
        self.shows("port: 80", ".lines")
        self.shows("Last recorded write by installer", ".writer")
        self.assertEqual(self.text(".undo"), "")

    def check_change(self, key, path):
        entries = self.paint(path, "saffron")["metadata"]["managedFields"]
        [time] = [entry["time"] for entry in entries if entry["manager"] == "saffron"]
        self.open_key(key)
        self.shows(f"Written by saffron at {time[:10]} {time[11:19]} +0000", ".writer")
        self.shows("saffron", "ins")
        self.assertNotIn("manage", self.text(".lines"))

        self.evaluate("document.querySelector('.version .bar button:last-child').click()")
        self.shows("managedFields", ".lines")
        self.check_undo(self.text(".undo code"), path)

        self.open_key(key)
        self.shows("saffron", "del")
        self.assertNotRegex(self.text(".writer"), "saffron|installer")

    def command_of_changes(self, name):
        report = json.loads(self.store.ctl("changes", f"role/{name}", "-n", "default", "-w", "json").stdout)
        return report["changes"][0].get("command")

    def check_odd_names(self):
        for name in ODD_NAMES:
            path = f"{ROLES}/{quote(name)}"
            self.paint(path, "red")
            self.check_undo(self.command_of_changes(name), path)

            self.paint(path, "blue")
            self.open_key("/registry/roles/default/" + name)
            self.check_undo(self.text(".undo code"), path)

        self.paint(f"{ROLES}/{quote(UNTYPABLE)}", "red")
        self.assertIsNone(self.command_of_changes(UNTYPABLE))
        self.open_key("/registry/roles/default/" + UNTYPABLE)
        self.assertEqual(self.text(".undo"), "")

    def check_compaction_under_an_open_page(self):
        self.open_key("/registry/services/specs/default/web")
        self.compact()
        self.evaluate("document.querySelector('.versions button').click()")
        self.choose("Read it again")
        self.shows("port: 80", ".lines")
