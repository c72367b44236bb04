"""A head office and enrolled sites with default settings, each site behind NAT and an emulated line. Needs root.

The scenarios and section `link` of the benchmarks share it. No namespace has a route to any other host.
"""

import itertools
import json
import re
import socket
import sys
import tempfile
import threading
import time
from contextlib import ExitStack, closing, contextmanager, suppress

from harness import PROGRAM, ROOT, Node, Scenario, basic, wait_until
from networks import Namespace, Network, ShopNetwork
from requirements import needs_root
from sites import ask_tls
from upstreams import digest_of
from wan_proxies import Proxy

sys.path.insert(0, str(ROOT / "scripts"))
from bench.line import Line, Shape
from bench.line_traffic import ECHO_PORT
from bench.link_delay import open_tun
from bench.update_network import inside

PORT = 4890
SATELLITE = Shape(rate=2e6, round_trip=0.6, loss=0.01)
LTE = Shape(rate=10e6, round_trip=0.15, loss=0.03)


class Host(Namespace):
    """A machine on a network. Sockets that a thread creates `with host.inside()` belong to it."""

    def __init__(self, wan, network):
        super().__init__(wan)
        network.attach(self)
        # CUBIC is Debian's default, whatever this kernel prefers.
        self.run(f"ip link set lo up && ip route change default via {network.prefix}.254 congctl cubic")

    def inside(self):
        return inside(self.path)


