"""A registry with TLS and a token service, as public registries have them, and a proxy that leads every name to it."""

import json
import re
import secrets
import select
import socket
import socketserver
import ssl
import subprocess
import tempfile
import threading
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from upstreams import Registry, digest_of, error

TOKEN_HOST = "auth.vendor.example"


class Certificate:
    """A self-signed certificate for some DNS names."""

    def __init__(self, *names):
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        with tempfile.TemporaryDirectory() as folder:
            words = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-keyout", "key", "-out", "crt"]
            extension = "subjectAltName=" + ",".join(f"DNS:{name}" for name in names)
            subprocess.run([*words, "-subj", f"/CN={names[0]}", "-addext", extension], cwd=folder, check=True, capture_output=True)
            self.context.load_cert_chain(f"{folder}/crt", f"{folder}/key")
            self.pem = Path(folder, "crt").read_text()


class TokenRegistry(Registry):
    """Anybody may pull the repositories that are not below `vendor/`. All else needs `login` or `identity_token`."""

    def __init__(self, certificate, login, identity_token="refresh-me"):
        self.tls, self.login, self.identity_token = certificate.context, login, identity_token
        self.realm = f"https://{TOKEN_HOST}/token"
        self.tokens, self.uploads = {}, {}
        super().__init__()

    def read_body(self, request):
        if request.headers.get("Transfer-Encoding") != "chunked":
            return super().read_body(request)
        chunks = []
        while size := int(request.rfile.readline(), 16):
            chunks.append(request.rfile.read(size))
            request.rfile.readline()
        request.rfile.readline()
        return b"".join(chunks)

    def realm_for(self, request):
        return self.realm

    def issue_token(self, request, query):
        fields = parse_qs(request.body.decode() if request.command == "POST" else query)
        if "password" in fields:
            return 404, {}, b""
        offered = fields.get("refresh_token", [request.headers.get("Authorization")])[0]
        if offered not in (None, self.login, self.identity_token):
            return 401, {"Content-Type": "application/json"}, b'{"details": "incorrect username or password"}'
        token = secrets.token_hex()
        self.tokens[f"Bearer {token}"] = (offered is not None, " ".join(fields.get("scope", [])))
        return 200, {"Content-Type": "application/json"}, json.dumps({"token": token, "access_token": token, "expires_in": 300}).encode()

    def permits(self, request, repository):
        if request.headers.get("Authorization") not in self.tokens:
            return False
        is_member, scopes = self.tokens[request.headers["Authorization"]]
        if repository is None:
            return True
        is_read = request.command in ("GET", "HEAD")
        if not re.search(rf"repository:{repository}:\S*{'pull' if is_read else 'push'}", scopes):
            return False
        return is_member or (is_read and not repository.startswith("vendor/"))

    def answer(self, request):
        url = urlsplit(request.path)
        if url.path == urlsplit(self.realm_for(request)).path:
            return self.issue_token(request, url.query)
        if not url.path.startswith("/v2/"):
            return 200, {}, b"a web page"
        match = re.match(r"/v2/(.+?)/(manifests|blobs|tags|referrers)/", url.path)
        if not self.permits(request, match and match[1]):
            status, headers, body = error(401, "UNAUTHORIZED")
            return status, {**headers, "WWW-Authenticate": f'Bearer realm="{self.realm_for(request)}",service="vendor"'}, body
        if request.command == "PATCH":
            self.uploads[url.path] = self.uploads.get(url.path, b"") + request.body
            return 202, {"Location": url.path, "Range": f"0-{len(self.uploads[url.path]) - 1}"}, b""
        request.body = self.uploads.pop(url.path, b"") + request.body
        status, headers, body = super().answer(request)
        if status == 201:
            headers["Docker-Content-Digest"] = digest_of(request.body)
        return status, headers, body


class ProxyTo(socketserver.ThreadingTCPServer):
    """An HTTP proxy that connects each CONNECT request to one server, whatever its target."""

    daemon_threads = True

    def __init__(self, server):
        self.destination, self.targets = server.listener.server_address, []
        super().__init__(("127.0.0.1", 0), None)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def finish_request(self, request, client_address):
        head = b""
        while not head.endswith(b"\r\n\r\n") and (byte := request.recv(1)):
            head += byte
        self.targets.append(head.split()[1].decode())
        with socket.create_connection(self.destination) as server:
            request.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            while data := (source := select.select([request, server], [], [])[0][0]).recv(1 << 16):
                (server if source is request else request).sendall(data)

    def handle_error(self, request, client_address):
        """Nodes close connections whenever they like."""

    def close(self):
        self.shutdown()
        self.server_close()
