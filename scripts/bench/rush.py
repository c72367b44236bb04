"""Several `go mod download` and pulls of an image at once, as when a site's build machines start together."""

import concurrent.futures
import shutil

from . import cpu, images, servers
from .clients import ROUND_TRIP, Modules
from .results import OURS, Result
from .rounds import ROUNDS, alternate


def measure(bench):
    result = Result()
    wall = result.table("Seconds until the last client is done", "s")
    used = result.table("CPU of the servers", "s")
    downloads, image_pulls = bench.choose((4, 2), (1, 1), long=(10, 5))
    result.notes.append(f"The clients are {downloads} runs of `go mod download` and {image_pulls} image pulls.")
    modules = Modules(bench)
    origin, image = images.read_only_registry(bench, large=False)
    relay = servers.relay(origin.port, ROUND_TRIP)
    pulls = [images.Containerd(bench, image, number) for number in range(image_pulls)]
    numbers = iter(range(10**6))

    def at_once(proxy, mirror):
        jobs = [lambda number=number: modules.download(proxy, number) for number in range(downloads)]
        jobs += [lambda pull=pull: pull.fetch(mirror, relay.port) for pull in pulls]
        with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool:
            return max(seconds for seconds, _ in pool.map(lambda job: job(), jobs))

    def one(name, round_):
        if name == "direct":
            return {"cold": at_once(modules.about["url"], relay.port)}
        folder = f"{bench.folder}/rush-{next(numbers)}"
        if name == OURS:
            started = [modules.node(folder, relay.port)]
            proxy = f"http://127.0.0.1:{started[0].port}"
        else:
            started = [servers.nginx_cache(f"{folder}/nginx", modules.relay.port, lock=True),
                       servers.docker_registry(f"{folder}/registry", f"http://127.0.0.1:{relay.port}")]
            proxy = f"http://127.0.0.1:{started[0].port}/modules"
        found = {}
        for case in ("cold", "warm"):
            before = sum(cpu.seconds_of(server.tree()) for server in started)
            found[case] = at_once(proxy, started[-1].port)
            cpu.wait_until_idle(started, cpu.AFTER_STORING if case == "cold" else cpu.AFTER_HITS)
            found[f"{case} cpu"] = sum(cpu.seconds_of(server.tree()) for server in started) - before
        for server in started:
            server.stop()
        shutil.rmtree(folder, ignore_errors=True)
        return found

    for name, found in alternate(["direct", OURS, "nginx and docker-registry"], bench.choose(ROUNDS, 1), one).items():
        for case in ("cold", "warm"):
            wall.add(case, name, found.get(case))
            used.add(case, name, found.get(f"{case} cpu"))
    for server in (relay, origin, modules.relay, modules.upstream):
        server.stop()
    return result
