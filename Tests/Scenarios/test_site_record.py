"""A site's record outlasts its nodes, and decides the tags everywhere (docs/fleet/reference/rollouts.md, "The record of a site")."""

import json
import signal
from functools import partial

from client_nodes import OPEN_TO_CLIENTS, data_directory, member_in_use
from harness import PROGRAM, freeze, wait_until
from requirements import V060, needs_v060
from rollouts import FAST, hours, progress, site_of
from runners import start_runner
from sites import ask_tls
from test_client_node_link import HOSTED, IMAGES, LinkScenario, rollouts
from test_release_runner import runs
from test_second_node import NodesScenario
from test_site_agreement import roll_back
from upstreams import Image, Registry, digest_of

HOSTED_TAG = "/v2/site/app/manifests/stable"
PUBLIC_TAG = "/v2/library/pos/manifests/stable"
UNRELEASED = Image("a build that nobody has released")


class RecordScenario(LinkScenario):
    def build_of(self, node, path=HOSTED_TAG):
        """Pulls the tag once, with its layers, and returns the number of the build."""
        manifest = self.expect(node.ask("GET", path), 200).body
        self.assertNotEqual(manifest, UNRELEASED.manifest)
        number = [image.manifest for image in IMAGES].index(manifest)
        for digest in IMAGES[number].blobs:
            blob = node.ask("GET", path.replace("manifests/stable", f"blobs/{digest}"))
            self.assertEqual(digest_of(self.expect(blob, 200).body), digest)
        return number + 1

    def release_everywhere(self, *builds):
        for build in builds:
            self.release(build)
            self.wait(self.hq)

    def rolled_back(self, node, office=None):
        """Rolls the site back to revision 1, and waits until the head office has saved that."""
        file = data_directory(office or self.hq) / "fleet/site-releases"
        before = wait_until(lambda: file.exists() and file.read_bytes(), "the head office has saved a record")
        roll_back(node)
        wait_until(lambda: progress(office or self.hq, "shop").get("state") == "rolled_back", "the head office shows the rollback")
        wait_until(lambda: len(file.read_bytes()) > len(before), "the head office has saved the rollback")

    def replacement(self, name="shop-new"):
        """Returns the site's new machine, which has joined and not started."""
        node = self.member(name)
        node.command("join", self.site("replace", "shop")["token"])
        node.ask = partial(ask_tls, node)
        return node


class Nodes(RecordScenario):
    def test_a_rollback_outlasts_the_only_node_and_a_restart_of_the_head_office(self):
        hq = self.head_office()
        self.enrolled_site()
        (old,) = self.members
        self.release_everywhere(1, 2)
        self.rolled_back(old)
        old.stop()
        # These revisions displace the rejected one from those that the head office holds.
        for targets in "shop", "sho*", "sh*", "s*":
            self.release(2, to=targets)
        hq.stop()
        hq.start()

        new = self.replacement()
        new.start()
        self.assertEqual(self.build_of(new), 1)
        wait_until(lambda: progress(hq, "shop").get("state") == "rolled_back", "the new machine reports the rollback")
        self.assertEqual(self.build_of(new), 1)
        self.assertNotIn("revision 6: complete", new.log)

        roll_back(new, "--revision", "6")
        self.wait(hq)
        new.stop()
        third = self.replacement("shop-third")
        third.start()
        self.assertEqual(self.build_of(third), 2)
        self.wait(hq)

    def test_a_node_learns_from_the_head_office_what_it_has_missed_while_its_neighbor_is_off(self):
        hq = self.head_office()
        self.enrolled_site(count=2)
        first, second = self.members
        self.release_everywhere(1, 2)
        second.stop()
        self.rolled_back(first)
        first.stop()
        second.start()
        self.is_active(second, 1)
        self.assertEqual(self.build_of(second), 1)

        self.release(3)
        self.is_active(second, 3)
        self.release(4, "--window", hours(5, 8))
        wait_until(lambda: "for the window" in json.dumps(site_of(hq, "shop")), "the head office has the node's report")
        second.stop()
        first.start()
        self.is_active(first, 3)
        self.waits(first, "for the window")
        self.assertEqual(self.build_of(first), 3)

    def test_a_node_that_starts_serves_its_own_record_while_the_head_office_is_silent(self):
        hq = self.head_office()
        self.enrolled_site()
        (node,) = self.members
        self.release_everywhere(1)
        node.stop()
        freeze(hq.process)
        self.addCleanup(hq.process.send_signal, signal.SIGCONT)
        node.start()
        self.assertEqual(self.build_of(node), 1)


