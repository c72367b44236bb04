"""Bad revisions never displace a site's last good release (docs/fleet/rollouts.md#the-last-good-release)."""

import json
import random
import shutil

from dates import at_date_of
from full_stores import data_directory
from harness import ROOT, wait_until
from layer_updates import APP
from rollouts import FAST, RolloutScenario, advised, key_of, pins, progress
from runners import start_runner
from upstreams import Image

RELEASED = ROOT / "Tests/Data/releases/last-good-release"
TRIAL = ("--canary", "shop-a", "--canary-time", "1h")


def large(seed, size):
    return Image(seed, random.Random(seed).randbytes(size))


class ReleaseScenario(RolloutScenario):
    def release(self, image, *words, run=None):
        """Rolls the image out as `v1`, and waits until it is active and its program has this state."""
        self.source.add("app", "v1", image)
        revision = self.create(*words)["revision"]

        def is_active():
            now = progress(self.hq, "shop-a")
            return (now.get("active_revision"), now.get("run", {}).get("state")) == (revision, run)

        wait_until(is_active, f"revision {revision} is active")
        return image


class Offline(ReleaseScenario):
    def test_the_site_returns_to_it_after_a_failed_program_and_two_candidates(self):
        self.office()
        shop = self.shop("shop-a")
        start_runner(self, shop)
        good = self.release(Image("good"), run="succeeded")
        shop.write("crash", "")
        self.release(Image("crashes"), run="failed")
        (shop.folder / "crash").unlink()
        for name in "first", "second":
            self.release(Image(name), *TRIAL, run="succeeded")
        self.cut(shop)
        self.restart(shop)
        self.assertIn(f"oci/{APP}@{good.digest}", pins(shop))
        self.assertIn("revision 1 is active", shop.command("rollout", "rollback", "till").stdout)
        self.assert_runs(shop, "v1", good)


class Space(ReleaseScenario):
    def setUp(self):
        super().setUp()
        self.office()
        self.node_a = self.shop("shop-a", more='[store]\ncapacity = "64 MiB"\n')

    def test_a_fix_that_does_not_fit_beside_it_arrives_after_a_rollback(self):
        good = self.release(large("good", 23 << 20))
        self.release(large("bad", 23 << 20), *TRIAL)
        fix = large("fix", 23 << 20)
        self.source.add("app", "v1", fix)
        self.create(*TRIAL)
        failure = self.reaches("shop-a", "failed", "revision 1, the last good release")

        before = self.node_a.link.count
        self.hq.command(*advised(failure["detail"], "rollout rollback"))
        self.assertEqual(self.reaches("shop-a", "complete")["active_revision"], 4)
        self.assert_runs(self.node_a, "v1", good)
        self.assertLess(self.node_a.link.count - before, 1 << 20)
        self.release(fix, *TRIAL)
        self.cut(self.node_a)
        self.node_a.command("rollout", "rollback", "till")
        self.assert_runs(self.node_a, "v1", good)

    def test_a_rollout_that_no_longer_targets_the_site_makes_room(self):
        self.source.add("app", "old", large("old", 35 << 20))
        self.create(name="old", source=f"{APP}:old")
        self.reaches("shop-a", "complete", rollout="old")
        self.create(name="old", source=f"{APP}:old", to="depot")
        image = self.release(large("new", 35 << 20))
        self.assertEqual(pins(self.node_a), [f"oci/{APP}:v1", f"oci/{APP}@{image.digest}"])


class Replicas(ReleaseScenario):
    def test_all_nodes_hold_it_and_a_new_replica_fetches_it(self):
        self.source = self.registry()
        upstream = self.upstream(self.source)
        self.hq, *shop = self.zones(("office", "", upstream), *[("shop-a", "", upstream + FAST)] * 3)
        self.hq.command("cluster", "grant", key_of(self.hq), "rollout")
        start_runner(self, shop[0])

        def release(image, *words, run):
            self.release(image, "--replicas", "1", *words, run=run)
            wait_until(lambda: all(self.digest(node, "v1") == image.digest for node in shop), "all nodes switch")
            return image

        def replicas(image):
            return [node for node in shop if json.loads(node.command("why", f"{APP}@{image.digest}", "--json", check=False).stdout)["complete"]]

        good = release(large("good", 300_000), run="succeeded")
        shop[0].write("crash", "")
        release(large("crashes", 300_000), run="failed")
        release(large("candidate", 300_000), *TRIAL, run="failed")
        for node in shop:
            self.assertIn(f"oci/{APP}@{good.digest}", pins(node))

        (lost,) = replicas(good)
        lost.stop()
        shop.remove(lost)
        (replica,) = wait_until(lambda: replicas(good), "another node fetches the last good release")
        (other,) = [node for node in shop if node is not replica]
        self.hq.stop()
        self.source.down = True
        self.assertIn("revision 1 is active", other.command("rollout", "rollback", "till").stdout)
        for node in other, replica:
            wait_until(lambda node=node: self.digest(node, "v1") == good.digest, "the node follows")
            self.pull(node, "v1", good)


@at_date_of("last-good-release")
class Released(RolloutScenario):
    def test_the_stored_record_opens(self):
        node = self.node()
        node.configure(f'[node]\nname = "shop-a"\n{self.upstream(self.registry(Image("good"), Image("crashes"), Image("candidate")))}')
        shutil.copytree(RELEASED / "fleet", data_directory(node) / "fleet")
        node.start()
        wait_until(lambda: f"oci/{APP}@{Image('good').digest}" in pins(node), "the last good release is held")
        wait_until(lambda: node.command("rollout", "rollback", "till", check=False).returncode == 0, "its manifest is fetched")
        self.assert_runs(node, "stable", Image("good"))
