"""Ranges of a blob that the node cannot store (docs/reference/resources.md#content-that-does-not-fit)."""

import contextlib
import http.client
import random
import re
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

from client_nodes import ClientNodeScenario
from cluster import ClusterScenario
from harness import Reply, Scenario, basic, token, token_table, wait_until
from ports import free_network, free_port
from upstreams import Image, Registry

MIB = 1 << 20
SIZE = 24 * MIB
CAPACITY = 4 * MIB
MODEL = Image("model", random.Random("model").randbytes(SIZE))
PATH = f"/v2/r.test/public/model/blobs/{MODEL.layer_digest}"
SLICE = 16384
# The most that a few small ranges may cost. It includes what the sockets hold when the node abandons a response.
SMALL_COST = SIZE // 3


class RangeRegistry(Registry):
    """Serves ranges, and counts the body bytes that it sends. While `flowing` is clear, it sends only the heads of blobs."""

    def __init__(self, logins=()):
        self.sent, self.lock, self.flowing = 0, threading.Lock(), threading.Event()
        self.flowing.set()
        super().__init__(logins)
        self.add("public/model", "v1", MODEL)

    def answer(self, request):
        status, headers, body = super().answer(request)
        if status != 200 or not (asked := re.fullmatch(r"bytes=(\d+)-(\d*)", request.headers.get("Range", ""))):
            return status, {**headers, "Accept-Ranges": "bytes"}, body
        first, last = int(asked[1]), min(int(asked[2] or len(body)), len(body) - 1)
        return 206, {**headers, "Content-Range": f"bytes {first}-{last}/{len(body)}"}, body[first : last + 1]

    def write_body(self, request, body):
        # Otherwise the kernel would accept megabytes that it never sends.
        request.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, SLICE)
        for start in range(0, len(body), SLICE):
            self.flowing.wait()
            request.wfile.write(part := body[start : start + SLICE])
            with self.lock:
                self.sent += len(part)

    def close(self):
        self.flowing.set()
        super().close()


def limit_store(node, size=CAPACITY):
    """`store.capacity` cannot be this small. A store that is always short of its reserve has its guaranteed size."""
    node.environment["EDGENODE_STORE_RESERVED_FREE"] = str(1 << 50)
    node.environment["EDGENODE_STORE_GUARANTEED_SIZE"] = str(size)
    node.environment["EDGENODE_STORE_MINIMUM_FREE"] = "0"


@contextlib.contextmanager
def opened(node, ranges=None, path=PATH, login=None):
    """Yields a response whose body is unread, and then disconnects."""
    headers = {**({"Range": f"bytes={ranges}"} if ranges else {}), **({"Authorization": login} if login else {})}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.port, timeout=90)) as connection:
        connection.request("GET", path, headers=headers)
        with connection.getresponse() as response:
            yield response


def get(node, ranges=None, **options):
    """The body is None if the node aborts the response."""
    with opened(node, ranges, **options) as response:
        try:
            body = response.read()
        except (http.client.IncompleteRead, ConnectionError):
            body = None
        return Reply(response.status, response.headers, body)


def metric(node, name):
    return float(re.search(rf"^edgenode_{name} (\S+)$", node.ask("GET", "/metrics").body.decode(), re.MULTILINE)[1])


def wait_until_idle(node):
    wait_until(lambda: metric(node, "ingests_in_flight") == 0, "no download is left")


