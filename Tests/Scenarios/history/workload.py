"""Concurrent clients that change hosted content at random nodes, and pull each change at another node."""

import contextlib
import itertools
import random
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from . import content
from .client import Client, now
from .nodes import MODULES, REGISTRY
from .records import BUILDS, LISTED, OK, Read, is_manifest, is_tag, target_key

REPOSITORIES = [f"{REGISTRY}/team/app{number}" for number in range(4)]
MOVING_TAGS = ["latest", "staging", "stable"]


class Workload:
    """The state that the clients share."""

    def __init__(self, nodes, history, seed, clients, delay):
        """`delay` is the mean time between two operations of one client, in seconds."""
        self.nodes, self.history, self.delay = nodes, history, delay
        self.manifests = {}
        # What clients have tried to create, oldest first.
        self.images, self.tags, self.modules, self.builds = [], [], [], []
        # The names that clients have tried to pin or to make immutable.
        self.protected = []
        # The digest of each tag that never moves.
        self.targets = {}
        self.base_layer = random.Random(seed).randbytes(30_000)
        self.numbers = itertools.count(1)
        self.pending = Counter()
        # The number of manifests that garbage collection has deleted from the bucket.
        self.collected = 0
        # Whether the current round may delete any blob from the bucket, so that a purge could remove its last copy.
        self.suspends_purges = False
        self.lock = threading.Lock()
        self.users = [User(self, random.Random(f"{seed}/{number}")) for number in range(clients)]

    @contextlib.contextmanager
    def running(self):
        """Runs the clients during the block, and then waits for their last operations."""
        stop = threading.Event()
        with ThreadPoolExecutor(len(self.users)) as pool:
            jobs = [pool.submit(user.run, stop) for user in self.users]
            try:
                yield
            finally:
                stop.set()
            for job in jobs:
                job.result()


