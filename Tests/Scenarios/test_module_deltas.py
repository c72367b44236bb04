"""New versions of a module cross the WAN as deltas (docs/bandwidth.md)."""

import contextlib
import functools
import http.client
import io
import random
import subprocess
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import unquote

from checksum_database import ChecksumDatabase
from dates import preload
from full_stores import FullStores
from harness import token, token_table, wait_until
from layer_updates import Balancer, UpdateScenario, below, layers, metric
from upstreams import Server, digest_of

LIB = "corp.example/lib"
HOSTED = '[[go.hosted]]\nmodules = ["corp.example/*"]\npush = ["anyone"]\n'
SLOW_DISK = r"""
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fsync(int file) {
    if (access(getenv("SLOW_IF_EXISTS"), F_OK) == 0) usleep(300000);
    return syscall(SYS_fsync, file);
}

int fdatasync(int file) { return fsync(file); }
"""


def grant(who):
    return f'[[access.rule]]\ncontent = "go/*"\nwho = "{who}"\ngrant = "private"\n'


@functools.cache
def release(version, module=LIB, seed=1, level=6, added=0, files=40):
    """A zip of several files, one of which depends on the version."""
    output, source = io.BytesIO(), random.Random(seed)
    with zipfile.ZipFile(output, "w") as archive:
        archive.writestr(zipfile.ZipInfo(f"{module}@{version}/go.mod"), f"module {module}\n")
        for number in range(files):
            text = source.randbytes(2000).hex(" ", 4).encode()
            if number == files // 2:
                text += version.encode() + random.Random(version).randbytes(added)
            archive.writestr(zipfile.ZipInfo(f"{module}@{version}/f{number}.go"), text, zipfile.ZIP_DEFLATED, level)
    return output.getvalue()


def path(version, module=LIB):
    return f"/{module}/@v/{version}.zip"


class ZipProxy(Server):
    """Ignores queries, as a node without module deltas does."""

    def __init__(self):
        self.zips = {}
        super().__init__()

    def answer(self, request):
        body = self.zips.get(unquote(request.path.split("?")[0]))
        return (200, {"Content-Type": "application/zip"}, body) if body else (404, {}, b"not found")


