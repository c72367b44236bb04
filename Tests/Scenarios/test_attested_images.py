"""docker 29 pulls images with BuildKit's attestations while the link is down (docs/clients.md)."""

import gzip
import json
import re
import shutil
import subprocess
import tempfile
import threading
import time
from pathlib import Path
from typing import Any

from attested_images import ARCHITECTURE, AttestedImage
from dates import at_date_of
from docker_model import SIGNATURE, Docker29, Host
from harness import ROOT, Node, wait_until
from layer_updates import APP
from rollouts import RolloutScenario, progress, wait_until_ok
from sites import SiteScenario
from test_site_join import data
from upstreams import INDEX, Image, Registry, descriptor, error


def attested(seed: str, padding: int = 0) -> AttestedImage:
    return AttestedImage({"seed": seed}, [gzip.compress(seed.encode(), mtime=0)], padding)


def publish(registry: Registry, image: AttestedImage) -> None:
    for part in image.parts:
        registry.add("app", part.digest, part)
    registry.add("app", "v1", image)


def digests(image: AttestedImage, architecture: str = "amd64") -> list[str]:
    return [image.images[architecture].digest, image.attestations[architecture].digest]


def statement_of(image: AttestedImage) -> str:
    """The digest of the layer of the attestation for amd64."""
    return str(json.loads(image.attestations["amd64"].manifest)["layers"][0]["digest"])


class Site(SiteScenario):
    def docker_files(self, node: Node) -> Path:
        root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        script = self.expect(node.ask("GET", "/client-config/docker"), 200).body
        subprocess.run(["sh", "-s", root], input=script, capture_output=True, timeout=60, check=True)
        return root

    def test_a_site_serves_attested_images_offline(self) -> None:
        registry, public, hosted = self.serve(Registry()), attested("public"), attested("hosted")
        publish(registry, public)
        hq = self.head_office('[registry]\nhosts = ["hq.corp.example:4890"]\n' + registry.table("registry.test"))
        for part in hosted.parts:
            self.expect(hq.push("site/till", part.digest, part, hq.ci), 201)
        self.expect(hq.put("site/till", "1", hosted, hq.ci), 201)
        shop = self.enrolled_shop("oslo")
        hq.command("rollout", "create", "till", "--from", f"{APP}:v1", "--from", "site/till:1", "--to", "oslo")
        hq.command("rollout", "wait", "till", "--timeout", "60s")
        wait_until(lambda: b"registry.test" in shop.ask("GET", "/client-config").body, "the site knows the registry")
        root = self.docker_files(shop)
        hq.stop()

        for name, repository, tag, image in ("registry.test", "app", "v1", public), ("hq.corp.example:4890", "site/till", "1", hosted):
            with self.subTest(name):
                docker = Docker29.configured(root, name)
                self.assertEqual(docker.pull(repository, tag, ARCHITECTURE), digests(image, ARCHITECTURE))
                self.assertEqual(len(docker.pull("edgenode--builtin/check", "any")), 2)
        direct = Docker29.direct(f"https://127.0.0.1:{shop.port}")
        self.assertEqual(direct.pull("site/till", "1", ARCHITECTURE), digests(hosted, ARCHITECTURE))

    def test_a_client_with_an_earlier_script_is_shown_until_it_is_set_up_again(self) -> None:
        self.head_office()
        shop = self.enrolled_shop("oslo")
        refresh = "/client-config/refresh?client=a&name=till&platform=linux/amd64&refresh=yes&applied=ok"
        self.expect(shop.ask("GET", refresh), 200)
        wait_until(lambda: "must be set up again" in self.hq.command("fleet", check=False).stdout, "the head office shows the client")
        self.assertIn("1 client (till at", shop.command("status", check=False).stdout)

        version = re.findall(rb"^script_version=(\d+)$", shop.ask("GET", "/client-config/docker").body, re.MULTILINE)[0]
        self.expect(shop.ask("GET", f"{refresh}&script={version.decode()}"), 200)
        wait_until_ok(self.hq, "oslo")

    @at_date_of("client-script-2")
    def test_the_stored_version_of_a_script_is_read(self) -> None:
        self.head_office()
        shop = self.enrolled_shop("oslo")
        shop.stop()
        shutil.copyfile(ROOT / "Tests/Data/releases/client-script-2/clients.json", data(shop) / "fleet/clients.json")
        shop.start()
        self.assertIn("1 client (earlier at 10.9.0.8) must be set up again", shop.command("status", check=False).stdout)


