"""Cached content gets a second copy in its zone (Sources/Cache/copies.md)."""

import json
import random
import re
import signal
import time

from checksum_database import NAME, ChecksumDatabase, proof_paths
from cluster import ClusterScenario, status, wait_for_states
from harness import basic, token, token_table, wait_until
from layer_updates import APP
from ports import free_network
from rollouts import FAST, RolloutScenario, key_of
from upstreams import Image, Index, ModuleProxy, Registry, module_zip
from wan import WanScenario

MODULE = "example.com/m"
GO_FILES = ("@v/list", "@latest", "@v/v1.0.0.info", "@v/v1.0.0.mod", "@v/v1.0.0.zip")
# A scan begins 15 s after a change, which gossip may take a few seconds to report.
SCAN_SECONDS = 22


def metric(node, name):
    return sum(float(value) for value in re.findall(rf"(?m)^edgenode_{name} (\S+)$", node.ask("GET", "/metrics").body.decode()))


def offers(nodes):
    return sum(metric(node, "copy_offers_total") for node in nodes)


def why(node, name):
    return json.loads(node.command("why", name, "--json", check=False).stdout)


def has(node, name):
    return why(node, name).get("complete", False)


def at_risk(node):
    """Returns the number of names that the loss of a node would take from the site, or None if that is unknown."""
    survival = status(node)["survival"]
    return None if survival["unknown"] or not survival.get("total", {}).get("names") else sum(gap["names"] for gap in survival["at_risk"])


def large(seed):
    return Image(seed, layer=random.Random(seed).randbytes(2_500_000))


class ZoneScenario(ClusterScenario):
    def setUp(self):
        self.registry, self.modules = self.serve(Registry()), self.serve(ModuleProxy())
        self.sums = self.serve(ChecksumDatabase([module_zip(MODULE)]))
        self.upstreams = (self.registry, self.modules, self.sums)

    def configure(self, node, cluster="", more="", registry=""):
        go = f'[go]\nupstreams = "{self.modules.url}"\nprivate = ["corp.test"]\n'
        node.configure(f"{node.base}{cluster}\n{go}{self.sums.table}{self.registry.table('registry.test', registry)}{more}")

    def zone(self, count, invitations=None, **tables):
        """Starts n1 and the further nodes, which get the role `private` unless `invitations` has options for their number."""
        network, nodes = free_network(), [self.node() for _ in range(count)]
        for number, node in enumerate(nodes, 1):
            node.base = f'[node]\nname = "n{number}"\n[cluster]\nlisten = "{network}.{number}:22891"\n'
            self.configure(node, **tables)
            if number == 1:
                node.command("cluster", "init", "--role", "private")
            else:
                options = (invitations or {}).get(number, ("--role", "private"))
                node.command("join", "-", stdin=nodes[0].command("cluster", "invite", *options).stdout)
        for node in nodes:
            node.start()
        self.wait_for_peers(nodes)
        return nodes

    def pull(self, node, name, image, *children, login=None):
        repository, tag = name.split(":")
        base = f"/v2/registry.test/{repository}"
        for reference, manifest in ((tag, image), *((child.digest, child) for child in children)):
            self.assertEqual(self.expect(node.ask("GET", f"{base}/manifests/{reference}", login), 200).body, manifest.manifest)
            for digest, blob in manifest.blobs.items():
                self.assertTrue(self.expect(node.ask("GET", f"{base}/blobs/{digest}", login), 200).body == blob)

    def publish(self, node, name, image):
        self.registry.add(*name.split(":"), image)
        self.pull(node, name, image)

    def build(self, node, module=MODULE):
        """Requests what `go install MODULE@latest` does, with the tiles that verify its checksum."""
        for file in GO_FILES:
            self.expect(node.ask("GET", f"/{module}/{file}"), 200)
        lookup = self.expect(node.ask("GET", f"/sumdb/{NAME}/lookup/{module}@v1.0.0"), 200).body
        for path in proof_paths(lookup):
            self.assertEqual(self.expect(node.ask("GET", f"/sumdb/{NAME}{path}"), 200).body, self.sums.files[path])

    def wait_for_copies(self, node, seconds=60):
        wait_until(lambda: at_risk(node) == 0, "everything has a second copy", seconds)

    def holders(self, nodes, name):
        return [node for node in nodes if has(node, f"registry.test/{name}")]

    def cut(self):
        for server in self.upstreams:
            server.down = True

    def requests(self):
        return [len(server.requests) for server in self.upstreams]


