"""Section `hosted-push`: a large push beside docker-registry, and the cost of a push as a repository grows."""

# mypy: allow-untyped-calls

import itertools
import os
import random
import re
import shutil
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from . import cpu, machine, servers
from .client import check
from .content import Content
from .hosting import Blob, Client, Image, Site, push_in_parallel
from .processes import Failed, Program
from .results import OURS, Result
from .rounds import alternate

REGISTRY = "docker-registry"
REPLICAS = {1: "1 replica", 2: "2 replicas"}
# The size of each layer, as a percentage of the image.
SHAPES = {"1 layer": [100], "6 layers": [40, 25, 15, 10, 7, 3]}
BASE_LAYER = Blob.of(bytes(1024))
PAGE_SIZE = 100
FILL_CLIENTS = 8


def measure(bench: Any) -> Result:
    result = Result()
    large_pushes(bench, result)
    growth = Growth(bench, result)
    for replicas, name in REPLICAS.items():
        if replicas > int(os.environ.get("BENCH_MAX_TAG_REPLICAS", bench.choose(1, 1, long=2))):
            continue
        try:
            growth.measure(replicas)
        except Failed as reason:
            result.missing.append(f"many tags with {name}: {reason}")
    return result


def cpu_seconds(programs: Sequence[Program]) -> float:
    """Reads the processes' CPU clocks, as clock_getcpuclockid names them; /proc counts only in steps of 10 ms."""
    return sum(time.clock_gettime(~program.pid << 3 | 2) for program in programs)


def peak_memory(programs: Sequence[Program]) -> int:
    """Returns the highest resident size that any of the processes has had, in bytes."""
    statuses = "".join(Path(f"/proc/{program.pid}/status").read_text() for program in programs)
    return max(int(size) for size in re.findall(r"VmHWM:\s+(\d+) kB", statuses)) * 1024


