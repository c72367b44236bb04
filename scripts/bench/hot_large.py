"""Section 2: hot large blobs, many different ones, plain and over TLS, in memory and beyond it."""

import os
import random
import shutil
import threading
import time

from . import memory, servers
from .client import Stream, check
from .content import Content
from .cpu import AFTER_HITS, Meter, apart
from .hot_small import start
from .processes import Failed
from .results import OURS, Result
from .rounds import alternate

CONNECTIONS = 50
REPEATED = 64_000_000


def pull(port, blobs, tls):
    """Takes (path, size) of `blobs` over 50 connections; the bytes and the seconds."""
    waiting, taken, errors = list(reversed(blobs)), [], []

    def one():
        try:
            with Stream(port, tls=tls) as stream:
                while waiting and not errors:
                    try:
                        path, size = waiting.pop()
                    except IndexError:
                        return
                    status, length = stream.ask(path)
                    if status != 200 or length != size:
                        raise Failed(f"{path}: status {status}, length {length}")
                    stream.skip(size)
                    taken.append(size)
        except Exception as error:
            errors.append(error)

    threads = [threading.Thread(target=one, daemon=True) for _ in range(CONNECTIONS)]
    begin = time.perf_counter()
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(600)
    if errors or len(taken) != len(blobs):
        raise Failed(f"a pull failed: {errors[:1]}")
    return sum(taken), time.perf_counter() - begin


class Comparison:
    def __init__(self, bench, result):
        self.bench, self.result = bench, result
        self.efficiency = result.table("Bytes per CPU second", "GB/s", better="more", scale=1e-9)
        self.speed = result.table("Bytes per second", "GB/s", better="more", scale=1e-9)

    def run(self, case, started, blobs, rounds, tls=False):
        """Each server gives all of `blobs`, each time in another order."""
        self.bench.say(case)

        def one(name, round_):
            order = random.Random(round_).sample(blobs, len(blobs))
            with Meter(started[name], AFTER_HITS) as used:
                taken, seconds = pull(started[name].port, order, tls)
            return {"efficiency": taken / max(used.seconds, 0.01), "speed": taken / seconds}

        try:
            with apart(started.values()):
                samples = alternate(list(started), self.bench.choose(rounds, 1), one)
        except Failed as reason:
            return self.result.missing.append(f"{case}: {reason}")
        for name, found in samples.items():
            self.efficiency.add(case, name, found["efficiency"])
            self.speed.add(case, name, found["speed"])


def measure(bench):
    result = Result()
    compared = Comparison(bench, result)
    content = Content(f"{bench.folder}/up")
    count, largest = bench.choose((200, 100), (20, 10), long=(200, 200))
    # As many between 1 and 2 MB as between 50 and 100 MB.
    sizes = [int(1e6 * largest ** (number / (count - 1))) for number in range(count)]
    prefix = f"/v2/{content.repository}/blobs/sha256:"
    digests = content.noise([*sizes, REPEATED])
    upstream = servers.upstream(content.folder)
    node = servers.node(f"{bench.folder}/node", upstream.port)
    for digest, size in digests.items():
        check(node.port, prefix + digest, size, digest)
        content.drop(digest)
    upstream.stop()
    shutil.rmtree(content.folder)
    os.sync()
    # All servers read the same files, so that the system holds each of them once.
    held = f"{bench.folder}/node/data/store/blobs/sha256"
    location = f"location ~ ^{prefix}(..)(.*)$ {{ alias {held}/$1/$1$2; }}"
    storage = servers.registry_files(
        f"{bench.folder}/registry-files", content.repository, {digest: f"{held}/{digest[:2]}/{digest}" for digest in digests})
    started = {OURS: node}
    start("nginx", lambda: servers.nginx(f"{bench.folder}/nginx", location), started, result)
    start("docker-registry", lambda: servers.docker_registry(f"{bench.folder}/registry", root=storage), started, result)
    *blobs, repeated = [(prefix + digest, size) for digest, size in digests.items()]
    for server in started.values():
        check(server.port, repeated[0], REPEATED, list(digests)[-1])
        # The node compares a file with its digest again when a client comes back for it.
        pull(server.port, blobs, False)
    compared.run(f"{count} blobs", started, blobs, 3)
    if bench.long:
        compared.run("1 blob", started, [repeated] * 100, 3)
    total = sum(sizes)
    result.notes.append(f"The {count} blobs have 1 to {largest} MB and total {total / 1e9:.1f} GB.")
    try:
        with memory.limited(bench.choose(total // 3, 500_000_000), started.values()):
            compared.run(f"{count} blobs, memory for a third", started, blobs, 3)
    except Failed as reason:
        result.missing.append(f"less memory: {reason}")
    for server in started.values():
        server.stop()
    certificate = servers.certificate(bench.folder)
    started = {OURS: servers.node(f"{bench.folder}/node", 1, certificate)}
    start("nginx", lambda: servers.nginx(f"{bench.folder}/nginx-tls", location, certificate), started, result)
    start("docker-registry", lambda: servers.docker_registry(f"{bench.folder}/registry-tls", tls=certificate, root=storage),
          started, result)
    for server in started.values():
        pull(server.port, blobs[::5], True)
    compared.run(f"{count} blobs, TLS", started, blobs[::5], 3, tls=True)
    for server in started.values():
        server.stop()
    return result