class Outage(ZoneScenario):
    def check_loss_of_the_first_node(self, count):
        first, *others = nodes = self.zone(count)
        platforms = large(1), Image("arm")
        index = Index(*platforms)
        for image in (*platforms, index):
            self.registry.add("app", "v1", image)
        self.modules.hook = lambda request: (404, {}, b"not found") if request.path.startswith("/example.com/@") else None
        self.pull(first, "app:v1", index, *platforms)
        lists = ["/v2/registry.test/app/tags/list", f"/v2/registry.test/app/referrers/{index.digest}"]
        answers = [self.expect(first.ask("GET", path), 200).body for path in lists]
        self.expect(first.ask("GET", "/example.com/@v/list"), 404)
        # The last module is looked up under a newer tree head, whose tiles no node needs.
        for module in ("example.com/old", "example.com/new"):
            self.sums.add([module_zip(module)], after=300)
        self.build(first, "example.com/new")
        self.build(first)
        self.sums.add([], after=300)
        self.build(first, "example.com/old")
        wait_until(lambda: any("/tile/8/0/003" in path for _, path, _ in self.sums.requests), "the newer head is checked")
        time.sleep(0.5)
        asked = self.requests()

        self.wait_for_copies(first)
        self.assertEqual(self.requests(), asked)
        # Gossip can announce a copy before its sender has the response and counts it.
        wait_until(
            lambda: sum(metric(node, "copies_received_bytes_total") for node in others) == metric(first, "copies_sent_bytes_total") > 2_500_000,
            "the sender and the receivers have counted the same copies",
        )
        self.assertTrue(2_500_000 < metric(first, "copies_sent_bytes_total") < 2_600_000)
        self.assertLess(sum(metric(node, r'received_bytes_total\{[^}]*\}') for node in others), 10_000)

        self.cut()
        first.stop()
        for node in others:
            self.pull(node, "app:v1", index, *platforms)
            self.assertEqual([self.expect(node.ask("GET", path), 200).body for path in lists], answers)
            self.expect(node.ask("GET", "/example.com/@v/list"), 404)
            for module in (MODULE, "example.com/old", "example.com/new"):
                self.build(node, module)
        self.assertEqual([metric(node, "unverified_total") for node in nodes[1:]], [0] * len(others))

    def test_three_nodes_serve_everything_without_the_one_that_fetched_it(self):
        self.check_loss_of_the_first_node(3)

    def test_five_nodes_serve_everything_without_the_one_that_fetched_it(self):
        self.check_loss_of_the_first_node(5)

    def test_a_moved_tag_reaches_every_holder_and_a_deleted_one_is_withdrawn(self):
        nodes = first, second, third = self.zone(3, registry='fresh_for = "0s"')
        for node in nodes:
            self.publish(node, "app:prod", Image("old"))
        self.publish(first, "app:prod", new := Image("new"))
        self.publish(first, "app:gone", Image("gone"))
        wait_until(lambda: all(why(node, "registry.test/app:prod").get("digest") == new.digest for node in nodes), "all have the new tag", 40)
        self.wait_for_copies(first)
        time.sleep(0.5)
        sent = metric(first, "copies_sent_total")
        del self.registry.manifests["app", "gone"]
        self.expect(first.ask("GET", "/v2/registry.test/app/manifests/gone"), 404)
        wait_until(lambda: metric(first, "copies_sent_total") > sent, "the tag's holder learns of the deletion", 30)
        self.cut()
        first.stop()
        for node in (second, third):
            self.pull(node, "app:prod", new)
            self.expect(node.ask("GET", "/v2/registry.test/app/manifests/gone"), 404)

    def test_private_content_goes_only_to_nodes_with_the_role_and_stays_private(self):
        self.registry.logins = {basic("node", "secret")}
        password = self.node().write("password", "secret")
        access = token_table("ci") + '[[access.rule]]\ncontent = ["*"]\nwho = ["token:ci"]\ngrant = "private"\n'
        first, outsider, third = self.zone(3, {2: ()}, more=access, registry=f'user = "node"\npassword_file = "{password}"')
        images = {f"team/app:v{number}": Image(number) for number in range(4)}
        for name, image in images.items():
            self.registry.add(*name.split(":"), image)
            self.pull(first, name, image, login=token("ci"))
        for file in GO_FILES:
            self.expect(first.ask("GET", f"/corp.test/lib/{file}", token("ci")), 200)
        wait_until(lambda: metric(third, "copies_received_total") >= 4 * 4 + len(GO_FILES), "the third node has everything")
        self.assertEqual(status(outsider)["store"]["objects"], 0)
        self.cut()
        first.stop()
        for name, image in images.items():
            self.expect(third.ask("GET", f"/v2/registry.test/team/app/blobs/{image.layer_digest}"), 401)
            self.pull(third, name, image, login=token("ci"))
        for file in GO_FILES:
            self.expect(third.ask("GET", f"/corp.test/lib/{file}"), 401)
            self.expect(third.ask("GET", f"/corp.test/lib/{file}", token("ci")), 200)


