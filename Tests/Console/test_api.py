"""The console's JSON: its figures, and the callers that get them."""
import json

from members import RARE_ELECTIONS, Case, Member, encoded
from waiting import until

SECRET = "/registry/secrets/hidden/token"
KEY_TARGETS = [f"/console/api/{target}" for target in
               ["usage", "keys", f"versions?key={SECRET}", f"value?key={SECRET}"]]


def without_own_urls(text: str, member: Member) -> str:
    """Everybody may see a member's URLs. On loopback they would look like the address of a client."""
    return text.replace(member.url, "").replace(member.peer_url, "")


class Access(Case):
    def test_other_ports_show_no_keys(self):
        http_port = self.free_port()
        [member] = self.plan(1, f"--listen-client-http-urls=http://127.0.0.1:{http_port}",
                             "--enable-grpc-gateway=false", "--quota-backend-bytes=100000")
        member.use_tls()
        self.launch([member])
        member.ctl("put", SECRET, "x" * 85_000)
        for port in [member.metrics_port, http_port]:
            self.assertEqual([member.http(target, port=port).status for target in KEY_TARGETS], [403] * 4)
            self.assertEqual(member.http("/console/api/sign-in", {"name": "root"}, port=port).status, 404)
            text = str([member.json(f"/console/api/{name}", port=port) for name in ["cluster", "member", "history"]])
            self.assertIn("of its quota", text)
            self.assertNotRegex(without_own_urls(text, member), r"registry|127\.0\.0\.1|'client'|/pki")

    def test_users_see_only_their_keys(self):
        [member] = self.start(1)
        member.put_all([(SECRET, "x" * 999), ("/registry/secrets/ann/a", "1"), ("/registry/secrets/one", "2"),
                        ("/registry/secrets/one-hidden", "3"), ("/hidden/a", "4")])
        self.addCleanup(member.watch("/registry/secrets/hidden/").close)
        member.enable_users("ann", "read /registry/secrets/ann/ --prefix", "read /registry/secrets/one",
                            "write /hidden/ --prefix")
        for target in KEY_TARGETS + [f"/console/api/{name}" for name in ["cluster", "member", "history"]]:
            for headers in [{}, {"authorization": "forged.1"}]:
                self.assertEqual(member.http(target, headers=headers).status, 401)
        ann, root = ({"authorization": member.json("/console/api/sign-in", {"name": name, "password": "pw"})["token"]}
                     for name in ["ann", "root"])
        member.put("/hidden/b", headers=ann)
        [row] = member.api("usage", ann)["rows"]
        self.assertEqual((row["keys"], row["revisions"], row["watchers"]), (2, 2, 0))
        self.assertEqual(member.api("keys", ann)["rows"],
                         [{"key": "/registry/", "isPrefix": True, "keys": 2, "bytes": row["bytes"]}])
        for prefix in ["", "/hidden/", "/registry/secrets/", "/registry/secrets/hidden/"]:
            self.assertNotIn("hidden", str([member.api(name, ann, prefix=prefix) for name in ["usage", "keys"]]))
        self.assertEqual([member.http(target, headers=ann).status for target in KEY_TARGETS], [200, 200, 403, 403])
        text = str([member.api("cluster", ann), member.api("member", ann)])
        self.assertNotIn("127.0.0.1", without_own_urls(text, member))
        self.assertIn(("ann", 1), [(row["user"], row["calls"]) for row in member.api("member", root)["writers"]])
        self.assertRegex(member.ctl("du", "--user=ann:pw", "--interval=0s").stdout, r"TOTAL at revision \d+ +2 ")
        self.assertEqual(member.http(KEY_TARGETS[3], headers=root, port=member.metrics_port).status, 403)
        member.ctl("user", "revoke-role", "ann", "r", "--user=root:pw")
        self.assertEqual(member.api("keys", ann)["rows"], [])

    def test_open_peer_port_hides_writers_once_users_exist(self):
        m1, m2 = self.start(2, RARE_ELECTIONS)
        m2.put("key", source="127.0.0.7")

        def writers(headers=()):
            [row] = [row for row in m1.api("cluster", headers)["members"] if row["name"] == "m2"]
            assert row.get("report"), "m2 has not answered"
            return [writer["address"] for writer in row["report"]["writers"]]

        until(lambda: "127.0.0.7" in writers())
        m1.enable_users("ann")
        root = {"authorization": m1.json("/console/api/sign-in", {"name": "root", "password": "pw"})["token"]}
        until(lambda: writers(root) == [])
        self.assertIn("127.0.0.7", str(until(lambda: m2.api("member", root))))

    def test_certificate_names_the_user_and_serves_no_other_site(self):
        [member] = self.plan(1)
        member.use_tls()
        self.launch([member])
        member.put_all([(SECRET, "x"), ("/open/a", "y")])
        self.assertEqual(member.api("member")["writers"][0]["user"], "client")
        forged = member.http("/v3/kv/deleterange", {"key": encoded(SECRET)}, {"origin": "https://evil.example"})
        self.assertEqual((forged.status, member.http(KEY_TARGETS[3]).body), (403, b"x"))
        member.enable_users("client", "read /open/ --prefix")
        self.assertEqual([row["key"] for row in member.api("keys")["rows"]], ["/open/"])

    def test_other_sites_and_bad_requests(self):
        [member] = self.start(1)
        for status, headers in [(200, {"host": "localhost"}), (200, {"host": "[::1]:1"}), (200, {"origin": member.url}),
                                (421, {"host": "evil.example"}), (421, {"host": "127.0.0.1.evil.example"}),
                                (403, {"origin": "http://evil.example"}), (403, {"sec-fetch-site": "same-site"})]:
            response = member.http("/console/api/keys", headers=headers)
            self.assertEqual(response.status, status, headers)
            self.assertNotIn("access-control", str(response.headers))
            self.assertIn("default-src 'none'", response.headers["content-security-policy"])
        for method in ["OPTIONS", "POST", "PUT", "DELETE"]:
            self.assertEqual(member.http("/console/api/keys", method=method).status, 405)
        for status, target in [(307, "../files.c"), (404, "files.c"), (400, "api/keys?prefix=%f"), (400, "api/value"),
                               (404, "api/value?key=a"), (400, "api/value?key=a&revision=99"),
                               (400, "api/usage?since=-1"), (200, f"api/versions?key=a&revision={2**63 - 1}")]:
            self.assertEqual(member.http("/console/" + target).status, status, target)

    def test_whitelist(self):
        [member] = self.start(1, "--host-whitelist=store.example")
        self.assertEqual(member.http("/console/", headers={"host": "store.example"}).status, 200)
        self.assertEqual(member.http("/console/", headers={"sec-martlet-tool": "1"}).status, 421)

    def test_turned_off(self):
        [member] = self.start(1, "--enable-console=false")
        member.put("/a/b")
        for port in [member.port, member.metrics_port]:
            for target in ["/console/", "/console/api/cluster"]:
                self.assertEqual(member.http(target, port=port).status, 404)
        self.assertRegex(member.ctl("du", "--interval=0s").stdout, r"/a/ +1 ")


