"""Large layers made of this machine's files, and their transfer without holding them in memory."""

import hashlib
import http.client
import io
import json
import os
import shutil
import ssl
import subprocess
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from harness import ROOT, Node

GO_GZIP = """package main

import ("compress/gzip"; "io"; "os")

func main() {
	writer := gzip.NewWriter(os.Stdout)
	if _, err := io.Copy(writer, os.Stdin); err != nil || writer.Close() != nil { os.Exit(1) }
}
"""

File = tuple[str, bytes]


@dataclass
class Layer:
    path: Path
    digest: str
    size: int

    @classmethod
    def of(cls, path: Path) -> "Layer":
        with open(path, "rb") as file:
            return cls(path, "sha256:" + hashlib.file_digest(file, "sha256").hexdigest(), path.stat().st_size)

    @property
    def descriptor(self) -> dict[str, Any]:
        kind = "zstd" if self.path.suffix == ".zst" else "gzip"
        return {"mediaType": f"application/vnd.oci.image.layer.v1.tar+{kind}", "digest": self.digest, "size": self.size}


def machine_paths() -> Iterator[Path]:
    """Yields the programs, libraries, archives and scripts under /usr, always in the same order."""
    for directory, subdirectories, names in os.walk("/usr"):
        subdirectories.sort()
        for name in sorted(names):
            path = Path(directory, name)
            if path.is_file() and not path.is_symlink() and os.access(path, os.R_OK):
                yield path


def machine_files() -> Iterator[File]:
    """Yields a sample of the machine's files. Most large ones are packed with zstd, which fills a layer with less CPU time."""
    large_count = 0
    for number, path in enumerate(machine_paths()):
        name = str(path.relative_to("/"))
        if path.stat().st_size < 2 << 20:
            if number % 3 == 0:
                yield name, path.read_bytes()
            continue
        large_count += 1
        if large_count % 8 == 0 or path.suffix == ".jar":
            yield name, path.read_bytes()
        else:
            yield f"{name}.zst", subprocess.run(["zstd", "-1", "-qc", path], capture_output=True, check=True).stdout


def docker_gzip(folder: Path) -> list[str]:
    """Returns a command that compresses with Go's gzip, as Docker and BuildKit do."""
    program = folder / "go-gzip"
    if not program.exists():
        (folder / "gzip.go").write_text(GO_GZIP)
        environment = os.environ | {"GOCACHE": str(folder / "go-cache")}
        subprocess.run([ROOT / ".cache/go/1.27.3/bin/go", "build", "-o", program, "gzip.go"], cwd=folder, env=environment, check=True)
    return [str(program)]


def add(archive: tarfile.TarFile, name: str, data: bytes, build: int) -> None:
    entry = tarfile.TarInfo(name)
    entry.size = len(data)
    entry.mtime = 1_700_000_000 + build
    archive.addfile(entry, io.BytesIO(data))


def write_builds(paths: list[Path], compress: list[str], files: Iterator[File], size: int) -> list[Layer]:
    """Writes successive builds of a layer with at least `size` compressed bytes, unless they exist.

    Every build has new timestamps, and changes every tenth file.
    """
    if not all(path.exists() for path in paths):
        partial = [path.with_suffix(".partial") for path in paths]
        outputs: list[IO[bytes]] = [path.open("wb") for path in partial]
        compressors = [subprocess.Popen(compress, stdin=subprocess.PIPE, stdout=output) for output in outputs]
        archives = [tarfile.open(fileobj=compressor.stdin, mode="w|", bufsize=1 << 16, copybufsize=1 << 16) for compressor in compressors]  # noqa: SIM115
        for number, (name, data) in enumerate(files):
            for build, archive in enumerate(archives):
                middle = len(data) // 2
                change = f"build {build}".encode() if build and number % 10 == 0 else b""
                add(archive, name, data[:middle] + change + data[middle:], build)
            if partial[0].stat().st_size >= size:
                break
        for archive, compressor, output in zip(archives, compressors, outputs, strict=True):
            archive.close()
            compressor.communicate()
            output.close()
            assert compressor.returncode == 0
        assert partial[0].stat().st_size >= size, "this machine has too few files"
        for old, new in zip(partial, paths, strict=True):
            shutil.move(old, new)
    return [Layer.of(path) for path in paths]


def connect(node: Node) -> http.client.HTTPSConnection:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return http.client.HTTPSConnection("127.0.0.1", node.port, timeout=900, context=context, blocksize=1 << 20)


def push(node: Node, repository: str, tag: str, layers: list[Layer], login: str) -> None:
    connection = connect(node)

    def send(method: str, path: str, body: Any, size: int, kind: str = "application/octet-stream") -> None:
        connection.request(method, f"/v2/{repository}/{path}", body, {"Authorization": login, "Content-Length": str(size), "Content-Type": kind})
        response = connection.getresponse()
        text = response.read()
        assert response.status == 201, text

    for layer in layers:
        with open(layer.path, "rb") as file:
            send("POST", f"blobs/uploads/?digest={layer.digest}", file, layer.size)
    config = json.dumps({"architecture": "amd64", "os": "linux", "tag": tag}).encode()
    digest = "sha256:" + hashlib.sha256(config).hexdigest()
    send("POST", f"blobs/uploads/?digest={digest}", config, len(config))
    kind = "application/vnd.oci.image.manifest.v1+json"
    descriptor = {"mediaType": "application/vnd.oci.image.config.v1+json", "digest": digest, "size": len(config)}
    manifest = json.dumps({"schemaVersion": 2, "mediaType": kind, "config": descriptor, "layers": [layer.descriptor for layer in layers]}).encode()
    send("PUT", f"manifests/{tag}", manifest, len(manifest), kind)
    connection.close()


def pull(node: Node, repository: str, tag: str) -> list[str]:
    """Returns the digests of the bytes that the node sends for the layers of an image."""
    connection = connect(node)

    def get(path: str) -> http.client.HTTPResponse:
        connection.request("GET", f"/v2/{repository}/{path}")
        response = connection.getresponse()
        assert response.status == 200, response.read()
        return response

    layers = json.load(get(f"manifests/{tag}"))["layers"]
    digests = ["sha256:" + hashlib.file_digest(get(f"blobs/{layer['digest']}"), "sha256").hexdigest() for layer in layers]
    connection.close()
    return digests
