"""A site's nodes ask each other before they prefetch over the WAN (docs/fleet/sites.md)."""

import json
import random
import time
from concurrent.futures import ThreadPoolExecutor

from harness import wait_until
from upstreams import Image
from wan import PORT, Site, WanNode, WanScenario

SIZE = 6_000_000
# A join and its reports take about 110 KB, and more while a busy machine delays the node.
JOIN_BYTES = 200_000


def release(number: int) -> Image:
    return Image(number, random.Random(number).randbytes(SIZE))


def has_installed(node: WanNode, revision: int) -> bool:
    return f"rollout till, revision {revision}: complete" in node.log


class Neighbors(WanScenario):
    def start(self, nodes: int) -> Site:
        wan = self.wan()
        self.office = wan.office
        site: Site = wan.site(nodes=nodes)
        return site

    def roll_out(self, number: int, *nodes: WanNode) -> None:
        self.office.publish(f"site/app:{number}", release(number))
        self.office.create_rollout("till", f"site/app:{number}")
        self.installs(number, *nodes)

    def installs(self, number: int, *nodes: WanNode) -> None:
        wait_until(lambda: all(has_installed(node, number) for node in nodes), f"revision {number} is active", 60)

    def test_a_release_crosses_once_for_two_nodes_and_not_at_all_for_a_replacement(self) -> None:
        site = self.start(nodes=2)
        first, second = site.nodes
        before = site.line.traffic()
        self.roll_out(1, first, second)
        self.assertLess((site.line.traffic() - before).total, 1.2 * SIZE)

        second.stop()
        replaced = self.office.command("site", "replace", site.name, "--node", second.name, "--json")
        site.token = json.loads(replaced.stdout)["token"]
        before = site.line.traffic()
        third = site.add_node()
        self.installs(1, third)
        self.assertLess((site.line.traffic() - before).total, JOIN_BYTES)
        self.assertTrue(third.serves("site/app:1", release(1)))

    def test_a_node_waits_for_a_neighbor_without_its_key_but_not_for_a_dead_one(self) -> None:
        site = self.start(nodes=1)
        first = site.node
        self.roll_out(1, first)
        first.host.run(f"ip route add unreachable {self.office.host.address}")
        before = site.line.traffic()
        second = site.add_node()
        wait_until(lambda: "prefetching waits until" in second.log, "the neighbor rejects the new node")
        with ThreadPoolExecutor() as pool:
            warming = pool.submit(second.command, "warm", f"{self.office.host.address}:{PORT}/site/app:1")
            time.sleep(3)
            self.assertFalse(has_installed(second, 1) or warming.done())
            first.host.run(f"ip route del unreachable {self.office.host.address}")
            warming.result()
        self.installs(1, second)
        self.assertLess((site.line.traffic() - before).total, JOIN_BYTES)

        first.host.run("ip link set eth0 down")
        second.stop()
        second.start()
        self.roll_out(2, second)
        self.assertNotIn("prefetching waits until", second.log)