class Settings(ZoneScenario):
    def reload(self, node, **tables):
        self.configure(node, **tables)
        return node.command("reload").stdout

    def test_a_reload_changes_the_number_of_copies(self):
        nodes = self.zone(3, cluster="copies = 1")
        self.publish(nodes[0], "app:v1", Image("first"))
        time.sleep(3)
        self.assertEqual((offers(nodes), self.holders(nodes, "app:v1")), (0, nodes[:1]))
        for node in nodes:
            self.assertIn("cluster.copies", self.reload(node, cluster="copies = 4"))
        wait_until(lambda: self.holders(nodes, "app:v1") == nodes, "every node has the image", 60)
        nodes[0].wait_for_log("cluster.copies = 4 has no full effect")

    def test_the_key_is_reported_outside_a_cluster(self):
        node = self.node()
        node.configure("[cluster]\ncopies = 3\n")
        self.assertIn("cluster.copies has no effect", node.command("config", "check").stderr)
        node.configure("[cluster]\ncopies = 0\n")
        self.assertIn("cluster.copies", node.command("config", "check", check=False).stderr)

    def test_a_receiver_applies_its_own_policy_and_checksum_database(self):
        first, second = self.zone(2)
        self.reload(second, more='[[policy]]\nrepository = "banned"\naction = "deny"\nreason = "test"\n')
        # The first node's database has the same name, but another key.
        honest, self.sums = self.sums, self.serve(ChecksumDatabase([module_zip(MODULE)]))
        self.reload(first)
        first.stop()
        first.start()
        self.wait_for_peers([first, second])
        self.build(first)
        self.publish(first, "banned:v1", Image("banned"))
        self.publish(first, "app:v1", Image("allowed"))
        wait_until(lambda: has(second, "registry.test/app:v1"), "the allowed image is copied", 60)
        listing = second.command("ls").stdout
        self.assertNotIn("banned", listing)
        self.assertEqual(second.ask("GET", f"/{MODULE}/@v/v1.0.0.zip", headers={"Disable-Module-Fetch": "true"}).status, 404)
        self.assertEqual(honest.requests, [])

    def test_an_untrusted_member_places_layers_but_no_names(self):
        first, untrusted = self.zone(2, {2: ("--untrusted",)})
        self.publish(untrusted, "app:v1", image := Image("first"))
        wait_until(lambda: has(first, f"registry.test/app@{image.digest}"), "the content is copied", 60)
        self.assertFalse(has(first, "registry.test/app:v1"))


