"""Section `lan`: a pull from a neighbor beside the floor and docker-registry, and the work that follows a pull."""

# mypy: allow-untyped-calls

import hashlib
import os
import shutil
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from . import after_pull, client, cpu, memory_supply, servers
from .hosted_push import cpu_seconds, peak_memory
from .hosting import MANIFEST, Blob, Client
from .local_nodes import (
    REGISTRY,
    REPOSITORY,
    ExtraCPU,
    Node,
    Origin,
    digest_of,
    path_of,
    private_network,
)
from .processes import Failed, Program, free_port, run
from .results import OURS, Result
from .rounds import ROUNDS, alternate

FLOOR, DISTRIBUTION = "floor", "docker-registry"
COMPARISONS = [
    ("CPU, by the floor", "both", OURS, FLOOR),
    ("time, by docker-registry", "client", OURS, DISTRIBUTION),
    ("the floor's time, by docker-registry", "client", FLOOR, DISTRIBUTION),
]
TAIL_BYTES = 64
Sample = dict[str, float]


def measure(bench: Any) -> Result:
    result = Result()
    files = after_pull.download_layers(bench)
    with private_network():
        origin = Origin(Path(bench.folder))
        NeighborPulls(bench, origin).measure(result)
        after_pull.measure(bench, origin, files, result)
    return result


