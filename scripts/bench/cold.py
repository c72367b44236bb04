"""Section 3: what nobody holds yet, through the node and its like, and straight from upstream."""

import statistics
import threading

from . import servers
from .client import counted, crowd
from .content import Content
from .hot_small import start
from .results import OURS, Result
from .rounds import alternate

# Name, seconds of a round trip, bytes per second.
LINKS = [("0 ms", 0, None), ("20 ms", 0.02, None), ("20 ms, 100 Mbit/s", 0.02, 12_500_000)]
DEFAULT_CASES = {".mod, 1 KB, 1 client, 0 ms", ".mod, 1 KB, 1 client, 20 ms", "blob, 64 MB, 1 client, 0 ms", "blob, 1 MB, 32 clients, 20 ms",
                 "blob, 1 MB, 1 client, 20 ms, 100 Mbit/s", "blob, 1 MB, 32 clients, 20 ms, 100 Mbit/s", "blob, 64 MB, 1 client, 20 ms, 100 Mbit/s"}


def measure(bench):
    result = Result()
    content = Content(f"{bench.folder}/up")
    upstream = servers.upstream(content.folder)
    first = result.table("Time to the first byte", "ms", scale=1e3)
    total = result.table("Time to the last byte", "ms", scale=1e3)
    asked = result.table("Requests at upstream for one object", "requests")
    sizes = {".mod, 1 KB": 1000, "blob, 1 MB": 1_000_000, "blob, 64 MB": 64_000_000}
    numbers = iter(range(10**6, 10**9))
    for link, delay, rate in LINKS[:2] if bench.quick else LINKS:
        source = servers.relay(upstream.port, delay, rate) if delay else upstream
        place = f"{delay}-{rate}"
        started = {"direct": source}
        start(OURS, lambda: servers.node(f"{bench.folder}/node-{place}", source.port), started, result)
        start("nginx proxy_cache", lambda: servers.nginx_cache(f"{bench.folder}/nginx-{place}", source.port, lock=True), started, result)
        start("docker-registry", lambda: servers.docker_registry(f"{bench.folder}/registry-{place}", f"http://127.0.0.1:{source.port}"),
              started, result)
        for case, size in sizes.items():
            for clients in (1, 32):
                if clients == 32 and size > 10_000_000 or bench.quick and (clients == 32) == bool(delay):
                    continue
                words = f"{case}, {clients} client{'s' if clients > 1 else ''}, {link}"
                if not bench.long and not bench.quick and words not in DEFAULT_CASES:
                    continue
                bench.say(words)

                def one(name, round_):
                    if size == 1000 and name == "docker-registry":
                        return None
                    if size == 1000:
                        path, digest = content.mod(size, next(numbers)), None
                    else:
                        digest = content.blob(size)
                        path = f"/v2/{content.repository}/blobs/sha256:{digest}"
                    counted(upstream.port)
                    times = crowd(started[name].port, path, size, clients)
                    # docker-registry stores what it passed on behind the answer.
                    threading.Event().wait(0.2)
                    # The node leaves the registry's name out of the path.
                    requests = sum(count for asked_path, count in counted(upstream.port)["requests"].items()
                                   if asked_path == path or digest and asked_path.endswith(digest))
                    if digest:
                        content.drop(digest)
                    return {"first": statistics.median(one for one, _ in times),
                            "total": statistics.median(one for _, one in times), "asked": requests}

                rounds = bench.choose(1 if rate and size > 10_000_000 else 3, 1)
                for name, found in alternate(list(started), rounds, one).items():
                    first.add(words, name, found["first"])
                    total.add(words, name, found["total"])
                    asked.add(words, name, found["asked"])
        for server in started.values():
            if server is not upstream:
                server.stop()
    return result
