"""Builds of a layer, a link that counts and breaks, and checks for the scenarios of layer deltas."""

import contextlib
import gzip
import io
import json
import random
import re
import socket
import tarfile
import threading
import time

from cluster import ClusterScenario
from harness import wait_until
from ports import free_network
from upstreams import Image, Registry, Server, descriptor

APP = "registry.test/app"
TAR = "application/vnd.oci.image.layer.v1.tar"


def program(size, seed=1):
    """Bytes that gzip compresses to about half, and in which no part resembles another."""
    noise = random.Random(seed)
    words = [noise.randbytes(noise.randrange(3, 9)) for _ in range(3000)]
    return b"".join(noise.choices(words, k=size // 5))[:size]


def changed(data, added=0):
    """Changes a few bytes all over, and inserts new ones in the middle."""
    data, noise = bytearray(data), random.Random(2)
    for position in range(1000, len(data), 50_000):
        data[position : position + 4] = noise.randbytes(4)
    return bytes(data[: len(data) // 2] + noise.randbytes(added) + data[len(data) // 2 :])


def build(data, number, compress=lambda tar: gzip.compress(tar, 6, mtime=0), kind="+gzip"):
    """An image whose only file has the build's number in its path and time."""
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w") as archive:
        entry = tarfile.TarInfo(f"opt/app-1.{number}/app")
        entry.size, entry.mtime = len(data), 1_700_000_000 + number
        archive.addfile(entry, io.BytesIO(data))
    layer = compress(output.getvalue())
    return Image(str(number), layer, layers=[descriptor(layer, TAR + kind)])


def builds(added=0, **options):
    data = program(3_000_000)
    return build(data, 1, **options), build(changed(data, added), 2, **options)


def below(parent):
    """The configuration of a node that gets both registries from a parent."""
    registries = "".join(f'[[registry.upstream]]\nname = "{name}"\n' for name in ("registry.test", "site"))
    return f'[upstream]\nparent = "{parent}"\n{registries}'


def metric(node, name):
    text = node.ask("GET", "/metrics").body.decode()
    return int(re.search(rf"^edgenode_{re.escape(name)} (\d+)$", text, re.MULTILINE)[1])


def layers(node):
    return json.loads(node.ask("GET", "/api/v1/status").body)["traffic"]["layers"]


class Link:
    """A TCP relay to a node. It counts the bytes in both directions, and goes down when `budget` is used up."""

    def __init__(self, node):
        self.node, self.count, self.budget, self.delay = node, 0, None, 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    @property
    def is_down(self):
        return self.budget is not None and self.count >= self.budget

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                near = self.listener.accept()[0]
                try:
                    if self.is_down:
                        raise ConnectionError
                    far = socket.create_connection(("127.0.0.1", self.node.port))
                except ConnectionError:
                    near.close()
                    continue
                for ends in (near, far), (far, near):
                    threading.Thread(target=self.forward, args=ends, daemon=True).start()

    def forward(self, source, sink):
        with contextlib.suppress(OSError):
            while (data := source.recv(16384)) and not self.is_down:
                self.count += len(data)
                time.sleep(self.delay)
                sink.sendall(data)
        for end in source, sink:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
        source.close()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


class Tunnel(Link):
    """An HTTP proxy that connects every CONNECT request to the node."""

    def forward(self, source, sink):
        if source.getsockname() == self.listener.getsockname():
            source.recv(4096)
            source.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        super().forward(source, sink)


class Balancer(Server):
    """Forwards requests to a node, unless `hook` answers them."""

    def __init__(self, node):
        self.node = node
        super().__init__()

    def answer(self, request):
        headers = {"Range": request.headers["Range"]} if "Range" in request.headers else {}
        try:
            reply = self.node.ask(request.command, request.path, headers=headers)
        except OSError:
            return 503, {}, b"no server is available"
        return reply.status, dict(reply.headers), reply.body

    def about(self, image):
        """Returns the requests for a layer and its delta."""
        return [path for _, path, _ in self.requests if path.split("?")[0].endswith(image.layer_digest)]


class UpdateScenario(ClusterScenario):
    def registry(self, *images, logins=()):
        registry = self.serve(Registry(logins))
        for number, image in enumerate(images, 1):
            registry.add("app", f"v{number}", image)
        return registry

    def upstream(self, registry, more=""):
        return f'[[registry.upstream]]\nname = "registry.test"\nurl = "{registry.url}"\n{more}\n'

    def site(self, parent, more=""):
        """Returns a node that reaches its parent by URL, and the link between them."""
        link = self.serve(Link(parent))
        return self.node(below(link.url) + more), link

    def zones(self, *members):
        """Starts a cluster. Each member is its zone, its keys in [cluster], and its other tables."""
        network = free_network()
        nodes = [self.node() for _ in members]
        for number, (node, (zone, keys, tables)) in enumerate(zip(nodes, members, strict=True), 1):
            node.configure(f'[cluster]\nlisten = "{network}.{number}:22891"\n{keys}\n{tables}')
            roles = ["--zone", zone, "--role", "private", "--role", "resolver"]
            if number == 1:
                node.command("cluster", "init", *roles)
            else:
                node.command("join", "-", stdin=nodes[0].command("cluster", "invite", *roles).stdout)
        for node in nodes:
            node.start()
        self.wait_for_peers(nodes)
        return nodes

    def pull(self, node, tag, image, login=None, repository=APP):
        self.expect(node.ask("GET", f"/v2/{repository}/manifests/{tag}", login), 200)
        for digest, blob in image.blobs.items():
            body = self.expect(node.ask("GET", f"/v2/{repository}/blobs/{digest}", login), 200).body
            self.assertTrue(body == blob, f"{digest} has other bytes")
        wait_until(lambda: metric(node, "ingests_in_flight") == 0, "the layer is stored")

    def replace_office(self):
        """Moves `self.link` to a new parent with an empty store."""
        self.link.node = self.node(self.upstream(self.source))
        self.office.stop()

    def update(self, node, link, image, **options):
        """Pulls `v2`, and returns the bytes over the link as a share of its layer."""
        before = link.count
        self.pull(node, "v2", image, **options)
        return (link.count - before) / len(image.layer)

    def assert_delta(self, node, at_most=0.05):
        counts = layers(node)
        self.assertEqual(counts["deltas"], 1, f"{counts}\n{node.log}")
        self.assertLess(counts["delta_bytes"], at_most * counts["layer_bytes"])
