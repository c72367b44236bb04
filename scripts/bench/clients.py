"""Section 4: real clients. `go mod download` of 70 modules, and containerd fetching an image."""

import json
import os
import re
import shutil
import time
from pathlib import Path

from . import images, servers, zip_cost
from .cpu import AFTER_HITS, AFTER_STORING, Meter, wait_until_idle
from .processes import Failed, Program, free_port, run
from .results import OURS, Result
from .rounds import ROUNDS, alternate

RELEASE = "1.27.3"
ROUND_TRIP = 0.02
# What the upstream's tree has besides the modules of examples/modules.
MORE = """
require (
	github.com/davecgh/go-spew v1.1.1
	github.com/golang-jwt/jwt/v4 v4.4.3
	github.com/google/go-cmp v0.5.9
	github.com/google/pprof v0.0.0-20251114195745-4902fdda35c8
	github.com/google/uuid v1.3.0
	github.com/gorilla/mux v1.8.0
	github.com/pelletier/go-toml/v2 v2.0.6
	github.com/pmezard/go-difflib v1.0.0
	github.com/stretchr/testify v1.8.1
	golang.org/x/arch v0.23.0
	golang.org/x/mod v0.7.0
	golang.org/x/net v0.7.0
	golang.org/x/oauth2 v0.3.0
	golang.org/x/time v0.3.0
	golang.org/x/tools v0.5.0
	golang.org/x/xerrors v0.0.0-20200804184101-5ec99f83aff1
	rsc.io/markdown v0.0.0-20240306144322-0bf8f97ee8ef
)
"""


class Modules:
    """The stand-in upstream of the tests with its module tree, behind a relay."""

    def __init__(self, bench, round_trip=ROUND_TRIP):
        self.cache = f"{bench.root}/.cache"
        self.go = f"{self.cache}/go/{RELEASE}/bin/go"
        self.tree = f"{self.cache}/tree/{RELEASE}/modules"
        self.sources = f"{bench.root}/examples/modules"
        self.folder = bench.folder
        if not os.path.exists(f"{self.cache}/bin/{RELEASE}/upstream") or not os.path.isdir(self.tree):
            raise Failed("Go, the modules and the images are not there: scripts/setup-tests.sh demo")
        description = f"{bench.folder}/upstream.json"
        self.upstream = Program("upstream", ["sh", "-c", 'exec "$0" "$@" >"$DESCRIPTION"',
                                             f"{self.cache}/bin/{RELEASE}/upstream", "-state", f"{bench.folder}/state",
                                             "-padding", "600", "-tree", f"modules={self.tree}"],
                                environment={**os.environ, "DESCRIPTION": description})
        self.upstream.wait_until(lambda: os.path.exists(description) and os.path.getsize(description))
        with open(description) as file:
            self.about = json.load(file)["proxies"]["modules"]
        port = self.about["url"].split(":")[2].split("/")[0]
        self.relay = servers.relay(port, round_trip)
        for key in ("url", "databaseURL"):
            self.about[key] = self.about[key].replace(f":{port}", f":{self.relay.port}")

    def node(self, folder, registry=None):
        """A node with nothing in it, which checks every module against the upstream's checksum database."""
        return servers.node(folder, registry or self.relay.port, first="", go=self.about["url"], extra=f"""
[[sumdb]]
name = "{self.about['databaseName']}"
key = "{self.about['databaseKey']}"
url = "{self.about['databaseURL']}"
""")

    def other_proxy(self, folder):
        """Starts the shell command in BENCH_GO_PROXY with an empty data directory."""
        os.makedirs(folder)
        port = free_port()
        variables = {"PORT": str(port), "UPSTREAM": self.about["url"], "DATA_DIR": folder}
        proxy = Program("BENCH_GO_PROXY", ["sh", "-c", os.environ["BENCH_GO_PROXY"]], environment=os.environ | variables)
        proxy.port = port
        return proxy.wait_for_port(port, seconds=60)

    def new_client(self, proxy, number=0):
        """The home directory and environment of a client with an empty cache. Its module is in `module`."""
        home = f"{self.folder}/home-{number}"
        shutil.rmtree(home, ignore_errors=True)
        shutil.copytree(self.sources, f"{home}/module")
        with open(f"{home}/module/go.mod", "a") as file:
            file.write(MORE)
        environment = {"HOME": home, "PATH": "/usr/bin:/bin", "GOENV": "off", "GOPATH": f"{home}/go", "GOPROXY": proxy,
                       "GOSUMDB": "off", "GOFLAGS": "-mod=mod -modcacherw", "GOTOOLCHAIN": "local", "GOTELEMETRY": "off",
                       "GOWORK": "off", "GOCACHE": f"{home}/cache"}
        return home, environment

    def download(self, proxy, number=0):
        """Seconds of a `go mod download` by a client that holds nothing; several at once by number."""
        home, environment = self.new_client(proxy, number)
        begin = time.perf_counter()
        listed = run([self.go, "mod", "download", "-json"], 300, cwd=f"{home}/module", env=environment)
        seconds = time.perf_counter() - begin
        self.zips = [Path(self.tree, name) for name in re.findall(r'"Zip": ".*?/cache/download/(.*)"', listed)]
        count = len(self.zips)
        if count < 70:
            raise Failed(f"go downloaded {count} modules only")
        shutil.rmtree(home)
        return seconds, count