class HeadOfficeNodes(RecordScenario, NodesScenario):
    def test_a_head_office_node_that_is_added_later_has_the_records(self):
        first, second = self.head_office(FAST), self.new_machine("hq-2")
        self.enrolled_site()
        self.release_everywhere(1, 2)
        self.rolled_back(self.members[0])
        self.members[0].stop()
        self.site("replace", "shop")
        second.start()
        second.command("join", "-", stdin=json.loads(first.command("setup", "--add-node", "127.0.0.1", "--json").stdout)["token"])
        own, copy = (data_directory(node) / "fleet/site-releases" for node in (first, second))
        wait_until(lambda: copy.exists() and copy.read_bytes() == own.read_bytes(), "the second node has the records")


class Tills(RecordScenario):
    def setUp(self):
        self.hub = self.serve(Registry())
        self.public = self.hub.table("docker.io")

    def shop(self, count=1):
        self.head_office(self.public)
        return self.till(self.enrolled_site(count=count), more=self.public)

    def release_public(self, build, *options, name="till", to="*"):
        self.hub.add("library/pos", "stable", IMAGES[build - 1])
        self.hq.command("rollout", "create", name, "--from", "pos:stable", "--to", to, *options)
        self.hub.add("library/pos", "stable", UNRELEASED)

    def test_a_till_keeps_to_the_release_without_its_node_and_fetches_it_by_digest(self):
        till = self.shop()
        (node,) = self.members
        self.release_public(1)
        self.is_active(till, 1)
        self.assertEqual(self.build_of(till, PUBLIC_TAG), 1)
        node.stop()
        self.assertEqual(self.build_of(till, PUBLIC_TAG), 1)

        node.start()
        self.release_public(2)
        self.is_active(till, 2)
        node.stop()
        till.stop()
        till.start()
        self.hub.requests.clear()
        self.assertEqual(self.build_of(till, PUBLIC_TAG), 2)
        self.assertIn(IMAGES[1].digest, str(self.hub.requests))
        self.assertNotIn("stable", str(self.hub.requests))

        node.start()
        self.hq.command("rollout", "remove", "till")
        wait_until(lambda: not rollouts(till), "the till has dropped the rollout")
        node.stop()
        self.assertEqual(self.expect(till.ask("GET", PUBLIC_TAG), 200).body, UNRELEASED.manifest)

    def test_a_rollback_applies_at_once_and_lasts_without_the_node(self):
        till = self.shop()
        (node,) = self.members
        start_runner(self, till)
        for build in 1, 2:
            self.release(build)
            self.has_run(till, *range(1, build + 1))
            self.assertEqual(self.build_of(till), build)
        for options, build in ((), 1), (("--revision", "2"), 2):
            roll_back(node, *options)
            self.assertEqual(self.build_of(till), build)
        wait_until(lambda: rollouts(till)["till"]["state"] == "complete", "the till has followed")

        roll_back(node)
        self.waits(till, "rolled back")
        self.wait(till, "--run")
        self.assertEqual(runs(till)[-1], 1)
        self.assertEqual(till.command("rollout", "wait", "till", "--timeout", "1s", check=False).returncode, 1)
        node.stop()
        self.assertEqual(self.build_of(till), 1)
        self.assertEqual([request for request in self.hub.requests if "app" in str(request)], [])

    def test_a_node_that_is_behind_does_not_take_a_till_back(self):
        till = self.shop(count=2)
        self.release_everywhere(1)
        first, second = self.by_use(till)
        second.stop()
        self.release(2)
        self.is_active(till, 2)
        self.assertEqual(self.build_of(till), 2)
        for node in self.hq, first:
            node.stop()
        second.start()
        wait_until(lambda: member_in_use(till) == second.port, "the till uses the other node")
        self.assertEqual(self.build_of(till), 2)
        # The till decides for no other machine.
        self.assertEqual(self.build_of(second), 1)

    def test_a_shared_tag_follows_the_rollout_that_targets_the_site(self):
        till = self.shop()
        (node,) = self.members
        self.release_public(1, name="late")
        self.wait(self.hq, name="late")
        self.release_public(2)
        self.is_active(till, 1)
        self.assertEqual(self.build_of(till, PUBLIC_TAG), 2)
        self.release_public(2, to="depot")
        self.waits(till, "targets the site")
        node.stop()
        self.assertEqual(self.build_of(till, PUBLIC_TAG), 1)

    def test_a_till_that_was_removed_leaves_the_rollout(self):
        till = self.shop()
        self.release_public(1)
        self.is_active(till, 1)
        self.site("remove", "shop", "--node", "till-1")
        wait_until(lambda: till.ask("GET", PUBLIC_TAG).body == UNRELEASED.manifest, "the till follows the registry")


