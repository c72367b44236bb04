"""Stand-ins for DNS, Docker Hub, proxy.golang.org and a checksum database, under names that need no settings."""

import gzip
import io
import json
import random
import re
import socket
import socketserver
import ssl
import struct
import subprocess
import tempfile
import threading
import zipfile
from collections import Counter
from pathlib import Path

from attested_images import AttestedImage
from checksum_database import NAME, ChecksumDatabase
from upstreams import Registry, digest_of
from wan import Host
from wan_images import layer_of

HUB, PROXY = "registry-1.docker.io", "proxy.golang.org"
# Large enough for a second transfer to show in a link's byte count.
FILE_SIZE = 1_000_000


def serve_dns(case, address, lookup):
    """Answers queries in this thread's network namespace. `lookup` returns a name's IPv4 address, or None."""

    class Handler(socketserver.DatagramRequestHandler):
        def handle(self):
            query = self.rfile.read()
            question = query[12 : query.index(0, 12) + 5]
            labels, rest = [], question
            while rest[0]:
                labels, rest = [*labels, rest[1 : rest[0] + 1].decode()], rest[rest[0] + 1 :]
            found = lookup(".".join(labels))
            has_answer = bool(found) and question.endswith(struct.pack("!HH", 1, 1))
            record = struct.pack("!HHHIH", 0xC00C, 1, 1, 5, 4) + socket.inet_aton(found) if has_answer else b""
            self.wfile.write(query[:2] + struct.pack("!5H", 0x8180 if found else 0x8183, 1, has_answer, 0, 0) + question + record)

    server = case.enterContext(socketserver.UDPServer((address, 53), Handler))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    case.addCleanup(server.shutdown)


class Internet(Registry):
    """One host on `network`. Its clients must trust `certificate`, and use `address` as their name server."""

    port = 443

    def __init__(self, case, network, modules, registries=()):
        """`modules` maps MODULE@VERSION to its files, with the versions in ascending order. `registries` are further names."""
        host = Host(case, network)
        self.address, self.files = host.address, {}
        self.names = dict.fromkeys((HUB, PROXY, NAME, *registries), self.address)
        self.sums = ChecksumDatabase([self.add_module(name, files) for name, files in modules.items()])
        case.addCleanup(self.sums.close)
        folder = Path(case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=internet -keyout key -out crt -addext"
        names = ",".join(f"DNS:{name}" for name in self.names)
        subprocess.run([*request.split(), f"subjectAltName={names}"], cwd=folder, check=True, capture_output=True)
        self.certificate = (folder / "crt").read_text()
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(folder / "crt", folder / "key")
        with host.inside():
            super().__init__()
            serve_dns(case, self.address, self.names.get)
        case.addCleanup(self.close)

    def add_module(self, name, files):
        module, version = name.split("@")
        output = io.BytesIO()
        with zipfile.ZipFile(output, "w") as archive:
            for path, content in {**files, "noise": random.Random(name).randbytes(FILE_SIZE)}.items():
                archive.writestr(zipfile.ZipInfo(f"{name}/{path}"), content)
        info = json.dumps({"Version": version, "Time": "2020-01-01T00:00:00Z"}).encode()
        versions = self.files.get(f"/{module}/@v/list", b"") + f"{version}\n".encode()
        parts = {"latest": info, "v/list": versions, f"v/{version}.info": info, f"v/{version}.mod": files["go.mod"].encode()}
        self.files |= {f"/{module}/@{part}": body for part, body in {**parts, f"v/{version}.zip": output.getvalue()}.items()}
        return output.getvalue()

    def add_image(self, reference, base=None, layer_count=2):
        """Publishes an official image with two platforms, such as nginx:1.27. Its own layers follow those of the image `base`."""
        name, tag = reference.split(":")
        layers = [layer_of(random.Random(f"{reference} {number}").randbytes(FILE_SIZE)) for number in range(layer_count)]
        layers = [*(base.layers if base else ()), *layers]
        diff_ids = [digest_of(gzip.decompress(layer)) for layer in layers]
        image = AttestedImage({"config": {}, "rootfs": {"type": "layers", "diff_ids": diff_ids}}, layers)
        image.layers, image.diff_ids = layers, diff_ids
        for part in image.parts:
            self.add(f"library/{name}", part.digest, part)
        self.add(f"library/{name}", tag, image)
        return image

    def answer(self, request):
        if request.headers["Host"] == NAME:
            return self.sums.answer(request)
        if request.headers["Host"] == PROXY:
            return (200, {}, self.files[request.path]) if request.path in self.files else (404, {"Content-Type": "text/plain"}, b"not found")
        return super().answer(request)

    def downloads(self):
        """Counts the downloads of each file that cannot change."""
        return Counter(path for method, path, _ in self.requests if method == "GET" and re.search(r"/sha256:|\.(zip|mod)$|^/lookup/", path))