class Cache(RolloutScenario):
    def setUp(self) -> None:
        super().setUp()
        self.source, self.image = self.serve(Registry()), attested("app")
        publish(self.source, self.image)
        self.cache = self.node(self.upstream(self.source, 'fresh_for = "1s"'))
        self.cache.command("warm", "--platform", "linux/amd64", f"{APP}:v1")
        self.attestation = self.image.attestations["amd64"]
        self.mirrored = Docker29([Host(f"{self.cache.url}/v2/registry.test", ["pull", "resolve"])], "?ns=registry.test")

    def test_a_pull_does_not_wait_for_referrers_that_never_arrive(self) -> None:
        released = threading.Event()
        self.addCleanup(released.set)
        self.source.hook = lambda request: self.attestation.digest[7:] in request.path and released.wait(60) and None
        start = time.monotonic()
        self.assertEqual(self.mirrored.referrers("app", self.attestation.digest), [])
        self.assert_budget(time.monotonic() - start, 10)

    def test_a_warmed_image_is_pulled_by_the_nodes_address_offline(self) -> None:
        self.source.down = True
        self.assertEqual(Docker29.direct(self.cache.url).pull(APP, "v1"), digests(self.image))

    def test_signatures_of_an_attestation_are_listed_offline_only_if_they_are_stored(self) -> None:
        subject = descriptor(self.attestation.manifest, self.attestation.type)
        stored, partial, absent = (Image(seed, subject=subject, artifactType=SIGNATURE) for seed in ("stored", "partial", "absent"))
        entries: list[dict[str, Any]] = []

        def sign(signature: Image) -> None:
            self.source.add("app", signature.digest, signature)
            entries.append({**descriptor(signature.manifest, signature.type), "artifactType": SIGNATURE})

        def listing() -> tuple[int, dict[str, str], bytes]:
            return 200, {"Content-Type": INDEX}, json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode()

        self.source.hook = lambda request: f"/referrers/{self.attestation.digest}" in request.path and listing()
        sign(stored)
        expected = [*digests(self.image), stored.digest]
        wait_until(lambda: self.mirrored.pull("app", "v1") == expected, "docker pulls the signature")
        sign(partial)
        sign(absent)
        self.expect(self.cache.ask("GET", f"/v2/{APP}/manifests/{partial.digest}"), 200)
        wait_until(lambda: len(self.mirrored.referrers("app", self.attestation.digest)) == 3, "the node has the new list")

        self.source.down = True
        wait_until(lambda: len(self.mirrored.referrers("app", self.attestation.digest)) == 1, "the list is stale")
        self.assertEqual(self.mirrored.pull("app", "v1"), expected)


class Rollouts(RolloutScenario):
    def start(self, image: AttestedImage, status: int | None = None, code: str = "") -> Node:
        """Rolls out an image. With `status`, the registry answers so for the statement of its attestation."""
        self.office()
        publish(self.source, image)
        statement = statement_of(image)
        self.source.hook = lambda request: status and statement in request.path and error(status, code)
        shop = self.shop("shop-a", 'platforms = ["linux/amd64"]')
        self.create()
        return shop

    def assert_pulled_offline(self, shop: Node, image: AttestedImage) -> None:
        self.cut(shop)
        self.assertEqual(Docker29.direct(shop.url).pull(APP, "v1"), digests(image))

    def test_a_revision_is_not_complete_before_its_attestations_have_arrived(self) -> None:
        image = attested("app")
        shop = self.start(image, 503, "UNAVAILABLE")
        statement = statement_of(image)

        def outcome() -> str:
            now = progress(self.hq, "shop-a")
            return now["state"] if now.get("state") == "complete" or statement[:19] in now.get("detail", "") else ""

        self.assertNotEqual(wait_until(outcome, "the site reports the attestation"), "complete")
        self.source.hook = lambda request: None
        self.reaches("shop-a", "complete")
        self.assert_pulled_offline(shop, image)

    def test_an_attestation_that_the_registry_lacks_holds_up_nothing_and_arrives_later(self) -> None:
        image = attested("app")
        shop = self.start(image, 404, "BLOB_UNKNOWN")
        self.reaches("shop-a", "complete")
        self.source.hook = lambda request: None
        self.restart(self.hq)
        self.restart(shop)
        statement = statement_of(image)
        wait_until(lambda: statement in shop.command("inventory").stdout, "the site fetches the attestation")
        self.assert_pulled_offline(shop, image)

    def test_a_large_attestation_is_rolled_out(self) -> None:
        image = attested("app", padding=33 << 20)
        shop = self.start(image)
        self.reaches("shop-a", "complete")
        self.assert_pulled_offline(shop, image)
