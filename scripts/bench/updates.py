"""Section `updates`: the bytes and the time that a new build of a layer takes over a slow link."""

# mypy: allow-untyped-calls

import contextlib
import os
import re
import resource
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial
from pathlib import Path
from typing import Any

from .baseline_cache import cached
from .cpu import wait_until_idle
from .hosted_push import cpu_seconds, peak_memory
from .processes import Failed, run
from .results import OURS, Result
from .update_network import OFFICE_ADDRESS, Network, Node, image_of
from .update_pairs import HELD_OUT, TUNED, VERSIONED_PATH, Layers, Pair

RATE = 10_000_000
BY_URL = "edgenode, parent by URL"
POSTGRESQL = TUNED[2]
ENCODERS = {"uncompressed": "none", "GNU gzip": "gzip -n", "pigz": "pigz -n", "zstd": "zstd -q", "skopeo's gzip": "skopeo gzip", "skopeo's zstd": "skopeo zstd"}
LONG_ONLY = {"uncompressed", "GNU gzip", "pigz", "ten sites", "2 Mbit/s", "link cut for 5 min", "4 GB layer"}
# Called while the site pulls, with a function that waits until a number of bytes have crossed.
Fault = Callable[[Network, Callable[[int], None]], None]


def measure(bench: Any) -> Result:
    updates = Updates(bench)
    pairs = bench.choose(TUNED + HELD_OUT + [VERSIONED_PATH], [POSTGRESQL])
    cases: dict[str, Callable[[str], object]] = {pair.name: partial(updates.pair, pair=pair) for pair in pairs}
    if not bench.quick:
        cases |= {name: lambda name: updates.update(name, *updates.layers_of(POSTGRESQL, ENCODERS[name])) for name in ENCODERS}
        cases |= updates.situations()
    return run_cases({name: case for name, case in cases.items() if bench.long or name not in LONG_ONLY}, updates.result)


def run_cases(cases: Mapping[str, Callable[[str], object]], result: Result) -> Result:
    """`BENCH_UPDATES` is a regular expression that selects cases by name."""
    if os.geteuid() != 0:
        raise Failed("network namespaces need root")
    for name, case in cases.items():
        try:
            if not re.search(os.environ.get("BENCH_UPDATES", ""), name):
                raise Failed("not selected")
            case(name)
        except (Failed, ConnectionError) as reason:
            result.missing.append(f"{name} ({reason})")
    return result


def children_cpu() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def patch_with(program: str, old: Path, new: Path, folder: Path) -> list[float]:
    """Returns the size of the patch, and the CPU seconds to compute it and to apply it."""
    patch, output = folder / "patch", folder / "output"
    xdelta = ["xdelta3", "-f", "-B", str(max(1 << 26, old.stat().st_size)), "-s", str(old)]
    zstd = ["zstd", "-qf", "--long=30", f"--patch-from={old}"]
    seconds = []
    for words in {
        "xdelta3": ([*xdelta, "-e", "-9", str(new), str(patch)], [*xdelta, "-d", str(patch), str(output)]),
        "zstd": ([*zstd, "-9", str(new), "-o", str(patch)], [*zstd, "-d", str(patch), "-o", str(output)]),
    }[program]:
        before = children_cpu()
        run(words, 900)
        seconds.append(children_cpu() - before)
    return [patch.stat().st_size, *seconds]