class WanNode(Node):
    """A node on a machine of its own. Its configuration has only its name and `more`."""

    def __init__(self, wan, network, name, more, program):
        super().__init__(wan.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        self.name = name
        self.program = program
        self.port = PORT
        self.data = self.folder / ".local/share/edgenode"
        self.host = Host(wan, network)
        del self.environment["EDGENODE_NODE_LISTEN"]
        self.write("cluster.toml", f'[node]\nname = "{name}"\n{more}')
        wan.cleanup.callback(self.stop)

    def command(self, *words, **options):
        with self.host.inside():
            return super().command(*words, **options)

    def ask(self, *words, **options):
        with self.host.inside():
            return ask_tls(self, *words, **options)

    def start(self):
        with self.host.inside():
            self.spawn()

        def serves():
            assert self.process.poll() is None, self.log
            return "serving url" in self.log

        wait_until(serves, f"{self.name} serves")

    def serves(self, reference, image):
        """Returns whether a client gets the image as REPOSITORY:TAG."""
        repository, tag = reference.split(":")
        if self.ask("GET", f"/v2/{repository}/manifests/{tag}", headers={"Accept": image.type}).body != image.manifest:
            return False
        return all(digest_of(self.ask("GET", f"/v2/{repository}/blobs/{digest}").body) == digest for digest in image.blobs)


class HeadOffice(WanNode):
    """Hosts the repositories `site/...`."""

    def set_up(self, *options):
        output = self.command("setup", "--name", self.host.address, *options).stdout
        self.ci = basic("ci", re.search(r"^token\s+(\S+)", output, re.MULTILINE)[1])
        self.admin = basic("admin", re.search(r"admin token\s+(\S+)", output)[1])

    def publish(self, reference, image):
        reply = self.push(*reference.split(":"), image, self.ci)
        assert reply.status == 201, reply

    def create_rollout(self, name, *references, to="shop-*"):
        sources = [word for reference in references for word in ("--from", reference)]
        self.command("rollout", "create", name, *sources, "--to", to)

    def wait_for_rollout(self, name, seconds=170):
        result = self.command("rollout", "wait", name, "--timeout", f"{seconds}s", check=False, timeout=seconds + 60)
        assert result.returncode == 0, result.stdout + result.stderr

    def roll_out(self, name, *references, to="shop-*"):
        self.create_rollout(name, *references, to=to)
        self.wait_for_rollout(name)


class Site:
    """A LAN behind a NAT router. `line.change(...)` shapes its line, and `line.traffic()` counts what crossed it."""

    def __init__(self, wan, name, shape, options):
        self.wan = wan
        self.name = name
        self.nodes = []
        self.number = next(wan.site_numbers)
        self.addresses = (f"100.64.{self.number}.{host}" for host in itertools.cycle(range(1, 255)))
        self.initial_shape = shape
        self.lan = ShopNetwork(wan, self)
        self.change_address()
        self.token = json.loads(wan.office.command("site", "add", name, *options, "--json").stdout)["token"]

    def attach(self, router):
        """Connects the router to the Internet through the line."""
        with inside(router.path):
            near = open_tun("eth0")
        with inside(self.wan.internet.path):
            far = open_tun(f"line{self.number}")
        self.line = self.wan.enterContext(closing(Line(near, far, self.initial_shape)))
        router.run("ip link set eth0 txqueuelen 10000 up")
        self.wan.internet.run(f"ip link set line{self.number} txqueuelen 10000 up")

    def change_address(self):
        """Gives the router another public address, as a mobile carrier does. Packets to the previous one are dropped."""
        self.address = next(self.addresses)
        self.wan.internet.run(f"ip -4 route flush dev line{self.number} && ip route add {self.address} dev line{self.number}")
        self.lan.run(f"ip -4 address flush dev eth0 && ip address add {self.address}/32 dev eth0 && ip route replace default dev eth0")

    @property
    def node(self):
        return self.nodes[0]

    def add_node(self, more="", program=None, environment=None, start=True):
        """Enrolls the node SITE-N."""
        name = f"{self.name}-{len(self.nodes) + 1}"
        node = WanNode(self.wan, self.lan, name, more + self.wan.proxy.node_tables(), program or self.wan.program)
        node.environment.update(environment or {})
        self.nodes.append(node)
        node.command("join", self.token)
        if start:
            node.start()
        return node

    def status(self):
        """Returns the site's entry in `edgenode fleet --json`. The API takes far less CPU time than the command."""
        office = self.wan.office
        sites = json.loads(office.ask("GET", "/api/v1/fleet", office.admin).body)["sites"]
        return next((site for site in sites if site["name"] == self.name), {})

    @contextmanager
    def other_traffic(self, interval=0.2):
        """Sends small datagrams across the line, and yields a list that receives their round trips in seconds."""
        with inside(self.lan.path):
            client = socket.socket(type=socket.SOCK_DGRAM)
        round_trips, stopped = [], threading.Event()

        def probe():
            while not stopped.is_set():
                sent = time.monotonic()
                client.sendto(repr(sent).encode(), (self.wan.echo_address, ECHO_PORT))
                while (remaining := sent + interval - time.monotonic()) > 0:
                    client.settimeout(remaining)
                    with suppress(TimeoutError):
                        echoed = float(client.recv(64))
                        round_trips.append(time.monotonic() - echoed)

        thread = threading.Thread(target=probe)
        thread.start()
        try:
            yield round_trips
        finally:
            stopped.set()
            thread.join()
            client.close()


class Wan:
    """The Internet, with the running head office `office` on it. Close it to stop everything."""

    def __init__(self, more="", program=PROGRAM, office_program=None, proxy=None):
        """`more` continues the table [node] of the head office's configuration. All sites connect through `proxy`."""
        self.proxy = proxy or Proxy()
        self.program = program
        self.cleanup = ExitStack()
        self.site_numbers = itertools.count(1)
        with self.cleanup:
            self.internet = Network(self, "198.51.100")
            self.internet.run("echo 1 >/proc/sys/net/ipv4/ip_forward && ip route add blackhole default")
            self._start_echo()
            self.proxy_host = Host(self, self.internet)
            self.proxy.address = self.proxy_host.address
            self.office = HeadOffice(self, self.internet, "hq", more + self.proxy.office_tables(), office_program or program)
            self.office.set_up(*self.proxy.setup_options())
            self.office.start()
            self.proxy.start(self, self.proxy_host)
            self.cleanup = self.cleanup.pop_all()

    def enterContext(self, context):
        """Named as in unittest, so that networks.py accepts a Wan in place of a test."""
        return self.cleanup.enter_context(context)

    def close(self):
        self.cleanup.close()

    def site(self, name="shop-1", shape=None, nodes=1, options=(), **node_options):
        """Adds a site with `site add NAME OPTIONS`, starts its nodes and waits for their reports."""
        site = Site(self, name, shape or Shape(), [*options, *self.proxy.site_options()])
        for _ in range(nodes):
            site.add_node(**node_options)
        if nodes:
            wait_until(lambda: sum("last_seen_seconds" in node for node in site.status().get("nodes", [])) == nodes, f"{name} reports")
        return site

    def _start_echo(self):
        self.echo_address = f"{self.internet.prefix}.254"
        with inside(self.internet.path):
            server = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        server.bind((self.echo_address, ECHO_PORT))
        server.settimeout(1)

        def echo():
            while server.fileno() >= 0:
                with suppress(OSError):
                    server.sendto(*server.recvfrom(64))

        threading.Thread(target=echo, daemon=True).start()


@needs_root
class WanScenario(Scenario):
    def wan(self, more="", **options):
        return self.enterContext(closing(Wan(more, **options)))
