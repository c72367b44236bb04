"""Section 1: many different small objects that the servers hold."""

from . import load, servers
from .client import check
from .content import Content
from .cpu import AFTER_HITS, Meter, wait_until_calm
from .processes import Failed
from .results import OURS, Result
from .rounds import alternate

SIZE = 1000


def start(name, builder, started, result):
    """Starts a competitor, or says that it is missing."""
    try:
        started[name] = builder()
    except Failed as reason:
        result.missing.append(f"{name}: {reason}")


class Comparison:
    """Loads the servers in turn, and books what they used."""

    def __init__(self, bench, result, rounds=3):
        self.bench, self.result, self.rounds = bench, result, rounds
        self.cpu = result.table("CPU per request", "µs", scale=1e6)
        self.rate = result.table("Requests per second", "1/s", better="more")
        self.median = result.table("Median latency", "ms", scale=1e-3)
        self.slow = result.table("99 % of latencies", "ms", scale=1e-3)

    def run(self, case, competitors, paths, connections=64, tokens=None, **options):
        """Each competitor, some times; the options are those of `load.wrk`. `tokens` has a bearer token for each."""
        self.bench.say(case)
        wait_until_calm(competitors.values())

        def one(name, round_):
            with Meter(competitors[name], AFTER_HITS) as used:
                try:
                    found = load.wrk(competitors[name].port, paths, connections, self.bench.choose(2, 1),
                                     self.bench.folder, seed=round_ + 1, token=(tokens or {}).get(name, ""), **options)
                except Failed as reason:
                    raise Failed(f"{name}: {reason}")
            return {"cpu": used.seconds / found["requests"], "rate": found["requests"] / found["microseconds"] * 1e6,
                    "p50": found["p50"], "p99": found["p99"]}

        try:
            samples = alternate(list(competitors), self.bench.choose(self.rounds, 1), one)
        except Failed as reason:
            return self.result.missing.append(f"{case}: {reason}")
        for name, found in samples.items():
            self.cpu.add(case, name, found["cpu"])
            self.rate.add(case, name, found["rate"])
            self.median.add(case, name, found["p50"])
            self.slow.add(case, name, found["p99"])


def measure(bench):
    result = Result()
    compared = Comparison(bench, result)
    content = Content(f"{bench.folder}/up")
    paths = content.mods(bench.choose(100_000, 2_000))
    few = {count: load.listed(bench.folder, f"paths-{count}", paths[:count]) for count in (1, 100, 5_000, len(paths))}
    files = f"root {content.folder}/mod;"
    origin = servers.nginx(f"{bench.folder}/origin", files)
    started = {}
    for name, builder in {
        OURS: lambda: servers.node(f"{bench.folder}/node", origin.port),
        "nginx, files": lambda: servers.nginx(f"{bench.folder}/files", files),
        "nginx proxy_cache": lambda: servers.nginx_cache(f"{bench.folder}/proxy", origin.port),
        "varnish": lambda: servers.varnish(f"{bench.folder}/varnish", origin.port),
    }.items():
        start(name, builder, started, result)
    for name, server in started.items():
        bench.say(f"{name}: {len(paths):,} objects")
        # The load ends with requests under way, whose files nginx and varnish then do not keep.
        for _ in range(2):
            load.fill(server.port, few[len(paths)], bench.folder)
        for path in paths[:20]:
            check(server.port, path, SIZE)
    origin.stop()
    for count in list(few)[1 if bench.long else 2:]:
        compared.run(f"{count:,} objects", started, few[count])
    compared.run(f"{len(paths):,} objects, 1,000 connections", started, few[len(paths)], connections=1000)
    compared.run("5,000 objects, new connections", started, few[5_000], closes=True)
    if bench.long:
        compared.run(f"{len(paths):,} objects, Zipf", started, few[len(paths)], order="zipf")
        compared.run("1 object", started, few[1])
    for server in started.values():
        server.stop()
    ruled(bench, compared, files, few[5_000], result)
    over_tls(bench, compared, files, few[5_000], result)
    if bench.long:
        blobs(bench, compared, content, result)
    return result


def ruled(bench, compared, files, paths, result):
    """The same with 5,000 access rules and as many of the policy, none of which is about what is asked for."""
    rules = "".join(f"""
[[access.rule]]
content = "go/corp.test/team{number}"
who = "anyone"
give = "private"
[[policy]]
module = "corp.test/withdrawn{number}"
version = "v1.{number}.0"
action = "deny"
reason = "withdrawn"
""" for number in range(5_000))
    origin = servers.nginx(f"{bench.folder}/origin", files)
    started = {}
    start(OURS, lambda: servers.node(f"{bench.folder}/ruled", origin.port, extra=rules), started, result)
    start("the node without rules", lambda: servers.node(f"{bench.folder}/node", origin.port), started, result)
    for server in started.values():
        load.fill(server.port, paths, bench.folder)
    compared.run("5,000 objects, 10,000 rules", started, paths)
    for server in [origin, *started.values()]:
        server.stop()


def over_tls(bench, compared, files, paths, result):
    """The same files; varnish has no TLS."""
    certificate = servers.certificate(bench.folder)
    started = {}
    start(OURS, lambda: servers.node(f"{bench.folder}/node", 1, certificate), started, result)
    start("nginx, files", lambda: servers.nginx(f"{bench.folder}/files-tls", files, certificate), started, result)
    # They were just started, and read everything for the first time.
    for server in started.values():
        load.wrk(server.port, paths, 64, bench.choose(2, 1), bench.folder, seed=0, tls=True)
    compared.run("5,000 objects, TLS", started, paths, tls=True)
    compared.run("5,000 objects, TLS, new connections", started, paths, tls=True, closes=True)
    for server in started.values():
        server.stop()


def blobs(bench, compared, content, result):
    """Small blobs of images, such as their configurations, which docker-registry has too."""
    digests = [content.blob(SIZE) for _ in range(bench.choose(5_000, 200))]
    prefix = f"/v2/{content.repository}/blobs/sha256:"
    paths = load.listed(bench.folder, "blobs", [prefix + digest for digest in digests])
    upstream = servers.upstream(content.folder)
    started = {}
    start(OURS, lambda: servers.node(f"{bench.folder}/blobs-node", upstream.port), started, result)
    start("nginx, files", lambda: servers.nginx(
        f"{bench.folder}/blobs-nginx", f"location {prefix} {{ alias {content.folder}/blobs/; }}"), started, result)
    storage = servers.registry_files(
        f"{bench.folder}/registry-files", content.repository, {digest: content.blob_file(digest) for digest in digests})
    start("docker-registry", lambda: servers.docker_registry(f"{bench.folder}/registry", root=storage), started, result)
    for server in started.values():
        load.fill(server.port, paths, bench.folder)
        check(server.port, prefix + digests[0], SIZE, digests[0])
    compared.run("5,000 blobs of images", started, paths)
    for server in [upstream, *started.values()]:
        server.stop()
