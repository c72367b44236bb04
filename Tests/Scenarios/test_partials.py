"""A neighbor's unfinished download saves the WAN link its bytes (Sources/Cache/sources.md)."""

import http.client
import json
import os
import shutil
import threading
import time
from contextlib import closing, suppress

import requirements
from dates import at_date_of
from harness import ROOT, basic, wait_until
from upstreams import Image, digest_of
from wan import PORT
from zones import REGISTRY, ZoneScenario, together

SIZE, HELD = 5_000_000, 4_000_000
# The rest of the layer, and the block that is damaged or that a killed node has not recorded.
REST = SIZE - HELD + (256 << 10)
FIXTURE = ROOT / "Tests/Data/releases/partial-offer"


def blob_path(image, repository="app"):
    return f"/v2/{REGISTRY}/{repository}/blobs/{image.layer_digest}"


def partial_files(node, suffix):
    return sorted((node.data / "store/ingest").glob(f"*.{suffix}"))


def interrupt(lab, node, image, sent=None, login=None, is_killed=False):
    """Lets a node download the start of a layer, or of `sent` in its place. Then it is killed, or the upstream refuses the rest."""
    upstream = lab.upstream
    write_body, hook, ended = upstream.write_body, upstream.hook, threading.Event()

    def stall(request, body):
        if body != image.layer:
            return write_body(request, body)
        upstream.hook = lambda request: (404, {}, b"")
        request.wfile.write((sent or body)[:HELD])
        ended.wait(60)
        request.close_connection = True

    upstream.write_body = stall
    with node.host.inside(), closing(http.client.HTTPConnection("127.0.0.1", PORT, timeout=60)) as client:
        client.request("GET", blob_path(image), headers={"Authorization": login} if login else {})
        response = client.getresponse()
        assert len(response.read(HELD)) == HELD
        if is_killed:
            wait_until(lambda: any(path.stat().st_size > 60 for path in partial_files(node, "map")), "the download is saved")
            node.stop()
        ended.set()
        with suppress(OSError, http.client.IncompleteRead):
            response.read()
    wait_for_gossip()
    upstream.write_body, upstream.hook = write_body, hook


def wait_for_gossip():
    # No command shows the items of a peer's inventory.
    time.sleep(2)


def restart(lab, node):
    node.start()
    lab.wait_for_members()
    wait_for_gossip()


class PartialScenario(ZoneScenario):
    def prepare(self, count=2, roles=(), layer=None, zone_order='["office"]'):
        """`zone_order` keeps a node from leaving a neighbor that is slow because the machine is busy."""
        self.net = self.lab()
        self.shop = self.net.site("shop")
        self.image = Image("partial", layer or os.urandom(SIZE))
        self.net.upstream.add("app", "1", self.image)
        nodes = [self.net.node(f"n{number}", self.shop, cluster=f"zone_order = {zone_order}") for number in range(count)]
        return self.net.cluster(*nodes, roles=roles)

    def cost(self, *nodes):
        """Returns the bytes that the upstream sends while the nodes pull the image."""
        self.net.upstream.sent.clear()
        together(lambda node: node.pull("app:1"), nodes)
        return sum(count for path, count in self.net.upstream.sent.items() if path.endswith(self.image.layer_digest))