class Replacement(ZoneScenario):
    def test_a_quick_restart_copies_nothing_and_a_lost_copy_is_replaced(self):
        first, *others = nodes = self.zone(3)
        self.publish(first, "app:v1", image := large(1))
        self.wait_for_copies(first)
        holder, spare = sorted(others, key=lambda node: -metric(node, "copies_received_bytes_total"))
        before = metric(spare, "copies_received_total")
        holder.process.send_signal(signal.SIGTERM)
        holder.process.wait()
        holder.start()
        self.wait_for_peers(nodes)
        time.sleep(SCAN_SECONDS)
        self.assertEqual(metric(spare, "copies_received_total"), before)
        idle = offers(nodes)
        time.sleep(SCAN_SECONDS)
        self.assertEqual(offers(nodes), idle)

        self.cut()
        first.stop()
        wait_for_states(holder, n1="dead")
        wait_until(lambda: self.holders(others, "app:v1") == others, "the copies are replaced", 60)
        holder.stop()
        self.pull(spare, "app:v1", image)

    def test_a_corrupt_copy_is_replaced_but_a_removed_one_is_not(self):
        first, second = nodes = self.zone(2)
        self.publish(first, "app:v1", image := large(1))
        self.publish(first, "other:v1", Image("other"))
        self.wait_for_copies(first)
        first.command("rm", "registry.test/other:v1")
        (file,) = second.folder.rglob(f"*{image.layer_digest[-40:]}*")
        file.chmod(0o600)
        file.write_bytes(bytes(len(image.layer)))
        second.command("verify", check=False)
        self.assertEqual(metric(second, "store_damaged_total"), 1)
        wait_until(lambda: has(second, "registry.test/app:v1"), "the layer is replaced", 60)
        self.assertEqual(file.read_bytes(), image.layer)
        time.sleep(SCAN_SECONDS)
        self.assertEqual(self.holders(nodes, "other:v1"), [second])

    def test_a_copy_expires_with_its_original(self):
        first, second = nodes = self.zone(2, cluster="copies = 1", more='[store]\nmax_unused = { "oci/*" = "1m" }\n')
        self.publish(first, "app:v1", Image("first"))
        expiry = time.monotonic() + 60
        for node in nodes:
            self.configure(node, more='[store]\nmax_unused = { "oci/*" = "1m" }\n')
            node.command("reload")
        wait_until(lambda: metric(second, "copies_received_total") == 4, "the old content is copied", 50)
        time.sleep(expiry + 2 - time.monotonic())
        for node in nodes:
            node.command("gc")
        self.assertEqual([json.loads(node.command("ls", "--json").stdout)["contents"] for node in nodes], [[], []])


class Rollouts(RolloutScenario):
    def test_a_rollout_keeps_its_number_of_replicas_until_a_client_pulls(self):
        image = large(1)
        self.source = self.registry(image)
        upstream = self.upstream(self.source)
        self.hq, *shop = self.zones(("office", "", upstream), *[("shop-a", "", upstream + FAST)] * 2)
        self.hq.command("cluster", "grant", key_of(self.hq), "rollout")
        self.create("--replicas", "1")
        self.reaches("shop-a", "complete")
        time.sleep(SCAN_SECONDS)
        (replica,) = [node for node in shop if has(node, f"{APP}:v1")]
        for digest in image.blobs:
            self.expect(replica.ask("GET", f"/v2/{APP}/blobs/{digest}"), 200)
        wait_until(lambda: all(has(node, f"{APP}:v1") for node in shop), "the pulled image is copied", 30)


class EnrolledSite(WanScenario):
    def test_copies_follow_a_restart_within_the_process_and_the_distributed_key(self):
        wan = self.wan()
        site = wan.site()
        # The second node's own file overrides the setting, so only the first one restarts.
        restarting, steady = site.node, site.add_node(more='[limits]\nidle_timeout = "80s"\n')

        def copy(number, source, target):
            wan.office.publish(f"site/app:{number}", image := large(number))
            before, crossed = metric(target, "copies_received_total"), site.line.traffic()
            self.assertTrue(source.serves(f"site/app:{number}", image))
            wait_until(lambda: metric(target, "copies_received_total") == before + 4, "the image is copied", 40)
            self.assertLess((site.line.traffic() - crossed).total, 1.2 * len(image.layer))

        copy(1, steady, restarting)
        wan.office.command("site", "config", site.name, "--set", "limits.idle_timeout=70s")
        wait_until(lambda: restarting.log.count("node identity") == 2, "the node restarts")
        copy(2, steady, restarting)
        copy(3, restarting, steady)

        wan.office.command("site", "config", site.name, "--set", "cluster.copies=1")
        wait_until(lambda: all("cluster.copies" in node.log for node in site.nodes), "the key applies")
        wan.office.publish("site/app:4", image := large(4))
        self.assertTrue(steady.serves("site/app:4", image))
        time.sleep(4)
        self.assertFalse(has(restarting, "site/app:4"))
        self.assertEqual([node.log.count("node identity") for node in site.nodes], [2, 1])
