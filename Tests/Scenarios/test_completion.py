"""A pulled image becomes whole, although its client skips parts of it (Sources/Cache/completion.md)."""

import json
import random
import shutil
import socket
import threading
import time

from attested_images import AttestedImage, Part
from client_nodes import ClientNodeScenario, data_directory
from cluster import ClusterScenario
from dates import at_date_of
from docker_model import Docker29
from harness import ROOT, Scenario, basic, wait_until
from layer_updates import UpdateScenario, below
from test_layer_deltas import CLUSTER_PARENT
from test_tunnel_fallback import NAME, RealRegistry
from upstreams import Registry, digest_of, error

KIB = 1 << 10
LAYER = "application/vnd.oci.image.layer.v1.tar+gzip"
# Longer than a node waits after a pull before it completes the image.
SETTLING = 2.5


def layer(seed, size=100 * KIB):
    return random.Random(seed).randbytes(size)


BASE = layer("base")


class Images:
    """A registry with attested images, and clients that pull them in part."""

    def start_registry(self, logins=()):
        self.registry = self.serve(Registry(logins))
        return self.registry.table("registry.test")

    def publish(self, name, *layers, tag="1", padding=0, build=None):
        """With `build`, the platforms' manifests are those of that tag."""
        image = AttestedImage({"name": name, "tag": build or tag}, layers, padding)
        for part in image.parts:
            self.registry.add(name, part.digest, part)
        self.registry.add(name, tag, image)
        image.name, image.tag, image.own = name, tag, image.images["amd64"]
        return image

    def get(self, node, image, kind, reference, *statuses, **options):
        return self.expect(node.ask("GET", f"/v2/registry.test/{image.name}/{kind}/{reference}", **options), *statuses or [200])

    def inspect(self, node, image, architecture="amd64", **options):
        self.get(node, image, "manifests", image.tag, **options)
        self.get(node, image, "manifests", image.images[architecture].digest, **options)
        self.get(node, image, "blobs", digest_of(image.images[architecture].config), **options)

    def pull(self, node, image, *layers, **options):
        """Pulls as a client that lacks only `layers`."""
        self.inspect(node, image, **options)
        for blob in layers:
            self.get(node, image, "blobs", digest_of(blob), **options)

    def downloads(self, digest):
        return sum(method == "GET" and path.partition("?")[0].endswith(digest) for method, path, _ in list(self.registry.requests))

    def wait_until_whole(self, node, image):
        wait_until(lambda: f"fetched missing parts of registry.test/{image.name}@{image.own.digest}" in node.log, "the image is completed", 40)

    def assert_pulls_offline(self, node, image):
        self.registry.down = True
        Docker29.direct(node.url).pull(f"registry.test/{image.name}", image.tag)
        self.registry.down = False

    def check_completion_beside_checks_of_a_tag(self, node):
        image, polled = self.publish("app", layer("base", 2 << 20), layer(1)), self.publish("polled", layer(2))
        self.pull(node, image, layer(1))
        wait_until(lambda: self.get(node, polled, "manifests", "1") and "fetched missing parts" in node.log, "the image is completed", 40)

    def assert_nothing_more_is_fetched(self):
        before = len(self.registry.requests)
        time.sleep(SETTLING)
        self.assertEqual(self.registry.requests[before:], [])


