"""Input that arrives before its sender is known (docs/reference/http.md#input-from-unknown-senders)."""

import contextlib
import http.client
import os
import resource
import socket
import ssl
import threading
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle

from access_routes import NODE_ROWS, image_rows, module_rows
from harness import basic, wait_until
from sites import SiteScenario
from test_tunnel_fallback import NAME, Site
from upstreams import Image, Registry

RELAY = "/api/v1/fleet/relay"
SELF = "/api/v1/sites/self"
INVENTED = "Authorization: Bearer edgenode_site_invented\r\n"
MEGABYTE = 1_000_000
CONTEXT = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
CONTEXT.check_hostname = False
CONTEXT.verify_mode = ssl.CERT_NONE


def head(method: str, path: str, length: int, fields: str = "") -> bytes:
    return f"{method} {path} HTTP/1.1\r\nHost: localhost\r\n{fields}Content-Length: {length}\r\n\r\n".encode()


def unfinished(method: str, path: str, length: int, fields: str = "") -> bytes:
    return head(method, path, length, fields) + bytes(length - 1)


def status(connection: socket.socket) -> int:
    with connection.makefile("rb") as response:
        return int(response.readline().split()[1])


def send_until_blocked(unsent: dict[socket.socket, memoryview]) -> None:
    for connection in unsent:
        connection.setblocking(False)
    last_progress = time.monotonic()
    while unsent and time.monotonic() - last_progress < 0.5:
        for connection, rest in list(unsent.items()):
            try:
                unsent[connection] = rest[connection.send(rest[: 16 << 10]) :]
                last_progress = time.monotonic()
            except ssl.SSLWantWriteError:
                continue
            except OSError:
                unsent[connection] = rest[:0]
            if not unsent[connection]:
                del unsent[connection]


class SenderScenario(SiteScenario):
    def registries(self) -> str:
        return ""

    def setUp(self) -> None:
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        self.head_office('[access]\ntrusted_proxies = ["127.0.0.5/32"]\n[limits]\nheader_timeout = "2m"\n' + self.registries())

    def connect(self, source: str) -> socket.socket:
        plain = socket.create_connection(("127.0.0.1", self.hq.port), 120, (source, 0))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # Keeps the bytes that the node does not read out of the kernel's memory.
        plain.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 32 << 10)
        connection = CONTEXT.wrap_socket(plain)
        self.addCleanup(connection.close)
        return connection

    @contextlib.contextmanager
    def holding(self, requests: Iterable[bytes], sources: list[str]) -> Iterator[list[socket.socket]]:
        """Sends each request on a connection of its own, as far as the node reads it."""
        unsent = {self.connect(source): memoryview(request) for request, source in zip(requests, cycle(sources), strict=False)}
        connections = list(unsent)
        send_until_blocked(unsent)
        yield connections
        for connection in connections:
            connection.close()

    def relay(self, source: str, length: int, fields: str = "") -> int:
        """Returns the status of a sealed request of an unknown version, which is 404 once the node has read it."""
        with self.connect(source) as connection:
            connection.sendall(head("POST", RELAY, length, fields) + bytes(length))
            return status(connection)


class Memory(SenderScenario):
    def reads_body(self, method: str, path: str, fields: str) -> bool:
        with self.connect("127.0.0.9") as connection:
            connection.sendall(head(method, path, MEGABYTE, fields + "Expect: 100-continue\r\n"))
            return status(connection) == 100

    def test_no_route_keeps_more_than_the_budget(self) -> None:
        """`test_access_matrix.py` checks that the rows have every route of the sources."""
        paths = sorted({row.path for row in [*NODE_ROWS, *image_rows("site/app", Image("app")), *module_rows("corp.test/lib")]})
        # A receipt of an unknown node is read only during a recovery.
        self.hq.command("fleet", "recover")
        calls = [(method, path, fields) for path in paths for method in ("POST", "PUT", "PATCH") for fields in ("", INVENTED)]
        streamed = [call for call in calls if self.reads_body(*call)]
        self.assertLessEqual({RELAY, SELF}, {path for _, path, _ in streamed})
        sources = [f"127.0.1.{number}" for number in range(1, 21)]
        before = self.hq.peak_memory
        for method, path, fields in streamed:
            with self.holding([unfinished(method, path, MEGABYTE, fields)] * 200, sources):
                self.assertLess(self.hq.peak_memory - before, 120, f"{method} {path}")
        with self.holding((unfinished(method, path, 64_000, fields) for method, path, fields in calls), sources):
            self.assertLess(self.hq.peak_memory - before, 120)
            self.expect(self.hq.ask("GET", "/healthz"), 200)


