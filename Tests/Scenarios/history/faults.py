"""Injects faults, and records them in the history."""

import contextlib
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import freeze, wait_until

from .client import Client, now
from .expiry import Contest
from .nodes import BUCKET_PREFIX
from .operators import Operator
from .records import OK, Fault, is_tag, target_key
from .timeline import RESETS

KINDS = ["kill", "pause", "partition", "full", "clock", "config", "wipe", "revert"]
BUCKET_KINDS = [*KINDS, "cut", "expire", "lose", "wipe all"]
CUT_MODES = ["drop requests", "drop responses", "reset"]
# The faults that stop a node's process.
STOPS = {"kill", "pause", "expire", *RESETS}
CLOCK_OFFSETS = [5, 30, 3600, 86_400, 365 * 86_400]
# A node that takes this many seconds to answer a trivial request can also time out for its peers.
STALL = 1.0
# The longest time that a round runs without faults, in seconds.
LONGEST_QUIET = 40


def wait_until_serving(node):
    def is_serving():
        assert node.process.poll() is None, f"{node.name} did not start: exit status {node.process.returncode}"
        return client.request(node, "GET", "/healthz").status > 0

    with contextlib.closing(Client(None, None)) as client:
        wait_until(is_serving, f"{node.name} serves")
    node.is_running = True


def random_round(generator, nodes, replicas):
    """Returns the kinds of faults that overlap in one round. Fewer than `replicas` nodes are killed or reset."""
    kinds = generator.choices(["kill", "kill", "wipe", "revert"], k=generator.randint(1, replicas - 1))
    # Rounds without a split test the write-once names most strictly.
    if generator.random() < 0.65:
        kinds += generator.choice([["partition"], ["partition"], ["pause"], ["partition", "pause"]])
    others = [kind for kind in generator.sample(["full", "config"], 2) if generator.random() < 0.6]
    return kinds + others[: nodes - len(kinds) + kinds.count("partition")] + ["clock"] * generator.randint(0, 2)


def random_bucket_round(generator, queues):
    """A lost object must still be on a disk, and so must a queued write, so neither is combined with "wipe all"."""
    kinds = generator.sample(["kill", "pause", "full", "config", "wipe", "revert"], 2)
    kinds += ["clock"] * generator.randint(0, 2) + generator.choice([[], ["partition"], ["partition"]])
    kinds += generator.choice([["cut"], ["cut"], ["cut all"], ["cut all" if queues else "expire"]])
    if RESETS.isdisjoint(kinds) and generator.random() < 0.8:
        return [*kinds, "lose", *generator.choice([[], ["purge"]])]
    return kinds + ["wipe all"] * (not queues and generator.random() < 0.5)