class Updates:
    def __init__(self, bench: Any) -> None:
        self.bench, self.layers, self.result = bench, Layers(Path(bench.root)), Result()
        # Whether the head office is a member of the cluster, or a parent by URL.
        self.cluster_modes = (True, False) if bench.long else (True,)
        self.shares = self.result.table("Bytes over the link, by the layer", "share")
        self.times = self.result.table("Time, by that of the whole layer", "share")
        self.memory = self.result.table("Peak resident memory", "MB", scale=1e-6)
        self.speeds = self.result.table("Uncompressed bytes per CPU second", "MB/s", better="more", scale=1e-6)
        self.cpu = self.result.table("CPU time of the head office", "s")

    def layers_of(self, pair: Pair, encoder: str = "go") -> tuple[Path, Path]:
        old, new = (self.layers.compressed(tar, encoder) for tar in self.layers.tars(pair))
        return old, new

    def network(self) -> Network:
        return Network(Path(self.bench.folder, "network"))

    def record(self, name: str, way: str, network: Network, size: int, step: Callable[[], object], rate: int = RATE) -> list[float]:
        """Measures `step`, which delivers `size` bytes, over the shaped link. Returns the CPU seconds of each node."""
        network.shape(rate)
        programs = [node.program for node in network.nodes]
        before, used, start = network.crossed(), [cpu_seconds([program]) for program in programs], time.perf_counter()
        step()
        share, duration = (network.crossed() - before) / size, (time.perf_counter() - start) / (size * 8 / rate)
        peak = peak_memory([node.program for node in network.nodes])
        self.shares.add(name, way, [share])
        self.times.add(name, way, [duration])
        self.memory.add(name, way, [peak])
        self.bench.say(f"{name}, {way}: {share:.3f} of the bytes, {duration:.2f} of the time, {peak // 10**6} MB")
        wait_until_idle([node.program for node in network.nodes])
        return [cpu_seconds([node.program]) - seconds for node, seconds in zip(network.nodes, used, strict=True)]

    def update(
        self, name: str, old: Path | None, new: Path, in_cluster: bool = True, zones: Sequence[str] = ("shop",),
        fault: Fault | None = None, site: str = "", rate: int = RATE,
    ) -> list[float]:
        """The site pulls the old tag, the registry gets the new one, and the site pulls that.

        In a zone with several nodes, the last pulls the old tag and the first the new one.
        """
        with self.network() as network, ThreadPoolExecutor(len(zones)) as pool:
            _, *sites = network.start(zones, in_cluster, site=site)
            last, first = dict(zip(zones, sites, strict=True)), dict(zip(zones[::-1], sites[::-1], strict=True))
            if old:
                network.publish("v1", old)
                list(pool.map(lambda node: node.pull("v1"), last.values()))
            network.publish("v2", new)

            def step() -> None:
                start = network.crossed()
                pulls = [pool.submit(Node.pull, node, "v2", 200 if fault else 1) for node in first.values()]

                def wait_for(count: int) -> None:
                    while network.crossed() - start < count and not pulls[0].done():
                        time.sleep(0.02)

                if fault:
                    fault(network, wait_for)
                for pull in pulls:
                    pull.result()

            return self.record(name, OURS if in_cluster else BY_URL, network, new.stat().st_size * len(first), step, rate)

    def pair(self, name: str, pair: Pair) -> None:
        old, new = self.layers_of(pair)
        office, site = self.update(name, old, new)
        if pair in TUNED and self.bench.long:
            self.update(name, old, new, in_cluster=False)
        old_tar, new_tar = self.layers.tars(pair)
        size = new_tar.stat().st_size
        self.speeds.add(f"{name}, computing", OURS, [size / office])
        self.speeds.add(f"{name}, applying", OURS, [size / site])
        for program in "xdelta3", "zstd":
            length, computing, applying = cached(program, [old_tar, new_tar], partial(patch_with, program, old_tar, new_tar, Path(self.bench.folder)))
            self.shares.add(name, program, [length / new.stat().st_size])
            self.speeds.add(f"{name}, computing", program, [size / computing])
            self.speeds.add(f"{name}, applying", program, [size / applying])
        if pair == POSTGRESQL:
            before = children_cpu()
            with new_tar.open("rb") as tar:
                subprocess.run([self.layers.go_gzip()], stdin=tar, stdout=subprocess.DEVNULL, check=True)
            self.speeds.add(f"{name}, applying", "Go's gzip", [size / (children_cpu() - before)])

    def situations(self) -> dict[str, Callable[[str], object]]:
        """Other situations, with the PostgreSQL pair unless the name says otherwise."""
        old, new = self.layers_of(POSTGRESQL)
        half = new.stat().st_size // 10

        def cut(seconds: int) -> Fault:
            def fault(network: Network, wait_for: Callable[[int], None]) -> None:
                wait_for(half)
                network.cut()
                time.sleep(seconds)
                network.shape(RATE)

            return fault

        def restart(number: int) -> Fault:
            def fault(network: Network, wait_for: Callable[[int], None]) -> None:
                wait_for(half)
                network.nodes[number].program.stop(how=9)
                network.nodes[number].start()

            return fault

        def with_fault(fault: Fault) -> Callable[[str], object]:
            return lambda name: [self.update(name, old, new, in_cluster, fault=fault) for in_cluster in self.cluster_modes]

        def ten_sites(name: str) -> None:
            for count, label in (1, "one site"), (10, name):
                seconds = self.update(label, old, new, zones=[f"shop-{n}" for n in range(count)], rate=count * RATE // 2)
                self.cpu.add(label, OURS, seconds[:1])

        @cache
        def large_layers() -> list[Path]:
            return self.layers.large(Path(self.bench.folder), 4 * 10**9, self.layers.tars(POSTGRESQL))

        def long_cut(name: str) -> None:
            # Only the bytes of this case matter, so its idle minutes are used to compress the large layers.
            with ThreadPoolExecutor(1) as pool:
                pool.submit(large_layers)
                self.update(name, old, new, fault=cut(300))

        def large(name: str) -> None:
            with contextlib.ExitStack() as cleanup:
                paths = large_layers()
                for path in paths:
                    cleanup.callback(path.unlink)
                self.update(name, paths[0], paths[1])

        return {
            "old build on a neighbor": lambda name: self.update(name, old, new, zones=["shop", "shop"]),
            "push to the head office": lambda name: self.push(name, old, new),
            "link cut for 8 s": with_fault(cut(8)),
            "head office restarted": with_fault(restart(0)),
            "site restarted": with_fault(restart(1)),
            "ten sites": ten_sites,
            "2 Mbit/s": lambda name: self.update(name, old, new, rate=2_000_000),
            "first pull, metered": lambda name: self.update(name, None, new, site="[bandwidth]\nmetered = true\n"),
            "unrelated layer": lambda name: self.update(name, self.layers_of(TUNED[4])[0], new),
            "incompressible layer": lambda name: self.update(name, old, self.layers.large(Path(self.bench.folder), 20 * 10**6)[0]),
            "link cut for 5 min": long_cut,
            "4 GB layer": large,
        }

    def push(self, name: str, old: Path, new: Path) -> None:
        hosted = '[[registry.hosted]]\nname = "hq.test"\npush = ["anyone"]\npull = ["anyone"]\n'
        through = f'[[registry.upstream]]\nname = "hq.test"\nurl = "http://{OFFICE_ADDRESS}:22500"\npush = ["anyone"]\n'
        with self.network() as network:
            office, site = network.start(["shop"], False, hosted, through)

            def push(tag: str, layer: Path) -> None:
                def has_arrived() -> bool:
                    with contextlib.suppress(ConnectionError):
                        return bool(office.get(f"/v2/hq.test/app/manifests/{tag}"))
                    time.sleep(0.1)
                    return False

                site.push("hq.test/app", tag, image_of(layer))
                office.program.wait_until(has_arrived, 300)

            push("v1", old)
            self.record(name, BY_URL, network, new.stat().st_size, lambda: push("v2", new))
