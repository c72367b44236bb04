"""Section `steady`: what a site with full stores keeps, and what that costs."""

# mypy: allow-untyped-calls

import mmap
import os
import random
import re
import struct
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from . import client, servers
from .hosting import MANIFEST, Blob
from .local_nodes import Node, private_network
from .processes import Failed, run
from .results import OURS, Result
from .steady_origin import Origin, files_of, path_at_node
from .steady_trace import Day, Unit, distinct_bytes, lru_misses, trace
from .zone import Zone

MIB, DAY = 1 << 20, 86_400
# The capacities in MiB, and whether clients use all nodes.
CASES = {
    "first node": ([64, 64, 64], False),
    "spread": ([64, 64, 64], True),
    "two nodes": ([96, 96], False),
    "sizes of 1:10": ([640, 64, 640], False),
}
SEED = 1001
# A day's pulls take ten hours on the stores' clocks. The night is long enough for the copies of new content.
WORK_SECONDS, NIGHT_SECONDS = 36_000, 2.5
SETTLING_SECONDS, STALE_DAYS = 60, 14


def measure(bench: Any) -> Result:
    result = Result()
    ratios, sizes = result.table("ratio", "ratio"), result.table("MB", "MB")
    tables = {"LAN bytes afterwards": sizes, "survival": result.table("share, more is better", "share", "more")}
    with private_network():
        for name, (capacities, is_spread) in CASES.items():
            bench.say(name)
            site = Site(Path(bench.folder, re.sub(r"\W", "-", name)), capacities)
            days = trace(SEED, site.room, bench.choose(3, 1.2))
            for quantity, value in site.run(days, is_spread, bench.choose(SETTLING_SECONDS, 25)).items():
                tables.get(quantity, ratios).add(f"{quantity}: {name}", OURS, [value])
    return result


class Site:
    def __init__(self, folder: Path, capacities: Sequence[int]) -> None:
        folder.mkdir()
        self.origin, self.room = Origin(), sum(capacities) * MIB
        self.failure = ""
        port = servers.relay(self.origin.server.server_port, 0.01, 12_500_000).port
        self.nodes = [Node(folder / f"n{number}", port) for number in range(len(capacities))]
        (folder / "clock").write_bytes(bytes(8))
        with (folder / "clock").open("r+b") as file:
            self.clock = mmap.mmap(file.fileno(), 8)
        run(["gcc", "-O2", "-shared", "-fPIC", "-o", str(folder / "clock.so"), str(Path(__file__).with_name("store_clock.c"))])
        for node, capacity in zip(self.nodes, capacities, strict=True):
            node.configure(f'capacity = "{capacity} MiB"', copies=2, has_modules=True)
        self.nodes[0].command("cluster", "init", "--zone", "shop")
        token = self.nodes[0].command("cluster", "invite", "--reusable", "--zone", "shop")
        for node in self.nodes[1:]:
            node.command("join", "-", stdin=token)
        for node in self.nodes:
            node.start({"LD_PRELOAD": str(folder / "clock.so"), "STORE_CLOCK_FILE": str(folder / "clock")})
        self.nodes[0].program.wait_until(lambda: all(len(Zone.inventories(node.port)) == len(self.nodes) - 1 for node in self.nodes), 60)

    def pull(self, node: Node, unit: Unit) -> bool:
        for path, body in files_of(unit).items():
            status, _, received = client.get(node.port, path_at_node(path), headers={"Accept": MANIFEST})
            if received != body:
                self.failure = f"{path} had status {status} and began with {received[:300]!r}"
                return False
        return True

    def written(self) -> int:
        return sum(node.io_counter("write_bytes") for node in self.nodes)

    def total(self, metric: str) -> int:
        pages = b"".join(client.get(node.port, "/metrics")[2] for node in self.nodes).decode()
        counts = re.findall(rf"^edgenode_{metric} (\d+)$", pages, re.MULTILINE)
        if len(counts) != len(self.nodes):
            raise Failed(f"a node lacks the metric edgenode_{metric}")
        return sum(map(int, counts))

    def stored(self) -> int:
        """Returns the bytes of content that have entered the stores."""
        return self.total("evicted_bytes_total") + sum(sum(self.files(node).values()) for node in self.nodes)

    @staticmethod
    def files(node: Node) -> dict[str, int]:
        return {f"sha256:{file.name}": file.stat().st_size for file in node.store.glob("blobs/sha256/*/*")}

    def run(self, days: Sequence[Day], is_spread: bool, settling: float) -> dict[str, float]:
        """The figures cover the second half of the days, in which the stores are full."""
        rng, half = random.Random(SEED), len(days) // 2
        last_use: dict[str, int] = {}
        sent = written = content = 0
        for number, day in enumerate(days):
            if number == half:
                sent, written, content = self.origin.sent, self.written(), self.stored()
            self.origin.files = {path: body for unit in day for path, body in files_of(unit).items()}
            last_use |= {Blob.of(body).digest: number for body in self.origin.files.values()}
            for position, unit in enumerate(day):
                struct.pack_into("q", self.clock, 0, number * DAY + position * WORK_SECONDS // len(day))
                if not self.pull(rng.choice(self.nodes) if is_spread else self.nodes[0], unit):
                    raise Failed(f"on day {number}, {unit.name} was not served: {self.failure}")
            time.sleep(NIGHT_SECONDS)
        time.sleep(settling)
        copied = self.total("copies_received_bytes_total")
        time.sleep(settling / 2)
        os.sync()
        sent, written = self.origin.sent - sent, self.written() - written
        ideal = lru_misses(days, self.room - sum(map(distinct_bytes, days)) / len(days))
        stored = [item for node in self.nodes for item in self.files(node).items()]
        return {
            "WAN bytes": sent / sum(ideal[half:]),
            "disk writes": written / sent,
            "content written": (self.stored() - content) / sent,
            "stale space": sum(size for digest, size in stored if len(days) - last_use[digest] > STALE_DAYS) / sum(size for _, size in stored),
            "LAN bytes afterwards": (self.total("copies_received_bytes_total") - copied) / 1e6,
            "survival": self.survival(list(dict.fromkeys(days[-1]))),
        }

    def survival(self, units: Sequence[Unit]) -> float:
        """Cuts the link, stops the node on which the most units depend, and returns the share that is still served."""
        files = {node: self.files(node).keys() for node in self.nodes}

        def losses(node: Node) -> int:
            only = files[node] - {digest for other in self.nodes if other is not node for digest in files[other]}
            return sum(any(Blob.of(body).digest in only for body in files_of(unit).values()) for unit in units)

        worst = max(self.nodes, key=losses)
        self.origin.is_down = True
        worst.stop()
        survivor = max((node for node in self.nodes if node is not worst), key=lambda node: len(files[node]))
        served = sum(self.pull(survivor, unit) for unit in units)
        for node in self.nodes:
            node.remove()
        return served / len(units)
