"""A head office and its sites in network namespaces, with one shaped link between them."""

# mypy: allow-untyped-calls

import contextlib
import ctypes
import hashlib
import http.client
import json
import os
import re
import shutil
import sys
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Self

from . import servers
from .hosting import LAYER, MANIFEST, Blob, Client, Image
from .processes import Failed, Program, run

CLONE_NEWNET = 0x40000000
OFFICE_ADDRESS, SITE_ADDRESS = "10.79.0.1", "10.79.0.2"
REPOSITORY = "shop/app"
REGISTRY = '[[registry.upstream]]\nname = "registry.test"\n'


@contextlib.contextmanager
def inside(namespace: str) -> Iterator[None]:
    """Moves this thread, and the processes that it starts, into a network namespace, given by name or by path."""
    setns = ctypes.CDLL(None, use_errno=True).setns
    with open("/proc/thread-self/ns/net") as before, open(Path("/run/netns", namespace)) as target:
        if setns(target.fileno(), CLONE_NEWNET):
            raise Failed(f"cannot enter {namespace}: {os.strerror(ctypes.get_errno())}")
        try:
            yield
        finally:
            setns(before.fileno(), CLONE_NEWNET)


def image_of(layer: Path) -> Image:
    with layer.open("rb") as file:
        suffix = {b"\x1f\x8b": "+gzip", b"\x28\xb5": "+zstd"}.get(file.read(2), "")
        file.seek(0)
        blob = Blob(f"sha256:{hashlib.file_digest(file, 'sha256').hexdigest()}", layer.stat().st_size, layer)
    image = Image(blob.digest, [blob])
    image.manifest = image.manifest.replace(f'"{LAYER}"'.encode(), f'"{LAYER}{suffix}"'.encode())
    return image


class Node:
    def __init__(self, namespace: str, folder: Path, port: int, address: str, tables: str, is_parent: bool, modules: str | None = "off") -> None:
        """`modules` is the value of go.upstreams. With None, modules come through the parent."""
        go = f'[go]\nupstreams = "{modules}"\n' if modules else ""
        self.namespace, self.folder, self.port = namespace, folder, port
        folder.mkdir(parents=True)
        (folder / "node.toml").write_text(
            f'sumdb = []\n[node]\ndata_dir = "{folder}/data"\nlisten = ["0.0.0.0:{port}"]\n{go}'
            f'[cluster]\nlisten = "{address}:{port + 100}"\nparent = {str(is_parent).lower()}\n{tables}'
        )
        self.program: Program

    def command(self, *words: str, stdin: str | None = None) -> str:
        with inside(self.namespace):
            return str(run([os.environ["EDGENODE"], *words, "--config", str(self.folder / "node.toml")], input=stdin))

    def start(self, prefix: Sequence[str] = ()) -> None:
        with inside(self.namespace):
            words = [os.environ["EDGENODE"], "run", "--config", str(self.folder / "node.toml")]
            self.program = Program("edgenode", words, str(self.folder / "node.log"), prefix=prefix).wait_for_port(self.port)

    def get(self, path: str) -> tuple[bytes, str]:
        """Returns the beginning of the body and the digest of all of it."""
        with inside(self.namespace), contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=300)) as connection:
            connection.request("GET", path, headers={"Accept": MANIFEST})
            response = connection.getresponse()
            first = response.read(1 << 16)
            if response.status != 200:
                raise ConnectionError(f"{path}: status {response.status}, {first[:200]!r}")
            digest = hashlib.sha256(first)
            while part := response.read(1 << 20):
                digest.update(part)
        return first, f"sha256:{digest.hexdigest()}"

    def pull(self, tag: str, attempts: int = 1, repository: str = REPOSITORY) -> None:
        """Pulls an image three blobs at a time as containerd does, and tries again after a failure as the kubelet does."""
        base = f"/v2/registry.test/{repository}"
        for attempt in range(1, attempts + 1):
            try:
                manifest = json.loads(self.get(f"{base}/manifests/{tag}")[0])
                digests = [blob["digest"] for blob in [manifest["config"], *manifest["layers"]]]
                with ThreadPoolExecutor(3) as pool:
                    if list(pool.map(lambda digest: self.get(f"{base}/blobs/{digest}")[1], digests)) != digests:
                        raise ConnectionError("a blob is incomplete or has other bytes")
                return
            except (OSError, http.client.HTTPException) as error:
                if attempt == attempts:
                    raise Failed(f"pull of {tag}: {error}") from error
                time.sleep(2)

    def push(self, repository: str, tag: str, image: Image) -> None:
        with inside(self.namespace), Client(self.port, repository) as client:
            client.push(image, tag)

    def sees(self, count: int) -> bool:
        return len(re.findall(r'"state" *: *"alive"', self.command("peers", "--json"))) >= count


