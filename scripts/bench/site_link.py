"""A site's network namespace, with its own link to the head office."""

# mypy: allow-untyped-calls

import json
import os
from contextlib import ExitStack

from .processes import run

COUNTER = """table ip wan {
    counter crossed {}
    chain received { type filter hook prerouting priority 0; iifname wan counter name crossed; }
    chain sent { type filter hook postrouting priority 0; oifname wan counter name crossed; }
}"""


def crossed(namespace: str, device: str) -> int:
    """Returns the bytes that have passed a device in both directions, with packet headers."""
    [link] = json.loads(run(["ip", "-n", namespace, "-s", "-j", "link", "show", device]))
    return int(link["stats64"]["rx"]["bytes"]) + (0 if device == "lo" else int(link["stats64"]["tx"]["bytes"]))


class SiteLink:
    def __init__(self, office: str, number: int, cleanup: ExitStack) -> None:
        self.name, self.namespace = f"shop-{number:02}", f"bench-shop-{number}-{os.getpid()}"
        self.office, self.gateway = office, f"10.80.{number}.1"
        self.ends = (office, self.name), (self.namespace, "wan")
        run(["ip", "netns", "add", self.namespace])
        cleanup.callback(run, ["ip", "netns", "delete", self.namespace])
        run(["ip", "-n", office, "link", "add", self.name, "type", "veth", "peer", "name", "wan", "netns", self.namespace])
        for host, (namespace, device) in enumerate(self.ends, 1):
            run(["ip", "-n", namespace, "address", "add", f"10.80.{number}.{host}/24", "dev", device])
            run(["ip", "-n", namespace, "link", "set", device, "up"])
        run(["ip", "-n", self.namespace, "link", "set", "lo", "up"])
        run(["ip", "-n", self.namespace, "route", "add", "default", "via", self.gateway])
        run(["ip", "netns", "exec", self.namespace, "nft", COUNTER])

    def shape(self, bits: int) -> None:
        self._queue("tbf", "rate", str(bits), "burst", "8kb", "latency", "400ms")

    def cut(self) -> None:
        """Drops all packets silently, until `shape` is called."""
        self._queue("pfifo", "limit", "0")

    def unplug(self) -> None:
        run(["ip", "-n", self.office, "link", "set", self.name, "down"])

    def crossed(self) -> int:
        """Returns the IP bytes in both directions. The device's counters would add Ethernet headers, ARP and IPv6 discovery."""
        listing = json.loads(run(["ip", "netns", "exec", self.namespace, "nft", "--json", "list counter ip wan crossed"]))
        return int(listing["nftables"][-1]["counter"]["bytes"])

    def _queue(self, *discipline: str) -> None:
        for namespace, device in self.ends:
            run(["tc", "-n", namespace, "qdisc", "replace", "dev", device, "root", *discipline])