class Injector:
    def __init__(self, nodes, history, generator, workload):
        self.nodes, self.history, self.random, self.workload = nodes, history, generator, workload
        # The write-once names that a lenient node is asked to overwrite.
        self.releases = None

    def operator(self):
        return Operator(self.workload, random.Random(next(self.workload.numbers)))

    def run_round(self, kinds, plan):
        """Runs the clients, first without faults and then with them. The cluster must have no missing replicas."""
        victims, bucket = self.random.sample(self.nodes, len(self.nodes)), self.nodes[0].bucket
        # For each node that will be reverted, the names that it has released since its snapshot.
        releases = {}
        for node in [victims.pop() for kind in kinds if kind == "revert"]:
            node.take_snapshot()
            releases[node] = self.operator().create_releases(node)
        if "config" in kinds:
            self.releases = self.operator().create_releases(self.nodes[0])
        self.workload.suspends_purges = "lose" in kinds and "purge" not in kinds
        earlier = set(bucket.keys(f"{BUCKET_PREFIX}/")) if "lose" in kinds else None
        wanted, deadline = len(self.history.writes) + plan.quiet_writes, now() + LONGEST_QUIET
        with self.workload.running():
            time.sleep(plan.quiet_seconds)
            wait_until(lambda: len(self.history.writes) >= wanted or now() > deadline, "the clients write")
            if earlier is not None:
                self.lose_objects(bucket, earlier, purges="purge" in kinds)
            self.run_faults(kinds, plan.fault_seconds, victims, releases)

    def run_faults(self, kinds, seconds, victims, releases):
        """Runs the faults at overlapping times.

        Wipes and reverts come first, because the other faults can leave writes with a single replica. Each fault of a
        process, disk or configuration has a node of its own. "wipe all" comes last, and cuts and partitions last until
        then, so that no node can save a write that it has acknowledged too early.
        """
        skewed = self.random.sample(self.nodes, len(self.nodes))
        wiped = [victims.pop() for kind in kinds if kind == "wipe"]
        plan = []
        for kind in kinds:
            if kind == "partition":
                fault = self.partition(self.random_links())
            elif kind == "clock":
                fault = self.clock(skewed.pop(), self.random.choice(CLOCK_OFFSETS) * self.random.choice([-1, 1]))
            elif kind in ("cut", "cut all"):
                count = len(self.nodes) if kind == "cut all" else self.random.randrange(1, len(self.nodes))
                fault = self.cut(self.random.sample(self.nodes, count), self.random.choice(CUT_MODES))
            elif kind not in ("lose", "purge", *RESETS):
                fault = getattr(self, kind)(victims.pop())
            else:
                continue
            times = self.random.uniform(0, 0.3) * seconds, self.random.uniform(0.45, 0.7) * seconds
            plan.append((fault, *times, "wipe all" in kinds and kind in ("cut", "cut all", "partition")))
        for node, names in releases.items():
            with self.recorded("revert", [node]):
                node.kill()
                node.revert()
            plan.append((self.rebuild(node, names, is_isolated="partition" in kinds), 0, 0.2 * seconds, False))
        if wiped:
            self.wipe(wiped)

        may_end = threading.Event()

        def inject(fault, delay, duration, lasts):
            time.sleep(delay)
            with fault:
                time.sleep(duration)
                if lasts:
                    may_end.wait()

        with ThreadPoolExecutor(len(plan) + 1) as pool:
            jobs = {pool.submit(inject, *step): step[-1] for step in plan} | {pool.submit(time.sleep, seconds): False}
            try:
                for node in wiped:
                    wait_until_serving(node)
                for job in [job for job, lasts in jobs.items() if not lasts]:
                    job.result()
                if "wipe all" in kinds:
                    self.wipe(self.nodes, "wipe all")
            finally:
                may_end.set()
            for job in jobs:
                job.result()
        if "wipe all" in kinds:
            for node in self.nodes:
                wait_until_serving(node)

    @contextlib.contextmanager
    def recorded(self, kind, nodes, detail=""):
        fault = Fault(kind, [node.name for node in nodes], now(), detail=detail)
        self.history.faults.append(fault)
        yield
        fault.end = now()

    def wipe(self, nodes, kind="wipe"):
        with self.recorded(kind, nodes):
            for node in nodes:
                node.kill()
            for node in nodes:
                node.wipe()
                node.start()

    @contextlib.contextmanager
    def rebuild(self, node, releases, is_isolated):
        """Starts a reverted node, and pushes other contents under the names that it has forgotten."""
        links = [(node, peer) for peer in self.nodes if peer is not node]
        with self.partition(links, node.name) if is_isolated else contextlib.nullcontext():
            node.start()
            wait_until_serving(node)
            self.operator().write_releases(node, releases)
            yield

    @contextlib.contextmanager
    def config(self, node):
        """Gives a node a lenient configuration, under which it applies retention and overwrites a release."""

        def reload(is_lenient):
            node.configure(is_lenient)
            result = node.command("reload")
            assert result.returncode == 0, result.stderr

        operator = self.operator()
        with self.recorded("config", [node]):
            reload(is_lenient=True)
            operator.commands.apply_retention(node)
            operator.write_releases(node, self.releases)
            yield
            reload(is_lenient=False)

    def release_digests(self, node):
        """Pushes releases that no client deletes, and returns the digests of their parts that no other name has."""
        names = self.operator().create_releases(node)
        writes = [write for write in list(self.history.writes) if write.key in names and write.outcome == OK]
        digests = {write.value for write in writes}
        for write in writes:
            if is_tag(write.key):
                blobs = self.workload.manifests[target_key(write.key, write.value)].blobs
                digests |= {digest for digest, blob in blobs.items() if blob != self.workload.base_layer}
        return digests

    def lose_objects(self, bucket, earlier, purges):
        """Deletes or corrupts objects of this round, whose contents are still on a disk.

        A purge during an undelete can leave the bucket with the only copy, so a round with purges loses only blobs that
        are never deleted. Each node then purges before anything has been repaired.
        """
        released = self.release_digests(self.random.choice(self.nodes))
        keys = sorted(set(bucket.keys(f"{BUCKET_PREFIX}/")) - earlier)
        blobs, segments = ([key for key in keys if part in key] for part in ("/blobs/", "/log/records-"))
        if purges:
            blobs = [key for key in blobs if ":".join(key.split("/")[-2:]) in released]
        blobs, segments = (self.random.sample(some, min(len(some), 6)) for some in (blobs, segments))
        deleted = blobs[::2] + segments + [key.replace("/records-", "/copy-") for key in segments[::2]]
        with self.recorded("lose", self.nodes, f"deleted {deleted}, corrupted {blobs[1::2]}"):
            for key in deleted:
                bucket.delete(key)
            for key in blobs[1::2]:
                if body := bucket.get(key):
                    bucket.put(key, bytes([body[0] ^ 1]) + body[1:])
        if purges:
            for node in self.random.sample(self.nodes, len(self.nodes)):
                self.operator().commands.collect_garbage(node, purges=True)

    @contextlib.contextmanager
    def kill(self, node):
        with self.recorded("kill", [node]):
            node.kill()
            yield
            node.start()
            wait_until_serving(node)

    @contextlib.contextmanager
    def pause(self, node, kind="pause"):
        with self.recorded(kind, [node]):
            node.is_running = False
            freeze(node.process)
            yield
            node.process.send_signal(signal.SIGCONT)
            node.is_running = True

    @contextlib.contextmanager
    def expire(self, node):
        """Pauses a node while it has locks in the bucket, until other nodes have written the same names."""
        with Contest(self.workload, node) as contest, self.pause(node, "expire"):
            contest.overtake()
        yield

    @contextlib.contextmanager
    def cut(self, nodes, mode):
        with self.recorded("cut", nodes, mode):
            for node in nodes:
                node.block_bucket(mode)
            if self.history.queues:
                # A node queues writes only once its requests to the bucket have failed, which can outlast a short cut.
                start = len(self.history.writes)
                for node in nodes:
                    if not any(write.is_queued for write in self.history.writes[start:]):
                        self.operator().create_releases(node)
            yield
            for node in nodes:
                node.block_bucket(None)

    @contextlib.contextmanager
    def full(self, node):
        with self.recorded("full", [node]):
            node.fill_disk()
            yield
            node.free_disk()

    @contextlib.contextmanager
    def clock(self, node, offset):
        with self.recorded("clock", [node], f"{offset:+} s"):
            node.set_clock(offset)
            yield
            node.set_clock(0)

    def random_links(self):
        """Returns the links between two sides. Sometimes one node belongs to neither, and still reaches both."""
        nodes = self.random.sample(self.nodes, len(self.nodes) - (self.random.random() < 0.25))
        size = self.random.randint(1, len(nodes) // 2)
        return [(one, other) for one in nodes[:size] for other in nodes[size:]]

    @contextlib.contextmanager
    def partition(self, links, table="peers"):
        """Partitions that overlap need different tables of the packet filter."""
        with self.recorded("partition", self.nodes, " ".join(f"{one.name}|{other.name}" for one, other in links)):
            for node in self.nodes:
                node.block([peer for peer in self.nodes if (node, peer) in links or (peer, node) in links], table)
            yield
            for node in self.nodes:
                node.block([], table)

    @contextlib.contextmanager
    def watching_for_stalls(self):
        """Records when an overloaded machine pauses a node, because its peers cannot tell that from a fault."""
        stop = threading.Event()

        def watch(node):
            with contextlib.closing(Client(None, None)) as client:
                start = now()
                while not stop.wait(0.2):
                    was_running = node.is_running
                    client.request(node, "GET", "/healthz")
                    if was_running and now() - start > STALL + 0.2 and not self.was_stopped(node, start):
                        self.history.faults.append(Fault("stall", [node.name], start, now()))
                    start = now()

        with ThreadPoolExecutor(len(self.nodes)) as pool:
            jobs = [pool.submit(watch, node) for node in self.nodes]
            try:
                yield
            finally:
                stop.set()
            for job in jobs:
                job.result()

    def was_stopped(self, node, since):
        faults = self.history.faults
        return any(fault.kind in STOPS and node.name in fault.nodes and fault.end >= since for fault in faults)