class Pulls(Images, Scenario):
    def test_the_skipped_layer_and_the_attestation_follow_for_one_platform(self):
        node = self.node(self.start_registry())
        image = self.publish("app", BASE, top := layer("top"))
        self.pull(node, image, top)
        self.wait_until_whole(node, image)
        self.assert_pulls_offline(node, image)
        self.assertEqual(self.downloads(digest_of(BASE)), 1)
        for other in image.images["arm64"], image.attestations["arm64"]:
            self.assertEqual(self.downloads(other.digest), 0)

    def test_hits_complete_an_image_that_was_cached_with_the_setting_off(self):
        table = self.start_registry()
        node = self.node(f"[registry]\npublic = false\ncomplete_images = false\n{table}")
        image = self.publish("app", BASE, top := layer("top"))
        self.pull(node, image, top)
        self.assert_nothing_more_is_fetched()
        node.configure(table)
        node.command("reload")
        # Other clients fill the server's response cache, each with half of a pull.
        for _ in range(4):
            self.inspect(node, image, source="127.0.0.2")
            self.get(node, image, "blobs", digest_of(top), source="127.0.0.3")
        self.assertEqual(self.downloads(digest_of(BASE)), 0)
        self.get(node, image, "manifests", image.own.digest)
        self.get(node, image, "blobs", digest_of(top))
        self.wait_until_whole(node, image)
        self.assertEqual(self.downloads(digest_of(BASE)), 1)

    def test_tools_that_only_look_cause_no_downloads(self):
        node = self.node(self.start_registry())
        small, large = layer("small"), layer("large", 16 << 20)
        self.inspect(node, self.publish("inspected", BASE, small))

        lazy = self.publish("lazy", BASE, small, layer("lazy", 200 * KIB))
        self.pull(node, lazy, small)
        self.get(node, lazy, "blobs", list(lazy.own.blobs)[-1], 206, headers={"Range": "bytes=-51"})

        signed = self.publish("signed", BASE)
        signature = Part({}, [b"first signature", b"second signature"], "application/vnd.dev.cosign.simplesigning.v1+json")
        self.registry.add("signed", tag := signed.digest.replace(":", "-") + ".sig", signature)
        self.inspect(node, signed)
        self.get(node, signed, "manifests", tag)
        self.get(node, signed, "blobs", digest_of(b"first signature"))

        abandoned = self.publish("abandoned", BASE, small, large)
        self.pull(node, abandoned, small)
        with socket.create_connection(("127.0.0.1", node.port)) as connection:
            connection.sendall(f"GET /v2/registry.test/abandoned/blobs/{digest_of(large)} HTTP/1.1\r\nHost: node\r\n\r\n".encode())
            self.assertIn(b" 200 ", connection.recv(100))

        time.sleep(SETTLING)
        for digest in digest_of(BASE), digest_of(b"second signature"), abandoned.attestations["amd64"].digest:
            self.assertEqual(self.downloads(digest), 0)

        # The client resumes the abandoned pull, and still has the platform's manifest.
        self.get(node, abandoned, "manifests", "1")
        self.get(node, abandoned, "blobs", digest_of(large), 206, headers={"Range": "bytes=50-"})
        self.wait_until_whole(node, abandoned)

    def test_only_the_pulled_image_of_those_that_share_a_layer_is_completed(self):
        node = self.node(self.start_registry())
        shared = layer("shared")
        before, pulled, after = (self.publish("app", layer(tag), shared, tag=tag) for tag in "123")
        self.inspect(node, before)
        self.pull(node, pulled, shared)
        self.inspect(node, after)
        self.wait_until_whole(node, pulled)
        self.assert_nothing_more_is_fetched()
        self.assertEqual([self.downloads(digest_of(layer(tag))) for tag in "123"], [0, 1, 0])

    def test_a_manifest_whose_layers_are_stored_gets_its_small_parts(self):
        node = self.node(self.start_registry())
        image = self.publish("app", BASE)
        self.pull(node, image, BASE)
        self.wait_until_whole(node, image)
        # Two tags get only a new provenance, of which containerd requests only the index.
        rebuilds = [self.publish("app", BASE, tag=f"rebuild{number}", padding=number, build="1") for number in (1, 2)]
        for rebuild in rebuilds:
            self.get(node, rebuild, "manifests", rebuild.tag)
        relabeled = self.publish("app", BASE, tag="relabeled")
        for reference in relabeled.tag, relabeled.own.digest:
            self.get(node, relabeled, "manifests", reference)
        # oras skips the configuration of an artifact.
        self.registry.add("app", "chart", Part({}, [b"chart"], "application/vnd.cncf.helm.chart.content.v1.tar+gzip"))
        self.get(node, image, "manifests", "chart")
        self.get(node, image, "blobs", digest_of(b"chart"))
        wait_until(lambda: "incomplete" not in node.command("ls").stdout, "all tags are whole")
        self.assertEqual(self.downloads(relabeled.images["arm64"].digest), 0)
        for whole in *rebuilds, relabeled:
            self.assert_pulls_offline(node, whole)

    def test_a_client_does_not_wait_for_a_completion_that_hangs(self):
        node = self.node(self.start_registry())
        image, other = self.publish("app", BASE, layer(1)), self.publish("other", layer(2), layer(3))
        release = threading.Event()
        self.addCleanup(release.set)

        def hang_for_base(request):
            if digest_of(BASE) in request.path:
                release.wait()

        self.registry.hook = hang_for_base
        self.pull(node, image, layer(1))
        wait_until(lambda: self.downloads(digest_of(BASE)), "the completion begins")
        self.pull(node, other, layer(3))
        self.wait_until_whole(node, other)
        release.set()
        self.get(node, image, "blobs", digest_of(BASE))
        self.assertEqual(self.downloads(digest_of(BASE)), 1)

    def test_frequent_checks_of_a_tag_do_not_stall_completion(self):
        self.check_completion_beside_checks_of_a_tag(self.node(self.start_registry()))

    def test_a_metered_node_fetches_no_layer_and_no_large_attestation(self):
        node = self.node(f"[bandwidth]\nmetered = true\n{self.start_registry()}")
        small, large = self.publish("small", BASE, layer(1)), self.publish("large", BASE, layer(2), padding=2 << 20)
        self.pull(node, small, layer(1))
        self.pull(node, large, layer(2))
        self.wait_until_whole(node, small)
        self.wait_until_whole(node, large)
        self.assertEqual(self.downloads(digest_of(BASE)), 0)
        self.assertEqual([self.downloads(list(image.attestations["amd64"].blobs)[-1]) for image in (small, large)], [1, 0])


