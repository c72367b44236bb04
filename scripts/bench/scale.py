"""Section 9: how the node bears many objects, many connections and many stalled misses."""

import os
import random
import shutil
import signal
import socket
import statistics
import threading
import time

from . import cpu, load, servers
from .client import Stream, check, get
from .content import Content
from .generated_store import add_go_mods, go_mod
from .hosted_push import peak_memory
from .processes import Failed, Program
from .results import OURS, Result
from .rounds import ROUNDS, alternate

MISSES = 40


def percentile(values, share):
    return sorted(values)[min(len(values) - 1, int(len(values) * share))]


def latencies(port, paths, count):
    """Seconds of hits, one after the other, on one connection."""
    found = []
    with Stream(port) as stream:
        for _ in range(count):
            path = random.choice(paths)
            begin = time.perf_counter()
            status, length = stream.ask(path)
            stream.skip(length)
            found.append(time.perf_counter() - begin)
            if status != 200:
                raise Failed(f"{path}: status {status}")
    return found


def ready_after(node):
    """Seconds from the start of the process until /readyz says 200."""
    begin = time.perf_counter()
    started = servers.restart_node(node)
    while True:
        try:
            if get(started.port, "/readyz", seconds=5)[0] == 200:
                return started, time.perf_counter() - begin
        except OSError:
            pass
        if time.perf_counter() - begin > 60:
            raise Failed(f"the node is not ready after a minute: {started.last_words()}")
        time.sleep(0.002)


def measure(bench):
    result = Result()
    start_up = result.table("From start of the process to ready", "ms", scale=1e3)
    memory = result.table("Resident memory", "MB", scale=1e-6)
    index = result.table("Index", "bytes per object")
    latency = result.table("Latency of a hit", "ms", scale=1e3)
    filling = result.table("Objects taken in per second", "1/s", better="more")
    used = result.table("CPU per request", "µs", scale=1e6)
    recovery = result.table("CPU time after kill -9", "s")
    counts = bench.choose((100_000, 1_000_000), (5_000,))
    for count in counts:
        bench.say(f"{count:,} objects")
        many_objects(bench, count, count == counts[-1], start_up, memory, index, latency, filling, used, recovery)
    bench.say("connections and stalled misses")
    busy(bench, memory, latency)
    return result


def cpu_until_idle(node):
    """CPU seconds from the start of the process until its background work, including one complete scrub, has ended."""
    # The work begins five seconds after the start.
    time.sleep(6)
    for _ in range(300):
        before = cpu.seconds_of(node.tree())
        time.sleep(4)
        if cpu.seconds_of(node.tree()) - before < 0.035 and not cpu.is_at_work(node.tree()):
            return cpu.seconds_of(node.tree())
    raise Failed("the node is still busy 20 minutes after a crash")


def many_objects(bench, count, is_largest, start_up, memory, index, latency, filling, used, recovery):
    case = f"{count:,} objects"
    folder = f"{bench.folder}/scale-{count}"
    content = Content(f"{folder}/up")
    paths = [f"/bench.test/many/m{number // 100}/@v/v1.{number % 100}.0.mod" for number in range(count)]
    random.Random(count).shuffle(paths)
    fetched = bench.choose(5000, 1000)
    # The upstream lacks the other files, so a request fails if the node does not accept a generated object.
    for path in paths[:100_000 if is_largest else fetched + 1]:
        servers.write(f"{content.folder}/mod{path}", go_mod(path).decode())
    listed = load.listed(folder, "paths", paths)
    # The load reads its list anew each time.
    some = load.listed(folder, "some-paths", paths[:100_000])
    files = servers.nginx(f"{folder}/nginx", f"root {content.folder}/mod;")
    node = servers.node(f"{folder}/node", files.port)
    check(node.port, paths[fetched], 1000)
    node.stop(patience=40)
    add_go_mods(f"{folder}/node/data/store", paths[fetched + 1:])
    os.sync()
    node, _ = ready_after(node)
    begin = time.perf_counter()
    load.fill(node.port, load.listed(folder, "fetched-paths", paths[:fetched]), folder)
    filling.add(case, OURS, [fetched / (time.perf_counter() - begin)])
    if is_largest:
        node.stop(signal.SIGKILL)
        node, _ = ready_after(node)
        recovery.add(case, OURS, [cpu_until_idle(node)])
    starts, resident = [], []
    for _ in range(3):
        node.stop(patience=40)
        node, seconds = ready_after(node)
        starts.append(seconds)
        time.sleep(0.3)
        resident.append(cpu.resident_of(node.tree()))
    start_up.add(case, OURS, starts)
    crashes = []
    for _ in range(bench.choose(3, 1)):
        load.wrk(node.port, some, 64, 1, folder)
        node.stop(signal.SIGKILL)
        node, seconds = ready_after(node)
        crashes.append(seconds)
    start_up.add(f"{case}, after kill -9", OURS, crashes)
    memory.add(case, OURS, resident)
    check(node.port, paths[0], 1000)
    found = [latencies(node.port, paths, bench.choose(4000, 1000)) for _ in range(bench.choose(3, 2))]
    latency.add(f"{case}, median", OURS, [statistics.median(one) for one in found])
    latency.add(f"{case}, 99 %", OURS, [percentile(one, 0.99) for one in found])
    latency.add(f"{case}, 1,000 connections, beside misses, 99 %", OURS, beside_misses(bench, node, content, paths))

    def one(name, round_):
        server = {OURS: node, "nginx, files": files}[name]
        # The node loads its names and scrubs meanwhile. That is no cost of the hits, and the row for recovery has it.
        with cpu.Meter(server, quiet=0) as meter:
            found = load.wrk(server.port, some, 64, bench.choose(2, 1), folder, seed=round_ + 1)
        return {"cpu": meter.seconds / found["requests"]}

    if is_largest:
        for name, samples in alternate([OURS, "nginx, files"], bench.choose(ROUNDS, 1), one).items():
            used.add(case, name, samples["cpu"])
        cpu.wait_until_calm([node])
        for name, samples in alternate([OURS, "nginx, files"], bench.choose(ROUNDS, 1), one).items():
            used.add(f"{case}, names loaded", name, samples["cpu"])
    else:
        load.wrk(node.port, some, 64, 6, folder)
    memory.add(f"{case}, after many hits", OURS, [cpu.resident_of(node.tree())])
    if is_largest:
        # Long enough for all names to be loaded, and for the access times to be written at least once.
        load.wrk(node.port, listed, 64, bench.choose(70, 1), folder)
        memory.add(f"{case}, under sustained hits", OURS, [cpu.resident_of(node.tree())])
        memory.add(f"{case}, peak", OURS, [peak_memory([node])])
    node.stop(patience=60)
    files.stop()
    index.add(case, OURS, [os.path.getsize(f"{folder}/node/data/store/index.sqlite") / count])
    shutil.rmtree(folder)


