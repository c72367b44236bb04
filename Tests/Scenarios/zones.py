"""Real nodes in zones, each zone behind a router and a shaped link, with an upstream on the Internet. Needs root.

The scenarios and section `peers` of the benchmarks share it. No namespace has a route to any other host.
"""

import io
import itertools
import json
import re
import socket
import threading
import time
import zipfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from checksum_database import ChecksumDatabase
from cluster import alive_peers
from harness import PROGRAM, Node, Scenario, wait_until
from requirements import needs_root
from upstreams import MANIFEST, Registry, digest_of, module_zip
from wan import PORT, WanNode
from wan_images import image_of
from zone_links import Internet, Site, link_of

REGISTRY = "registry.test"
CLUSTER_PORT = 4891
SLICE = 16384


def together(work, items):
    """Calls `work` for all items at once, and returns the results."""
    with ThreadPoolExecutor(max(1, len(items))) as pool:
        return list(pool.map(work, items))


class Upstream(Registry):
    """A registry, a module proxy and a checksum database on one machine, with support for ranges.

    `sent` counts the body bytes by path as they leave, so it omits the rest of a response that a node abandons.
    """

    def __init__(self, internet):
        self.host, self.link = internet.host, link_of(internet.host, internet)
        self.address = self.host.address
        self.files, self.sent, self.lock = {}, Counter(), threading.Lock()
        with self.host.inside():
            self.sums = ChecksumDatabase([module_zip("first.test/module")])
            super().__init__()
        self.sums_table = self.sums.table.replace(self.sums.url, self.url)

    def publish(self, reference, *contents):
        """Adds and returns the image REPOSITORY:TAG, with a gzip layer for each file content. `add` takes any other image."""
        image = image_of(reference, *contents)
        self.add(*reference.split(":"), image)
        return image

    def publish_module(self, data):
        """Adds a module's zip, which must have a go.mod, and returns its path."""
        archive = zipfile.ZipFile(io.BytesIO(data))
        module, version = re.match(r"(.+?)@([^/]+)", archive.namelist()[0]).groups()
        info = json.dumps({"Version": version, "Time": "2020-01-01T00:00:00Z"}).encode()
        stem = f"/{module}/@v/{version}"
        self.files |= {f"{stem}.zip": data, f"{stem}.mod": archive.read(f"{module}@{version}/go.mod"), f"{stem}.info": info}
        self.sums.add([data])
        return f"{stem}.zip"

    def copies(self, image):
        """Returns the bytes sent of an image's blobs, divided by their size."""
        with self.lock:
            sent = sum(count for path, count in self.sent.items() if path.split("/")[-1] in image.blobs)
        return sent / sum(map(len, image.blobs.values()))

    def cut(self):
        """Resets all connections, until `restore` is called. `link.cut()` drops their packets silently instead."""
        self.host.run("""nft 'add table ip outage
            add chain ip outage input { type filter hook input priority 0; }
            add rule ip outage input ip protocol tcp reject with tcp reset'""")

    def restore(self):
        self.host.run("nft delete table ip outage")

    def answer(self, request):
        path = request.path.partition("?")[0]
        if path.startswith("/v2/"):
            status, headers, body = super().answer(request)
        elif (body := self.files.get(path) or self.sums.files.get(path)) is not None:
            status, headers = 200, {}
        else:
            return 404, {"Content-Type": "text/plain"}, b"not found"
        if status != 200 or not (asked := re.fullmatch(r"bytes=(\d+)-(\d*)", request.headers.get("Range", ""))):
            return status, {**headers, "Accept-Ranges": "bytes"}, body
        first, last = int(asked[1]), min(int(asked[2] or len(body)), len(body) - 1)
        if first > last:
            return 416, {"Content-Range": f"bytes */{len(body)}"}, b""
        return 206, {**headers, "Content-Range": f"bytes {first}-{last}/{len(body)}"}, body[first : last + 1]

    def write_body(self, request, body):
        # Otherwise the kernel would accept megabytes that it never sends.
        request.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, SLICE)
        for start in range(0, len(body), SLICE):
            part = body[start : start + SLICE]
            request.wfile.write(part)
            with self.lock:
                self.sent[request.path.partition("?")[0]] += len(part)

    def close(self):
        self.sums.close()
        super().close()


