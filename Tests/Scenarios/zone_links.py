"""The networks of zones.py: routed sites and machines, each behind a link that can be shaped and that counts its bytes."""

import subprocess
import sys
from pathlib import Path

from harness import ROOT
from networks import Network
from wan import Host

# Applies to devices that are created later. Without IPv6, an idle link carries only the nodes' packets.
ROUTER = "echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6 || true"


class Link:
    """`inner` and `outer` are its ends as (namespace, device). Down is the direction towards the inner end."""

    def __init__(self, inner, outer):
        self.inner, self.outer = inner, outer

    def shape(self, down=None, up=None, queue=0.1):
        """Sets the rates in bit/s, and ends a cut. `up` defaults to `down`, and None is unlimited.

        `queue` is the longest wait in the router's buffer, in seconds.
        """
        for (namespace, device), rate in (self.outer, down), (self.inner, up or down):
            limit = rate and f"tbf rate {rate:.0f}bit burst {max(8000, rate / 4000):.0f} latency {queue * 1000:.0f}ms"
            namespace.run(f"tc qdisc replace dev {device} root {limit or 'pfifo limit 10000'}")

    def cut(self):
        """Drops all packets silently, until `shape` is called."""
        for namespace, device in self.outer, self.inner:
            namespace.run(f"tc qdisc replace dev {device} root pfifo limit 0")

    @property
    def received(self):
        """The bytes that have come down the link, with packet headers."""
        return self._counters()[0]

    @property
    def sent(self):
        return self._counters()[8]

    @property
    def crossed(self):
        return self.received + self.sent

    def _counters(self):
        namespace, device = self.inner
        rows = (line.split(":") for line in Path(f"/proc/{namespace.pid}/net/dev").read_text().splitlines()[2:])
        return next([int(count) for count in counts.split()] for name, counts in rows if name.strip() == device)


def link_of(host, network):
    """Returns the link between a machine and the switch of its network."""
    return Link((host, "eth0"), (network, f"port{host.address.split('.')[-1]}"))


class Internet(Network):
    """The network that joins the sites. It has no route to any other host."""

    behind = None

    def __init__(self, lab):
        super().__init__(lab, "198.51.100")
        self.run(f"{ROUTER}; ip route add blackhole default")
        self.host = Host(lab, self)


class Site(Network):
    """A LAN whose router has a `link` to `behind`, which is the Internet or another site. There is no NAT."""

    def __init__(self, lab, name, number, behind, round_trip):
        super().__init__(lab, f"10.80.{number}")
        self.name, self.behind, self.router_address = name, behind, f"10.81.{number}.2"
        self.link = Link((self, "uplink"), (behind, f"site{number}"))
        self.run(ROUTER)
        if round_trip:
            self._connect_with_delay(lab, round_trip)
        else:
            behind.run(f"ip link add site{number} type veth peer uplink netns {self.pid}")
        behind.run(f"ip address add 10.81.{number}.1/24 dev site{number}; ip link set site{number} up")
        self.run(f"ip address add {self.router_address}/24 dev uplink; ip link set uplink up; ip route add default via 10.81.{number}.1")
        hop = self
        while hop.behind:
            hop.behind.run(f"ip route add {self.prefix}.0/24 via {hop.router_address}")
            hop = hop.behind

    def _connect_with_delay(self, lab, round_trip):
        # On a busy machine, waiting for the CPU would add to the round trip.
        words = ["nice", "-n", "-10", sys.executable, "-B", "-m", "bench.link_delay", self.path, self.behind.path, str(round_trip / 2)]
        delay = lab.enterContext(subprocess.Popen(words, cwd=ROOT / "scripts", stdout=subprocess.PIPE))
        lab.cleanup.callback(delay.kill)
        assert delay.stdout.readline(), "the link's delay did not start"
        for namespace, device in self.link.inner, self.link.outer:
            namespace.run(f"ip link set wan name {device}")