class SeedList(RecordScenario):
    def test_the_member_that_signs_keeps_the_rollback_of_a_zone_and_its_own_tags(self):
        self.hq = signer = self.member("n1", HOSTED + OPEN_TO_CLIENTS)
        del signer.ask
        signer.environment["EDGENODE_CLUSTER_PARENT"] = "true"
        signer.command("cluster", "init", "--role", "private", "--role", "rollout")
        signer.start()
        till = self.till(signer.command("cluster", "invite", "--client").stdout)
        token = signer.command("cluster", "invite", "--reusable", "--zone", "shop", "--role", "private").stdout

        def start(name):
            node = self.member(name, '[upstream]\nparent = "cluster"\n' + OPEN_TO_CLIENTS)
            del node.ask
            node.command("join", "-", stdin=token)
            node.start()
            return node

        old = start("shop-1")
        for build in 1, 2:
            self.release(build)
            self.is_active(old, build)
        self.rolled_back(old)
        old.stop()
        new = start("shop-2")
        wait_until(lambda: rollouts(new).get("till", {}).get("state") == "rolled_back", "the new member follows the rollback")
        self.assertEqual(self.build_of(new), 1)

        self.is_active(till, 2)
        self.expect(signer.push("site/app", "stable", IMAGES[2], None), 201)
        self.assertEqual((self.build_of(signer), self.build_of(till)), (3, 3))


@needs_v060
class BesideTheLastRelease(RecordScenario):
    def test_a_till_takes_its_record_from_a_node_of_release_0_6_0(self):
        hq = self.head_office()
        old = self.member("shop-1")
        old.program, self.members = V060, [old]
        # Only a site of that release lets its nodes serve client nodes.
        hq.stop()
        hq.program = V060
        hq.start()
        old.command("join", self.add_site("shop"))
        hq.stop()
        hq.program = PROGRAM
        hq.start()
        old.start()
        till = self.till(wait_until(lambda: hq.command("site", "token", "shop", "--client", check=False).stdout, "the site has a token"))
        start_runner(self, till)
        for build in 1, 2:
            self.release(build)
            self.has_run(till, *range(1, build + 1))
            self.assertEqual(self.build_of(till), build)
        roll_back(old)
        self.waits(till, "rolled back")
        self.wait(till, "--run")
        old.stop()
        self.assertEqual(self.build_of(till), 1)

        # After its upgrade, the node reports the rollback that it has stored.
        old.program = PROGRAM
        old.start()
        file = data_directory(hq) / "fleet/site-releases"
        wait_until(file.exists, "the head office has saved the record")
        old.stop()
        new = self.replacement()
        new.start()
        self.assertEqual(self.build_of(new), 1)