class ModuleDeltas(FullStores, UpdateScenario):
    def setUp(self):
        super().setUp()
        self.source = self.serve(ZipProxy())
        self.rules = grant("anyone") + '[go]\nprivate = ["corp.example/*", "golang.org/toolchain"]\n'
        self.tables = f'{self.rules}upstreams = "{self.source.url}"\n'

    def start(self, more=""):
        self.office = self.node(self.tables + more)
        self.shop, self.link = self.site(self.office, self.rules)
        self.get(self.shop, "v1.0.0")

    def get(self, node, version, module=LIB, **options):
        expected = self.source.zips[path(version, module)] = release(version, module, **options)
        self.assertTrue(self.expect(node.ask("GET", path(version, module)), 200).body == expected)
        wait_until(lambda: metric(node, "ingests_in_flight") == 0, "the zip is stored")
        return len(expected)

    def share(self, version, module=LIB, **options):
        before = self.link.count
        size = self.get(self.shop, version, module, **options)
        return (self.link.count - before) / size

    def test_a_parent_by_url(self):
        self.start()
        for version in "v0.9.0", "v2.0.0+incompatible", "v2.0.1+incompatible":
            self.assertLess(self.share(version), 0.1, version)
        self.expect(self.shop.ask("GET", path("v1.7.0")), 404)
        self.assertEqual([target for _, target, _ in self.source.requests if "?" in target], [])

    def test_a_small_zip_takes_one_request(self):
        self.office = self.node(self.tables)
        balancer = self.serve(Balancer(self.office))
        shop = self.node(below(balancer.url) + self.rules)
        for version in "v1.0.0", "v1.0.1":
            for node in self.office, shop:
                self.get(node, version, files=8)
        self.assert_delta(shop, at_most=0.1)
        self.assertEqual(sum("v1.0.1.zip" in target for _, target, _ in balancer.requests), 1)

    def test_a_version_that_is_being_committed_is_a_base(self):
        office, shop = self.node(self.tables), self.node()
        library = shop.folder / "slow.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, shop.write("slow.c", SLOW_DISK)], check=True)
        preload(shop.environment, library)
        shop.environment["SLOW_IF_EXISTS"] = str(shop.folder / "slow")
        shop.configure(below(f"http://127.0.0.1:{office.port}") + self.rules)
        shop.start()
        self.get(office, "v1.0.0", added=300_000)
        self.get(office, "v1.0.1")
        shop.write("slow", "")
        self.expect(shop.ask("GET", path("v1.0.0")), 200)
        self.get(shop, "v1.0.1")
        self.assert_delta(shop)

    def test_a_zone_waits_for_one_delta_from_a_slow_parent(self):
        office = self.node(self.public(f'upstreams = "{self.source.url}"'))
        shops = self.cluster(2, below(f"http://127.0.0.1:{office.port}") + self.public())
        for shop in shops:
            self.get(shop, "v1.0.0")

        def trickle(request):
            body = release("v1.0.1")
            request.send_response(200)
            request.send_header("Content-Length", str(len(body)))
            request.end_headers()
            step = len(body) // 12 + 1
            for offset in range(0, len(body), step):
                time.sleep(1)
                request.wfile.write(body[offset : offset + step])
            raise ConnectionError

        self.source.hook = trickle
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda shop: self.get(shop, "v1.0.1"), shops))
        self.assertEqual(sorted(metric(shop, "layer_deltas_total") for shop in shops), [0, 1])

    def test_a_toolchain_is_based_on_its_own_platform(self):
        self.start()
        toolchain = "golang.org/toolchain"
        self.get(self.shop, "v0.0.1-go1.26.0.linux-arm64", toolchain, seed=2)
        self.get(self.shop, "v0.0.1-go1.26.1.linux-amd64", toolchain, seed=3)
        self.assertLess(self.share("v0.0.1-go1.26.1.linux-arm64", toolchain, seed=2), 0.1)

    def test_the_parent_fetches_the_base_and_uses_it_only_with_the_same_bytes(self):
        # With a limit, the parent has 30 s for the base instead of one.
        self.rules = '[bandwidth]\nrate = "1 Gbit/s"\n' + self.rules
        self.start()
        for version, level, exchanges in ("v1.0.1", 6, 0), ("v0.9.0", 1, 1):
            self.source.zips[path("v1.0.0")] = release("v1.0.0", level=level)
            self.link.node.stop()
            self.link.node = self.node(self.tables)
            self.assertLess(self.share(version), 0.15 if exchanges else 0.1)
            self.assertEqual(metric(self.shop, "chunk_exchanges_total"), exchanges)

    def test_a_parent_without_deltas_sends_the_zip_once(self):
        self.start("[bandwidth]\ndeltas = false\n")
        self.assertAlmostEqual(self.share("v1.0.1"), 1, delta=0.1)
        shop = self.node(below(self.source.url) + self.rules)
        for version in "v1.0.0", "v1.0.2":
            self.get(shop, version)
        self.assertEqual(sum("v1.0.2.zip" in target for _, target, _ in self.source.requests), 1)

    def test_a_cut_link_resumes_the_delta(self):
        self.start()
        before, pool = self.link.count, self.enterContext(ThreadPoolExecutor(1))
        self.link.budget, self.link.delay = before + 100_000, 0.01
        pulling = pool.submit(self.get, self.shop, "v1.0.1", added=200_000)
        wait_until(lambda: "failed to fetch" in self.shop.log, "the link is down")
        self.link.budget = None
        pulling.result()
        self.assertLess(self.link.count - before, 270_000)

    def test_a_corrupt_delta_falls_back_to_the_zip(self):
        self.start()
        self.get(self.shop, "v1.0.1")
        wait_until(lambda: list(self.office.folder.rglob("*.delta")), "the delta is cached")
        (delta,) = self.office.folder.rglob("*.delta")
        data = delta.read_bytes()
        delta.write_bytes(data[:100] + bytes(len(data) - 100))
        other, _ = self.site(self.office, self.rules)
        for version in "v1.0.0", "v1.0.1":
            self.get(other, version)
        self.assertEqual(layers(other)["whole"], {"failed": 1})

    def test_a_parent_in_the_cluster(self):
        _, shop = self.zones(("office", "parent = true", self.tables), ("shop", "", below("cluster") + self.rules))
        for version in "v1.0.0", "v1.0.1":
            self.get(shop, version)
        self.assert_delta(shop)

    def public(self, keys=""):
        """Returns the tables of a node that verifies v1.0.0 and v1.0.1 with a checksum database."""
        sums = self.serve(ChecksumDatabase([release("v1.0.0"), release("v1.0.1")]))
        return f'[go]\n{keys}\nsumdb_wait = "30s"\n{sums.table}'

    def test_a_peer_in_another_zone(self):
        tables = self.public(f'upstreams = "{self.source.url}"')
        office, shop = self.zones(("office", "", tables), ("shop", "", tables))
        for node, version in (shop, "v1.0.0"), (office, "v1.0.0"), (office, "v1.0.1"):
            self.get(node, version)
        self.source.down = True
        wait_until(lambda: shop.ask("GET", path("v1.0.1")).body == release("v1.0.1"), "gossip has spread")
        self.assert_delta(shop)

    def test_a_rebuilt_zip_with_another_checksum_is_not_served(self):
        office = self.node(f'[go]\nupstreams = "{self.source.url}"\n')
        shop, _ = self.site(office, self.public())
        self.get(shop, "v1.0.0")
        self.get(office, "v1.0.1", added=10)
        with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
            self.assertNotEqual(shop.ask("GET", path("v1.0.1")).status, 200)
        self.assertGreater(layers(shop)["deltas"], 0)

    def test_replicas_between_zones(self):
        tables = HOSTED + "replicas = 2\n" + grant("anyone")
        office, shop = self.zones(("office", "", tables), ("shop", "", tables))
        for version in "v1.0.0", "v1.0.1":
            self.expect(office.ask("PUT", path(version), body=release(version)), 201)
        self.assert_delta(shop)
        office.stop()
        self.get(shop, "v1.0.1")

    def test_reading_a_delta_is_audited(self):
        office = self.node()
        log = office.folder / "audit"
        office.configure(f'{self.tables}[audit]\nfile = "{log}"\n')
        office.start()
        self.get(office, "v1.0.0")
        wait_until(lambda: "v1.0.0.zip" in log.read_text(), "the download is recorded")
        office.stop()
        before = log.read_text().count("v1.0.0.zip")
        office.start()
        delta = f"{path('v1.0.0')}?delta={digest_of(release('v1.0.0'))}&end=10"
        wait_until(lambda: office.ask("GET", delta).status == 200, "the delta is computed")
        wait_until(lambda: log.read_text().count("v1.0.0.zip") > before, "the read is recorded")

    def test_a_hosted_module_needs_a_login(self):
        office, self.shop = self.node(HOSTED.replace("anyone", "token:shop") + token_table("shop") + grant("token:shop")), self.node()
        for version in "v1.0.0", "v1.0.1":
            self.expect(office.ask("PUT", path(version), token("shop"), release(version)), 201)
        login = self.shop.write("token", "edgenode_shop")
        parent = f'[upstream]\nparent = "http://127.0.0.1:{office.port}"\nparent_token_file = "{login}"\n'
        self.shop.configure(parent + self.rules)
        self.shop.start()
        for version in "v1.0.0", "v1.0.1":
            self.get(self.shop, version)
        self.assert_delta(self.shop)
        delta = f"delta={digest_of(release('v1.0.1'))}&base=v1.0.0@{digest_of(release('v1.0.0'))}&format=2"
        for query, status in ("delta=describe", 200), (f"{delta}&end=10", 200), ("delta=1", 400), (f"{delta}&base=@", 400):
            self.expect(office.ask("GET", f"{path('v1.0.1')}?{query}"), 401)
            self.expect(office.ask("GET", f"{path('v1.0.1')}?{query}", token("shop")), status)