def beside_misses(bench, node, content, paths):
    """99 % of the latencies of hits over 1,000 connections in turn, while the node fetches 50 new files a second and checks its
    whole store, over and over."""
    streams, done, failed = [Stream(node.port) for _ in range(1000)], threading.Event(), []
    new = iter(range(10**6, 2 * 10**6))

    def miss():
        while not done.wait(0.02):
            path = content.mod(1000, next(new))
            try:
                check(node.port, path, 1000)
            except (Failed, OSError) as reason:
                failed.append(reason)
                return

    def verify():
        while not done.is_set():
            with Program("verify", [os.environ["EDGENODE"], "verify", "--config", node.configuration]) as check:
                while check.process.poll() is None and not done.wait(0.1):
                    pass
                if check.process.returncode:
                    failed.append(Failed(f"the check of the store: {check.last_words()}"))
                    return

    threads = [threading.Thread(target=work, daemon=True) for work in (miss, verify)]
    for thread in threads:
        thread.start()
    found = []
    for _ in range(bench.choose(3, 1)):
        times = []
        for stream in random.choices(streams, k=4000):
            begin = time.perf_counter()
            status, length = stream.ask(random.choice(paths))
            stream.skip(length)
            times.append(time.perf_counter() - begin)
            if status != 200:
                raise Failed(f"a hit beside misses: status {status}")
        found.append(percentile(times, 0.99))
    done.set()
    for thread in threads:
        thread.join(10)
    for stream in streams:
        stream.socket.close()
    if failed:
        raise Failed(f"beside hits: {failed[0]}")
    return found


def busy(bench, memory, latency):
    """A thousand idle connections, then forty misses that upstream never answers."""
    content = Content(f"{bench.folder}/busy/up")
    upstream = servers.upstream(content.folder)
    node = servers.node(f"{bench.folder}/busy/node", upstream.port)
    path = content.mod(1000)
    check(node.port, path, 1000)
    memory.add("idle", OURS, [cpu.resident_of(node.tree())])
    calm = [latencies(node.port, [path], 1000) for _ in range(bench.choose(3, 2))]
    latency.add("one .mod, 99 %", OURS, [percentile(one, 0.99) for one in calm])
    streams = [Stream(node.port) for _ in range(1000)]
    for stream in streams:
        status, length = stream.ask(path)
        stream.skip(length)
    memory.add("1,000 connections", OURS, [cpu.resident_of(node.tree())])
    for stream in streams:
        stream.socket.close()
    misses = [threading.Thread(target=stall, args=(node.port, number), daemon=True) for number in range(MISSES)]
    for miss in misses:
        miss.start()
    time.sleep(1)
    beside = [latencies(node.port, [path], 1000) for _ in range(bench.choose(3, 2))]
    latency.add(f"one .mod beside {MISSES} stalled misses, 99 %", OURS, [percentile(one, 0.99) for one in beside])
    latency.add(f"one .mod beside {MISSES} stalled misses, longest", OURS, [max(one) for one in beside])
    node.stop()


def stall(port, number):
    """A miss that is given up when the node stops."""
    try:
        with socket.create_connection(("127.0.0.1", port), 5) as connection:
            connection.settimeout(120)
            connection.sendall(b"GET /bench.test/stalled/m/@v/v1.0.%d.zip HTTP/1.1\r\nHost: bench.test\r\n\r\n" % number)
            connection.recv(1)
    except OSError:
        pass