class User:
    def __init__(self, workload, generator):
        self.shared, self.random, self.delay = workload, generator, workload.delay
        self.client = Client(workload.history, workload.manifests)
        # The second party in a race.
        self.rival = Client(workload.history, workload.manifests)

    def weights(self):
        return {
            self.push_image: 16,
            self.push_index: 6,
            self.push_referrer: 6,
            self.retag: 36,
            self.delete_tag: 18,
            self.delete_manifest: 12,
            self.race_immutable_tag: 3,
            self.publish_module: 7,
            self.race_module: 3,
            self.republish_module: 3,
            self.push_build: 4,
            self.release: 2,
            self.delete_protected: 4,
        }

    def run(self, stop):
        weights = self.weights()
        while not stop.wait(self.random.uniform(0, 2 * self.delay)):
            [operation] = self.random.choices(list(weights), list(weights.values()))
            with self.node() as node:
                operation(node)
        self.client.close()
        self.rival.close()

    @contextlib.contextmanager
    def node(self, other_than=None):
        """Picks a node. A paused one gets only one request at a time, or it would soon block all clients."""
        shared = self.shared
        with shared.lock:
            others = [node for node in shared.nodes if node is not other_than]
            free = [node for node in others if node.is_running or not shared.pending[node.name]]
            node = self.random.choice(free or others)
            shared.pending[node.name] += 1
        try:
            yield node
        finally:
            with shared.lock:
                shared.pending[node.name] -= 1

    def pick(self, items):
        """Prefers the newest items, so that clients contend for them."""
        return self.random.choice(items[-self.random.choice([4, 30, len(items)]) :]) if items else None

    def data(self):
        """The sizes cover pack files, files of their own, and layers that are replicated before their manifest."""
        [size] = self.random.choices([300, 5_000, 70_000, 1_100_000], [600, 340, 57, 3])
        return self.random.randbytes(size)

    def register(self, manifest):
        self.shared.manifests[manifest.key] = manifest
        return manifest

    def new_image(self, repository=None, subject=None):
        layers = [self.data()] if subject or self.random.random() < 0.5 else [self.shared.base_layer, self.data()]
        name = f"build {next(self.shared.numbers)}"
        return self.register(content.image(repository or self.random.choice(REPOSITORIES), name, layers, subject))

    def new_tag(self):
        return self.random.choice(MOVING_TAGS) if self.random.random() < 0.4 else f"b{next(self.shared.numbers)}"

    def verify(self, node, write):
        """Reads an acknowledged change at another node."""
        if write.outcome != OK:
            return
        with self.node(other_than=node) as other:
            path = self.client.list_url(write.key)
            if path and self.random.random() < 0.2:
                read = Read(other.name, write.key, None, now(), 0)
                keys = self.client.list(other, path)
                read.value = LISTED if write.key in (keys or ()) else None
                read.detail = "" if read.value else f"not in {path}"
                read.end, read.error = now(), f"{path} failed" if keys is None else ""
            else:
                # A download adds a replica. If every pull did so, a missing replica would go unnoticed.
                read = self.client.read(other, write.key, downloads=self.random.random() < 0.25)
        self.shared.history.reads.append(read)

    def push(self, kind, node, manifest, tag):
        if not self.client.upload(node, manifest):
            return
        write = self.client.put(kind, node, manifest, tag)
        if tag and tag not in MOVING_TAGS:
            self.shared.targets[write.key] = manifest.digest
        if kind in ("image", "index", "referrer"):
            self.shared.images.append(manifest)
        if write.is_write_once:
            self.shared.protected.append(write.key)
        elif tag:
            (self.shared.builds if kind == "build" else self.shared.tags).append(write.key)
        self.verify(node, write)

    def push_image(self, node):
        self.push("image", node, self.new_image(), self.new_tag())

    def push_index(self, node):
        """Some indexes share a platform with an earlier one."""
        earlier = self.pick([one for one in self.shared.images[-100:] if one.platforms])
        if earlier and self.random.random() < 0.4:
            second = earlier.platforms[1]
        else:
            second = self.new_image()
        index = content.index(second.repository, [self.new_image(second.repository), second])
        self.push("index", node, self.register(index), self.new_tag())

    def push_referrer(self, node):
        if subject := self.pick(self.shared.images):
            self.push("referrer", node, self.new_image(subject.repository, subject), None)

    def retag(self, node):
        """Also pushes images again that were deleted."""
        if manifest := self.pick(self.shared.images):
            self.push("retag", node, manifest, self.new_tag())

    def push_build(self, node, prefix=None):
        """Pushes to the repository that has a retention rule, and returns the key. Some tags are immutable."""
        tag = f"{prefix or self.random.choice('bbbbbbbv')}{next(self.shared.numbers)}"
        self.push("build", node, self.new_image(BUILDS), tag)
        return f"{BUILDS}:{tag}"

    def release(self, node):
        """Gives an immutable tag to an image that another client may be deleting."""
        if manifest := self.pick(self.shared.images):
            self.push("immutable tag", node, manifest, f"v{next(self.shared.numbers)}")

    def delete_protected(self, node):
        name = self.pick(self.shared.protected)
        if name in self.shared.targets and self.random.random() < 0.5:
            name = target_key(name, self.shared.targets[name])
        if name and (is_tag(name) or is_manifest(name)):
            self.verify(node, self.client.delete(node, name))

    def delete_tag(self, node):
        if tag := self.pick(self.shared.tags):
            self.verify(node, self.client.delete(node, tag))

    def delete_manifest(self, node):
        if manifest := self.pick(self.shared.images):
            self.verify(node, self.client.delete(node, manifest.key))

    def race(self, node, other, own, rival):
        """Runs two writes at two nodes, the second up to 20 ms after the first."""
        delay = self.random.choice([0, 0.003, 0.02])
        with ThreadPoolExecutor(1) as pool:
            second = pool.submit(lambda: time.sleep(delay) or rival())
            writes = own(), second.result()
        self.verify(node, writes[0])
        self.verify(other, writes[1])

    def race_immutable_tag(self, node):
        first = self.new_image()
        second, tag = self.new_image(first.repository), f"v{next(self.shared.numbers)}"
        with self.node(other_than=node) as other:
            if self.client.upload(node, first) and self.rival.upload(other, second):
                self.race(
                    node,
                    other,
                    lambda: self.client.put("immutable tag", node, first, tag),
                    lambda: self.rival.put("immutable tag", other, second, tag),
                )

    def new_version(self):
        return f"{MODULES}/lib{self.random.randrange(3)}@v1.0.{next(self.shared.numbers)}"

    def publish_module(self, node):
        version = self.new_version()
        archive = content.module_zip(version, self.data())
        write = self.client.publish("module", node, version, archive)
        self.shared.modules.append((version, archive))
        self.verify(node, write)

    def race_module(self, node):
        version = self.new_version()
        first, second = (content.module_zip(version, self.data()) for _ in range(2))
        with self.node(other_than=node) as other:
            self.race(
                node,
                other,
                lambda: self.client.publish("raced module", node, version, first),
                lambda: self.rival.publish("raced module", other, version, second),
            )
        self.shared.modules.append((version, first))

    def republish_module(self, node):
        """With the same or with other contents, and whether or not the version was removed."""
        if module := self.pick(self.shared.modules):
            version, archive = module
            if self.random.random() < 0.4:
                archive = content.module_zip(version, self.data())
            self.verify(node, self.client.publish("module", node, version, archive))
