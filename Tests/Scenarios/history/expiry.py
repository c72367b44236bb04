"""Races for write-once names between a node whose locks in the bucket expire and the nodes that take them over."""

import contextlib
import hashlib
import random
import time
from concurrent.futures import ThreadPoolExecutor

from . import content
from .client import Client
from .nodes import BUCKET_PREFIX, REGISTRY
from .workload import User

# The number of names. Their writes are at different steps when the node is paused.
NAMES = 8


class Contest:
    """Starts writes at `node`, and enters the block when about half of them have reached their locks."""

    def __init__(self, workload, node):
        self.workload, self.node = workload, node
        self.user = User(workload, random.Random(next(workload.numbers)))
        self.pool = ThreadPoolExecutor(2 * NAMES)
        self.jobs, self.rivals = [], []

    def client(self):
        return contextlib.closing(Client(self.workload.history, self.workload.manifests))

    def module_writes(self):
        """Returns the name of the lock, and two writes of different contents."""
        version = self.user.new_version()

        def write():
            archive = content.module_zip(version, self.user.random.randbytes(300))

            def send(node):
                with self.client() as client:
                    client.publish("raced module", node, version, archive)

            return send

        return version, write(), write()

    def tag_writes(self, number):
        repository, tag = f"{REGISTRY}/contested{number}", f"v{next(self.workload.numbers)}"
        first, second = (self.user.new_image(repository) for _ in range(2))
        is_uploaded = self.user.client.upload(self.node, first)

        def send(node, image):
            with self.client() as client:
                if is_uploaded and image is first or client.upload(node, image):
                    client.put("immutable tag", node, image, tag)

        return repository, lambda node: send(node, first), lambda node: send(node, second)

    def __enter__(self):
        races = [self.tag_writes(number) if number % 2 else self.module_writes() for number in range(NAMES)]
        self.user.client.close()
        names, writes, self.rivals = zip(*races, strict=True)
        scopes, seen = {hashlib.sha256(name.encode()).hexdigest()[:16] for name in names}, set()
        self.jobs = [self.pool.submit(write, self.node) for write in writes]
        while len(seen) < NAMES // 2 and not any(job.done() for job in self.jobs):
            seen |= scopes & {key.split("-")[1] for key in self.node.bucket.keys(f"{BUCKET_PREFIX}/log/lock-")}
        time.sleep(self.user.random.uniform(0, 0.03))
        return self

    def overtake(self):
        """Writes other contents at the other nodes, which have to wait until the locks expire."""
        others = [node for node in self.workload.nodes if node is not self.node]
        for job in [self.pool.submit(write, self.user.random.choice(others)) for write in self.rivals]:
            job.result()

    def __exit__(self, kind, *_):
        self.pool.shutdown(wait=kind is None)
        for job in self.jobs if kind is None else []:
            job.result()
