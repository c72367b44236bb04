"""The nodes of a site serve the same revision, with the link up or down (docs/fleet/rollouts.md, "Sites with several nodes")."""

import json
import shutil
import subprocess

from client_nodes import data_directory, problems
from dates import at_date_of, preload
from harness import ROOT, wait_until
from layer_updates import APP, Link, below
from requirements import LATEST, needs_latest
from rollouts import FAST, RolloutScenario, hours, site_of
from runners import start_runner
from test_client_node_link import IMAGES, LinkScenario, rollouts
from upstreams import Image, ModuleProxy
from wan import WanScenario

RELEASED = ROOT / "Tests/Data/releases/site-rollback"


def roll_back(node, *options):
    return json.loads(node.command("rollout", "rollback", "till", *options, "--json").stdout)


def followers(change):
    return change["followed"], change["not_followed"]


def set_clock(node, seconds):
    """Takes effect at the node's next start."""
    library = node.folder / "clock.so"
    subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, ROOT / "scripts/cluster/clock.c"], check=True)
    node.environment.update(LD_PRELOAD=str(library), CLOCK_OFFSET=str(seconds))


def reset_clock(node):
    node.environment.pop("CLOCK_OFFSET", None)
    preload(node.environment, None)


class HandScenario(RolloutScenario):
    def shops(self, *sites, programs=None, modules=None):
        """Starts a cluster with one node of each of these sites. Each has a link of its own to the head office."""
        self.office(*IMAGES, more=f'[go]\nupstreams = "{modules.url}"\n' if modules else "")
        go = "[go]\n" if modules else ""
        nodes = self.cluster(len(sites), "")
        for number, (node, site) in enumerate(zip(nodes, sites, strict=True)):
            node.stop()
            node.program = programs[number] if programs else node.program
            node.link = self.serve(Link(self.hq))
            node.text = f'{node.base}{below(node.link.url)}{go}{FAST}site = "{site}"\n'
            node.configure(node.text + self.trust())
            node.start()
        self.wait_for_peers(nodes)
        return nodes

    def release(self, build, *words):
        self.source.add("app", "stable", IMAGES[build - 1])
        self.create(*words, source=f"{APP}:stable")

    def wait(self):
        self.hq.command("rollout", "wait", "till", "--timeout", "90s")

    def is_active(self, node, revision):
        wait_until(lambda: rollouts(node).get("till", {}).get("active_revision") == revision, f"revision {revision} is active")

    def serve_build(self, build, *nodes):
        for node in nodes:
            self.assert_runs(node, "stable", IMAGES[build - 1])


class ByHand(HandScenario):
    def test_a_node_without_a_link_follows_releases_and_rollbacks_of_its_own_site(self):
        first, second, other = self.shops("shop-a", "shop-a", "shop-b")
        self.release(1)
        for node in first, second, other:
            self.is_active(node, 1)
        self.cut(second)
        self.release(2)
        self.is_active(second, 2)
        self.wait()
        self.serve_build(2, first, second, other)
        wait_until(lambda: "cannot reach the head office" in self.hq.command("fleet").stdout, "the dead link is shown")
        wait_until(lambda: site_of(self.hq, "shop-a")["state"] == "ok", "the node is not shown as offline")

        self.cut(first)
        self.assertIn("revision 1 is active on this node\nfollowed: n2\n", first.command("rollout", "rollback", "till").stdout)
        self.serve_build(1, first, second)
        self.serve_build(2, other)
        self.assertFalse(roll_back(second)["changed"])
        self.assertEqual(followers(roll_back(second, "--revision", "2")), (["n1"], []))
        self.serve_build(2, first, second)


