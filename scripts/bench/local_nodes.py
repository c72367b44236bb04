"""Nodes on loopback for the sections `lan` and `aged`, with the images that they pull and the counters of their processes."""

# mypy: allow-untyped-calls

import contextlib
import itertools
import os
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from . import client, servers
from .content import Content
from .hosted_push import cpu_seconds
from .hosting import LAYER, MANIFEST, Blob, Image
from .processes import Failed, Program, free_port, run
from .update_network import image_of, inside
from .zone import Zone

REGISTRY, REPOSITORY = "registry.test", "app"


@contextlib.contextmanager
def private_network() -> Iterator[None]:
    """Runs the block in a network namespace that has only loopback, because nodes broadcast to find each other."""
    if os.geteuid() != 0:
        raise Failed("network namespaces need root")
    namespace = f"bench-local-{os.getpid()}"
    run(["ip", "netns", "add", namespace])
    try:
        run(["ip", "-n", namespace, "link", "set", "lo", "up"])
        with inside(namespace):
            yield
    finally:
        run(["ip", "netns", "delete", namespace])


def digest_of(image: Image) -> str:
    return Blob.of(image.manifest).digest


def size_of(image: Image) -> int:
    return sum(layer.size for layer in image.layers)


def path_of(blob: Blob) -> str:
    return f"/v2/{REGISTRY}/{REPOSITORY}/blobs/{blob.digest}"


class Origin:
    """The upstream registry. Through `slow_port` it has 20 Mbit/s and 20 ms, so that a node prefers its neighbor."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.content = folder, Content(str(folder / "origin"))
        self.port: int = servers.upstream(self.content.folder).port
        self.slow_port: int = servers.relay(self.port, 0.02, 2_500_000).port
        self.numbers = itertools.count()

    def publish_noise(self, sizes: Sequence[int]) -> Image:
        names = {self.content.blob(size): size for size in sizes}
        return self._publish(Image("noise", [Blob(f"sha256:{name}", size, Path(self.content.blob_file(name))) for name, size in names.items()]))

    def publish_gzip(self, files: Sequence[Path]) -> Image:
        image = Image("gzip", [image_of(file).layers[0] for file in files])
        image.manifest = image.manifest.replace(f'"{LAYER}"'.encode(), f'"{LAYER}+gzip"'.encode())
        for file, layer in zip(files, image.layers, strict=True):
            shutil.copyfile(file, self.content.blob_file(layer.digest.removeprefix("sha256:")))
        return self._publish(image)

    def _publish(self, image: Image) -> Image:
        assert isinstance(image.config.content, bytes)
        for kind, digest, body in ("blobs", image.config.digest, image.config.content), ("manifests", digest_of(image), image.manifest):
            Path(self.content.folder, kind, digest.removeprefix("sha256:")).write_bytes(body)
        return image

    def sent_bytes(self) -> int:
        """Returns the bytes of content that were sent since the last call."""
        return int(client.counted(self.port)["bytes"])

    def new_node(self, is_slow: bool = False) -> "Node":
        return Node(self.folder / f"n{next(self.numbers)}", self.slow_port if is_slow else self.port)


class Node:
    def __init__(self, folder: Path, upstream_port: int) -> None:
        self.folder, self.upstream_port, self.store = folder, upstream_port, folder / "data/store"
        self.port: int = free_port()
        self.cluster_port: int = free_port()
        self.program: Program
        self.configure()

    def configure(self, store: str = "", copies: int = 1, has_modules: bool = False) -> None:
        """`store` has the keys of that table. With one copy in a zone, a neighbor gets a layer only when it pulls."""
        proxy = f"http://127.0.0.1:{self.upstream_port}" if has_modules else "off"
        servers.write(str(self.folder / "node.toml"), f"""sumdb = []
[node]
name = "{self.folder.name}"
data_dir = "{self.folder}/data"
listen = ["127.0.0.1:{self.port}"]
[store]
{store}
[go]
upstreams = "{proxy}"
[[registry.upstream]]
name = "{REGISTRY}"
url = "http://127.0.0.1:{self.upstream_port}"
[cluster]
listen = "127.0.0.1:{self.cluster_port}"
copies = {copies}
""")

    def command(self, *words: str, stdin: str | None = None) -> str:
        return str(run([os.environ["EDGENODE"], *words, "--config", str(self.folder / "node.toml")], input=stdin))

    def start(self, variables: Mapping[str, str] | None = None) -> None:
        command = [os.environ["EDGENODE"], "run", "--config", str(self.folder / "node.toml")]
        self.program = Program("edgenode", command, str(self.folder / "node.log"), {**os.environ, **(variables or {})})
        self.program.wait_for_port(self.port, seconds=60)

    def start_with(self, neighbor: "Node") -> None:
        """Starts both nodes as a new cluster, and waits until they have met."""
        self.command("cluster", "init")
        neighbor.command("join", "-", stdin=self.command("cluster", "invite"))
        self.start()
        neighbor.start()
        self.program.wait_until(lambda: Zone.inventories(self.port) and Zone.inventories(neighbor.port), 60)

    def start_as_client_of(self, member: "Node") -> None:
        token = member.command("cluster", "invite", "--client", "--address", f"127.0.0.1:{member.port}")
        servers.write(str(self.folder / "node.toml"), f'[node]\ndata_dir = "{self.folder}/data"\nlisten = ["127.0.0.1:{self.port}"]\n')
        self.command("join", "-", "--no-configure", stdin=token)
        self.start()

    def stop(self) -> None:
        self.program.stop(patience=40)

    def remove(self) -> None:
        self.stop()
        shutil.rmtree(self.folder)

    def get_manifest(self, image: Image) -> None:
        status, _, body = client.get(self.port, f"/v2/{REGISTRY}/{REPOSITORY}/manifests/{digest_of(image)}", headers={"Accept": MANIFEST})
        if body != image.manifest:
            raise Failed(f"{self.folder.name} did not serve the manifest: status {status}, {body[:200]!r}")

    def pull(self, image: Image) -> None:
        """Pulls one blob at a time and discards it."""
        self.get_manifest(image)
        for blob in image.config, *image.layers:
            client.timed(self.port, path_of(blob), blob.size)

    def file_of(self, blob: Blob) -> Path:
        """The file does not exist while the blob is deduplicated."""
        name = blob.digest.removeprefix("sha256:")
        return self.store / "blobs/sha256" / name[:2] / name

    def cpu_seconds(self) -> float:
        return cpu_seconds([self.program])

    def mapped_bytes(self) -> int:
        """Returns the part of the resident memory that holds pages of the program and its libraries."""
        return 1024 * int(re.findall(r"RssFile:\s+(\d+) kB", Path(f"/proc/{self.program.pid}/status").read_text())[0])

    def io_counter(self, name: str) -> int:
        """Returns a counter of /proc/PID/io."""
        return int(re.findall(rf"^{name}: (\d+)", Path(f"/proc/{self.program.pid}/io").read_text(), re.MULTILINE)[0])


class ExtraCPU:
    """The CPU time that a node uses from now on, less that of a similar node that is left idle."""

    def __init__(self, node: Node, idle: Node) -> None:
        self.node, self.idle = node, idle
        self.before = node.cpu_seconds() - idle.cpu_seconds()

    def seconds(self) -> float:
        return max(0.0, self.node.cpu_seconds() - self.idle.cpu_seconds() - self.before)