class Network:
    """Starts a registry at the head office. The link is not limited until `shape` is called. `round_trip` is in seconds."""

    def __init__(self, folder: Path, round_trip: float = 0) -> None:
        self.folder, self.round_trip = folder, round_trip
        self.delay: Program | None = None
        self.office, self.site = f"bench-office-{os.getpid()}", f"bench-site-{os.getpid()}"
        self.nodes: list[Node] = []
        self.registry: Program | None = None
        self.registry_port = 0

    def __enter__(self) -> Self:
        try:
            for namespace in self.office, self.site:
                run(["ip", "netns", "add", namespace])
            self._connect()
            for namespace, address in (self.office, OFFICE_ADDRESS), (self.site, SITE_ADDRESS):
                run(["ip", "-n", namespace, "address", "add", f"{address}/24", "dev", "wan"])
                for device in "lo", "wan":
                    run(["ip", "-n", namespace, "link", "set", device, "up"])
            with inside(self.office):
                registry = servers.docker_registry(str(self.folder), address="0.0.0.0")
            self.registry, self.registry_port = registry, registry.port
        except BaseException:
            self.__exit__()
            raise
        return self

    def _connect(self) -> None:
        if not self.round_trip:
            run(["ip", "-n", self.office, "link", "add", "wan", "type", "veth", "peer", "name", "wan", "netns", self.site])
            return
        self.delay = delay = Program("link delay", [sys.executable, "-B", "-m", "bench.link_delay", self.office, self.site, str(self.round_trip / 2)])
        delay.wait_until(lambda: delay.last_words() == "ready")

    def __exit__(self, *_: object) -> None:
        for program in [self.registry, *(getattr(node, "program", None) for node in self.nodes), self.delay]:
            if program:
                program.stop()
        for namespace in self.office, self.site:
            with contextlib.suppress(Failed):
                run(["ip", "netns", "delete", namespace])
        shutil.rmtree(self.folder, ignore_errors=True)

    def publish(self, tag: str, content: Path | Image, repository: str = REPOSITORY) -> None:
        """Pushes an image, or a single layer as an image."""
        with inside(self.office), Client(self.registry_port, repository) as client:
            client.push(image_of(content) if isinstance(content, Path) else content, tag)

    def start(self, sites: Sequence[str], in_cluster: bool, office: str = "", site: str = "", modules: str = "off") -> list[Node]:
        """Returns the head office, and then one node for each zone name in `sites`.

        `modules` is the URL of a Go module proxy.
        """
        office += f'{REGISTRY}url = "http://127.0.0.1:{self.registry_port}"\n'
        self.nodes = [Node(self.office, self.folder / "office", 22500, OFFICE_ADDRESS, office, in_cluster, modules)]
        parent = "cluster" if in_cluster else f"http://{OFFICE_ADDRESS}:22500"
        if in_cluster:
            self.nodes[0].command("cluster", "init", "--zone", "office", "--role", "resolver")
        for number, zone in enumerate(sites, 1):
            tables = f'[upstream]\nparent = "{parent}"\n{site}{REGISTRY}'
            self.nodes.append(Node(self.site, self.folder / f"site-{number}", 22500 + number, SITE_ADDRESS, tables, False, None))
            if in_cluster:
                self.nodes[-1].command("join", "-", stdin=self.nodes[0].command("cluster", "invite", "--zone", zone))
        for node in self.nodes:
            node.start()
        for node in self.nodes if in_cluster else []:
            node.program.wait_until(lambda node=node: node.sees(len(sites)), 60)
        return self.nodes

    def shape(self, bits: int) -> None:
        self._queue("tbf", "rate", str(bits), "burst", "64kb", "latency", "80ms")

    def cut(self) -> None:
        """Drops all packets silently, until `shape` is called."""
        self._queue("pfifo", "limit", "0")

    def _queue(self, *discipline: str) -> None:
        for namespace in self.office, self.site:
            run(["tc", "-n", namespace, "qdisc", "replace", "dev", "wan", "root", *discipline])

    def crossed(self) -> int:
        """Returns the bytes that have crossed the link in both directions, with packet headers."""
        links = [json.loads(run(["ip", "-n", name, "-s", "-j", "link", "show", "wan"])) for name in (self.office, self.site)]
        return sum(int(link["stats64"]["rx"]["bytes"]) for [link] in links)