class RangeScenario(Scenario):
    def setUp(self):
        self.registry = self.serve(RangeRegistry())

    def small_node(self, configuration=None, size=CAPACITY):
        node = self.node()
        limit_store(node, size)
        node.configure(configuration or self.registry.table("r.test"))
        node.start()
        return node

    def expect_range(self, node, start, end, header=None, **options):
        reply = get(node, header or f"{start}-{end - 1}", **options)
        self.assertEqual((reply.status, reply.headers["Content-Range"]), (206, f"bytes {start}-{end - 1}/{SIZE}"))
        self.assertTrue(reply.body == MODEL.layer[start:end], f"bytes {start} to {end} are wrong or incomplete")

    def expect_whole(self, node, **options):
        reply = get(node, **options)
        self.assertEqual((reply.status, reply.body == MODEL.layer), (200, True))

    def expect_small_ranges(self, node):
        self.expect_range(node, SIZE - 64, SIZE, "-64")
        self.expect_range(node, SIZE // 2, SIZE // 2 + 100_000)
        self.expect_range(node, SIZE - 70_000, SIZE, f"{SIZE - 70_000}-")
        self.expect_range(node, 0, 1000)

    def expect_parallel_ranges(self, node, count=6):
        step = SIZE // count
        with ThreadPoolExecutor(count) as pool:
            list(pool.map(lambda start: self.expect_range(node, start, start + step), range(0, SIZE, step)))

    def expect_failure(self, reply):
        self.assertTrue(reply.status >= 400 or reply.body is None, f"status {reply.status} with a complete body")


class FromUpstream(RangeScenario):
    def test_small_ranges_are_fetched_alone(self):
        node = self.small_node()
        self.expect_small_ranges(node)
        wait_until_idle(node)
        self.assertLess(self.registry.sent, SMALL_COST)

    def test_parallel_ranges_fetch_each_byte_once(self):
        node = self.small_node()
        self.expect_parallel_ranges(node)
        wait_until_idle(node)
        self.assertLess(self.registry.sent, SIZE + SMALL_COST)

    def test_a_pull_as_ollama_makes_it(self):
        node = self.small_node()
        self.assertEqual(self.expect(node.ask("HEAD", PATH), 200).headers["Content-Length"], str(SIZE))
        # ollama looks for a redirect, and does not read the body.
        with opened(node) as response:
            self.assertEqual(response.status, 200)
        self.expect_parallel_ranges(node)
        self.expect_whole(node)

    def test_several_ranges_in_one_request(self):
        node = self.small_node()
        spans = [(100, 199), (1000, 1999), (SIZE // 2, SIZE // 2 + 99_999), (SIZE - 50, SIZE - 1)]
        reply = self.expect(get(node, ",".join(f"{first}-{last}" for first, last in spans)), 206)
        parts = reply.body.split(b"--" + reply.headers.get_boundary().encode())[1:-1]
        for part, (first, last) in zip(parts, spans, strict=True):
            head, _, body = part.partition(b"\r\n\r\n")
            self.assertIn(f"bytes {first}-{last}/{SIZE}".encode(), head)
            self.assertTrue(body == MODEL.layer[first : last + 1] + b"\r\n")
        wait_until_idle(node)
        self.assertLess(self.registry.sent, SMALL_COST)

    def test_a_range_that_covers_the_blob_is_verified(self):
        node = self.small_node()
        self.expect_range(node, 0, SIZE)
        self.registry.blobs["public/model", MODEL.layer_digest] = bytes(16) + MODEL.layer[16:]
        for whole in "0-", f"0-{SIZE - 1}", f"0-{SIZE + 5}", f"-{SIZE}":
            with self.subTest(whole):
                self.expect_failure(get(node, whole))
        node.wait_for_log("digest mismatch")

    def test_an_upstream_that_ignores_ranges(self):
        plain = self.serve(Registry())
        plain.add("public/model", "v1", MODEL)
        node = self.small_node(plain.table("r.test"))
        self.expect_range(node, SIZE // 2, SIZE // 2 + 100_000)
        self.expect_range(node, SIZE - 64, SIZE, "-64")

    def test_a_store_that_is_full_of_pinned_content(self):
        node = self.small_node(size=SIZE + 8 * MIB)
        pinned = Image("pinned", random.Random("pinned").randbytes(16 * MIB))
        self.registry.add("public/pinned", "v1", pinned)
        node.command("warm", "r.test/public/pinned:v1")
        node.command("pin", "r.test/public/pinned:v1")
        self.expect_small_ranges(node)
        self.expect_parallel_ranges(node)
        self.expect_whole(node)
        self.registry.down = True
        self.assertTrue(get(node, path=f"/v2/r.test/public/pinned/blobs/{pinned.layer_digest}").body == pinned.layer)

    def test_unread_responses_hold_up_no_other_client(self):
        node = self.small_node()
        with opened(node, f"{MIB}-") as tail, opened(node, f"0-{SIZE - MIB}") as front:
            self.assertEqual((tail.status, front.status), (206, 206))
            self.expect_whole(node)
        self.expect_whole(node)
        with opened(node):
            self.expect_small_ranges(node)
        wait_until_idle(node)

    def test_a_client_that_disconnects_while_it_waits_ends_its_download(self):
        node = self.small_node()
        self.registry.flowing.clear()
        with opened(node) as whole, opened(node, f"{MIB}-{2 * MIB}") as part:
            self.assertEqual((whole.status, part.status), (200, 206))
        # The request for the metrics has a connection too.
        wait_until(lambda: metric(node, "http_connections") == 1, "the node has closed both connections")
        wait_until_idle(node)

    def test_an_interrupted_range_resumes(self):
        node = self.small_node()
        write_body = self.registry.write_body

        def interrupt(request, body):
            write_body(request, body[: 2 * MIB])
            request.close_connection = True

        self.registry.write_body = interrupt
        self.expect_range(node, 5 * MIB + 3, 12 * MIB)

    def test_a_prefetch_ends(self):
        node = self.small_node()
        result = node.command("warm", "r.test/public/model:v1", check=False)
        self.assertNotEqual(result.returncode, 0, result.stdout)
        wait_until_idle(node)
        self.expect_range(node, SIZE - 64, SIZE)

    def test_a_private_blob_reaches_only_its_readers(self):
        registry = self.serve(RangeRegistry([basic("node", "secret")]))
        registry.add("private/model", "v1", MODEL)
        login = f'user = "node"\npassword_file = "{self.node().write("password", "secret")}"'
        rule = '[[access.rule]]\ncontent = ["*"]\nwho = ["token:reader"]\ngrant = "private"\n'
        node = self.small_node(registry.table("r.test", login) + token_table("reader") + rule)
        path = PATH.replace("public", "private")

        def expect_refusals():
            for ranges in "0-999", "-64", "0-9,100-109", None:
                self.expect(get(node, ranges, path=path), 401, 403, 404)

        expect_refusals()
        for ranges in f"{MIB}-", None:
            with opened(node, ranges, path, token("reader")) as response:
                self.expect(Reply(response.status, None, b""), 200, 206)
                expect_refusals()
                self.expect_range(node, SIZE - 64, SIZE, path=path, login=token("reader"))
        expect_refusals()


class FromParent(RangeScenario):
    def child_of(self, parent):
        """A closed proxy port keeps the child from reaching the registry by itself."""
        child = self.node()
        limit_store(child)
        child.environment["HTTPS_PROXY"] = f"http://127.0.0.1:{free_port()}"
        child.configure(f'[upstream]\nparent = "{parent.url}"\n[[registry.upstream]]\nname = "r.test"\n')
        child.start()
        return child

    def test_a_parent_that_cannot_store_the_blob_either(self):
        child = self.child_of(self.small_node())
        self.expect_small_ranges(child)
        self.assertLess(self.registry.sent, SMALL_COST)
        self.expect_parallel_ranges(child)

    def test_a_parent_that_has_the_blob(self):
        parent = self.node(self.registry.table("r.test"))
        self.expect_whole(parent)
        wait_until_idle(parent)
        self.registry.down = True
        child = self.child_of(parent)
        self.expect_small_ranges(child)
        self.expect_parallel_ranges(child)


class ThroughClientNode(RangeScenario, ClientNodeScenario):
    def test_a_model_that_exceeds_the_store_of_a_client_node(self):
        client_token = self.seed_list_site(1, self.registry.table("r.test"))
        till = self.new_till()
        limit_store(till)
        till.command("join", "-", "--no-configure", stdin=client_token)
        self.start_till(till)
        self.expect_range(till, SIZE - 64, SIZE, "-64")
        self.expect_parallel_ranges(till)
        self.expect_whole(till)


class FromNeighbor(RangeScenario, ClusterScenario):
    def beside_holder(self, *invitation):
        """Returns a node with a small store, whose only neighbor has the blob."""
        network = free_network()
        node, holder = nodes = [self.node(), self.node()]
        limit_store(node)
        for number, member in enumerate(nodes, 1):
            # Without `zone_order`, a node on a busy machine would rightly prefer this registry on loopback to its neighbor.
            cluster = f'[cluster]\nlisten = "{network}.{number}:22891"\ncopies = 1\nzone_order = ["default"]\n'
            member.configure(f'[node]\nname = "n{number}"\n{cluster}{self.registry.table("r.test")}')
        node.command("cluster", "init")
        holder.command("join", "-", stdin=node.command("cluster", "invite", *invitation).stdout)
        for member in nodes:
            member.start()
        self.wait_for_peers(nodes)
        self.expect_whole(holder)
        wait_until(lambda: re.search(r"^edgenode_peer_objects\{.*\} [1-9]", node.ask("GET", "/metrics").body.decode(), re.MULTILINE), "the blob is announced")
        return node

    def test_a_trusted_neighbor_spares_the_link_and_serves_in_an_outage(self):
        node = self.beside_holder()
        self.expect_small_ranges(node)
        self.assertEqual(self.registry.sent, SIZE)
        self.registry.down = True
        self.expect_small_ranges(node)
        self.expect_parallel_ranges(node)

    def test_an_untrusted_neighbor_supplies_only_the_whole_blob(self):
        node = self.beside_holder("--untrusted")
        self.expect_range(node, MIB, 2 * MIB)
        self.assertGreaterEqual(self.registry.sent, SIZE + MIB)
        self.registry.down = True

        def expect_no_ranges():
            for ranges in f"{MIB}-{2 * MIB}", "0-999", "-64":
                self.expect_failure(get(node, ranges))

        expect_no_ranges()
        with opened(node) as unverified:
            self.assertEqual(unverified.status, 200)
            expect_no_ranges()
        self.expect_whole(node)
        self.expect_range(node, 0, SIZE)
