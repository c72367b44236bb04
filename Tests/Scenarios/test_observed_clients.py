"""What a site observes of its clients (docs/fleet/client-nodes.md)."""

import json
import subprocess

from harness import Node, wait_until
from networks import isolate
from requirements import needs_root
from rollouts import progress, site_of
from sites import SiteScenario, ask_tls
from upstreams import INDEX, Image, Index, descriptor, digest_of

NODE, TILL, OTHER_TILL = "10.9.0.2", "10.9.0.7", "10.9.0.8"


def ip(line: str) -> None:
    subprocess.run(["ip", *line.split()], env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}, check=True)


def platforms(node: Node, tag: str) -> str:
    """Returns the line of `edgenode ls` that names the platforms which a node stores of a release."""
    return "".join(line for line in node.command("ls").stdout.splitlines() if f"site/till:{tag}" in line)


class Release(Index):
    """An index with one image for each of four architectures. `layers` replaces the layers of some."""

    def __init__(self, seed: str, **layers: bytes) -> None:
        self.images = {name: Image(seed + name, layers.get(name)) for name in ("amd64", "arm64", "s390x", "riscv64")}
        entries = [
            {**descriptor(image.manifest, image.type), "platform": {"os": "linux", "architecture": name}}
            for name, image in self.images.items()
        ]
        self.manifest = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode()
        self.digest, self.type, self.blobs = digest_of(self.manifest), INDEX, {}


@needs_root
class ClientsScenario(SiteScenario):
    def setUp(self) -> None:
        isolate(self, "10.9.0.0/24", "192.168.50.0/24", "198.51.100.0/24")
        ip(f"address add {NODE}/32 dev lo")
        self.head_office()
        self.shop = self.enrolled_shop("shop-a")

    def release(self, tag: str, *options: str, **layers: bytes) -> Release:
        release = Release(tag, **layers)
        for image in release.images.values():
            self.expect(self.hq.push("site/till", image.digest, image, self.hq.ci), 201)
        self.expect(self.hq.push("site/till", tag, release, self.hq.ci), 201)
        self.hq.command("rollout", "create", "till", "--to", "shop-*", "--from", f"site/till:{tag}", *options)
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")
        return release

    def get(self, path: str, source: str = TILL) -> int:
        return ask_tls(self.shop, "GET", path, headers={"Host": f"{NODE}:{self.shop.port}", "Accept": "*/*"}, source=source).status

    def pull(self, reference: str, source: str = TILL) -> int:
        return self.get(f"/v2/site/till/manifests/{reference}", source)

    def health(self) -> dict:
        return site_of(self.hq, "shop-a")["nodes"][0]["health"]


class ObservedClients(ClientsScenario):
    def test_pulls_and_their_failures_are_reported_and_survive_a_restart(self) -> None:
        release = self.release("1")
        self.assertEqual((progress(self.hq, "shop-a")["clients"], self.health()["served_bytes"]), (0, 0))
        # The second till gets its response from the server's response cache.
        for source in [TILL] * 20 + [OTHER_TILL]:
            self.assertEqual(self.pull(release.digest, source), 200)
        self.assertEqual(self.pull(release.digest.replace(":", "-") + ".sig"), 404)
        self.assertEqual(self.pull("typo"), 404)
        wait_until(lambda: progress(self.hq, "shop-a").get("clients") == 2 and self.health()["failed_pulls"], "the pulls are reported")
        self.assertEqual([(pull["name"], pull["clients"]) for pull in self.health()["failed_pulls"]], [("site/till:typo", 1)])
        self.assertIn("failed to pull site/till:typo", self.shop.command("status").stdout)
        self.assertEqual(site_of(self.hq, "shop-a")["state"], "ok")
        for node, path in (self.hq, "/api/v1/fleet"), (self.shop, "/api/v1/status"):
            self.assertNotIn(b"typo", node.ask("GET", path).body)

        self.shop.process.terminate()
        self.shop.process.wait()
        self.shop.start()
        wait_until(lambda: '"clients":2' in "".join(self.shop.command("status", "--json").stdout.split()), "the count is restored")

    def test_a_site_fetches_the_platform_of_its_clients_but_not_all_that_are_copied(self) -> None:
        first = self.release("1")
        self.assertEqual(self.pull(first.images["arm64"].digest), 200)
        for image in first.images.values():
            self.assertEqual(self.pull(image.digest, OTHER_TILL), 200)
        neighbor = self.join(self.shop.token, "shop-a-2")
        self.release("2")
        listed = platforms(self.shop, "2")
        self.assertEqual(("linux/arm64" in listed, "linux/s390x" in listed), (True, False), listed)
        wait_until(lambda: "linux/arm64" in platforms(neighbor, "2"), "the site's other node has the platform")

    def test_a_declared_platform_is_added_to_the_active_revision(self) -> None:
        self.release("1")
        before = progress(self.hq, "shop-a")["total_bytes"]
        self.assertEqual(self.get("/client-config?name=till&platform=linux/s390x"), 200)
        wait_until(lambda: (now := progress(self.hq, "shop-a"))["state"] == "complete" and now["total_bytes"] > before, "the platform is fetched")

        path = self.shop.folder / "cluster.toml"
        self.shop.write("cluster.toml", path.read_text() + 'platforms = ["linux/amd64"]\n')
        self.shop.command("reload")
        wait_until(lambda: progress(self.hq, "shop-a").get("total_bytes") == before, "fleet.platforms applies")

    def test_a_client_with_an_old_address_is_a_problem_until_it_pulls_again(self) -> None:
        self.release("1")
        self.assertEqual(self.pull("1"), 200)
        ip("address add 10.9.0.5/32 dev lo")
        ip(f"address delete {NODE}/32 dev lo")
        message = f"1 client ({TILL}) cannot pull, because no node has the address {NODE}"
        wait_until(lambda: message in self.hq.command("fleet", check=False).stdout, "the head office shows the client")
        for command in "status", "doctor":
            self.assertIn(message, " ".join(self.shop.command(command, check=False).stdout.split()))
        self.assertEqual(self.pull("1"), 200)
        wait_until(lambda: "cannot pull" not in self.health().get("problem", ""), "the problem ends")

    def test_an_own_certificate_passes_until_it_is_replaced_by_an_expired_one(self) -> None:
        def openssl(line: str) -> None:
            subprocess.run(["openssl", *line.split()], cwd=self.shop.folder, check=True, capture_output=True)

        def issue(days: int) -> None:
            openssl(f"x509 -req -in own.csr -key own.key -days {days} -out new.crt")
            (self.shop.folder / "new.crt").replace(self.shop.folder / "own.crt")

        openssl("req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=cache.example -keyout own.key -out own.csr")
        issue(30)
        files = f'[tls]\ncertificate_file = "{self.shop.folder}/own.crt"\nprivate_key_file = "{self.shop.folder}/own.key"\n'
        self.shop.stop()
        self.shop.write("cluster.toml", (self.shop.folder / "cluster.toml").read_text() + files)
        self.shop.start()
        self.release("1")
        issue(-1)
        wait_until(lambda: progress(self.hq, "shop-a")["state"] == "failed", "the check fails")
        self.assertIn("certificate has expired; renew it", progress(self.hq, "shop-a")["detail"])