class Enrolled(LinkScenario):
    def serve_build(self, build, *nodes):
        for node in nodes:
            path = "/v2/site/app/manifests/stable"
            wait_until(lambda node=node, path=path: node.ask("GET", path).body == IMAGES[build - 1].manifest, f"{node.name} serves build {build}")
            for digest in IMAGES[build - 1].blobs:
                self.expect(node.ask("GET", f"/v2/site/app/blobs/{digest}"), 200)

    def test_a_node_that_was_off_gets_the_target_of_a_rollback_from_its_neighbor(self):
        hq = self.head_office()
        self.enrolled_site(count=2)
        first, second = self.members
        self.release(1)
        self.is_active(second, 1)
        second.stop()
        for build in 2, 3:
            self.release(build)
            self.is_active(first, build)
        hq.stop()
        self.assertEqual(followers(roll_back(first)), ([], ["shop-2"]))

        second.start()
        self.serve_build(2, first, second)
        self.assertEqual(followers(roll_back(second, "--revision", "3")), (["shop-1"], []))
        self.serve_build(3, first, second)

    def test_nodes_that_have_missed_a_revision_join_their_neighbor_outside_the_window(self):
        self.head_office()
        self.enrolled_site(count=2)
        first, second = self.members
        self.release(1)
        self.is_active(second, 1)
        second.stop()
        self.release(2)
        self.is_active(first, 2)
        self.release(3, "--window", hours(5, 8))
        second.start()
        self.serve_build(2, first, second)
        third = self.join(self.site("token", "shop")["token"], "shop-3")
        third.name = "shop-3"
        self.serve_build(2, third)
        for node in first, second, third:
            wait_until(lambda node=node: "for the window" in rollouts(node).get("till", {}).get("detail", ""), "revision 3 waits")
        self.serve_build(2, first, second, third)

    def test_a_rollback_outlasts_restarts_wrong_clocks_and_lists_with_the_same_content(self):
        hq = self.head_office()
        till = self.till(self.enrolled_site(count=3))
        first, second, third = self.members
        start_runner(self, till)
        for build in 1, 2:
            self.release(build)
            self.has_run(till, *range(1, build + 1))
            self.serve_build(build, *self.members)
        for node in hq, first, third:
            node.stop()
        set_clock(first, 400 * 86400)
        first.start()
        roll_back(first)
        self.has_run(till, 1, 2, 1)
        self.serve_build(1, first, second)
        roll_back(second, "--revision", "2")
        self.has_run(till, 1, 2, 1, 2)
        self.serve_build(2, first, second)

        # The third node has heard of neither decision, and its clock is far behind theirs.
        for node in first, second:
            node.stop()
        third.start()
        roll_back(third)
        for node in first, second:
            node.start()
        self.serve_build(1, *self.members)
        self.has_run(till, 1, 2, 1, 2, 1)

        third.stop()
        hq.start()
        self.release(2, to="shop")
        self.release(2, to="sho*")
        third.start()
        wait_until(lambda: all(node.log.count("revision 4: rolled back") for node in self.members), "all have the new list")
        self.serve_build(1, *self.members)
        self.release(3)
        self.wait(hq)
        self.serve_build(3, *self.members)
        self.has_run(till, 1, 2, 1, 2, 1, 5)

    def test_a_new_machine_follows_the_rollback_of_its_site(self):
        self.head_office()
        self.enrolled_site()
        (first,) = self.members
        for build in 1, 2:
            self.release(build)
            self.is_active(first, build)
        roll_back(first)
        second = self.join(self.site("token", "shop")["token"], "shop-2")
        second.name = "shop-2"
        self.serve_build(1, first, second)
        wait_until(lambda: rollouts(second)["till"]["state"] == "rolled_back", "the new machine reports the rollback")


