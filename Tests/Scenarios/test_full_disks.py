"""Releases through a head office and a site whose disks are full (Sources/Node/resources.md)."""

import json
import os
import random
import re
import shutil
from pathlib import Path
from typing import Any

from dates import at_date_of
from full_stores import MIB, RESERVE, data_directory, leave_room, mount_disk
from harness import ROOT, Node, wait_until
from layer_updates import APP, build, layers
from requirements import IS_SOAK, needs_root
from rollouts import RolloutScenario, progress, site_of, wait_until_ok
from sites import SiteScenario
from test_originals import stop_and_age
from upstreams import Image

RELEASES = int(os.environ.get("EDGENODE_RELEASES") or (500 if IS_SOAK else 20))
RELEASED = ROOT / "Tests/Data/releases/whole-layers"
NO_SPACE = [{"reason": "no_space", "layers": 1, "lasting": True}]
RETENTION = "\n[[registry.hosted.retention]]\nkeep_last = 3\n"


def release(number: int, size: int, **options: Any) -> Image:
    """A build with `size` incompressible bytes, of which 2 kB are its own."""
    data = bytearray(random.Random(0).randbytes(size))
    offset = number * 7919 % (size - 2000)
    data[offset : offset + 2000] = random.Random(f"release {number}").randbytes(2000)
    return build(bytes(data), number, **options)


def tar_releases(count: int, size: int) -> list[Image]:
    """Builds without compression, whose deltas take little CPU time."""
    return [release(number, size, compress=bytes, kind="") for number in range(1, count + 1)]


def status(node: Node) -> dict[str, Any]:
    return json.loads(node.command("status", "--json").stdout)


def metrics(node: Node) -> str:
    return node.ask("GET", "/metrics").body.decode()


def room(node: Node) -> int:
    return shutil.disk_usage(data_directory(node)).free - RESERVE


def has_open(node: Node, digest: str) -> bool:
    return any(os.path.realpath(link).endswith(digest[7:]) for link in Path(f"/proc/{node.process.pid}/fd").iterdir())