def large_pushes(bench: Any, result: Result) -> None:
    size, folder = bench.choose(200_000_000, 20_000_000), Path(bench.folder, "large")
    content = Content(str(folder / "content"))
    sites = {name: Site(folder / str(count), count) for count, name in REPLICAS.items()}
    targets = {name: (site.port, site.nodes) for name, site in sites.items()}
    if servers.program(REGISTRY):
        registry = servers.docker_registry(str(folder / "registry"))
        targets[REGISTRY] = (registry.port, [registry])
    else:
        result.missing.append(f"{REGISTRY} is not installed")
    everything = [program for _, programs in targets.values() for program in programs]
    images: dict[int, Image] = {}

    def new_image(number: int, shares: Sequence[int]) -> Image:
        sizes = [size * share // 100 for share in shares]
        blobs = zip([content.blob(length) for length in sizes], sizes, strict=True)
        layers = [Blob(f"sha256:{name}", length, Path(content.blob_file(name))) for name, length in blobs]
        return Image(str(number), layers)

    def push(name: str, number: int, shares: Sequence[int]) -> dict[str, float]:
        if number not in images:
            for layer in images.pop(number - 1).layers if images else []:
                content.drop(layer.digest.removeprefix("sha256:"))
            images[number] = new_image(number, shares)
        port, programs = targets[name]
        # Neither the background work nor the unsynced data of the previous push may delay this one.
        cpu.wait_until_calm(everything, bench.choose(90, 1))
        os.sync()
        machine.take_memory(size * 6)
        used, start = cpu_seconds(programs), time.perf_counter()
        push_in_parallel(port, images[number], "latest")
        sample = {"wall": time.perf_counter() - start}
        cpu.wait_until_idle(programs)
        sample["cpu"] = cpu_seconds(programs) - used
        last = images[number].layers[-1]
        path = f"/v2/bench/app/blobs/{last.digest}"
        check(sites[name].ports[-1] if name in sites else port, path, last.size, last.digest.removeprefix("sha256:"))
        return sample

    tables = {"wall": result.table("Time of a large push", "s"), "cpu": result.table("CPU time of a large push", "s")}
    for shape, shares in SHAPES.items():
        bench.say(f"{size // 10**6} MB in {shape}")
        images.clear()
        found = alternate(list(targets), bench.choose(3, 1), lambda name, n, shares=shares: push(name, n, shares))
        for (key, table), name in itertools.product(tables.items(), sites):
            table.add(f"{shape}, {name}", OURS, found[name][key])
            table.add(f"{shape}, {name}", REGISTRY, found.get(REGISTRY, {}).get(key))
    for program in everything:
        program.stop()
    shutil.rmtree(folder)


def tag_name(number: int) -> str:
    """Tags do not arrive in their sorted order, like those that are named after commits."""
    return f"{number * 2_654_435_761 % 2**32:08x}"


class Growth:
    """Compares a small and a large repository, which run side by side and take turns."""

    def __init__(self, bench: Any, result: Result) -> None:
        self.bench = bench
        self.sizes: dict[str, int] = {}
        self.notes = result.notes
        self.costs = result.table("Cost of one operation", "ms", scale=1e3)
        self.ratios = result.table("Cost in the large repository, by that in the small", "times")
        self.memory = result.table("Peak resident memory of a node", "MB", scale=1e-6)
        self.restarts = result.table("From start of the process to a served tag", "s")
        self.rates = result.table("Images pushed per second", "1/s", better="more")
        tags = int(os.environ.get("BENCH_TAGS", "100000" if bench.long else "10000"))
        # The size of the large repository, by the number of replicas. Two replicas fill much more slowly.
        self.large_tags = {1: tags, 2: tags // 4}
        self.new_numbers = itertools.count(tags)

    def measure(self, replicas: int) -> None:
        folder, suffix = Path(self.bench.folder, f"growth-{replicas}"), REPLICAS[replicas]
        self.sizes = {"small": self.bench.choose(1000, 200), "large": self.bench.choose(self.large_tags[replicas], 600)}
        self.notes.append(f"With {suffix}, small is {self.sizes['small']:,} tags and large is {self.sizes['large']:,}.")
        sites: dict[str, Site] = {}
        try:
            for name, count in self.sizes.items():
                self.bench.say(f"{count:,} tags, {suffix}")
                sites[name] = Site(folder / name, replicas)
                self.rates.add(f"{name}, {suffix}", OURS, [self.fill(sites[name], count)])
            cpu.wait_until_calm([node for site in sites.values() for node in site.nodes], self.bench.choose(90, 2))
            found = alternate(list(sites), self.bench.choose(3, 2), lambda name, _: self.sample(name, sites[name]))
            for key, small in found["small"].items():
                ratios = [large / base for large, base in zip(found["large"][key], small, strict=True)]
                self.ratios.add(f"{key}, {suffix}", OURS, ratios)
                for name in sites:
                    self.costs.add(f"{key}, {name}, {suffix}", OURS, found[name][key])
            for name, site in sites.items():
                peaks, times = [peak_memory(site.nodes)], []
                for _ in range(self.bench.choose(3, 1)):
                    times.append(site.restart(tag_name(0)))
                    cpu.wait_until_calm(site.nodes, self.bench.choose(90, 1))
                    peaks.append(peak_memory(site.nodes))
                self.memory.add(f"{name}, {suffix}", OURS, [max(peaks)])
                self.restarts.add(f"{name}, {suffix}", OURS, times)
        finally:
            for site in sites.values():
                site.stop()
            shutil.rmtree(folder, ignore_errors=True)

    def fill(self, site: Site, count: int) -> float:
        """Pushes `count` distinct images, and returns how many were pushed per second."""

        def push(numbers: range) -> None:
            with Client(site.port) as client:
                for number in numbers:
                    image = Image(str(number), [BASE_LAYER])
                    path = f"{client.base}/blobs/uploads/?digest={image.config.digest}"
                    client.request("POST", path, (201,), image.config.content)
                    client.put(image, tag_name(number))

        with Client(site.port) as client:
            client.upload(BASE_LAYER)
        start = time.perf_counter()
        with ThreadPoolExecutor(FILL_CLIENTS) as pool:
            for first in range(0, count, 10_000):
                end = min(first + 10_000, count)
                list(pool.map(push, [range(first + offset, end, FILL_CLIENTS) for offset in range(FILL_CLIENTS)]))
                if end < count:
                    self.bench.say(f"  {end:,} after {time.perf_counter() - start:.0f} s")
        return count / (time.perf_counter() - start)

    def sample(self, name: str, site: Site) -> dict[str, float]:
        """Returns the mean wall and CPU seconds of a push and of a page of tags."""
        starts = sorted(map(tag_name, range(self.sizes[name])))[:-PAGE_SIZE]

        def timed(operation: Callable[[], None], count: int, quiet: int) -> tuple[float, float]:
            used, start = cpu_seconds(site.nodes), time.perf_counter()
            for _ in range(count):
                operation()
            wall = time.perf_counter() - start
            cpu.wait_until_idle(site.nodes, quiet)
            return wall / count, (cpu_seconds(site.nodes) - used) / count

        with Client(site.port) as client:

            def push() -> None:
                number = next(self.new_numbers)
                client.push(Image(str(number), [BASE_LAYER]), tag_name(number))

            def page() -> None:
                if len(client.tags(PAGE_SIZE, after=random.choice(starts))) != PAGE_SIZE:
                    raise Failed("a page of tags is incomplete")

            pushes = timed(push, 20, cpu.AFTER_STORING)
            pages = timed(page, self.bench.choose(500, 50), cpu.AFTER_HITS)
        return {"push, wall": pushes[0], "push, CPU": pushes[1], "page, wall": pages[0], "page, CPU": pages[1]}
