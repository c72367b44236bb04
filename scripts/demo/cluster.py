"""The demo's first part: three nodes join by a seed list, share an image, and serve it without the registry and the first node."""

import contextlib
import json
import shutil
import time
from collections.abc import Callable
from pathlib import Path

from .image import TILL_COMMAND, check_layer, root_filesystem, write_image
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
        self.registry, self.developer, self.laptop, self.new_machine, *self.nodes = (
            Machine(work / name, program, skopeo, cleanup) for name in ("registry", "developer", "laptop", "new-pc", "edge1", "edge2", "edge3")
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

    def reference(self, machine: Machine, image: str) -> str:
        return f"docker://{self.addresses[machine]}/{REGISTRY}/{image}"

    def push_base(self, packages: Path) -> None:
        self.base_files = root_filesystem(packages)
        [self.base_layer] = write_image(self.developer.home / "base", [self.base_files], ["/bin/bash"])
        self.developer.run(f"skopeo copy -q --dest-tls-verify=false dir:base {self.reference(self.registry, 'base:12')}")

    def push(self, version: str, packages: Path) -> None:
        tars = [self.base_files, root_filesystem(packages, version)]
        self.layers[version] = write_image(self.developer.home / f"till-{version}", tars, TILL_COMMAND)[-1]
        self.developer.run(f"skopeo copy -q --dest-tls-verify=false dir:till-{version} {self.reference(self.registry, f'till:{version}')}")

    def give_base_to_laptop(self) -> None:
        print("A laptop has pulled the base image before there were any nodes:")
        self.laptop.run(f"skopeo copy -q --src-tls-verify=false {self.reference(self.registry, 'base:12')} oci:images:base")

    def delete(self, version: str) -> None:
        """A registry that still had this version would send the next one as a delta."""
        self.registry.run(f"edgenode rm --yes {REGISTRY}/till:{version}", show=NOTHING)
        self.registry.run("edgenode gc --purge")

    def pull(self, node: Machine, version: str) -> None:
        """Pulls on the laptop, which has only the base layer, and prints the bytes that crossed the link meanwhile."""
        before, layer, blobs = self.link.count, self.layers[version], self.laptop.home / "images/blobs/sha256"
        (blobs / layer.name).unlink(missing_ok=True)
        self.laptop.run(f"skopeo copy -q --src-tls-verify=false {self.reference(node, f'till:{version}')} oci:images:till")
        check_layer(blobs, layer)
        crossed = self.link.count - before
        print(f"{node.home.name} served {version} intact: a layer of {layer.stat().st_size:,} bytes, with {crossed:,} bytes over the link.")

    def pull_whole(self, node: Machine, version: str) -> None:
        self.new_machine.run(f"skopeo copy -q --src-tls-verify=false {self.reference(node, f'till:{version}')} dir:pulled")
        for layer in self.base_layer, self.layers[version]:
            check_layer(self.new_machine.home / "pulled", layer)
        print(f"{node.home.name} served all of {version} intact, including the base layer that no client had ever asked the site for.")

    def state(self, version: str) -> str:
        states = {entry["name"]: entry["state"] for entry in self.nodes[0].query("ls --site")["contents"]}
        return str(states.get(f"{REGISTRY}/till:{version}", "unknown"))

    def wait_for_base(self, version: str) -> None:
        before = self.link.count
        wait_until(lambda: self.state(version) in ("available", "safe"), "the site has the whole image")
        print(f"The site fetched the base layer of {self.base_layer.stat().st_size:,} bytes, with {self.link.count - before:,} bytes over the link.")

    def explain(self, node: Machine, version: str) -> None:
        node.run(f"edgenode why {REGISTRY}/till:{version}", show="^ +layer ")

    def wait_for_copies(self) -> None:
        def is_safe() -> bool:
            images = self.nodes[0].query("status")["node"]["offline"].get("images", {})
            return bool(images.get("safe") == len(self.layers))

        wait_until(is_safe, "the images have a second copy")
        self.nodes[0].run("edgenode status", show="^offline")

    def lose_registry_and_first_node(self) -> None:
        self.link.cut()
        for machine in self.registry, self.nodes[0]:
            machine.kill_node()