class Offers(PartialScenario):
    def test_the_rest_crosses_once_after_a_kill(self):
        holder, *others = self.prepare(3)
        interrupt(self.net, holder, self.image, is_killed=True)
        restart(self.net, holder)
        self.assertLessEqual(self.cost(*others), REST)

    def test_a_damaged_block_is_left_out(self):
        holder, other = self.prepare()
        interrupt(self.net, holder, self.image)
        with open(partial_files(holder, "part")[0], "r+b") as file:
            file.seek(2_000_000)
            file.write(bytes(100))
        self.assertLessEqual(self.cost(other), REST + 1)
        holder.wait_for_log("is damaged at byte")
        [layer] = json.loads(other.command("why", f"{REGISTRY}/app:1", "--json").stdout)["fetches"]
        self.assertEqual((layer["reason"], layer["senders"][0]["name"]), ("partial", "n0"))
        self.assertIn("n0 had part of it from an unfinished download", layer["explanation"])
        self.assertNotIn("mismatch", other.log)

    def test_wrong_bytes_fail_no_pull_and_are_withdrawn(self):
        holder, other = self.prepare()
        interrupt(self.net, holder, self.image, sent=os.urandom(SIZE))
        other.pull("app:1")
        holder.wait_for_log("got another digest")
        self.assertEqual(partial_files(holder, "*"), [])

    @at_date_of("partial-offer")
    def test_the_stored_offer_is_served(self):
        holder, other = self.prepare(layer=bytes(range(251)) * 8000)
        holder.shut_down()
        ingest = holder.data / "store/ingest"
        for name in "map", "offer":
            shutil.copy(FIXTURE / name, ingest / f"{1:016x}.{name}")
        (ingest / f"{1:016x}.part").write_bytes(self.image.layer[:1_500_000])
        restart(self.net, holder)
        self.assertEqual(self.cost(other), len(self.image.layer) - 1_500_000 + 1)


class Limits(PartialScenario):
    def test_a_partial_is_no_answer_in_an_outage(self):
        holder, other = self.prepare()
        interrupt(self.net, holder, self.image)
        self.net.upstream.cut()
        before = holder.link.sent
        self.assertGreaterEqual(other.ask("GET", blob_path(self.image)).status, 400)
        self.assertLess(holder.link.sent - before, 100_000)
        self.assertEqual(len(partial_files(holder, "offer")), 1)

    def test_a_server_without_ranges_sends_the_layer_once(self):
        holder, other = self.prepare()
        interrupt(self.net, holder, self.image)
        self.net.upstream.hook = lambda request: request.headers.__delitem__("Range")
        self.assertEqual(self.cost(other), SIZE)

    def test_a_slow_neighbor_is_left(self):
        holder, other = self.prepare(zone_order="[]")
        interrupt(self.net, holder, self.image)
        holder.link.shape(down=None, up=1e6)
        before = holder.link.sent
        self.assertGreater(self.cost(other), SIZE / 2)
        self.assertGreater(holder.link.sent - before, 30_000)

    def test_private_bytes_need_the_role(self):
        login = basic("ann", "secret")
        for roles, expected in ((), SIZE), (("private",), SIZE - HELD + 1):
            with self.subTest(roles=roles):
                holder, other = self.prepare(roles=roles)
                self.net.upstream.hook = lambda request: (
                    None if request.headers.get("Authorization") == login else (401, {"WWW-Authenticate": 'Basic realm="test"'}, b"")
                )
                interrupt(self.net, holder, self.image, login=login)
                self.expect(other.ask("GET", blob_path(self.image)), 401)
                self.net.upstream.sent.clear()
                self.assertEqual(digest_of(other.ask("GET", blob_path(self.image), login).body), self.image.layer_digest)
                self.assertEqual(sum(self.net.upstream.sent.values()), expected)

    def test_a_partial_comes_before_another_zone(self):
        holder, other = self.prepare()
        interrupt(self.net, holder, self.image)
        (office,) = self.net.join(self.net.node("office", self.net.site("office")))
        office.pull("app:1")
        wait_for_gossip()
        before = self.shop.link.received
        self.assertEqual(self.cost(other), 0)
        self.assertLess(self.shop.link.received - before, SIZE / 2, other.log)

    @requirements.needs_latest
    def test_both_releases_resume_the_partials_of_the_other(self):
        for first, second in (0, 1), (1, 0):
            with self.subTest(first=first):
                node, other = self.prepare()
                programs = node.program, requirements.LATEST
                node.shut_down()
                node.program = programs[first]
                restart(self.net, node)
                interrupt(self.net, node, self.image)
                node.shut_down()
                node.program = programs[second]
                restart(self.net, node)
                self.assertEqual(self.cost(node), SIZE - HELD)
                self.assertEqual(self.cost(other), 0)
