"""The upstream registry and module proxy of section `steady`."""

import functools
import io
import json
import random
import threading
import zipfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from .hosting import MANIFEST, Blob, Image
from .local_nodes import REGISTRY, digest_of
from .steady_trace import Part, Unit


@functools.lru_cache(maxsize=512)
def blob_of(part: Part) -> Blob:
    return Blob.of(random.Random(part.name).randbytes(part.size))


def files_of(unit: Unit) -> dict[str, bytes]:
    """Returns the responses that a client needs for a unit, by their paths at the upstream, in the order of its requests."""
    if unit.is_image:
        image = Image(unit.parts[-1].name, [blob_of(part) for part in unit.parts])
        found = {f"/v2/{unit.name}/manifests/{name}": image.manifest for name in (unit.version, digest_of(image))}
        return found | {f"/v2/{unit.name}/blobs/{blob.digest}": content_of(blob) for blob in (image.config, *image.layers)}
    archive, description = io.BytesIO(), f"module {unit.name}\n".encode()
    with zipfile.ZipFile(archive, "w") as files:
        for name, content in ("go.mod", description), ("data", content_of(blob_of(unit.parts[0]))):
            files.writestr(zipfile.ZipInfo(f"{unit.name}@{unit.version}/{name}"), content)
    stem, info = f"/{unit.name}/@v/{unit.version}", json.dumps({"Version": unit.version, "Time": "2026-01-01T00:00:00Z"})
    return {f"{stem}.info": info.encode(), f"{stem}.mod": description, f"{stem}.zip": archive.getvalue()}


def content_of(blob: Blob) -> bytes:
    assert isinstance(blob.content, bytes)
    return blob.content


def path_at_node(path: str) -> str:
    return path.replace("/v2/", f"/v2/{REGISTRY}/", 1)


class Origin:
    """Serves the units of the current day, and counts the bytes that it sends."""

    def __init__(self) -> None:
        self.files: dict[str, bytes] = {}
        self.sent, self.is_down = 0, False
        origin, counting = self, threading.Lock()

        class Handler(BaseHTTPRequestHandler):
            protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

            def log_message(self, *_: object) -> None:
                pass

            def do_GET(self) -> None:
                if origin.is_down:
                    self.close_connection = True
                    return
                body = b"{}" if self.path == "/v2/" else origin.files.get(self.path.partition("?")[0])
                self.send_response(404 if body is None else 200)
                self.send_header("Content-Length", str(len(body or b"")))
                if body and "/manifests/" in self.path:
                    self.send_header("Content-Type", MANIFEST)
                    self.send_header("Docker-Content-Digest", Blob.of(body).digest)
                self.end_headers()
                if body and self.command == "GET":
                    with counting:
                        origin.sent += len(body)
                    self.wfile.write(body)

            do_HEAD = do_GET

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
