"""`peers`, `why` and the status page report what a node has measured, and why it chose its sources."""

import json
import os
import re
from concurrent.futures import ThreadPoolExecutor
from xml.etree import ElementTree

from harness import wait_until
from upstreams import module_zip
from wan_images import patched
from zones import REGISTRY, ZoneScenario


def report(node):
    return json.loads(node.command("peers", "--json").stdout)


def sources(node):
    return {source["name"]: source for source in report(node)["sources"]}


def fetch(node, name):
    """Returns the explanation of a module's zip, or of an image's only layer."""
    [found] = json.loads(node.command("why", name, "--json").stdout)["fetches"]
    return found


def senders(explanation):
    return {sender["name"]: sender["bytes"] for sender in explanation["senders"]}


def drawing(node):
    """Returns the description of each row of the drawing, and the widths of its arrows by direction."""
    svg = ElementTree.fromstring(re.search('<svg class="cluster".*</svg>', node.get("/").decode())[0])
    return {
        row.findtext("title"): {arrow.get("class"): int(arrow.find("line").get("stroke-width")) for arrow in row.findall("g")}
        for row in svg.findall("g")
    }


class ReportScenario(ZoneScenario):
    def publish(self, lab, tag, size, *holders):
        """Publishes an image that the holders pull, and returns its name and the size of its layer."""
        image = lab.upstream.publish(f"{tag}:1", os.urandom(size))
        for holder in holders:
            holder.pull(f"{tag}:1")
        return f"{REGISTRY}/{tag}:1", max(map(len, image.blobs.values()))

    def wait_for_holders(self, node, name, count):
        wait_until(lambda: len(json.loads(node.command("why", name, "--json").stdout)["holders"]) == count, "the holders are known")


class Measurements(ReportScenario):
    def test_commands_and_page(self):
        lab = self.lab()
        office, depot, till = lab.cluster(
            lab.node("office", lab.site("hq")),
            lab.node("depot", lab.site("north", 20e6, round_trip=0.02)),
            lab.node("till", lab.site("shop", up=1e6)),
        )
        upstream = lab.upstream.url.removeprefix("http://")
        self.assertEqual([(peer["bytesIn"], peer["bytesOut"], peer.get("throughput")) for peer in report(office)["peers"]], [(0, 0, None)] * 2)
        self.assertRegex(office.command("peers").stdout, r"\n\d +depot +zone north .* not measured\n")

        name, size = self.publish(lab, "app", 800_000, depot)
        self.assertEqual((fetch(depot, name)["reason"], senders(fetch(depot, name))), ("no_holder", {upstream: size}))
        self.wait_for_holders(office, name, 1)
        self.assertEqual([source["name"] for source in fetch(office, name)["order"]], ["depot", upstream])
        self.assertRegex(office.command("why", name).stdout, r"would ask +1\. depot \(zone north\)")

        office.pull("app:1")
        self.assertEqual((fetch(office, name)["reason"], senders(fetch(office, name))), ("only_holder", {"depot": size}))
        wait_until(lambda: "rtt" in sources(office)["depot"], "a probe has measured the round trip")
        measured = sources(office)["depot"]
        self.assertTrue(1e5 < measured["rate"] < 5e6 and measured["rtt"] >= 20 and measured["age"] < 60, measured)
        self.assertEqual([peer.get("throughput") for peer in report(office)["peers"]], [measured["rate"], None])

        slow, size = self.publish(lab, "slow", 3_000_000, till)
        self.wait_for_holders(office, slow, 1)
        office.pull("slow:1")
        self.assertEqual((fetch(office, slow)["reason"], next(iter(senders(fetch(office, slow))))), ("outpaced", upstream))
        self.assertEqual(sum(senders(fetch(office, slow)).values()), size)
        self.assertRegex(office.command("why", slow).stdout, r"\d+ times sooner from \S+ than from till")
        self.assertIn("\nedgenode_peers_outpaced_total 1\n", office.get("/metrics").decode())
        self.assertEqual(sources(office)[upstream]["rule"], "outpaces")
        self.assertLessEqual(max(map(len, office.command("peers").stdout.splitlines())), 100)

        rows = {title.split(",")[0]: (title, arrows) for title, arrows in drawing(office).items()}
        self.assertRegex(rows["depot"][0], r"^depot, alive, \d+ ms, 78\d\.\d KiB received from it$")
        self.assertLess(rows["depot"][1]["in"], rows[upstream][1]["in"])
        self.assertEqual(list(rows["all clients"][1]), ["out"])
        self.assertTrue(any(re.match(r"office, .* 78\d\.\d KiB sent to it$", title) for title in drawing(depot)))

        office.shut_down()
        office.start()
        lab.wait_for_members()
        self.assertEqual((fetch(office, name)["reason"], fetch(office, name).get("senders")), ("unknown", None))
        self.assertIn("Its origin is depot.", office.command("why", name).stdout)