@needs_root
class Enrolled(SiteScenario):
    def node(self, configuration: str | None = None) -> Node:
        node = super().node()
        mount_disk(self, node)
        return node

    def add_to_setup(self, text: str) -> None:
        with open(self.hq.folder / "conf.d/setup.toml", "a") as file:
            file.write(text)
        self.hq.command("reload")

    def push(self, number: int, image: Image) -> Any:
        return self.hq.push(f"{self.hq.host}/site/app", str(number), image, self.hq.ci)

    def roll_out(self, number: int) -> None:
        self.hq.command("rollout", "create", "app", "--from", f"{self.hq.host}/site/app:{number}", "--to", "shop-*")

    def test_every_release_after_the_first_is_a_delta(self) -> None:
        """Set EDGENODE_RELEASES to choose their number."""
        hq = self.head_office()
        self.add_to_setup(RETENTION)
        shop = self.enrolled_shop("shop-a")
        full_by = min(50, RELEASES * 3 // 4)
        # The full disks must leave room for the hosted log and the audit log, which grow by about 14 kB per release.
        size = max(600_000, 13 * MIB // (full_by - 1))
        for number in range(1, RELEASES + 1):
            if number == full_by - 3:
                # The databases' logs have grown by now. On a disk of 13 MiB in all, they would leave no room for releases.
                for node in hq, shop:
                    leave_room(node, 0)
            self.expect(self.push(number, release(number, size)), 201)
            self.roll_out(number)

            def arrived(number: int = number) -> dict[str, Any] | None:
                now = progress(hq, "shop-a", "app")
                self.assertNotEqual(now.get("state"), "failed", now)
                return now if (now.get("state"), now.get("active_revision")) == ("complete", number) else None

            cost = wait_until(arrived, f"release {number} arrives")
            if number > 1:
                self.assertLess(cost["wan_bytes"], size / 20, f"release {number}: {cost}")
            if number % 2 == 0:
                # This stands for the hourly run. Deleted releases stay on the disk until their space is needed.
                hq.command("retention", "--yes")
            if number == full_by:
                for node in hq, shop:
                    self.assertGreater(status(node)["node"]["store"]["evicted_objects"], 0)
        counts = status(shop)["traffic"]["layers"]
        self.assertEqual((counts["deltas"], counts["whole"]), (RELEASES - 1, {"no_base": 1}))
        self.assertEqual(site_of(hq, "shop-a")["state"], "ok")
        for node in hq, shop:
            self.assertGreater(room(node), -4 * MIB)

    def test_a_full_head_office_names_a_retention_rule_that_works(self) -> None:
        hq = self.head_office()
        leave_room(hq, 14 * MIB)
        for number in range(1, 30):
            image = Image(str(number), random.Random(number).randbytes(MIB))
            if (refusal := self.push(number, image)).status != 201:
                break
            self.roll_out(number)
        message = json.loads(self.expect(refusal, 507).body)["errors"][0]["message"]
        advice = message[message.index("hosted images fill the store") :]
        self.assertIn(advice, hq.command("status").stdout)
        self.assertIn(advice.replace("; ", " -> ", 1), " ".join(hq.command("doctor", check=False).stdout.split()))
        header, key, *commands = re.findall(r"`(.*?)`", advice.replace("`edgenode setup`", ""))
        self.add_to_setup(f"\n{header}\n{key}\n")
        for command in commands:
            hq.command(*command.split()[1:])
        self.assertNotIn("hosted images fill", hq.command("status").stdout)
        self.expect(self.push(number, image), 201)


@needs_root
class SmallSite(RolloutScenario):
    def node(self, configuration: str | None = None) -> Node:
        node = super().node(configuration)
        # Only the site is configured later.
        if configuration is None:
            mount_disk(self, node)
        return node

    def start(self, *images: Image, more: str = "") -> Node:
        self.office(*images)
        return self.shop("shop-a", more=more)

    def limit(self, shop: Node, size: int) -> None:
        """Leaves `size` bytes beside the pinned revisions."""
        shop.command("gc")
        leave_room(shop, size)

    def install(self, number: int) -> dict[str, Any]:
        self.create(source=f"{APP}:v{number}")
        wait_until(lambda: progress(self.hq, "shop-a").get("active_revision") == number, f"revision {number} is active")
        return self.reaches("shop-a", "complete")

    def test_a_lack_of_space_for_temporary_files_is_a_problem_until_deltas_return(self) -> None:
        shop = self.start(*tar_releases(3, 4 * MIB))
        self.assertNotIn("whole_layers", self.install(1))
        self.limit(shop, 6 * MIB)
        self.assertEqual(self.install(2)["whole_layers"], NO_SPACE)
        self.restart(shop)
        reason = "1 layer without a delta (no_space)"
        wait_until(lambda: reason in self.hq.command("rollout", "status", "till").stdout, "the site reports the reason again")
        problem = "rollout till gets whole layers instead of deltas (no_space)"
        wait_until(lambda: problem in shop.command("status").stdout, "the site has the problem")
        self.assertIn(problem, " ".join(shop.command("doctor", check=False).stdout.split()))
        wait_until(lambda: problem in self.hq.command("fleet").stdout, "the head office shows the problem")
        self.assertIn('edgenode_rollout_sites_without_deltas{rollout="till",reason="no_space"} 1', metrics(self.hq))

        self.limit(shop, 30 * MIB)
        self.assertNotIn("whole_layers", self.install(3))
        wait_until_ok(self.hq, "shop-a")
        self.assertNotIn("edgenode_rollout_sites_without_deltas{", metrics(self.hq))

    def test_the_previous_revision_makes_room_for_temporary_files(self) -> None:
        shop = self.start(*tar_releases(3, 4 * MIB))
        self.install(1)
        self.install(2)
        self.limit(shop, 7 * MIB)
        before = layers(shop)["deltas"]
        self.assertNotIn("whole_layers", self.install(3))
        self.assertEqual(layers(shop)["deltas"], before + 1)

    def test_the_previous_revision_makes_room_while_the_scrub_reads_it(self) -> None:
        images = tar_releases(3, 4 * MIB)
        shop = self.start(*images, more='[store]\nscrub_rate = "10 KiB/s"\n')
        self.install(1)
        self.install(2)
        self.limit(shop, 7 * MIB)
        # After a start, the scrub is the only reader, and takes minutes for the first layer.
        stop_and_age(shop, hours=1)
        shop.start()
        wait_until(lambda: has_open(shop, images[0].layer_digest), "the scrub reads the first layer")
        self.assertNotIn("whole_layers", self.install(3))
        self.assertNotIn("corrupt", shop.log)

    def test_temporary_files_exceed_the_capacity_only_for_a_while(self) -> None:
        shop = self.start(*tar_releases(2, 23 * MIB), more='[store]\ncapacity = "64 MiB"\n')
        self.install(1)
        # The first layer arrived compressed, as a delta without a base, which is cached.
        shop.command("gc")
        self.assertLess(self.install(2)["wan_bytes"], MIB)
        wait_until(lambda: status(shop)["node"]["store"]["bytes"] < 47 * MIB, "the temporary files are no longer counted")


class Reasons(RolloutScenario):
    def test_a_parent_without_deltas_is_a_reason_but_no_problem(self) -> None:
        self.office(*tar_releases(3, MIB), more="[bandwidth]\ndeltas = false\n")
        self.shop("shop-a")
        for number in 1, 2, 3:
            self.create(source=f"{APP}:v{number}")
            found = self.reaches("shop-a", "complete")
        self.assertEqual(found["whole_layers"], [{"reason": "source_has_no_deltas", "layers": 1, "lasting": False}])
        self.assertEqual(site_of(self.hq, "shop-a")["state"], "ok")

    @at_date_of("whole-layers")
    def test_the_released_formats_open(self) -> None:
        signer = (RELEASED / "signer.txt").read_text().strip()
        office, shop = self.node(), self.node()
        for node, folder, name in (office, "office", "hq"), (shop, "site", "shop-a"):
            shutil.copytree(RELEASED / folder, data_directory(node))
            node.configure(f'[node]\nname = "{name}"\n[fleet]\ntrusted_keys = ["{signer}"]\n')
            node.start()
        self.assertEqual(progress(office, "shop-a")["whole_layers"], NO_SPACE)
        rollouts = wait_until(lambda: status(shop)["node"].get("site", {}).get("rollouts"), "the site has read its rollouts")
        self.assertEqual(rollouts["till"]["whole_layers"], NO_SPACE)
