"""Others write while `undelete` and `revert` run."""
import json

from members import Case
from relay import relayed

SETTINGS = "/registry/configmaps/shop/settings"
ACCOUNT = "/registry/serviceaccounts/shop/default"


def thing(uid: str, text: str = "") -> str:
    return json.dumps({"kind": "Thing", "metadata": {"uid": uid}, "text": text})


class Races(Case):
    def setUp(self) -> None:
        super().setUp()
        [self.member] = self.start(1)
        self.revision = self.member.put_all([
            ("/registry/namespaces/shop", thing("1")), (ACCOUNT, thing("2")), (SETTINGS, thing("3", "old value"))])

    def value(self, key: str) -> str:
        return str(self.member.ctl("get", key, "--print-value-only").stdout.strip())

    def test_a_key_that_appears_is_dropped_and_the_rest_is_written(self) -> None:
        self.member.ctl("del", "--prefix", "/registry/")
        status, text = relayed(self.member.port, ["undelete", "-n", "shop", "--yes"],
                               lambda sent: b"old value" in sent, lambda _: self.member.put(ACCOUNT, thing("new")))
        self.assertEqual(status, 0, text)
        self.assertIn("Wrote 2 keys.\nNot written, because another client wrote first: 1 key\n  serviceaccounts", text)
        self.assertEqual([self.value(ACCOUNT), self.value(SETTINGS)], [thing("new"), thing("3", "old value")])

    def test_a_key_that_is_removed_again_is_reported_and_the_remedy_works(self) -> None:
        self.member.ctl("del", "--prefix", "/registry/")
        status, text = relayed(self.member.port, ["undelete", "-n", "shop", "--yes"],
                               lambda _: self.value(SETTINGS) != "", lambda _: self.member.ctl("del", SETTINGS))
        self.assertEqual(status, 1, text)
        self.assertIn("Removed again by a controller: 1 key\n  configmaps  1  settings", text)
        self.member.ctl("undelete", "-n", "shop", "--yes", *text.split()[-2:])
        self.assertEqual(self.value(SETTINGS), thing("3", "old value"))

    def test_revert_keeps_a_write_that_follows_its_plan(self) -> None:
        self.member.put(SETTINGS, thing("3", "wrong"))
        status, text = relayed(
            self.member.port, ["revert", "cm", "settings", "-n", "shop", f"--to-revision={self.revision}", "--yes"],
            lambda sent: b"old value" in sent, lambda _: self.member.put(SETTINGS, thing("3", "newest")))
        self.assertEqual(status, 1, text)
        self.assertIn("after the plan. Nothing was written", text)
        self.assertEqual(self.value(SETTINGS), thing("3", "newest"))
