"""The removal of a node reaches the site's clients (docs/fleet/sites.md, "Replace or remove a site's nodes")."""

import json
import re
import shutil
import subprocess
from functools import partial

from dates import at_date_of
from harness import ROOT, Node, wait_until
from ports import free_port
from requirements import needs_root, needs_tools
from rollouts import site_of, wait_until_ok
from sites import SiteScenario, ask_tls
from test_site_join import data
from test_site_relay import RELAY, VALIDATOR, ShopScenario
from upstreams import Image
from wan import inside

FIXTURE = ROOT / "Tests/Data/releases/removed-nodes"


def knows_removal(refresh_data: str) -> bool:
    found = re.search(r"^id (\w+)$", refresh_data, re.MULTILINE)
    return found is not None and f"\nremoved {found[1]}\n" in refresh_data


class OneNode(SiteScenario):
    def is_removed(self, node: Node) -> bool:
        return knows_removal(node.ask("GET", "/client-config/refresh").body.decode())

    def test_only_a_removal_counts_and_it_outlasts_a_restart_without_the_link(self) -> None:
        hq = self.head_office()
        node = self.enrolled_shop("oslo")
        self.expect(node.ask("GET", "/client-config/refresh?removed=AAAAAAAAAAAAAAAAAAAAAA"), 200)
        self.assertFalse(self.is_removed(node))

        # A head office that has lost its site list and its key refuses the node too.
        hq.stop()
        shutil.copytree(data(hq), hq.folder / "saved", ignore=shutil.ignore_patterns("*.sock"))
        for path in [*data(hq).rglob("inventory.jsonl*"), data(hq) / "node.key"]:
            path.unlink()
        hq.start()
        wait_until(lambda: "failed to apply the site's new profile" in node.log, "the node is refused")
        self.assertFalse(self.is_removed(node))

        def revert() -> None:
            hq.stop()
            shutil.rmtree(data(hq))
            shutil.copytree(hq.folder / "saved", data(hq))

        revert()
        hq.start()
        self.site("remove", "oslo")
        wait_until(lambda: '"removedNodes":[{' in (data(node) / "site/enrollment.json").read_text(), "the node saves its removal")
        revert()
        node.stop()
        node.start()
        self.assertTrue(self.is_removed(node))
        self.assertIn(b"was removed from its site", self.expect(node.ask("GET", "/client-config/podman"), 410).body)

        hq.start()
        wait_until(lambda: not self.is_removed(node), "the node is a member again")

    def test_a_node_learns_of_the_removals_from_before_its_upgrade(self) -> None:
        self.head_office()
        node = self.enrolled_shop("oslo")
        self.machine("oslo-2").command("join", node.token)
        self.site("remove", "oslo", "--node", "oslo-2")
        path = data(node) / "site/enrollment.json"
        wait_until(lambda: '"removedNodes":[{' in path.read_text(), "the node saves the profile")
        node.stop()
        # Release 0.5.0 does not save this field.
        saved = json.loads(path.read_text())
        del saved["profile"]["removedNodes"]
        path.write_text(json.dumps(saved))
        (data(node) / "site/identity.copy").unlink()
        node.start()
        wait_until(lambda: b"\nremoved " in node.ask("GET", "/client-config/refresh").body, "the refresh data names the removed node", 60)

    @at_date_of("removed-nodes")
    def test_the_stored_format_opens(self) -> None:
        node = self.machine("box")
        (data(node) / "site").mkdir(parents=True)
        for name in "site/enrollment.json", "node.key":
            shutil.copyfile(FIXTURE / name.removeprefix("site/"), data(node) / name).chmod(0o600)
        node.environment["EDGENODE_UPSTREAM_PARENT"] = f"https://127.0.0.1:{free_port()}"
        node.start()
        stored = subprocess.check_output(["awk", "-f", VALIDATOR, FIXTURE / "refresh"], text=True)
        self.assertTrue(knows_removal(stored))
        self.assertIn(re.findall("removed .*", stored)[0], node.ask("GET", "/client-config/refresh").body.decode())


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class Tills(ShopScenario):
    def block(self, node: Node, *addresses: str) -> None:
        node.place.run(f"nft 'add table ip cut; add chain ip cut in {{ type filter hook input priority 0; }}; add rule ip cut in ip saddr {{ {', '.join(addresses)} }} drop'")

    def answer(self, node: Node) -> str:
        return self.till.run(f"curl -sk -m 5 https://{node.place.address}:4890/client-config/refresh", check=False)

    def choice_of_the_released_refresh(self, *nodes: Node) -> list[str]:
        """Returns the nodes that the refresh of release 0.5.0 keeps, if the relay has `nodes`."""
        self.till.put("scripts.tar.gz", (FIXTURE / "scripts-0.5.0.tar.gz").read_bytes())
        self.till.put("nodes", "".join(f"{node.place.address}:4890\n" for node in nodes).encode())
        script = 'replace= nodes=; . ./find-nodes.sh; relay_dir=/tmp site_ca_file=$(ls /etc/edgenode-ca/*); find_nodes; echo "$site_nodes"'
        return self.till.run(f"tar -xzf scripts.tar.gz && sh -c '{script}'").replace(":4890", "").split()

    def site_problems(self) -> str:
        return json.dumps(site_of(self.hq, "oslo"))

    def test_a_replaced_node_that_cannot_reach_the_head_office_hands_over_without_a_scan(self) -> None:
        self.open_shop("podman")
        old = self.first
        self.till.run(f"{old.client_command}?scan=no | sh && systemctl stop edgenode-refresh.timer")
        self.block(old, self.hq.place.address)
        self.token = json.loads(self.hq.command("site", "replace", "oslo", "--json").stdout)["token"]
        new = self.join("oslo-2")
        wait_until(lambda: knows_removal(self.answer(old)), "the new node notifies the old one")
        self.assertEqual((self.refresh(), self.relay_nodes()), ("ok", [new.place.address]))
        self.assertEqual(self.choice_of_the_released_refresh(old, new), [new.place.address])
        self.pull("podman")

        self.move(new, "192.168.1.200")
        self.assertNotIn("scanning", self.till.run(f"! sh {RELAY}/refresh.sh"))
        self.assertEqual(self.relay_nodes(), ["192.168.1.13"])

    def test_the_till_leaves_a_node_that_cannot_learn_of_its_removal(self) -> None:
        self.open_shop("podman")
        old, other = self.first, self.join("oslo-2")
        self.assertIn("scans their private /24 network on port 4890; to turn that off, add ?scan=no", self.configure_till(old))
        self.refresh_until(f"grep -q {other.place.address} {RELAY}/nodes")
        self.block(old, self.hq.place.address, other.place.address)
        self.hq.command("site", "remove", "oslo", "--node", "oslo-1")
        wait_until(lambda: "\nremoved " in self.answer(other), "the other node has the new profile")
        self.assertFalse(knows_removal(self.answer(old)))
        self.assertEqual((self.refresh(), self.relay_nodes()), ("ok", [other.place.address]))

        # The scan finds the removed node.
        other.stop()
        output = self.till.run(f"! sh {RELAY}/refresh.sh")
        self.assertIn("scanning 192.168.1.0/24 on port 4890", output)
        self.assertIn(f"only nodes that were removed from the site answer: {old.place.address}", output)
        self.assertEqual(self.relay_nodes(), [other.place.address])

    def test_the_last_node_keeps_serving_and_the_site_has_a_problem_while_clients_use_it(self) -> None:
        self.open_shop("podman")
        old = self.first
        self.configure_till(old)
        image, host = Image("till"), f"{self.hq.place.address}:4890"
        with inside(self.hq.place.path):
            self.hq.ask = partial(ask_tls, self.hq)
            self.expect(self.hq.push("site/app", "stable", image, self.hq.ci), 201)
        self.hq.command("rollout", "create", "till", "--from", f"{host}/site/app:stable", "--to", "oslo")
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.token = json.loads(self.hq.command("site", "replace", "oslo", "--json").stdout)["token"]
        wait_until(lambda: knows_removal(self.answer(old)), "the node learns of its removal")
        self.assertIn("only nodes that were removed", self.refresh(check=False))
        pull = f"curl -fsS https://localhost:4898/v2/{host.replace(':', '_')}/site/app/manifests/stable"
        self.assertEqual(self.till.run(pull), image.manifest.decode())

        new = self.join("oslo-2")
        wait_until(lambda: self.till.run(pull) and "oslo-1 at 192.168.1.11 still serves clients" in self.site_problems(), "the head office shows it")
        self.assertEqual((self.refresh(), self.relay_nodes()), ("ok", [new.place.address]))
        old.stop()
        wait_until_ok(self.hq, "oslo")