class Faults(HandScenario):
    def test_a_stuck_node_holds_up_the_wait_and_is_shown(self):
        first, second = self.shops("shop-a", "shop-a")
        self.release(1)
        self.is_active(second, 1)
        self.cut(second)
        second.configure(second.text + 'trusted_keys = ["' + first.command("key").stdout.strip() + '"]\n')
        self.restart(second)
        self.release(2)
        wait_until(lambda: "the signer is not trusted" in second.log, "the list is refused")
        wait_until(lambda: "has not switched to revision 2" in self.hq.command("fleet").stdout, "the difference is shown")
        self.assertEqual(self.hq.command("rollout", "wait", "till", "--timeout", "6s", check=False).returncode, 1)
        self.serve_build(1, second)

        second.configure(second.text + self.trust())
        second.command("reload")
        self.wait()
        self.serve_build(2, first, second)
        wait_until(lambda: "nodes_disagree" not in problems(second), "the problem ends")

    def test_the_only_replica_is_a_node_with_a_link_and_supplies_modules_too(self):
        proxy = self.serve(ModuleProxy())
        nodes = self.shops("shop-a", "shop-a", modules=proxy)
        self.release(1)
        self.wait()
        for build, node in enumerate(nodes, 2):
            self.cut(node)
            wait_until(lambda node=node: "reports_through_neighbor" in problems(node), "the node is cut off")
            self.release(build, "--replicas", "1", "--from", f"lib.test/m{build}@v1.0.0")
            self.is_active(node, build)
            self.wait()
            self.serve_build(build, node)
            self.expect(node.ask("GET", f"/lib.test/m{build}/@v/v1.0.0.zip"), 200)
            self.restore(node)
            wait_until(lambda node=node: "reports_through_neighbor" not in problems(node), "the link is back")

    @needs_latest
    def test_a_neighbor_of_the_last_release_is_left_as_it_is(self):
        first, second = self.shops("shop-a", "shop-a", programs=[self.node().program, LATEST])
        for build in 1, 2:
            self.release(build)
            for node in first, second:
                self.is_active(node, build)
        change = roll_back(first)
        self.assertEqual(followers(change), ([], ["n2"]))
        self.assertIn("n2 runs an earlier release", " ".join(change["notes"]))
        self.serve_build(1, first)
        self.serve_build(2, second)


class WithoutWan(WanScenario):
    def test_a_node_whose_packets_are_dropped_follows_labels_and_new_machines(self):
        wan = self.wan()
        office, site = wan.office, wan.site(nodes=2, more=FAST.replace("300ms", "1s"))
        first, second = site.nodes
        builds = [Image(f"build {number}") for number in range(4)]

        def release(number, *options):
            office.publish("site/app:stable", builds[number])
            office.command("rollout", "create", "till", "--from", "site/app:stable", *options)

        release(1, "--to", "shop-*")
        office.wait_for_rollout("till")
        # A gateway that does not exist drops the packets without an error.
        second.host.run(f"ip route add {office.host.address} dev lo")
        office.command("site", "set", site.name, "--label", "ring=early", "--time-zone", "Asia/Tokyo")
        release(2, "--to", "ring=early")
        office.wait_for_rollout("till")
        for node in first, second:
            self.assertTrue(node.serves("site/app:stable", builds[2]), node.name)
        wait_until(lambda: {node.get("time_zone") for node in site.status()["nodes"]} == {"Asia/Tokyo"}, "both use the time zone")
        self.assertIn("cannot reach the head office", office.command("fleet").stdout)

        site.token = json.loads(office.command("site", "token", site.name, "--json").stdout)["token"]
        third = site.add_node(more=FAST.replace("300ms", "1s"))
        wait_until(lambda: "revision 2: complete" in third.log, "the new machine has the release")
        wait_until(lambda: followers(roll_back(second)) == ([first.name, third.name], []), "all follow the rollback")
        self.assertTrue(third.serves("site/app:stable", builds[1]))

        release(3, "--to", "ring=early", "--canary", "depot")
        office.command("rollout", "promote", "till")
        office.wait_for_rollout("till")
        self.assertTrue(second.serves("site/app:stable", builds[3]))
        office.command("rollout", "remove", "till")
        wait_until(lambda: "site/app" not in second.command("pins").stdout, "the removal arrives")


@at_date_of("site-rollback")
class Released(HandScenario):
    def test_the_stored_formats_open(self):
        first, second = self.shops("shop-a", "shop-a")
        for node in first, second:
            node.stop()
            self.cut(node)
            node.configure(f'{node.text}trusted_keys = ["{(RELEASED / "signer").read_text().strip()}"]\n')
        shutil.copytree(RELEASED / "fleet", data_directory(first) / "fleet", dirs_exist_ok=True)
        for node in first, second:
            node.start()
        wait_until(lambda: "revision 1: chosen on another node" in second.log, "the neighbor follows the stored rollback")
