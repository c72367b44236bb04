"""Nodes that host a registry, and a client that pushes images to them or to any other registry."""

# mypy: allow-untyped-calls

import hashlib
import http.client
import json
import os
import time
import urllib.parse
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from .processes import Failed, Program, free_port, run

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
CONFIG = "application/vnd.oci.image.config.v1+json"
LAYER = "application/vnd.oci.image.layer.v1.tar"
# Docker's default for `max-concurrent-uploads`.
PARALLEL_UPLOADS = 5


@dataclass(frozen=True)
class Blob:
    digest: str
    size: int
    content: bytes | Path

    @staticmethod
    def of(content: bytes) -> "Blob":
        return Blob(f"sha256:{hashlib.sha256(content).hexdigest()}", len(content), content)

    def descriptor(self, media_type: str) -> dict[str, str | int]:
        return {"mediaType": media_type, "digest": self.digest, "size": self.size}


class Image:
    """An image whose configuration, and thus whose digest, is different for each name."""

    def __init__(self, name: str, layers: Sequence[Blob]) -> None:
        config = {
            "architecture": "amd64",
            "os": "linux",
            "config": {"Labels": {"build": name}},
            "rootfs": {"type": "layers", "diff_ids": [layer.digest for layer in layers]},
        }
        self.layers, self.config = layers, Blob.of(json.dumps(config).encode())
        manifest = {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": self.config.descriptor(CONFIG),
            "layers": [layer.descriptor(LAYER) for layer in layers],
        }
        self.manifest = json.dumps(manifest).encode()


class Client:
    """One keep-alive connection to a repository. A push that is not fully replicated counts as a failure."""

    def __init__(self, port: int, repository: str = "bench/app") -> None:
        self.port, self.base = port, f"/v2/{repository}"
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=600)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.connection.close()

    def request(
        self,
        method: str,
        path: str,
        expected: Sequence[int],
        body: bytes | Path = b"",
        media_type: str = "application/octet-stream",
    ) -> tuple[http.client.HTTPResponse, bytes]:
        size = len(body) if isinstance(body, bytes) else body.stat().st_size
        headers = {"Content-Type": media_type, "Content-Length": str(size)} if method in ("POST", "PUT") else {}
        self.connection.request(method, path, body if isinstance(body, bytes) and body else None, headers)
        if isinstance(body, Path):
            # The client shares the cores with the servers, and sendfile takes the least time from them.
            with body.open("rb") as file:
                self.connection.sock.sendfile(file)
        response = self.connection.getresponse()
        content = response.read()
        if response.status not in expected or response.headers["Warning"]:
            problem = response.headers["Warning"] or content[:200].decode(errors="replace")
            raise Failed(f"{method} {path} at port {self.port}: status {response.status}, {problem}")
        return response, content

    def upload(self, blob: Blob) -> None:
        """Uploads a blob as containerd does: HEAD, then POST and one PUT if the blob is missing."""
        if self.request("HEAD", f"{self.base}/blobs/{blob.digest}", (200, 404))[0].status == 200:
            return
        response, _ = self.request("POST", f"{self.base}/blobs/uploads/", (202,))
        location = urllib.parse.urlsplit(response.headers["Location"])
        query = "&".join(filter(None, [location.query, f"digest={blob.digest}"]))
        self.request("PUT", f"{location.path}?{query}", (201,), blob.content)

    def put(self, image: Image, tag: str) -> None:
        self.request("PUT", f"{self.base}/manifests/{tag}", (201,), image.manifest, MANIFEST)

    def push(self, image: Image, tag: str) -> None:
        for blob in [*image.layers, image.config]:
            self.upload(blob)
        self.put(image, tag)

    def tags(self, count: int, after: str) -> list[str]:
        _, body = self.request("GET", f"{self.base}/tags/list?n={count}&last={after}", (200,))
        return list(json.loads(body)["tags"])


def push_in_parallel(port: int, image: Image, tag: str) -> None:
    """Pushes an image over several connections."""

    def upload(blob: Blob) -> None:
        with Client(port) as client:
            client.upload(blob)

    with ThreadPoolExecutor(PARALLEL_UPLOADS) as pool:
        list(pool.map(upload, [*image.layers, image.config]))
    with Client(port) as client:
        client.put(image, tag)


class Site:
    """Nodes on loopback that host the registry `bench`, with a replica on each. Clients use the first node."""

    def __init__(self, folder: Path, count: int) -> None:
        self.folders = [folder / f"n{number}" for number in range(1, count + 1)]
        self.ports: list[int] = [free_port() for _ in self.folders]
        self.port = self.ports[0]
        for number, (node, port) in enumerate(zip(self.folders, self.ports, strict=True), 1):
            node.mkdir(parents=True)
            (node / "node.toml").write_text(
                f'sumdb = []\n[node]\nname = "{node.name}"\ndata_dir = "{node}/data"\nlisten = ["127.0.0.1:{port}"]\n'
                '[go]\nupstreams = "off"\n[registry]\npublic = false\n'
                f'[[registry.hosted]]\nname = "bench"\npush = ["anyone"]\nreplicas = {count}\n'
                f'[cluster]\nlisten = "127.0.0.{number}:{free_port(f"127.0.0.{number}")}"\n'
            )
        if count > 1:
            run(self._command(0, "cluster", "init", "--role", "private"))
            token = run(self._command(0, "cluster", "invite", "--reusable", "--role", "private"))
            for index in range(1, count):
                run(self._command(index, "join", "-"), input=token)
        self.nodes = [self._start(index) for index in range(count)]
        self.wait_for_replicas()

    def _command(self, index: int, *words: str) -> list[str]:
        return [os.environ["EDGENODE"], *words, "--config", str(self.folders[index] / "node.toml")]

    def _start(self, index: int) -> Program:
        node = Program("edgenode", self._command(index, "run"), str(self.folders[index] / "node.log"))

        def is_ready() -> bool:
            try:
                with Client(self.ports[index]) as client:
                    return client.request("GET", "/readyz", (200, 503))[0].status == 200
            except OSError:
                return False

        node.wait_until(is_ready, 300)
        return node

    def wait_for_replicas(self) -> None:
        def is_replicated() -> bool:
            try:
                with Client(self.port, "bench/probe") as client:
                    client.push(Image("probe", []), "probe")
            except Failed:
                return False
            return True

        self.nodes[0].wait_until(is_replicated, 60)

    def restart(self, tag: str) -> float:
        """Restarts the first node. Returns the seconds from the start of its process until it has served the tag."""
        self.nodes[0].stop(patience=60)
        start = time.perf_counter()
        self.nodes[0] = self._start(0)
        with Client(self.port) as client:
            client.request("GET", f"{client.base}/manifests/{tag}", (200,))
        return time.perf_counter() - start

    def stop(self) -> None:
        for node in self.nodes:
            node.stop()