class Limits(Images, Scenario):
    def test_a_429_stops_completion_until_the_pause_has_passed(self):
        node = self.node(self.start_registry())
        image = self.publish("app", layer(1), layer(2), top := layer("top"))
        self.pull(node, image, top)
        start = len(self.registry.requests)
        self.registry.hook = lambda request: (429, {"Retry-After": "4"}, b"")
        wait_until(lambda: len(self.registry.requests) > start, "the node asks for a layer")
        self.assert_nothing_more_is_fetched()
        self.registry.hook = lambda request: None
        self.wait_until_whole(node, image)
        self.assert_pulls_offline(node, image)

    def test_manifests_wait_while_the_quota_is_low_also_behind_a_parent(self):
        parent = self.node(self.start_registry())
        node = self.node(below(parent.url))
        remaining = 49

        def with_quota(request):
            status, headers, body = self.registry.answer(request)
            return status, {**headers, "RateLimit-Limit": "100;w=21600", "RateLimit-Remaining": f"{remaining};w=21600"}, body

        self.registry.hook = with_quota
        image = self.publish("app", BASE, top := layer("top"))
        self.pull(node, image, top)
        wait_until(lambda: self.downloads(digest_of(BASE)), "the layer does not wait")
        time.sleep(SETTLING)
        self.assertEqual(self.downloads(image.attestations["amd64"].digest), 0)
        remaining = 50
        self.inspect(node, self.publish("other", top))
        self.wait_until_whole(node, image)
        self.assertNotIn("fetched missing parts", parent.log)

    def test_a_full_store_gives_up_only_what_is_not_in_use(self):
        node = self.node(f'[store]\ncapacity = "64 MiB"\n{self.start_registry()}')
        size = 4 << 20
        daily = self.publish("daily", layer("daily", size))
        for _ in range(4):
            self.pull(node, daily, layer("daily", size))
        builds = [self.publish(f"build{number}", layer(number, size)) for number in range(12)]
        for number, build in enumerate(builds):
            self.pull(node, build, layer(number, size))
        for image in daily, *builds:
            self.wait_until_whole(node, image)

        huge = self.publish("huge", base := layer("huge", 40 << 20), layer("a"))
        self.pull(node, huge, layer("a"))
        wait_until(lambda: "do not fit beside the content in use" in node.log, "the node declines")
        self.assertEqual(self.downloads(digest_of(base)), 0)
        self.assertEqual(node.ask("HEAD", f"/v2/registry.test/build0/blobs/{digest_of(layer(0, size))}").status, 200)

        image = self.publish("app", layer("fits", 12 << 20), layer("b"))
        self.pull(node, image, layer("b"))
        self.wait_until_whole(node, image)
        for kept in image, daily, *builds[7:]:
            self.assert_pulls_offline(node, kept)
        self.get(node, builds[1], "blobs", digest_of(layer(1, size)))
        self.assertEqual(self.downloads(digest_of(layer(1, size))), 2)


