"""Section `zone`: how soon a second copy exists, and what copying costs a cluster of three, beside release 0.5.0."""

# The modules that start servers and generate load have no annotations.
# mypy: allow-untyped-calls

import json
import os
import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import client, cpu, load, servers
from .content import Content
from .gossip_site import wait
from .processes import Failed, Program, free_port, run
from .results import OURS, Result
from .rounds import ROUNDS, alternate

BASELINE_COMMIT = "508b56a8"
BASELINE, ONE_COPY = "0.5.0", "copies = 1"
OCI = "application/vnd.oci.image"
LAYERS = 4
QUIET_SECONDS = 3
# By registry name.
LINKS = {"far.test": "20 ms, 100 Mbit/s", "near.test": "0 ms"}


@dataclass(frozen=True)
class Image:
    tag: str
    # The sizes of the configuration and the layers, by digest.
    blobs: Mapping[str, int]

    @staticmethod
    def publish(content: Content, size: int) -> "Image":
        blobs = {content.blob(part): part for part in [64, *[size // LAYERS] * LAYERS]}
        config, *layers = ({"mediaType": f"{OCI}.layer.v1.tar", "digest": f"sha256:{digest}", "size": part} for digest, part in blobs.items())
        config["mediaType"] = f"{OCI}.config.v1+json"
        image = Image(next(iter(blobs))[:12], blobs)
        manifest = {"schemaVersion": 2, "mediaType": f"{OCI}.manifest.v1+json", "config": config, "layers": layers}
        servers.write(f"{content.folder}/mod/v2/app/manifests/{image.tag}", json.dumps(manifest))
        return image


class Zone:
    """Three nodes on loopback. Clients use only the first."""

    def __init__(self, folder: str, program: str, upstreams: Mapping[str, int], settings: str = "") -> None:
        self.ports: list[int] = []
        self.nodes: list[Program] = []
        registries = "".join(f'[[registry.upstream]]\nname = "{name}"\nurl = "http://127.0.0.1:{port}"\n' for name, port in upstreams.items())
        for number in range(3):
            self.ports.append(free_port())
            configuration = servers.write(f"{folder}/{number}/node.toml", f"""sumdb = []
[node]
name = "n{number}"
data_dir = "{folder}/{number}/data"
listen = ["127.0.0.1:{self.ports[-1]}"]
[go]
upstreams = "http://127.0.0.1:{upstreams['near.test']}"
{registries}[cluster]
listen = "127.0.0.1:{free_port()}"
{settings}""")
            if number == 0:
                run([program, "cluster", "init", "--config", configuration])
            else:
                token = run([program, "cluster", "invite", "--config", f"{folder}/0/node.toml"])
                run([program, "join", "-", "--config", configuration], input=token)
            node = Program("edgenode", [program, "run", "--config", configuration], f"{folder}/{number}/log")
            self.nodes.append(node.wait_for_port(self.ports[-1], seconds=60))
        wait("the nodes see each other", lambda: all(len(self.inventories(port)) == 2 for port in self.ports), time.monotonic())

    @staticmethod
    def inventories(port: int) -> dict[str, int]:
        """Returns the number of objects at each live peer of a node, by name."""
        peers = json.loads(client.get(port, "/api/v1/status")[2])["node"].get("peers") or []
        return {peer["name"]: peer["objects"] for peer in peers if peer["state"] == "alive"}

    def objects(self) -> tuple[int, int]:
        """Returns the number of objects at the first node, and at the other two together."""
        return self.inventories(self.ports[1])["n0"], sum(self.inventories(self.ports[0]).values())

    def wait_for_copies(self, before: tuple[int, int]) -> float:
        """Returns the seconds until the other nodes have as many new objects as the first. The counts come from gossip, so they are
        final only once they have stopped changing."""
        start = changed = time.monotonic()
        counts = before
        while time.monotonic() - changed < QUIET_SECONDS or not 0 < counts[0] - before[0] <= counts[1] - before[1]:
            if time.monotonic() - start > 120:
                raise Failed(f"no second copy within 120 s: the counts of objects went from {before} to {counts}")
            time.sleep(0.1)
            if (latest := self.objects()) != counts:
                counts, changed = latest, time.monotonic()
        return changed - start

    def wait_until_calm(self) -> None:
        """Waits for each node separately, because the gossip of several idle nodes adds up to more than the limit."""
        for node in self.nodes:
            cpu.wait_until_calm([node])

    def pull(self, registry: str, image: Image) -> float:
        start = time.perf_counter()
        client.get(self.ports[0], f"/v2/{registry}/app/manifests/{image.tag}", headers={"Accept": f"{OCI}.manifest.v1+json"})
        for digest, size in image.blobs.items():
            client.timed(self.ports[0], f"/v2/{registry}/app/blobs/sha256:{digest}", size)
        return time.perf_counter() - start

    def cpu_per_hit(self, paths: str, seconds: int, folder: str) -> float:
        pids = [node.pid for node in self.nodes]
        before = cpu.seconds_of(pids)
        requests = load.wrk(self.ports[0], paths, 32, seconds, folder)["requests"]
        cpu.wait_until_idle(self.nodes, cpu.AFTER_HITS)
        return float((cpu.seconds_of(pids) - before) / requests)


def measure_pulls(bench: Any, zones: Mapping[str, Zone], content: Content, upstream_port: int, result: Result) -> None:
    size = bench.choose(64_000_000, 4_000_000)
    tables = {
        "copy": result.table("Time from the end of a pull to the second copy", "s"),
        "pull": result.table("Time of a cold pull", "ms", scale=1e3),
        "bytes": result.table("Layer bytes from the upstream", "bytes"),
        "requests": result.table("Requests at the upstream", "requests"),
    }
    for registry, link in LINKS.items():
        bench.say(f"cold pulls, {link}")

        def one(name: str, _: int, registry: str = registry) -> dict[str, float]:
            zone, image = zones[name], Image.publish(content, size)
            before = zone.objects()
            client.counted(upstream_port)
            found = {"pull": zone.pull(registry, image)}
            if name == OURS:
                found["copy"] = zone.wait_for_copies(before)
            zone.wait_until_calm()
            counted = client.counted(upstream_port)
            for digest in image.blobs:
                content.drop(digest)
            return {**found, "bytes": counted["bytes"], "requests": sum(counted["requests"].values())}

        for name, found in alternate(list(zones), bench.choose(ROUNDS, 1), one).items():
            for key, samples in found.items():
                tables[key].add(link, name, samples)


def measure_hits(bench: Any, zones: Mapping[str, Zone], content: Content, result: Result) -> None:
    table = result.table("CPU per hit", "µs", scale=1e6)
    blobs = [f"/v2/near.test/app/blobs/sha256:{digest}" for digest in content.noise([1_000_000] * 4)]
    for case, paths in (".mod, 1 KB", content.mods(bench.choose(1000, 20))), ("blob, 1 MB", blobs):
        bench.say(f"hits, {case}")
        listed = load.listed(bench.folder, "paths", paths)
        for zone in zones.values():
            for path in paths:
                client.get(zone.ports[0], path)
            zone.wait_until_calm()

        def one(name: str, _: int, listed: str = listed) -> dict[str, float]:
            with cpu.apart(zones[name].nodes):
                return {"cpu": zones[name].cpu_per_hit(listed, bench.choose(5, 1), bench.folder)}

        for name, found in alternate(list(zones), bench.choose(ROUNDS, 1), one).items():
            table.add(case, name, found["cpu"])


def measure(bench: Any) -> Result:
    baseline = os.environ.get("BENCH_BASELINE") or run([Path(bench.root, "scripts/build-commit.sh"), BASELINE_COMMIT], 4 * 3600).split()[-1]
    result, content = Result(), Content(f"{bench.folder}/up")
    upstream = servers.upstream(content.folder)
    upstreams = {"far.test": servers.relay(upstream.port, 0.02, 12_500_000).port, "near.test": upstream.port}
    variants = {OURS: (os.environ["EDGENODE"], ""), ONE_COPY: (os.environ["EDGENODE"], ONE_COPY), BASELINE: (baseline, "")}
    zones = {name: Zone(f"{bench.folder}/{number}", program, upstreams, settings) for number, (name, (program, settings)) in enumerate(variants.items())}
    measure_pulls(bench, zones, content, upstream.port, result)
    measure_hits(bench, zones, content, result)
    return result