class NeighborPulls:
    """Each round has a new pair of nodes. One more pair stays idle."""

    def __init__(self, bench: Any, origin: Origin) -> None:
        self.bench, self.origin, self.rounds = bench, origin, bench.choose(ROUNDS, 1)
        self.image = origin.publish_noise([bench.choose(1_000_000, 200_000) * share for share in (50, 30, 15, 5)])
        self.large = origin.publish_noise([bench.choose(400_000_000, 40_000_000)])
        self.layer = self.large.layers[0]
        self.floor = f"{bench.folder}/floor"
        run(["gcc", "-O2", "-pthread", "-o", self.floor, str(Path(__file__).with_name("floor.c")), "-lcrypto"])
        self.registry = servers.docker_registry(f"{bench.folder}/registry")
        with Client(self.registry.port, REPOSITORY) as pusher:
            pusher.push(self.image, "latest")
            pusher.upload(self.layer)
        self.pairs = [(origin.new_node(), origin.new_node(is_slow=True)) for _ in range(self.rounds + 1)]
        for sender, receiver in self.pairs:
            sender.start_with(receiver)
        self.idle = self.pairs.pop()
        for sender, _ in self.pairs:
            sender.pull(self.image)
            sender.pull(self.large)
        cpu.wait_until_idle([node.program for pair in self.pairs for node in pair])

    def measure(self, result: Result) -> None:
        self.bench.say("pulls from a neighbor")
        ways = {OURS: self.through_nodes, FLOOR: self.through_floor, DISTRIBUTION: self.from_registry}
        found = alternate(list(ways), self.rounds, lambda name, number: ways[name](number))
        for program in self.registry, *(node.program for node in self.idle):
            program.stop()
        used = result.table("CPU time", "s/GB", scale=1e9 / self.layer.size)
        times, ratios = result.table("Time", "s"), result.table("ratio", "ratio")
        for name, samples in found.items():
            for case in "sender", "receiver", "both":
                used.add(case, name, samples.get(case))
            times.add("client", name, samples.get("client"))
        for case, key, name, baseline in COMPARISONS:
            ratios.add(case, OURS, [one / other for one, other in zip(found[name][key], found[baseline][key], strict=True)])
        megabytes = result.table("MB", "MB", scale=1e-6)
        for case in "peak memory", "mapped files", "read for the last bytes":
            megabytes.add(case, OURS, found[OURS][case])

    def prepared_machine(self, source: Path | None = None) -> AbstractContextManager[None]:
        """Brings the source into the page cache, and provides the memory for its copy."""
        os.sync()
        if source:
            with source.open("rb") as file:
                while file.read(1 << 20):
                    pass
        return memory_supply.supplied((4 if source else 2) * self.layer.size)

    def fetch(self, port: int, repository: str) -> float:
        """Returns the seconds in which a client downloads, verifies and stores the image, three blobs at a time as containerd does."""

        def store(blob: Blob) -> None:
            digest, buffer = hashlib.sha256(), memoryview(bytearray(1 << 20))
            with Client(port, repository) as source, tempfile.TemporaryFile(dir=self.bench.folder) as file:
                source.connection.request("GET", f"{source.base}/blobs/{blob.digest}")
                response = source.connection.getresponse()
                while count := response.readinto(buffer):
                    digest.update(buffer[:count])
                    file.write(buffer[:count])
                file.flush()
                os.fsync(file.fileno())
            if f"sha256:{digest.hexdigest()}" != blob.digest:
                raise Failed(f"{blob.digest} at port {port}: status {response.status}, or other bytes")

        with self.prepared_machine():
            start = time.perf_counter()
            if client.get(port, f"/v2/{repository}/manifests/{digest_of(self.image)}", headers={"Accept": MANIFEST})[2] != self.image.manifest:
                raise Failed(f"port {port} did not serve the manifest")
            with ThreadPoolExecutor(3) as pool:
                list(pool.map(store, [self.image.config, *self.image.layers]))
            return time.perf_counter() - start

    def through_nodes(self, number: int) -> Sample:
        sender, receiver = pair = self.pairs[number]
        programs = [sender.program, receiver.program]
        self.origin.sent_bytes()
        sample = {"client": self.fetch(receiver.port, f"{REGISTRY}/{REPOSITORY}")}
        cpu.wait_until_idle(programs, cpu.AFTER_HITS)
        with self.prepared_machine(sender.file_of(self.layer)):
            meters = [ExtraCPU(node, idle) for node, idle in zip(pair, self.idle, strict=True)]
            receiver.pull(self.large)
        cpu.wait_until_idle(programs)
        sending, receiving = (meter.seconds() for meter in meters)
        if (sent := self.origin.sent_bytes()) > self.layer.size / 100:
            raise Failed(f"the receiver took {sent} bytes from the upstream instead of its neighbor")
        sample |= {"sender": sending, "receiver": receiving, "both": sending + receiving, "peak memory": peak_memory(programs)}
        sample["mapped files"] = max(node.mapped_bytes() for node in pair)
        sender.remove()
        sample["read for the last bytes"] = self.read_for_tail(receiver)
        receiver.remove()
        return sample

    def read_for_tail(self, node: Node) -> int:
        """Returns what a restarted node reads for the end of the layer: by system calls or from the disk, whichever is more."""
        node.stop()
        with node.file_of(self.layer).open("rb") as file:
            file.seek(-TAIL_BYTES, os.SEEK_END)
            tail = file.read()
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        node.start()
        node.get_manifest(self.large)
        before = {name: node.io_counter(name) for name in ("rchar", "read_bytes")}
        status, _, body = client.get(node.port, path_of(self.layer), headers={"Range": f"bytes={self.layer.size - TAIL_BYTES}-"})
        if (status, body) != (206, tail):
            raise Failed(f"the last bytes of the layer: status {status}, or other bytes")
        # Reads that outlast the response count too, but the scrub, which begins five seconds after the start, does not.
        time.sleep(1)
        return max(node.io_counter(name) - count for name, count in before.items())

    def through_floor(self, _: int) -> Sample:
        folder, ports = Path(self.bench.folder, "floor-store"), (free_port(), free_port())
        folder.mkdir()
        with (
            Program("floor", [self.floor, "send", str(ports[0]), self.origin.content.folder]).wait_for_port(ports[0]) as sender,
            Program("floor", [self.floor, "receive", str(ports[1]), str(ports[0]), str(folder)]).wait_for_port(ports[1]) as receiver,
        ):
            seconds = self.fetch(ports[1], REPOSITORY)
            with self.prepared_machine(Path(str(self.layer.content))):
                before = {program: cpu_seconds([program]) for program in (sender, receiver)}
                client.timed(ports[1], f"/v2/{REPOSITORY}/blobs/{self.layer.digest}", self.layer.size)
            cpu.wait_until_idle([sender, receiver])
            sending, receiving = (cpu_seconds([program]) - used for program, used in before.items())
        shutil.rmtree(folder)
        return {"client": seconds, "sender": sending, "receiver": receiving, "both": sending + receiving}

    def from_registry(self, _: int) -> Sample:
        with cpu.Meter(self.registry) as meter:
            client.timed(self.registry.port, f"/v2/{REPOSITORY}/blobs/{self.layer.digest}", self.layer.size)
        return {"both": meter.seconds, "client": self.fetch(self.registry.port, REPOSITORY)}
