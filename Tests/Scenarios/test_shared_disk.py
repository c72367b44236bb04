"""A new store leaves a part of its disk to other programs (docs/reference/resources.md#the-default-size)."""

import subprocess

from full_stores import MIB, mount_disk
from harness import Scenario, wait_until
from hosted_images import hosted
from requirements import needs_root
from rollouts import site_of
from sites import SiteScenario
from upstreams import Image

GIB = 1024 * MIB


@needs_root
class SharedDisk(SiteScenario):
    def expect_limit(self, gibibytes):
        def is_reported():
            limits = [(node.get("health") or {}).get("store_limit", 0) for node in site_of(self.hq, "shop").get("nodes", [])]
            return any(abs(limit / GIB / gibibytes - 1) < 0.05 for limit in limits)

        wait_until(is_reported, f"the store may grow to {gibibytes} GiB", 60)

    def test_only_a_new_store_without_settings_leaves_a_fifth_free(self):
        self.head_office()
        shop = self.machine("shop-1")
        disk = mount_disk(self, shop, 100 * GIB)
        del shop.environment["EDGENODE_STORE_RESERVED_FREE"]
        shop.command("join", self.add_site("shop"))

        def restart(size):
            shop.stop()
            subprocess.run(["mount", "-o", f"remount,size={size * GIB}", disk], check=True)
            shop.start()

        shop.start()
        self.expect_limit(80)
        restart(2)
        self.expect_limit(1)
        shop.environment["EDGENODE_STORE_RESERVED_FREE"] = "1 GiB"
        restart(100)
        self.expect_limit(99)
        del shop.environment["EDGENODE_STORE_RESERVED_FREE"]
        restart(50)
        self.expect_limit(40)
        # This is how release 0.6.0 leaves its data directory.
        (disk / "store-shares-disk").unlink()
        restart(100)
        self.expect_limit(99)


@needs_root
class HostedContent(Scenario):
    def machine(self, configuration):
        node = self.node()
        node.disk = mount_disk(self, node, 100 * GIB)
        del node.environment["EDGENODE_STORE_RESERVED_FREE"]
        node.configure(configuration)
        return node

    def test_doctor_names_the_reserve_which_hosting_and_restored_nodes_lack(self):
        note = 'set store.reserved_free = "1 GiB" and restart the node'
        cache, host, restored = self.machine(""), self.machine(hosted()), self.machine(hosted())
        cache.start()
        host.start()
        self.assertIn(note, cache.command("doctor", check=False).stdout)
        report = host.command("doctor", check=False).stdout
        self.assertIn("of 100 GiB free", report)
        self.assertNotIn(note, report)

        self.expect(host.push("site/app", "1", Image("app")), 201)
        host.command("backup", host.folder / "backup")
        restored.command("restore", host.folder / "backup")
        self.assertTrue((host.disk / "store-shares-disk").exists())
        self.assertFalse((restored.disk / "store-shares-disk").exists())
