"""Members that reach each other only over TCP still share content (docs/reference/clusters.md)."""

import json
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import ClusterScenario, alive_peers, status, wait_for_states
from harness import wait_until
from networks import isolate
from requirements import LATEST, needs_latest, needs_root
from upstreams import Image, Registry

CLUSTER_PORT = 22891


def nft(rules):
    return subprocess.run(["nft", rules], env={"PATH": "/usr/sbin:/sbin"}, check=True, capture_output=True, text=True).stdout


def address(node):
    return re.search(r'listen = "([\d.]+):', node.base)[1]


def peers_over_tcp(node):
    return {peer["name"] for peer in json.loads(node.command("peers", "--json").stdout)["peers"] if peer.get("gossipOverTCP")}


def known_objects(node, name):
    return next(peer["objects"] for peer in status(node)["peers"] if peer["name"] == name)


@needs_root
class BlockedUDP(ClusterScenario):
    def setUp(self):
        isolate(self)
        nft("add table ip firewall; add chain ip firewall input { type filter hook input priority 0; }")
        self.registry = self.serve(Registry())
        self.tables = self.registry.table("registry.test")

    def block(self, match):
        nft(f"add rule ip firewall input {match} drop")

    def unblock(self):
        nft("flush chain ip firewall input")

    def publish(self, seed):
        image = Image(seed)
        self.registry.add("app", seed, image)
        return image

    def pull(self, node, image):
        self.assertEqual(self.expect(node.ask("GET", f"/v2/registry.test/app/blobs/{image.layer_digest}"), 200).body, image.layer)

    def assert_fetched_once(self, image):
        self.assertEqual(sum(method == "GET" and image.layer_digest in path for method, path, _ in self.registry.requests), 1)

    def assert_shares(self, holder, other, seed):
        """Shows that inventories arrive. `holder` must be n1."""
        image, before = self.publish(seed), known_objects(other, "n1")
        self.pull(holder, image)
        wait_until(lambda: known_objects(other, "n1") > before, "the inventory arrives", 30)
        self.pull(other, image)
        self.assert_fetched_once(image)

    def start(self, zones, program=None):
        """Starts one node in each of `zones`. The last one runs `program`."""
        nodes = [self.node() for _ in zones]
        nodes[-1].program = program or nodes[-1].program
        for number, (node, zone) in enumerate(zip(nodes, zones), 1):
            node.base = f'[node]\nname = "n{number}"\n[cluster]\nlisten = "127.0.1.{number}:{CLUSTER_PORT}"\n'
            node.configure(node.base + self.tables)
            if number == 1:
                node.command("cluster", "init", "--zone", zone)
            else:
                node.command("join", "-", stdin=nodes[0].command("cluster", "invite", "--zone", zone).stdout)
            node.start()
        self.wait_for_peers(nodes)
        return nodes

    def test_a_zone_without_udp_shares_detects_a_partition_and_returns_to_udp(self):
        self.block("meta l4proto udp")
        first, second, third = nodes = self.start(["oslo"] * 3)
        wait_until(lambda: all(len(peers_over_tcp(node)) == 2 for node in nodes), "gossip uses TCP", 30)
        self.assert_shares(first, second, "inventory")

        # Only a lease keeps simultaneous pulls from each using the upstream.
        image = self.publish("lease")
        self.registry.hook = lambda request: time.sleep(1)
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: self.pull(node, image), nodes))
        self.assert_fetched_once(image)

        self.assertIn("UDP is blocked between this node and n2", first.command("peers").stdout)
        doctor = first.command("doctor", "--offline").stdout
        self.assertIn("UDP is blocked: datagrams are lost in both directions; content is still shared", doctor)
        self.assertFalse([node.log for node in nodes if " is down" in node.log])

        self.block(f"tcp dport {CLUSTER_PORT}")
        start = time.monotonic()
        wait_for_states(first, n2="dead", n3="dead")
        self.assert_budget(time.monotonic() - start, 20)

        self.unblock()
        wait_until(lambda: all(alive_peers(node) == 2 and not peers_over_tcp(node) for node in nodes), "gossip uses UDP again", 60)
        self.assert_shares(first, third, "healed")

    def test_one_pair_loses_one_direction(self):
        first, second, third = self.start(["oslo"] * 3)
        self.block(f"ip saddr {address(first)} ip daddr {address(second)} meta l4proto udp")
        expected = [{"n2"}, {"n1"}, set()]
        wait_until(lambda: [peers_over_tcp(node) for node in (first, second, third)] == expected, "only this pair uses TCP", 30)
        third.stop()
        wait_for_states(second, n1="alive", n3="dead")
        self.assert_shares(first, second, "one way")

    def test_two_zones_share_with_little_idle_traffic(self):
        def idle_rate():
            nft("add chain ip firewall count { type filter hook input priority -1; }; flush chain ip firewall count")
            for side in "sport", "dport":
                nft(f"add rule ip firewall count meta l4proto {{ tcp, udp }} th {side} {CLUSTER_PORT} counter accept")
            time.sleep(90)
            return sum(map(int, re.findall(r"bytes (\d+)", nft("list chain ip firewall count")))) / 90

        first, second = self.start(["oslo", "bergen"])
        # New members sync more often in their first two minutes.
        time.sleep(120)
        over_udp = idle_rate()
        self.block("meta l4proto udp")
        wait_until(lambda: peers_over_tcp(first) and peers_over_tcp(second), "gossip uses TCP", 60)
        self.assert_shares(first, second, "across zones")
        time.sleep(10)
        over_tcp = idle_rate()
        print(f"idle traffic: {over_udp:.0f} B/s over UDP, {over_tcp:.0f} B/s over TCP")
        self.assertLess(over_tcp, 150)
        self.assertNotIn(" is down", first.log + second.log)

    @needs_latest
    def test_an_older_peer_still_needs_udp(self):
        first, older = self.start(["oslo"] * 2, LATEST)
        self.block("meta l4proto udp")
        wait_until(lambda: " is down" in first.log, "the older node is considered down", 60)
        self.assertIn("no content is shared with this peer", first.command("doctor", "--offline", check=False).stdout)
        self.unblock()
        self.wait_for_peers([first, older])
        self.assert_shares(first, older, "older")
