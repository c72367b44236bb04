"""The token of `setup --add-node` is listed, revoked and stored like a site token (docs/fleet/sites.md)."""

import base64
import hashlib
import json
import shutil
import time
from typing import Any

from dates import at_date_of
from harness import ROOT, Node, wait_until
from test_head_office import data
from test_second_node import NodesScenario, run

RELEASES = ROOT / "Tests/Data/releases"


def invite(node: Node, host: str = "127.0.0.1", *options: str) -> Any:
    return run(node, "setup", "--add-node", host, *options)


def pending(node: Node) -> dict[str, str]:
    """Returns the hosts of the listed tokens by ID."""
    return {token["id"]: token["head_office_node"] for token in run(node, "site", "list")["tokens"]}


def secret_of(token: str) -> bytes:
    """The secret is the last field, before a checksum of four bytes."""
    return base64.urlsafe_b64decode(token.removeprefix("edgenode-office-") + "==")[-36:-4]


def with_secret(token: str, secret: bytes) -> str:
    body = base64.urlsafe_b64decode(token.removeprefix("edgenode-office-") + "==")[:-36] + secret
    return "edgenode-office-" + base64.urlsafe_b64encode(body + hashlib.sha256(body).digest()[:4]).decode().rstrip("=")


class Tokens(NodesScenario):
    def test_a_token_is_listed_replaced_and_revoked(self) -> None:
        one, two = self.head_office(), self.new_machine("hq-2")
        first = invite(one)
        [listed] = run(one, "site", "list")["tokens"]
        self.assertEqual((listed["id"], listed["site"], listed["single_use"]), (first["id"], "", True))
        self.assertAlmostEqual(listed["expires"], time.time() + 3600, delta=300)
        self.assertRegex(one.command("site", "list").stdout, rf"{first['id']} +- +head office node 127.0.0.1")
        self.assertNotIn(secret_of(first["token"]), (data(one) / "head-office.json").read_bytes())

        second = invite(one, "127.0.0.1", "--valid", "5h")
        [listed] = run(one, "site", "list")["tokens"]
        self.assertEqual(listed["id"], second["id"])
        self.assertAlmostEqual(listed["expires"], time.time() + 5 * 3600, delta=300)
        self.assertIn("replaced by a later one", self.refusal(two, first["token"]))

        self.assertEqual([run(one, "site", "revoke", name)["changed"] for name in (second["token"], second["id"])], [True, False])
        one.stop()
        one.start()
        self.assertEqual(pending(one), {})
        self.assertIn("was revoked", self.refusal(two, second["token"]))
        self.assertEqual(one.command("alarms").stdout, "")

    def test_its_use_raises_an_alarm_and_the_other_node_revokes_tokens(self) -> None:
        one, two = self.head_office(), self.new_machine("hq-2")
        used = invite(one)
        two.start()
        key = run(two, "join", used["token"])["key"]
        self.assertRegex(one.command("alarms").stdout, rf"at 127.0.0.1 has joined .* token {used['id']}.* cluster revoke {key}")

        leaked, unreachable = invite(one, "localhost"), invite(one, "127.0.0.2")
        wait_until(lambda: pending(two) == {leaked["id"]: "localhost", unreachable["id"]: "127.0.0.2"}, "the other node lists the tokens")
        self.assertIn(f"cluster revoke {key}", two.command("site", "revoke", used["id"]).stdout)
        two.command("site", "revoke", leaked["id"])
        self.assertIn("was revoked", self.refusal(self.new_machine("other"), leaked["token"]))

        one.stop()
        self.assertIn("created on hq cannot be listed or revoked here", two.command("site", "list").stderr)
        result = two.command("site", "revoke", unreachable["id"], check=False)
        self.assertEqual(result.returncode, 64)
        self.assertIn("unreachable; run the command there", result.stderr)

    def test_a_restore_brings_no_token_back(self) -> None:
        one, two = self.head_office(), self.new_machine("hq-2")
        token = invite(one)["token"]
        one.command("backup", backup := one.folder / "backup")
        one.command("site", "revoke", token)
        for reason in "was revoked", "is unknown":
            one.stop()
            if reason == "is unknown":
                shutil.rmtree(data(one))
            one.command("restore", backup)
            one.start()
            self.assertEqual(pending(one), {})
            self.assertIn(reason, self.refusal(two, token))

    @at_date_of("head-office-nodes")
    def test_the_stored_formats_open(self) -> None:
        one, two = self.head_office(), self.new_machine("hq-2")
        token, file = invite(one)["token"], data(one) / "head-office.json"

        # The token of release 0.5.0, as it was before its use.
        saved = json.loads((RELEASES / "head-office-nodes/head-office.json").read_text())
        old = saved["invitations"]["hq2.corp.example"]
        del old["node"]
        one.stop()
        file.write_text(json.dumps(saved))
        one.start()
        self.assertNotIn(old["secret"], file.read_text())
        [identifier] = pending(one)
        one.command("site", "revoke", identifier)
        self.assertIn("was revoked", self.refusal(two, with_secret(token, old["secret"].encode())))

        shutil.copyfile(RELEASES / "head-office-tokens/head-office.json", file)
        secrets = json.loads((RELEASES / "head-office-tokens/secrets.json").read_text())
        self.assertIn("was revoked", self.refusal(two, with_secret(token, secrets["revoked"].encode())))
        self.assertIn("another machine has used", self.refusal(two, with_secret(token, secrets["used"].encode())))