class Restarts(Images, Scenario):
    def test_a_public_image_resumes_and_a_private_one_waits_for_its_next_pull(self):
        login = basic("ann", "secret")
        node = self.node(self.start_registry([login]))
        secret = layer("secret base")
        public, private = self.publish("public/app", BASE, layer(1)), self.publish("private/app", secret, layer(2))
        asked, release = set(), threading.Event()
        self.addCleanup(release.set)

        def hang_for_bases(request):
            if request.command == "GET" and (digest := request.path.partition("?")[0].rpartition("/")[2]) in (digest_of(BASE), digest_of(secret)):
                asked.add(digest)
                release.wait()
                return error(503, "UNAVAILABLE")

        self.registry.hook = hang_for_bases
        self.pull(node, public, layer(1), login=login)
        self.pull(node, private, layer(2), login=login)
        wait_until(lambda: len(asked) == 2, "both completions have begun")
        node.stop()
        self.registry.hook = lambda request: None
        release.set()
        saved = data_directory(node) / "completion.json"
        self.assertEqual(saved.stat().st_mode & 0o777, 0o600)
        self.assertEqual([entry["image"] for entry in json.loads(saved.read_text())["images"]], [f"registry.test/public/app@{public.own.digest}"])

        self.registry.requests.clear()
        node.start()
        self.wait_until_whole(node, public)
        self.assertEqual([request for request in self.registry.requests if "private" in request[1] or request[2]], [])
        self.pull(node, private, layer(2), login=login)
        self.wait_until_whole(node, private)
        self.registry.down = True
        self.get(node, private, "blobs", digest_of(secret), login=login)
        self.get(node, private, "blobs", digest_of(secret), 401)

    def test_a_node_that_stops_right_after_a_pull_completes_it_later(self):
        node = self.node(self.start_registry())
        image = self.publish("app", BASE, top := layer("top"))
        self.pull(node, image, top)
        node.process.terminate()
        self.assertEqual(node.process.wait(), 0)
        node.start()
        self.wait_until_whole(node, image)

    @at_date_of("completion-queue")
    def test_the_first_format_is_read_and_a_damaged_file_is_ignored(self):
        node = self.node(self.start_registry())
        image = self.publish("app", b"base", b"top")
        node.stop()
        saved = data_directory(node) / "completion.json"
        saved.write_text('{"version": 1, "images": [{"ima')
        node.start()
        wait_until(lambda: "completed after their next pull" in node.log, "the node reports the file")
        node.stop()
        shutil.copyfile(ROOT / "Tests/Data/releases/completion-queue/completion.json", saved)
        node.start()
        self.wait_until_whole(node, image)
        for digest in digest_of(b"base"), image.attestations["amd64"].digest:
            self.assertEqual(self.downloads(digest), 1)


class Tunnels(Images, RealRegistry):
    def test_a_pull_is_completed_unless_the_registry_has_served_a_layer_past_the_node(self):
        RealRegistry.start_registry(self)
        real, source = self.registry, self.serve(Registry())
        node = self.node(source.table(NAME))
        docker = self.save_docker_settings(node, registryAuthorities={NAME: self.certificate.pem})
        own, past = layer("own"), layer("past")
        self.publish("mixed", BASE, own, past)
        self.registry = source
        served, mixed = self.publish("served", layer("skipped"), own), self.publish("mixed", BASE, own, past)
        del source.blobs["mixed", digest_of(past)]
        for image, layers in (mixed, [own, past]), (served, [own]):
            session = docker.session(f"{image.name}:pull")
            for path in "manifests/1", f"manifests/{image.own.digest}", *(f"blobs/{digest_of(blob)}" for blob in layers):
                self.expect(docker.ask("GET", f"/v2/{image.name}/{path}", session), 200)
        wait_until(lambda: self.downloads(served.attestations["amd64"].digest), "the node completes the pull that it has served")
        time.sleep(SETTLING)
        self.assertEqual(self.downloads(digest_of(BASE)), 0)
        self.assertEqual([path for _, path, _ in real.requests if "/blobs/" in path][-1:], [f"/v2/mixed/blobs/{digest_of(past)}"])