class Shares(SenderScenario):
    def test_one_address_leaves_room_for_others_and_for_its_own_small_requests(self) -> None:
        before = self.hq.peak_memory
        with self.holding([unfinished("POST", RELAY, MEGABYTE)] * 100, ["127.0.0.9"]):
            self.assertEqual(self.relay("127.0.0.10", MEGABYTE), 404)
            self.assertEqual(self.relay("127.0.0.9", 2000), 404)
            path = "/v2/site/app/blobs/uploads/"
            location = self.expect(self.hq.ask("POST", path, self.hq.ci, source="127.0.0.9"), 202).headers["Location"]
            self.assertLess(self.hq.peak_memory - before, 60)
            # A permitted push is neither charged nor limited in size.
            self.expect(self.hq.ask("PATCH", location, self.hq.ci, os.urandom(10 * MEGABYTE), source="127.0.0.9"), 202)

    def test_the_clients_of_a_trusted_proxy_have_their_own_shares(self) -> None:
        with self.holding([unfinished("POST", RELAY, MEGABYTE, "X-Forwarded-For: 10.1.0.1\r\n")] * 100, ["127.0.0.5"]):
            self.assertEqual(self.relay("127.0.0.5", MEGABYTE, "X-Forwarded-For: 10.1.0.2\r\n"), 404)

    def test_senders_behind_one_address_wait_instead_of_being_refused(self) -> None:
        with ThreadPoolExecutor(60) as pool:
            statuses = list(pool.map(lambda _: self.relay("127.0.0.9", MEGABYTE), range(60)))
        self.assertEqual(statuses, [404] * 60)

    def test_a_stalled_sender_gives_way(self) -> None:
        with self.holding([unfinished("POST", RELAY, MEGABYTE)] * 8, ["127.0.0.9"]) as stalled:
            self.assertEqual(self.relay("127.0.0.9", MEGABYTE), 404)

            def first_response() -> bytes:
                for connection in stalled:
                    with contextlib.suppress(ssl.SSLWantReadError):
                        return connection.recv(12)
                return b""

            # The deadline alone would take a minute.
            self.assertEqual(wait_until(first_response, "a stalled sender is rejected", 30), b"HTTP/1.1 408")

    def test_an_invented_login_is_refused_from_the_headers(self) -> None:
        with self.connect("127.0.0.9") as connection:
            connection.sendall(head("PUT", SELF, MEGABYTE, INVENTED + "Expect: 100-continue\r\n"))
            self.assertEqual(status(connection), 401)

    def test_a_parent_refuses_a_caller_from_the_headers(self) -> None:
        shop = self.enrolled_shop("shop", more="[access]\nrequire_login = true\n")
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", shop.port, timeout=120)) as client:
            client.connect()
            client.sock.sendall(head("POST", RELAY, MEGABYTE, "Expect: 100-continue\r\n"))
            self.assertIn(status(client.sock), (401, 403))


class PushThrough(SenderScenario):
    LOGIN = basic("robot", "secret")

    def registries(self) -> str:
        self.registry = self.serve(Registry([self.LOGIN]))
        return str(self.registry.table("far.test", 'push = ["token:ci"]'))

    def test_a_password_lifts_the_budget_only_once_the_registry_has_confirmed_it(self) -> None:
        may_answer = threading.Event()
        self.addCleanup(may_answer.set)
        self.registry.hook = lambda _: may_answer.wait() and None
        request = unfinished("PUT", "/v2/far.test/app/manifests/1", MEGABYTE, f"Authorization: {basic('nobody', 'invented')}\r\n")
        before = self.hq.peak_memory
        with self.holding([request] * 200, ["127.0.0.9"]):
            wait_until(lambda: self.registry.requests, "the node asks the registry")
            self.assertLess(self.hq.peak_memory - before, 60)
        may_answer.set()
        location = self.expect(self.hq.ask("POST", "/v2/far.test/app/blobs/uploads/", self.LOGIN), 202).headers["Location"]
        self.expect(self.hq.ask("PATCH", location, self.LOGIN, os.urandom(10 * MEGABYTE)), 202)


class Tunnels(Site):
    def test_uploads_for_a_silent_registry_are_not_buffered(self) -> None:
        """`test_tunnel_fallback.py` pushes a layer that exceeds the limit for unknown senders."""
        docker = self.open_shop()
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0), backlog=256))
        self.proxy.destination = silent.getsockname()
        self.proxy.targets.clear()
        request = memoryview(unfinished("PUT", "/v2/pos/manifests/1", MEGABYTE).replace(b"localhost", NAME.encode()))
        before = self.shop.peak_memory
        unsent = {}
        for _ in range(200):
            client = http.client.HTTPSConnection("127.0.0.1", self.shop.port, timeout=120, context=docker.context)
            self.addCleanup(client.close)
            client.set_tunnel(NAME, 443)
            client.connect()
            client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 32 << 10)
            unsent[client.sock] = request
        send_until_blocked(unsent)
        wait_until(lambda: self.proxy.targets, "the node connects to the registry")
        self.assertLess(self.shop.peak_memory - before, 80)