class Figures(Case):
    def test_usage_and_versions_from_memory_and_from_disk(self):
        [member] = self.start(1, "--unsafe-no-fsync")
        member.put_all((f"/registry/events/a/{number}", "x") for number in range(700))
        member.ctl("del", "--prefix", "/registry/events/")
        for _ in range(300):
            last = member.put("/registry/example.com/widgets/a/w", "x" * 1000)
        member.put("/registry/events/a/0", "again")
        for _ in range(2):
            usage = member.api("usage", since=last - 10)
            rows = {row["prefix"]: row for row in usage["rows"]}
            self.assertEqual({name: (row["keys"], row["revisions"], row["recentWrites"]) for name, row in rows.items()},
                             {"/registry/events/": (1, 1401, 1), "/registry/example.com/widgets/": (1, 300, 10)})
            self.assertAlmostEqual(rows["/registry/example.com/widgets/"]["historyBytes"], 299 * 1049, delta=2000)
            self.assertEqual(usage["largest"][0]["key"], "/registry/example.com/widgets/a/w")
            self.assertEqual(json.loads(member.ctl("du", "-w", "json", "--interval=0s").stdout),
                             member.api("usage", since=usage["revision"]))
            self.assertEqual(member.api("versions", key="/registry/events/a/0"),
                             {"versions": [{"revision": last + 1, "version": 1, "lastRevision": last + 1}],
                              "next": last})
            self.assertEqual(member.api("versions", key="/registry/events/a/0", revision=last)["versions"],
                             [{"revision": 9, "version": 0, "lastRevision": last},
                              {"revision": 2, "version": 1, "lastRevision": 8}])
            member.stop()
            self.launch([member])
        member.ctl("compaction", last - 1)
        history = member.api("versions", key="/registry/example.com/widgets/a/w")
        self.assertEqual(([row["version"] for row in history["versions"]], history["next"]), ([300, 299], None))

    def test_answers_are_bounded(self):
        [member] = self.start(1)
        keys = [f"/{number:04}/key" for number in range(1200)] + [b"\0", b"\xff\xff", "long" * 50_000]
        member.put_all((key, "") for key in keys)
        usage = member.api("usage")
        self.assertEqual((len(usage["rows"]), sum(row["keys"] for row in usage["rows"])), (1001, len(keys)))
        listed, page = [], {"next": ""}
        while page["next"] is not None:
            page = member.json("/console/api/keys?from=" + page["next"])
            self.assertLessEqual(len(page["rows"]), 200)
            listed += [row["key"] for row in page["rows"]]
        self.assertEqual(listed, ["%00", *(key[:6] for key in keys[:1200]), "long" * 256, "%FF%FF"])

        def some_are_refused():
            connections = [member.send("/console/api/usage") for _ in range(30)]
            statuses = {connection.getresponse().status for connection in connections[15:]}
            for connection in connections:
                connection.close()
            return 429 in statuses

        until(some_are_refused)
        until(lambda: member.api("usage"))
