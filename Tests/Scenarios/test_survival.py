"""Which members count as one site, and how much of its content survives the loss of a node (Sources/Cache/copies.md)."""

import json
import random
import shutil
import sys
from contextlib import closing
from pathlib import Path

from cluster import ClusterScenario, status
from dates import at_date_of
from harness import ROOT, Node, wait_until
from networks import Namespace
from ports import free_network
from requirements import needs_root
from upstreams import Image, ModuleProxy, Registry

sys.path.insert(0, str(ROOT / "scripts"))
from bench.line import Line, Shape
from bench.link_delay import open_tun
from bench.update_network import inside

SWITCH = object()


def pull(node, name, image):
    repository, tag = name.split(":")
    assert node.ask("GET", f"/v2/registry.test/{repository}/manifests/{tag}", headers={"Accept": image.type}).body == image.manifest
    for digest, blob in image.blobs.items():
        assert node.ask("GET", f"/v2/registry.test/{repository}/blobs/{digest}").body == blob


def size(image):
    return len(image.manifest) + sum(map(len, image.blobs.values()))


def figure(node):
    """Returns the names that survive, and those at risk by reason. Returns None while a node is not counted."""
    survival = status(node)["survival"]
    if survival["unknown"]:
        return None
    return {"survive": survival["surviving"]["names"]} | {gap["reason"]: gap["names"] for gap in survival["at_risk"]}


def wait_for_figure(nodes, **names):
    wait_until(lambda: all(figure(node) == names for node in nodes), f"every node reports {names}")


def why(node, name):
    return json.loads(node.command("why", name, "--json").stdout)


