"""Section `journey`: a week of releases to ten sites, beside a docker-registry pull-through cache at each site."""

# mypy: allow-untyped-calls

import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

from .cpu import wait_until_idle
from .hosted_push import cpu_seconds
from .hosting import LAYER, Image
from .journey_sites import Deployment, EnrolledSites, PullThroughCaches
from .link_idle import weekly_bytes
from .processes import Failed
from .report import FULL_STORES
from .results import OURS, Result
from .site_link import SiteLink
from .update_kinds import FIXES, SERVICE
from .update_network import Network, image_of
from .update_pairs import HELD_OUT, Layers, write_image_directory

# The layers of the image, and how many of them each release has in their new version.
PAIRS = [FIXES[0], SERVICE, *HELD_OUT[:3]]
UPDATED_LAYERS = (0, 2, 4, 5)
RATE = 10_000_000
OFFLINE_TIMEOUT = 60
REGISTRY, IDEAL = "docker-registry", "ideal cache"


def measure(bench: Any) -> Result:
    if os.geteuid() != 0:
        raise Failed("network namespaces need root")
    count = bench.choose(10, 2)
    journey = Journey(bench, count)
    with Network(Path(bench.folder, "network")) as network, ExitStack() as cleanup:
        links = [SiteLink(network.office, number + 1, cleanup) for number in range(2 * count)]
        for link in links:
            link.shape(RATE)
        sites, caches = EnrolledSites(network, links[:count]), PullThroughCaches(network, links[count:])
        for stop in sites.head_office.stop, sites.stop, caches.stop:
            cleanup.callback(stop)
        traffic = journey.deliver(OURS, sites)
        # Idle sites need no CPU time, so the caches run while their traffic is measured.
        with ThreadPoolExecutor(1) as pool:
            idle = pool.submit(weekly_bytes, bench, sites.crossed)
            # A pull-through cache sends nothing unless a client pulls.
            journey.record_idle(REGISTRY, journey.deliver(REGISTRY, caches), 0)
            journey.pull_offline(REGISTRY, caches)
        journey.record_idle(OURS, traffic, idle.result())
        journey.pull_offline(OURS, sites)
    with Network(Path(bench.folder, "full")) as network, ExitStack() as cleanup:
        links = [SiteLink(network.office, number + 1, cleanup) for number in range(count)]
        for link in links:
            link.shape(RATE)
        sites = EnrolledSites(network, links, journey.capacity)
        for stop in sites.head_office.stop, sites.stop:
            cleanup.callback(stop)
        journey.deliver(FULL_STORES, sites)
        journey.pull_offline(FULL_STORES, sites)
    with Network(Path(bench.folder, "alone")) as network, ExitStack() as cleanup:
        link = SiteLink(network.office, 1, cleanup)
        link.shape(RATE)
        sites = EnrolledSites(network, [link])
        for stop in sites.head_office.stop, sites.stop:
            cleanup.callback(stop)
        journey.times.add("updates, one site", OURS, [sum(journey.release_all("one site", sites)[1][1:])])
    journey.result.notes.append(
        f"*Full stores* is a separate run, in which the store of each node holds {journey.capacity >> 20} MiB and starts 95% full."
    )
    return journey.result


class Journey:
    def __init__(self, bench: Any, count: int) -> None:
        self.bench, self.result = bench, Result()
        self.traffic, self.times = self.result.table("WAN traffic", "MB", scale=1e-6), self.result.table("Time", "s")
        self.serving = self.result.table("Sites that serve", "sites", better="more")
        layers = Layers(Path(bench.root))
        pairs = [[image_of(layers.compressed(tar)).layers[0] for tar in layers.tars(pair)] for pair in bench.choose(PAIRS, PAIRS[:1])]
        old, new = zip(*pairs, strict=True)
        releases = bench.choose(UPDATED_LAYERS, (0, 1))
        self.images = [Path(bench.folder, f"v{number + 1}") for number in range(len(releases))]
        for updated, folder in zip(releases, self.images, strict=True):
            image = Image(folder.name, new[:updated] + old[updated:])
            image.manifest = image.manifest.replace(f'"{LAYER}"'.encode(), f'"{LAYER}+gzip"'.encode())
            write_image_directory(image, folder)
        sizes = [sum(layer.size for layer in old), *(layer.size for layer in new)]
        # A store of this size has room for all releases and for the temporary files of a delta.
        self.capacity = max(64 << 20, 3 * sum(sizes))
        ideal = [count * size for size in sizes]
        self.record(IDEAL, ideal, [size * 8 / RATE for size in sizes])
        self.times.add("updates, one site", IDEAL, [sum(sizes[1:]) * 8 / RATE])
        self.record_idle(IDEAL, ideal, 0)

    def record(self, name: str, traffic: list[int], seconds: list[float]) -> None:
        for table, (first, *updates) in (self.traffic, traffic), (self.times, seconds):
            table.add("first delivery", name, [first])
            table.add("updates", name, [sum(updates)])

    def record_idle(self, name: str, traffic: list[int], idle: float) -> None:
        self.traffic.add("idle week", name, [idle])
        self.traffic.add("updates and idle week", name, [sum(traffic[1:]) + idle])

    def deliver(self, name: str, deployment: Deployment) -> list[int]:
        """Records the delivery of all releases, and returns the traffic of each."""
        traffic, seconds, cpu = self.release_all(name, deployment)
        self.record(name, traffic, seconds)
        self.times.add("updates, CPU of a site", name, [sum(cpu[1:]) / len(deployment.links)])
        return traffic

    def release_all(self, name: str, deployment: Deployment) -> tuple[list[int], list[float], list[float]]:
        """Returns the traffic, the time and the sites' CPU time of each release."""
        deployment.start()
        traffic: list[int] = []
        cpu: list[float] = []
        seconds = []
        for image in self.images:
            start = time.monotonic()
            deployment.release(image, image.name)
            with ThreadPoolExecutor(len(deployment.links)) as pool:
                list(pool.map(partial(deployment.pull, image=image, tag=image.name), deployment.links))
            seconds.append(time.monotonic() - start)
            traffic.append(settled_traffic(deployment) - sum(traffic))
            wait_until_idle(deployment.servers)
            cpu.append(cpu_seconds(deployment.servers) - sum(cpu))
            self.bench.say(f"{name}, {image.name}: {traffic[-1] / 1e6:.1f} MB, {seconds[-1]:.1f} s, {cpu[-1]:.1f} s of CPU")
        return traffic, seconds, cpu

    def pull_offline(self, name: str, deployment: Deployment) -> None:
        def serves(link: SiteLink) -> bool:
            try:
                deployment.pull(link, self.images[-1], self.images[-1].name, "new-client", OFFLINE_TIMEOUT)
            except Failed as reason:
                self.bench.say(f"{name}, {link.name}, link down: {reason}")
                return False
            return True

        # An outage rarely follows a release at once, so the connections of the last release are closed first.
        deployment.start()
        for link in deployment.links:
            link.unplug()
        start = time.monotonic()
        with ThreadPoolExecutor(len(deployment.links)) as pool:
            served = list(pool.map(serves, deployment.links))
        self.serving.add("link down", name, [sum(served)])
        if all(served):
            self.times.add("link down", name, [time.monotonic() - start])


def settled_traffic(deployment: Deployment) -> int:
    """Returns the bytes so far, once downloads that outlast the clients' pulls have ended."""
    for _ in range(300):
        before = deployment.crossed()
        time.sleep(1)
        if (after := deployment.crossed()) - before < 50_000:
            return after
    raise Failed("the links are still busy five minutes after a release")