class Zone(Images, ClusterScenario):
    def test_a_zone_fetches_each_part_once_and_keeps_it_without_the_first_node(self):
        nodes = self.cluster(3, self.start_registry())
        image = self.publish("app", BASE, top := layer("top"))
        for node in nodes[:2]:
            self.pull(node, image, top)
        attestation = image.attestations["amd64"]
        parts = [digest_of(BASE), attestation.digest, *attestation.blobs]
        wait_until(lambda: all(map(self.downloads, parts)), "the zone has all parts")
        self.pull(nodes[2], image, top)
        time.sleep(SETTLING)
        self.assertEqual([self.downloads(digest) for digest in parts], [1] * len(parts))
        wait_until(lambda: [item["state"] for item in json.loads(nodes[2].command("ls", "--site", "--json").stdout)["contents"]] == ["safe"], "the image is safe")
        nodes[0].stop()
        self.assert_pulls_offline(nodes[2], image)

    def test_a_rebuild_is_completed_by_a_node_that_has_none_of_the_image(self):
        first, second = self.cluster(2, f"copies = 1\n{self.start_registry()}")
        image = self.publish("app", BASE)
        self.pull(first, image, BASE)
        self.wait_until_whole(first, image)
        wait_until(lambda: "cached on" in second.command("why", "registry.test/app:1").stdout, "gossip has announced the image")
        rebuild = self.publish("app", BASE, padding=1)
        self.get(second, rebuild, "manifests", "1")
        self.wait_until_whole(second, rebuild)
        self.assertEqual([self.downloads(digest) for digest in (image.own.digest, rebuild.attestations["amd64"].digest)], [1, 1])
        self.assert_pulls_offline(second, rebuild)


class ClusterParent(Images, UpdateScenario):
    def test_frequent_checks_of_a_tag_do_not_stall_completion(self):
        table = self.start_registry()
        _, node = self.zones(("office", "parent = true", table), ("shop", "", CLUSTER_PARENT))
        self.check_completion_beside_checks_of_a_tag(node)


class ClientNodes(Images, ClientNodeScenario):
    def test_an_enrolled_site_completes_what_a_client_node_has_pulled(self):
        hq = self.head_office(self.start_registry())
        till = self.till(self.enrolled_site())
        image = self.publish("app", BASE, top := layer("top"))
        self.pull(till, image, top)
        self.wait_until_whole(self.members[0], image)
        for node in till, hq:
            self.assertNotIn("fetched missing parts", node.log)
        hq.stop()
        self.assert_pulls_offline(till, image)

    def check_pull_from_own_store(self, till, image):
        member = self.members[0]
        self.pull(till, image, BASE, layer("top"))
        self.wait_until_whole(member, image)
        time.sleep(SETTLING)
        self.assertTrue(any(data_directory(till).glob(f"store/blobs/*/*/{digest_of(layer('top'))[7:]}")))
        member.command("rm", "registry.test/app:1")
        self.inspect(till, image)
        time.sleep(SETTLING)
        self.assertEqual(member.command("warm", "--check", "registry.test/app:1", check=False).returncode, 1)
        self.pull(till, image, layer("top"))
        wait_until(lambda: member.command("warm", "--check", "registry.test/app:1", check=False).returncode == 0, "the site has the image again")

    def test_a_site_gets_an_image_back_that_a_client_node_serves_from_its_own_store(self):
        till = self.till(self.seed_list_site(1, table := self.start_registry()), more=table)
        image = self.publish("app", BASE, layer("top"))
        self.check_pull_from_own_store(till, image)
        self.registry.down = True
        Docker29.direct(self.members[0].url).pull("registry.test/app", "1")

    def test_an_enrolled_site_gets_such_an_image_back_too(self):
        hq = self.head_office(self.start_registry())
        till = self.till(self.enrolled_site())
        image = self.publish("app", BASE, layer("top"))
        self.check_pull_from_own_store(till, image)
        self.assertEqual(self.downloads(digest_of(BASE)), 1)
        self.assertNotIn("fetched missing parts", hq.log + till.log)

    def test_a_pull_away_from_the_site_is_not_reported_later(self):
        till = self.till(self.seed_list_site(1, table := self.start_registry()), more=table)
        image, member = self.publish("app", BASE, top := layer("top")), self.members[0]
        member.stop()
        self.pull(till, image, BASE, top)
        time.sleep(SETTLING)
        member.start()
        self.pull(till, other := self.publish("other", layer(1), layer(2)), layer(1))
        self.wait_until_whole(member, other)
        self.assertNotIn("registry.test/app", member.command("ls").stdout)
        self.assertEqual(self.downloads(image.own.digest), 1)