class Rules(ReportScenario):
    def test_settings_and_modules(self):
        lab = self.lab()
        office, depot, till = lab.cluster(
            lab.node("office", lab.site("hq"), bandwidth="metered = true"),
            lab.node("depot", lab.site("north", round_trip=0.1)),
            lab.node("till", lab.site("shop", up=4e6), cluster='zone_order = ["north"]'),
        )
        self.assertEqual(sources(office)["till"]["rule"], "metered")
        self.assertEqual([(source["name"], source.get("rule")) for source in report(till)["sources"][:2]], [("depot", "zone_order"), ("office", None)])

        name, _ = self.publish(lab, "app", 100_000, office, depot)
        self.wait_for_holders(till, name, 2)
        till.pull("app:1")
        self.assertIn("zone_order puts depot before office", till.command("why", name).stdout)

        path, module = lab.upstream.publish_module(module_zip("example.test/lib")), "example.test/lib@v1.0.0"
        size = len(till.get(path))
        self.wait_for_holders(office, module, 1)
        self.assertEqual(fetch(office, module)["order"][0]["name"], "till")
        office.get(path)
        self.assertEqual(senders(fetch(office, module)), {"till": size})
        self.assertRegex(office.command("why", module).stdout, r"zip +.* from till\n +The only peer that had it was till, and the link is metered\.")

    def test_following_and_copies(self):
        lab = self.lab()
        site = lab.site("shop", 8e6)
        first, second = lab.cluster(lab.node("first", site), lab.node("second", site))
        name, size = self.publish(lab, "app", 3_000_000)
        with ThreadPoolExecutor(1) as pool:
            pull = pool.submit(first.pull, "app:1")
            wait_until(lambda: sum(lab.upstream.sent.values()) > 200_000, "the first node is downloading")
            second.pull("app:1")
            pull.result()
        self.assertEqual((fetch(second, name)["reason"], senders(fetch(second, name))), ("followed", {"first": size}))

        name, size = self.publish(lab, "copied", 100_000, first)
        wait_until(lambda: fetch(second, name).get("reason") == "copy", "the neighbor has a copy")
        self.assertEqual(senders(fetch(second, name)), {"first": size})

    def test_delta_from_a_parent(self):
        lab = self.lab()
        parent = lab.node("parent", lab.site("hq"))
        parent.start()
        address = f"{parent.host.address}:4890"
        shop = lab.node("shop", lab.site("shop", 8e6), mirror="", go="", upstream=f'parent = "http://{address}"', bandwidth="metered = true")
        shop.start()
        content = os.urandom(2_000_000)
        for tag, data in ("app:1", content), ("app:2", patched(content, 1)):
            lab.upstream.publish(tag, data)
            shop.pull(tag)
        explanation = fetch(shop, f"{REGISTRY}/app:2")
        [sender] = explanation["senders"]
        self.assertEqual((explanation["method"], sender["kind"], sender["name"]), ("delta", "parent", address))
        self.assertLess(sender["bytes"], explanation["size"] / 2)
        self.assertIn("as a delta", shop.command("why", f"{REGISTRY}/app:2").stdout)
