"""Section `fleet`: a rollout to real nodes in network namespaces, and a head office with simulated sites."""

# mypy: allow-untyped-calls

import contextlib
import http.client
import json
import os
import resource
import time
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any

from .hosted_push import cpu_seconds, peak_memory
from .processes import Failed
from .results import OURS, Result
from .simulated_site import Progress, SimulatedSite, offers
from .site_link import SiteLink, crossed
from .update_network import REGISTRY, REPOSITORY, Network, Node, inside
from .update_pairs import HELD_OUT, Layers

RATE = 500_000
INTERVAL = 30


def measure(bench: Any) -> Result:
    if os.geteuid() != 0:
        raise Failed("network namespaces need root")
    result, layers = Result(), Layers(Path(bench.root))
    old, new = (layers.compressed(tar, "go") for tar in layers.tars(HELD_OUT[0]))
    with Network(Path(bench.folder, "network")) as network, contextlib.ExitStack() as cleanup:
        fleet = Fleet(bench, result, network, cleanup)
        fleet.start(bench.choose(40, 6))
        fleet.roll_out(old, new)
        fleet.simulate(bench.choose(1000, 100))
    return result


class Fleet:
    def __init__(self, bench: Any, result: Result, network: Network, cleanup: contextlib.ExitStack) -> None:
        self.bench, self.result, self.network, self.cleanup = bench, result, network, cleanup
        [self.office] = network.start([], in_cluster=False)
        self.sites: dict[str, Node] = {}
        self.links: dict[str, SiteLink] = {}
        self.known: dict[str, float] = {}
        self.tables = {unit: result.table(f"Fleet, {unit}", unit) for unit in ("share", "s", "B/s", "MB", "count")}

    def record(self, name: str, unit: str, value: float) -> None:
        self.tables[unit].add(name, OURS, [value])
        self.bench.say(f"{name}: {value:.3f} {unit}")

    def start(self, count: int) -> None:
        """Each site has a namespace and a link of its own, and reaches the head office by URL."""
        key, office = self.office.command("key").strip(), self.network.office
        for number in range(1, count + 1):
            link = SiteLink(office, number, self.cleanup)
            name, namespace = link.name, link.namespace
            self.links[name] = link
            tables = f'[upstream]\nparent = "http://{link.gateway}:22500"\n{REGISTRY}[fleet]\nsite = "{name}"\ntrusted_keys = ["{key}"]\n'
            self.sites[name] = Node(namespace, self.network.folder / name, 22500, "127.0.0.1", tables, False)
            self.network.nodes.append(self.sites[name])
            self.sites[name].start()

    def create(self, tag: str) -> None:
        self.office.command("rollout", "create", "till", "--from", f"registry.test/{REPOSITORY}:{tag}", "--to", "shop-*")

    def active(self, name: str) -> int:
        return int(json.loads((self.sites[name].folder / "data/fleet/active.json").read_text())["till"]["active"]["revision"])

    def watch(self, is_done: Callable[[dict[str, Any]], bool]) -> None:
        """Reads the head office's table twice a second, and fails if it ever shows a site as complete too early."""
        deadline = time.monotonic() + 600
        while time.monotonic() < deadline:
            sites = {site["name"]: site for site in json.loads(self.office.get("/api/v1/fleet")[0])["sites"]}
            for name, site in sites.items():
                if site["rollouts"]["till"]["state"] == "complete":
                    if self.active(name) != 2:
                        raise Failed(f"{name} is shown as complete, but is not")
                    self.known.setdefault(name, time.time())
            if is_done(sites):
                return
            time.sleep(0.5)
        raise Failed(f"only {len(self.known)} sites have converged")

    def roll_out(self, old: Path, new: Path) -> None:
        self.network.publish("v1", old)
        self.create("v1")
        self.office.command("rollout", "wait", "till", "--at-least", str(len(self.sites)), "--timeout", "5m")
        full, cut, *off = list(self.sites)[:5]
        config = self.sites[full].folder / "node.toml"
        text = config.read_text()
        # An operator's pin takes the space that the new build would need.
        filler = Layers(Path(self.bench.root)).large(Path(self.bench.folder), 40 * 10**6)[0]
        self.network.publish("filler", filler)
        self.sites[full].command("warm", "--pin", f"registry.test/{REPOSITORY}:filler")
        config.write_text(text + '[store]\ncapacity = "64 MiB"\n')
        self.sites[full].command("reload")
        for name in off:
            self.sites[name].program.stop()
        for name in self.sites:
            self.links[name].shape(RATE)
        usual = list(self.sites)[5:]
        before = {name: cpu_seconds([self.sites[name].program]) for name in usual}
        self.network.publish("v2", new)
        self.create("v2")
        self.watch(lambda sites: sites[cut]["rollouts"]["till"].get("bytes", 0) > new.stat().st_size / 2)
        self.links[cut].cut()
        self.watch(lambda _: set(usual) <= set(self.known))
        self.measure_sites(usual, before)
        self.watch(lambda sites: all(sites[name]["state"] == "offline" for name in [cut, *off]) and sites[full]["rollouts"]["till"]["state"] == "failed")
        # Only the convergence of these sites is measured, not their time.
        for name in full, cut, *off:
            self.links[name].shape(20 * RATE)
        for name in off:
            self.sites[name].start()
        config.write_text(text)
        self.sites[full].command("reload")
        self.watch(lambda _: len(self.known) == len(self.sites))
        self.record("sites that converged", "count", len(self.known))

    def measure_sites(self, names: list[str], cpu_before: dict[str, float]) -> None:
        shares, raw, delays = [], [], []
        for name in names:
            site = self.sites[name]
            line = next(line for line in (site.folder / "node.log").read_text().splitlines() if "revision 2: complete" in line)
            end = datetime.fromisoformat(line.split()[0]).timestamp()
            seconds = end - (site.folder / "data/fleet/till.rollout").stat().st_mtime
            ideal = json.loads(site.get("/api/v1/status")[0])["traffic"]["layers"]["delta_bytes"] * 8 / RATE
            shares.append((seconds - (cpu_seconds([site.program]) - cpu_before[name])) / ideal)
            raw.append(seconds / ideal)
            delays.append(self.known[name] - end)
        self.record("slowest site", "share", max(raw))
        self.record("slowest site, without its CPU time", "share", max(shares))
        self.record("longest delay until the head office knows", "s", max(delays))

    def simulate(self, count: int) -> None:
        """Each simulated site has a connection of its own, and reports at the default interval."""
        for site in self.sites.values():
            site.program.stop()
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        with inside(self.network.office):
            sites = [
                (SimulatedSite(f"shop-sim-{n}"), http.client.HTTPConnection("127.0.0.1", 22500, source_address=(f"127.1.{n // 250}.{n % 250 + 1}", 0)))
                for n in range(count)
            ]

            def report(seconds: float) -> None:
                start = time.monotonic()
                for number, (site, connection) in enumerate(sites):
                    time.sleep(max(0, start + seconds * number / count - time.monotonic()))
                    connection.request("GET", site.report())
                    site.rollouts |= {name: Progress(serial) for name, serial in offers(connection.getresponse().read()).items()}

            report(0)
            before, cpu = crossed(self.network.office, "lo"), cpu_seconds([self.office.program])
            report(INTERVAL)
            self.record("idle traffic of a simulated site", "B/s", (crossed(self.network.office, "lo") - before) / count / INTERVAL)
            self.record("head office CPU", "share", (cpu_seconds([self.office.program]) - cpu) / INTERVAL)
        start = time.perf_counter()
        if f"{count + len(self.sites)} sites complete" not in self.office.command("rollout", "status", "till"):
            raise Failed("the simulated sites are not complete")
        self.record("rollout status", "s", time.perf_counter() - start)
        self.record("head office memory", "MB", peak_memory([self.office.program]) / 1e6)