def measure(bench):
    result = Result()
    wall = result.table("Seconds of the client", "s")
    used = result.table("CPU of the server", "s")
    modules = Modules(bench)
    counts, numbers = set(), iter(range(10**6))
    rounds = bench.choose(ROUNDS, 1)

    def timed(case, competitors):
        """Runs each competitor's (server or None, proxy) made by its function."""
        bench.say(f"go, {case}")

        def one(name, round_):
            server, proxy, ends = competitors[name]()
            if server:
                with Meter(server, AFTER_STORING if case == "cold" else AFTER_HITS) as meter:
                    seconds, count = modules.download(proxy)
            else:
                seconds, count = modules.download(proxy)
            counts.add(count)
            if ends:
                server.stop()
            return {"wall": seconds, "cpu": meter.seconds if server else None}

        def attempt(name, round_):
            try:
                return one(name, round_)
            except Failed as reason:
                if name not in other:
                    raise
                result.missing.append(f"{name}, go, {case}, round {round_ + 1}: {reason}")

        for name, found in alternate(list(competitors), rounds, attempt).items():
            wall.add(f"go, {case}", name, found["wall"])
            used.add(f"go, {case}", name, found.get("cpu"))

    def at(server):
        return f"http://127.0.0.1:{server.port}"

    def fresh(builder, path=""):
        def make():
            server = builder(f"{bench.folder}/cold-{next(numbers)}")
            return server, at(server) + path, True
        return make

    def running(server, path=""):
        return lambda: (server, at(server) + path, False)

    # nginx hides the upstream's prefix, as the node does: its proxy_cache passes /modules/... on.
    def cached(folder):
        return servers.nginx_cache(folder, modules.relay.port, lock=True)

    direct = {"direct": lambda: (None, modules.about["url"], False)}
    other = {}
    if os.environ.get("BENCH_GO_PROXY"):
        try:
            server = modules.other_proxy(f"{bench.folder}/other")
            modules.download(at(server))
            other[os.environ.get("BENCH_GO_PROXY_NAME", "other proxy")] = running(server)
        except Failed as reason:
            result.missing.append(f"the proxy in BENCH_GO_PROXY: {reason}")
    timed("cold", {**direct, OURS: fresh(modules.node), **{name: fresh(modules.other_proxy) for name in other},
                   **({} if bench.quick else {"nginx proxy_cache": fresh(cached, "/modules")})})
    if plain := used.cases["go, cold"].get("nginx proxy_cache"):
        used.add("go, cold, with verification", OURS, used.cases["go, cold"][OURS])
        used.add("go, cold, with verification", "nginx proxy_cache", [seconds + zip_cost.seconds(modules.zips) for seconds in plain])
    node, proxy = modules.node(f"{bench.folder}/node"), cached(f"{bench.folder}/proxy")
    static = servers.nginx(f"{bench.folder}/static", f"root {modules.tree};")
    for url in [at(node)] if bench.quick else [at(node), at(proxy) + "/modules"]:
        modules.download(url)
    wait_until_idle([node, proxy])
    held = {OURS: running(node), **other, "nginx, static tree": running(static), "file://": lambda: (None, f"file://{modules.tree}", False)}
    if bench.quick:
        held.pop("file://")
    else:
        timed("warm", {**held, "nginx proxy_cache": running(proxy, "/modules")})
    modules.relay.stop()
    modules.upstream.stop()
    timed("offline", held)
    result.notes.append(f"go {RELEASE} downloaded {' or '.join(map(str, sorted(counts)))} modules each time.")
    for server in (node, proxy, static):
        server.stop()
    try:
        images.measure(bench, result, wall, used, rounds, ROUND_TRIP)
    except Failed as reason:
        result.missing.append(f"containerd: {reason}")
    return result