class ZoneNode(WanNode):
    """A node on a machine of its own, whose `link` leads to the switch of its site."""

    def __init__(self, lab, name, site, program, more, tables):
        super().__init__(lab, site, name, "", program)
        self.site, self.upstream, self.link = site, lab.upstream, link_of(self.host, site)
        self.more, self.tables, self.seeds = more, tables, []
        self.set()

    def set(self, **tables):
        """Writes the configuration, with further lines by table, as in `set(store='capacity = "64 MiB"')`.

        `go` and `mirror` replace the lines that name the upstream in [go] and in [[registry.upstream]].
        """
        self.tables |= tables
        lines = {"go": f'upstreams = "{self.upstream.url}"', "mirror": f'url = "{self.upstream.url}"', **self.tables}
        mirror = f'[[registry.upstream]]\nname = "{REGISTRY}"\n{lines.pop("mirror")}\n'
        for table, fixed in {
            "node": f'name = "{self.name}"\nlisten = ["0.0.0.0:{PORT}"]',
            "cluster": f"seeds = {json.dumps(self.seeds)}",
            "registry": "public = false",
        }.items():
            lines[table] = f"{fixed}\n{lines.get(table, '')}"
        self.configure("".join(f"[{table}]\n{text}\n" for table, text in lines.items()) + mirror + self.upstream.sums_table + self.more)

    def shut_down(self):
        """Ends the node gracefully, whereas `stop` kills it."""
        self.process.terminate()
        self.process.wait(120)

    def ask(self, *words, **options):
        with self.host.inside():
            return Node.ask(self, *words, **options)

    def get(self, path):
        """Returns the body of a response that must have status 200."""
        reply = self.ask("GET", path, headers={"Accept": MANIFEST})
        assert reply.status == 200, f"{self.name}: {path}: status {reply.status}, {reply.body[:600]}"
        return reply.body

    def pull(self, reference):
        """Pulls and verifies REPOSITORY:TAG or REPOSITORY@DIGEST, three blobs at a time as containerd does. Returns the seconds."""
        start = time.monotonic()
        repository, name = re.split("[:@]", reference, maxsplit=1)
        manifest = json.loads(self.get(f"/v2/{REGISTRY}/{repository}/manifests/{name}"))
        digests = [blob["digest"] for blob in [manifest["config"], *manifest["layers"]]]
        with ThreadPoolExecutor(3) as pool:
            received = list(pool.map(lambda digest: digest_of(self.get(f"/v2/{REGISTRY}/{repository}/blobs/{digest}")), digests))
        assert received == digests, f"{self.name}: a blob of {reference} has other bytes"
        return time.monotonic() - start


class Lab:
    """The Internet with its `upstream`. Close it to stop everything."""

    def __init__(self, program=PROGRAM):
        self.program, self.cleanup, self.site_numbers = program, ExitStack(), itertools.count(1)
        self.members = []
        with self.cleanup:
            self.internet = Internet(self)
            self.upstream = self.enterContext(closing(Upstream(self.internet)))
            self.cleanup = self.cleanup.pop_all()

    def enterContext(self, context):
        """Named as in unittest, so that networks.py accepts a Lab in place of a test."""
        return self.cleanup.enter_context(context)

    def close(self):
        self.cleanup.close()

    def site(self, name, down=None, up=None, round_trip=0, behind=None):
        """Adds a site with the rates of `Link.shape` and a round trip in seconds. It reaches all others through the site `behind`."""
        site = Site(self, name, next(self.site_numbers), behind or self.internet, round_trip)
        if down or up:
            site.link.shape(down, up)
        return site

    def node(self, name, site, program=None, more="", **tables):
        """Adds a node that has neither joined nor started. `tables` are those of `ZoneNode.set`, and `more` has whole tables."""
        return ZoneNode(self, name, site, program or self.program, more, tables)

    def cluster(self, *nodes, roles=()):
        """Starts the nodes as a cluster with a seed list, in the zones of their sites, and waits until all see each other."""
        self.members = []
        return self.join(*nodes, roles=roles)

    def join(self, *nodes, roles=()):
        """Adds nodes to the last cluster, and waits until all running members see each other."""
        first = (self.members or nodes)[0]
        options = [word for role in roles for word in ("--role", role)]
        self.members += nodes
        for node in nodes:
            node.seeds = [f"{seed.host.address}:{CLUSTER_PORT}" for seed in self.members]
            node.set()
        if first in nodes:
            first.command("cluster", "init", "--zone", first.site.name, *options)
        others = [node for node in nodes if node is not first]
        zones = {node.site.name for node in others}
        tokens = {zone: first.command("cluster", "invite", "--reusable", "--zone", zone, *options).stdout for zone in zones}
        together(lambda node: node.command("join", "-", stdin=tokens[node.site.name]), others)
        together(ZoneNode.start, nodes)
        self.wait_for_members()
        return nodes

    def wait_for_members(self):
        running = [node for node in self.members if node.process.poll() is None]
        wait_until(lambda: all(alive_peers(node) == len(running) - 1 for node in running), "the nodes see each other")


@needs_root
class ZoneScenario(Scenario):
    def lab(self, **options):
        return self.enterContext(closing(Lab(**options)))
