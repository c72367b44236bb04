"""Stand-ins for a registry that accepts pushes and for a module proxy, and content for them."""

import hashlib
import io
import json
import re
import threading
import uuid
import zipfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
INDEX = "application/vnd.oci.image.index.v1+json"


def digest_of(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


def descriptor(data, media_type):
    return {"mediaType": media_type, "digest": digest_of(data), "size": len(data)}


class Image:
    def __init__(self, seed, layer=None, **fields):
        self.layer = layer or f"layer of {seed}".encode()
        self.config = json.dumps({"architecture": "amd64", "os": "linux", "seed": seed}).encode()
        self.blobs = {digest_of(blob): blob for blob in (self.config, self.layer)}
        self.layer_digest, self.type = digest_of(self.layer), MANIFEST
        document = {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": descriptor(self.config, "application/vnd.oci.image.config.v1+json"),
            "layers": [descriptor(self.layer, "application/vnd.oci.image.layer.v1.tar")],
            **fields,
        }
        self.manifest = json.dumps({k: v for k, v in document.items() if v}, separators=(",", ":")).encode()
        self.digest = digest_of(self.manifest)


class Index:
    def __init__(self, *images):
        entries = [descriptor(image.manifest, image.type) for image in images]
        self.manifest = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode()
        self.digest, self.type, self.blobs = digest_of(self.manifest), INDEX, {}


def module_zip(path, version="v1.0.0"):
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as archive:
        archive.writestr(zipfile.ZipInfo(f"{path}@{version}/go.mod"), f"module {path}\n")
    return output.getvalue()


class Server:
    """Answers by `hook(request)` if that returns something, else by `answer`. While `down`, it drops connections."""

    address, port = "127.0.0.1", 0
    # An `ssl.SSLContext`, for a server with TLS.
    tls = None

    def __init__(self):
        self.hook, self.down, self.requests = lambda request: None, False, []
        server = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def log_message(self, *words):
                pass

            def handle_request(self):
                self.body = server.read_body(self)
                if server.down:
                    self.close_connection = True
                    return
                server.requests.append((self.command, self.path, self.headers.get("Authorization")))
                status, headers, body = server.hook(self) or server.answer(self)
                self.send_response(status)
                for name, value in {"Content-Length": len(body), **headers}.items():
                    self.send_header(name, str(value))
                self.end_headers()
                if self.command != "HEAD":
                    server.write_body(self, body)

            do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = do_CONNECT = handle_request

        class Listener(ThreadingHTTPServer):
            request_queue_size = 128

            def handle_error(self, request, address):
                """Nodes close connections whenever they like."""

        self.listener = Listener((self.address, self.port), Handler)
        if self.tls:
            self.listener.socket = self.tls.wrap_socket(self.listener.socket, server_side=True, do_handshake_on_connect=False)
        self.url = f"http{'s' if self.tls else ''}://{self.address}:{self.listener.server_port}"
        threading.Thread(target=self.listener.serve_forever, args=(0.05,), daemon=True).start()

    def read_body(self, request):
        return request.rfile.read(int(request.headers.get("Content-Length", 0)))

    def write_body(self, request, body):
        request.wfile.write(body)

    def close(self):
        self.listener.shutdown()
        self.listener.server_close()


def error(status, code):
    headers = {"Content-Type": "application/json"}
    if status == 401:
        headers["WWW-Authenticate"] = 'Basic realm="registry"'
    return status, headers, json.dumps({"errors": [{"code": code, "message": code.lower()}]}).encode()


class Registry(Server):
    """With `logins`, only repositories below `public/` can be read without one. It does not validate manifests."""

    def __init__(self, logins=()):
        self.logins, self.blobs, self.manifests = set(logins), {}, {}
        super().__init__()

    def add(self, repository, tag, image):
        self.blobs.update({(repository, digest): blob for digest, blob in image.blobs.items()})
        for reference in (tag, image.digest):
            self.manifests[repository, reference] = (image.type, image.manifest)

    def digest(self, repository, tag):
        stored = self.manifests.get((repository, tag))
        return stored and digest_of(stored[1])

    def answer(self, request):
        url, method = urlsplit(request.path), request.command
        is_open = method in ("GET", "HEAD") and url.path.startswith("/v2/public/")
        if self.logins and not is_open and request.headers.get("Authorization") not in self.logins:
            return error(401, "UNAUTHORIZED")
        match = re.fullmatch(r"/v2/(.+?)/(manifests|blobs/uploads|blobs|tags|referrers)/([^/]*)", url.path)
        if not match:
            return 200, {"Content-Type": "application/json"}, b"{}"
        repository, kind, reference = match.groups()
        if kind == "tags":
            tags = [tag for name, tag in list(self.manifests) if name == repository and ":" not in tag]
            return 200, {"Content-Type": "application/json"}, json.dumps({"tags": tags}).encode()
        if kind == "referrers":
            return 200, {"Content-Type": INDEX}, Index().manifest
        if kind == "blobs/uploads":
            if method == "PUT":
                self.blobs[repository, parse_qs(url.query)["digest"][0]] = request.body
                return 201, {}, b""
            return 202, {"Location": f"/v2/{repository}/blobs/uploads/{uuid.uuid4()}"}, b""
        if kind == "blobs":
            blob = self.blobs.get((repository, reference))
            return (200, {"Docker-Content-Digest": reference}, blob) if blob else error(404, "BLOB_UNKNOWN")
        if method == "PUT":
            for name in (reference, digest_of(request.body)):
                self.manifests[repository, name] = (request.headers["Content-Type"], request.body)
            return 201, {"Docker-Content-Digest": digest_of(request.body)}, b""
        if (repository, reference) not in self.manifests:
            return error(404, "MANIFEST_UNKNOWN")
        media_type, body = self.manifests[repository, reference]
        return 200, {"Content-Type": media_type, "Docker-Content-Digest": digest_of(body)}, body

    def table(self, name, more=""):
        return f'[[registry.upstream]]\nname = "{name}"\nurl = "{self.url}"\n{more}\n'


class ModuleProxy(Server):
    """Has v1.0.0 of every module."""

    def answer(self, request):
        path, _, file = request.path[1:].partition("/@")
        info = b'{"Version":"v1.0.0","Time":"2020-01-01T00:00:00Z"}'
        files = {
            "latest": info,
            "v/list": b"v1.0.0\n",
            "v/v1.0.0.info": info,
            "v/v1.0.0.mod": f"module {path}\n".encode(),
            "v/v1.0.0.zip": module_zip(path),
        }
        return (200, {}, files[file]) if file in files else (404, {"Content-Type": "text/plain"}, b"not found")
