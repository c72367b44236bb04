"""The demo's first part: three nodes join by a seed list, share an image, and serve it without the registry and the first node."""

import contextlib
import json
import shutil
import time
from collections.abc import Callable
from pathlib import Path

from .image import check_layer, write_image
from .link import LINK_MBITS, Link
from .machine import TIMEOUT_SECONDS, Machine, free_port

# A pattern for `Machine.run` that matches no line.
NOTHING = "(?!)"
REGISTRY = "registry.example"
REGISTRY_SETTINGS = f"""
[[registry.hosted]]
name = "{REGISTRY}"
push = ["anyone"]
"""


def wait_until(condition: Callable[[], bool], description: str) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"error: waited {TIMEOUT_SECONDS} seconds until {description}")
        time.sleep(0.5)


class Cluster:
    def __init__(self, work: Path, program: Path, skopeo: Path, cleanup: contextlib.ExitStack) -> None:
        self.cleanup = cleanup
        self.registry, self.developer, self.laptop, *self.nodes = (
            Machine(work / name, program, skopeo, cleanup) for name in ("registry", "developer", "laptop", "edge1", "edge2", "edge3")
        )
        self.addresses: dict[Machine, str] = {}
        self.layers: dict[str, Path] = {}

    def start(self, machine: Machine, settings: str) -> None:
        self.addresses[machine] = machine.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{free_port()}"
        machine.config.write_text(machine.config.read_text() + settings)
        machine.start_node()

    def start_registry(self) -> None:
        self.start(self.registry, REGISTRY_SETTINGS)
        self.link = Link(int(self.addresses[self.registry].partition(":")[2]), LINK_MBITS * 10**6)
        self.cleanup.callback(self.link.cut)

    def join_nodes(self) -> None:
        seeds = [f"127.0.0.1:{free_port()}" for _ in self.nodes]
        settings = f"[cluster]\nseeds = {json.dumps(seeds)}\n"
        settings += f'[[registry.upstream]]\nname = "{REGISTRY}"\nurl = "http://127.0.0.1:{self.link.port}"\n'
        print("The three nodes get the same token file, and these settings:")
        print(*(f"    {line}" for line in settings.splitlines()), sep="\n")
        self.laptop.run("edgenode cluster init --zone oslo --token-file join.token", show=NOTHING)
        for node, seed in zip(self.nodes, seeds, strict=True):
            token = shutil.copy(self.laptop.home / "join.token", node.home)
            node.environment |= {"EDGENODE_CLUSTER_LISTEN": seed, "EDGENODE_CLUSTER_JOIN_TOKEN_FILE": str(token)}
            self.start(node, settings)
        wait_until(lambda: all(map(self.knows_all_members, self.nodes)), "the nodes have met")
        self.nodes[0].run("edgenode peers", show="^(NAME|edge)")

    def knows_all_members(self, node: Machine) -> bool:
        return sum(peer["state"] == "alive" for peer in node.query("peers").get("peers", [])) == len(self.nodes) - 1

    def push(self, version: str, packages: Path) -> None:
        self.layers[version] = write_image(self.developer.home / f"till-{version}", packages, version)
        image = f"{self.addresses[self.registry]}/{REGISTRY}/till:{version}"
        self.developer.run(f"skopeo copy -q --dest-tls-verify=false dir:till-{version} docker://{image}")

    def delete(self, version: str) -> None:
        """A registry that still had this version would send the next one as a delta."""
        self.registry.run(f"edgenode rm --yes {REGISTRY}/till:{version}", show=NOTHING)
        self.registry.run("edgenode gc --purge")

    def pull(self, node: Machine, version: str) -> None:
        """Pulls into an empty directory, and prints the bytes that crossed the link meanwhile."""
        before, layer, pulled = self.link.count, self.layers[version], self.laptop.home / "pulled"
        shutil.rmtree(pulled, ignore_errors=True)
        self.laptop.run(f"skopeo copy -q --src-tls-verify=false docker://{self.addresses[node]}/{REGISTRY}/till:{version} dir:pulled")
        check_layer(pulled, layer)
        crossed = self.link.count - before
        print(f"{node.home.name} served {version} intact: a layer of {layer.stat().st_size:,} bytes, with {crossed:,} bytes over the link.")

    def explain(self, node: Machine, version: str) -> None:
        node.run(f"edgenode why {REGISTRY}/till:{version}", show="^ +layer ")

    def wait_for_copies(self) -> None:
        size = sum(layer.stat().st_size for layer in self.layers.values())

        def is_safe() -> bool:
            survival = self.nodes[0].query("status")["node"]["survival"]
            # The figure may be from before the last pull, and is then too small.
            return not survival["unknown"] and not survival["at_risk"] and survival["total"]["bytes"] >= size

        wait_until(is_safe, "the content has a second copy")
        self.nodes[0].run("edgenode status", show="(?i)surviv|outage")

    def lose_registry_and_first_node(self) -> None:
        self.link.cut()
        for machine in self.registry, self.nodes[0]:
            machine.kill_node()