class Figure(ClusterScenario):
    """An image has four names: its tag, its manifest, its configuration and its layer."""

    def setUp(self):
        self.registry, self.image = self.serve(Registry()), Image("first")
        self.registry.add("app", "v1", self.image)

    def zone(self, *invitations, more="", tables="", prepare=lambda node: None):
        """Starts n1, and a further node for the options of each invitation."""
        network, nodes = free_network(), [self.node() for _ in range(len(invitations) + 1)]
        for number, node in enumerate(nodes, 1):
            node.configure(f'{tables}\n[node]\nname = "n{number}"\n[cluster]\nlisten = "{network}.{number}:22891"\n{more}\n{self.registry.table("registry.test")}')
        nodes[0].command("cluster", "init")
        for node, options in zip(nodes[1:], invitations, strict=True):
            node.command("join", "-", stdin=nodes[0].command("cluster", "invite", *options).stdout)
        for node in nodes:
            prepare(node)
            node.start()
        self.wait_for_peers(nodes)
        return nodes

    def test_every_node_gives_the_figure_of_the_site(self):
        nodes = self.zone([], [])
        wait_for_figure(nodes, survive=0)
        self.assertIn("No image or module was used in the last 7 days.", nodes[2].command("status").stdout)
        pull(nodes[0], "app:v1", self.image)
        wait_for_figure(nodes, survive=4)
        total = {"bytes": size(self.image), "names": 4}
        wait_until(lambda: all(status(node)["survival"]["total"] == total for node in nodes), "every node counts the image once")
        self.assertRegex(nodes[2].command("status").stdout, r"copies +100 % of these images survive an outage")
        self.assertIn(b"100 % of these images survive", nodes[2].ask("GET", "/").body)
        self.assertIn(b'edgenode_survival_names{state="survives"} 4\n', nodes[2].ask("GET", "/metrics").body)

        for node in nodes[1:]:
            node.process.terminate()
        wait_for_figure(nodes[:1], survive=0, no_local_member=4)
        self.assertIn("no other node on this LAN", nodes[0].command("status").stdout)
        self.assertEqual(nodes[0].ask("GET", "/readyz").body.strip(), b"ready")

    def test_only_the_same_name_with_the_same_digest_is_a_copy(self):
        modules = self.serve(ModuleProxy())
        nodes = first, second, third = self.zone([], [], more="copies = 1", tables=f'[go]\nupstreams = "{modules.url}"')
        self.registry.add("other", "v1", self.image)
        pull(first, "app:v1", self.image)
        pull(second, "other:v1", self.image)
        wait_for_figure(nodes, survive=0, copying_off=8)
        # A blob counts twice until gossip has told its holders of each other.
        wait_until(lambda: status(third)["survival"]["total"]["bytes"] == size(self.image), "the image counts once")
        pull(second, "app:v1", self.image)
        wait_for_figure(nodes, survive=4, copying_off=4)
        wait_until(lambda: sorted(why(third, "registry.test/app:v1")["holders"]) == ["n1 (default)", "n2 (default)"], "n3 knows both holders")
        wait_until(lambda: "n2 (default)" in why(first, "registry.test/app:v1")["holders"], "n1 knows the other holder")
        self.assertRegex(first.command("why", "registry.test/app:v1").stdout, r"cached on +n2 \(default\), n1 \(default\)")
        self.assertEqual(why(third, f"registry.test/app@{self.image.digest}")["holders"].count("n1 (default)"), 1)

        third.ask("GET", "/v2/registry.test/app/manifests/v1", headers={"Accept": self.image.type})
        wait_until(lambda: why(first, "registry.test/app:v1").get("partial_holders") == ["n3 (default)"], "n3 has only the manifest")
        self.expect(second.ask("GET", "/example.com/m/@v/v1.0.0.zip"), 200)
        wait_until(lambda: why(third, "example.com/m@v1.0.0")["holders"] == ["n2 (default)"], "n2 has the module")

    def test_a_deleted_hosted_image_does_not_count(self):
        [node] = self.zone(tables='[[registry.hosted]]\nname = "site"\npush = ["anyone"]\n')
        for tag in "kept", "deleted":
            self.expect(node.push("site/app", tag, image := Image(tag, tag.encode())), 201)
        wait_for_figure([node], survive=0, no_local_member=8)
        node.command("rm", f"site/app@{image.digest}", "--yes")
        wait_for_figure([node], survive=0, no_local_member=4)

    def test_why_says_since_when_an_upstream_was_not_asked(self):
        [node] = self.zone()
        pull(node, "app:v1", self.image)
        node.stop()
        node.start()
        self.assertIn("not asked since the last start or reload", node.command("why", "registry.test/app:v1").stdout)

    def test_a_tag_that_the_others_do_not_trust_is_at_risk(self):
        nodes = self.zone(["--untrusted"], [], more="copies = 1")
        for node in nodes[:2]:
            pull(node, "app:v1", self.image)
        wait_for_figure(nodes, survive=3, not_trusted=1)

    @at_date_of("store-profiles")
    def test_the_stored_history_makes_a_node_the_place_for_copies(self):
        def history(node):
            return Path(node.folder, ".local/share/edgenode/cluster/uptime.json")

        def prepare(node):
            if '"n3"' in (node.folder / "cluster.toml").read_text():
                shutil.copy(ROOT / "Tests/Data/releases/store-profiles/uptime.json", history(node))

        nodes = self.zone([], [], prepare=prepare)
        wait_for_figure(nodes, survive=0)
        self.assertEqual(json.loads(history(nodes[2]).read_text())["credit"] // 86400, 6)
        for number in range(4):
            self.registry.add("app", f"v{number}", image := Image(number))
            pull(nodes[0], f"app:v{number}", image)
        wait_for_figure(nodes, survive=16)
        self.assertEqual([status(node)["store"]["objects"] for node in nodes[1:]], [0, 12])


class RoutedNode(Node):
    """A node in a network namespace of its own."""

    def command(self, *words, **options):
        with inside(self.host.path):
            return super().command(*words, **options)

    def ask(self, *words, **options):
        with inside(self.host.path):
            return super().ask(*words, **options)

    def start(self):
        with inside(self.host.path):
            super().start()


@needs_root
class Locality(ClusterScenario):
    def site(self, *links, zone=()):
        """Starts n1 and a node behind each link of one router. A link is a `Shape`, a rate for tc, None, or SWITCH."""
        self.router, nodes = Namespace(self), []
        self.router.run("echo 1 >/proc/sys/net/ipv4/ip_forward")
        self.router.add_bridge("10.9.1.1/24")
        for number, link in enumerate([SWITCH, *links], 1):
            node = RoutedNode(self.node().folder)
            self.addCleanup(node.stop)
            node.host = Namespace(self)
            address = self.connect(node.host, number, link)
            if number == 1:
                with inside(node.host.path):
                    self.registry = self.serve(Registry())
            node.configure(f'[node]\nname = "n{number}"\n[cluster]\nlisten = "{address}:4891"\n{self.registry.table("registry.test")}')
            if nodes:
                node.command("join", "-", stdin=nodes[0].command("cluster", "invite", *zone).stdout)
            else:
                node.command("cluster", "init", *zone)
            node.start()
            nodes.append(node)
        self.wait_for_peers(nodes)
        self.image = Image("large", layer=random.Random(0).randbytes(2 << 20))
        self.registry.add("app", "v1", self.image)
        return nodes

    def connect(self, host, number, link):
        if isinstance(link, Shape):
            with inside(host.path):
                near = open_tun("eth0")
            with inside(self.router.path):
                far = open_tun(f"port{number}")
            self.enterContext(closing(Line(near, far, link)))
        else:
            self.router.run(f"ip link add port{number} type veth peer eth0 netns {host.pid}")
        subnet = "10.9.1" if link is SWITCH else f"10.9.{number}"
        attach = f"ip link set port{number} master lan" if link is SWITCH else f"ip address add {subnet}.1/24 dev port{number}"
        self.router.run(f"{attach} && ip link set port{number} up")
        address = f"{subnet}.{10 + number}"
        host.run(f"ip link set lo up && ip address add {address}/24 dev eth0 && ip link set eth0 up && ip route add default via {subnet}.1")
        if isinstance(link, str):
            shape = f"root tbf rate {link} burst 32kb latency 100ms"
            self.router.run(f"tc qdisc add dev port{number} {shape}")
            host.run(f"tc qdisc add dev eth0 {shape}")
        return address

    def remote_members(self, node):
        lines = node.command("doctor", "--offline", check=False).stdout.splitlines()
        return "\n".join(line for line in lines if "is not on this LAN" in line)

    def test_a_router_separates_the_members_of_a_zone_without_a_name(self):
        first, near, routed = self.site(SWITCH, None)
        pull(first, "app:v1", self.image)
        wait_for_figure([first, near], survive=4)
        self.assertRegex(self.remote_members(first), r"\A[^\n]*n3 .* through a router, and the zone has no name\Z")
        self.assertEqual(status(routed)["survival"]["total"], {"bytes": 0, "names": 0})

    def test_a_named_zone_includes_only_the_routed_members_with_a_fast_link(self):
        first, fast, slow, far = self.site(None, "20mbit", Shape(rate=1e9, round_trip=0.03, loss=0), zone=("--zone", "oslo"))
        pull(first, "app:v1", self.image)
        wait_for_figure([first, fast], survive=4)
        self.assertEqual(status(first)["survival"]["nodes"], 2)
        report = self.remote_members(first)
        self.assertRegex(report, r"n3 .* it is routed, and (the link carries about \d+ Mbit/s|responds too slowly)")
        self.assertRegex(report, r"n4 .* its round trip is \d+ ms")
        self.assertNotIn("n2", report)
        self.assertEqual([status(node)["store"]["objects"] for node in (fast, slow, far)], [3, 0, 0])
