"""A second head office node joins with one token (docs/fleet/sites.md)."""

import json
import re
import shutil
import time
from functools import partial

from dates import at_date_of
from harness import ROOT, basic, token_table, wait_until
from ports import free_port
from rollouts import FAST
from sites import ask_tls
from test_head_office import BUILDS, TILL, OfficeScenario, data


def run(node, *words, stdin=None):
    return json.loads(node.command(*words, "--json", stdin=stdin).stdout)


class NodesScenario(OfficeScenario):
    def node(self, configuration=None):
        node = super().node(configuration)
        node.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"
        return node

    def new_machine(self, name):
        node = self.node()
        del node.environment["EDGENODE_NODE_LISTEN"]
        node.configure(f'[node]\nname = "{name}"\nlisten = ["127.0.0.1:{free_port()}"]\n{FAST}')
        node.ask = partial(ask_tls, node)
        return node

    def refusal(self, node, token):
        result = node.command("join", token, check=False)
        self.assertNotEqual(result.returncode, 0)
        return result.stderr

    def learns(self, shop, node):
        """`join` returns before the head office has replicated with the node, which comes before the site's new profile."""
        enrollment = data(shop) / "site/enrollment.json"
        try:
            wait_until(lambda: f"127.0.0.1:{node.port}" in enrollment.read_text(), "the site learns the node")
        except AssertionError as error:
            raise AssertionError("\n".join([str(error), self.hq.log, node.log, shop.log])) from None


class SecondNode(NodesScenario):
    def test_it_replaces_the_first(self):
        one, two = self.head_office(FAST), self.new_machine("hq-2")
        shop = self.enrolled_shop("shop-a")
        self.release(one, 1)
        two.start()
        added = run(one, "setup", "--add-node", "127.0.0.1")
        self.assertEqual([run(two, "join", "-", stdin=added["token"])["changed"] for _ in range(2)], [True, False])
        # A repeated playbook changes nothing, and its token admits no other machine.
        again = run(one, "setup", "--add-node", "127.0.0.1")
        self.assertEqual((again["joined"], again["changed"], run(two, "join", again["token"])["changed"]), (True, False, False))
        for token in added["token"], again["token"]:
            self.assertIn("another machine has used the token", self.refusal(self.new_machine("other"), token))
        self.assertIn("is a head office already", self.refusal(one, added["token"]))

        self.learns(shop, two)
        self.shows(two, "0 missing, 0 unavailable, 0 under-replicated")
        self.assertNotIn("differs", one.command("status").stdout)
        one.write("conf.d/more.toml", token_table("auditor"))
        one.command("reload")
        self.shows(two, "the head office node hq differs in [[access.token]]")

        one.stop()
        shutil.rmtree(data(one))
        admin = basic("any", re.search(r"admin token +(\S+)", one.setup_output)[1])
        self.expect(two.ask("GET", f"/v2/{TILL}/blobs/{BUILDS[1].layer_digest}", admin), 200)
        two.command("cluster", "revoke", "hq")
        self.release(two, 2)
        self.completes(two, "shop-a")
        self.assert_serves(shop, 2)
        self.join(run(two, "site", "add", "shop-b")["token"], "shop-b-1")
        self.completes(two, "shop-b")
        three = self.new_machine("hq-3")
        self.assertTrue(run(three, "join", run(two, "setup", "--add-node", "localhost")["token"])["pin"])

    def test_its_token_expires_and_those_of_sites_outlast_the_new_name(self):
        one, two = self.head_office(), self.new_machine("hq-2")
        site_token, authority = self.add_site("shop-a"), (data(one) / "tls/ca.crt").read_text()
        token = run(one, "setup", "--add-node", "hq2.corp.example", "--valid", "1s")["token"]
        self.assertNotEqual((data(one) / "tls/ca.crt").read_text(), authority)
        self.machine("shop-a-1").command("join", site_token)
        time.sleep(1)
        self.assertIn("has expired", self.refusal(two, token))
        self.assertIn("mistyped", self.refusal(two, token[:-4]))
        self.assertFalse((two.folder / "conf.d").exists())

    @at_date_of("head-office-nodes")
    def test_the_stored_tokens_open(self):
        one, two = self.head_office(), self.new_machine("hq-2")
        # A running node would restart itself, which qemu-user cannot do in test_arm64_formats.
        one.stop()
        token = run(one, "setup", "--add-node", "hq2.corp.example")["token"]
        one.start()
        shutil.copyfile(ROOT / "Tests/Data/releases/head-office-nodes/head-office.json", data(one) / "head-office.json")
        self.assertIn("unknown", self.refusal(two, token))
        self.assertTrue(run(one, "setup", "--add-node", "hq2.corp.example")["joined"])
