"""Real S3 servers on loopback, a client for them, and a relay through which a test can make them unavailable."""

import contextlib
import hashlib
import hmac
import http.client
import json
import socket
import subprocess
import tempfile
import threading
import time
from pathlib import Path
from urllib.parse import quote
from xml.etree import ElementTree

from dates import machine_time, skip_when_ahead
from harness import ROOT, Reply, wait_until
from ports import free_port

KEY, SECRET, REGION = "test-access-key", "test-secret-key-0123456789", "eu-west-1"
PROGRAMS = ROOT / ".cache/checkers/bin"


def signature(method, path, query, headers, payload, service="s3", region=REGION, secret=SECRET):
    """Returns the scope and the signature, in version 4. `headers` are the signed ones, with lower-case names."""
    lines = "".join(f"{name}:{value}\n" for name, value in sorted(headers.items()))
    request = "\n".join([method, path, query, lines, ";".join(sorted(headers)), payload])
    scope = [headers["x-amz-date"][:8], region, service, "aws4_request"]
    text = "\n".join(["AWS4-HMAC-SHA256", headers["x-amz-date"], "/".join(scope), hashlib.sha256(request.encode()).hexdigest()])
    key = f"AWS4{secret}".encode()
    for part in [*scope, text]:
        key = hmac.digest(key, part.encode(), "sha256")
    return "/".join(scope), key.hex()


class S3Server:
    """`kind` is "minio" or "seaweedfs". The server has one empty bucket, `name`."""

    def __init__(self, kind="minio", address="127.0.0.1", name="releases"):
        skip_when_ahead("the S3 servers are Go programs, which ignore the shift")
        self.folder, self.address, self.name = tempfile.TemporaryDirectory(prefix="edgenode-s3-"), address, name
        folder, (self.port, *ports) = Path(self.folder.name), [free_port() for _ in range(8)]
        environment = {"HOME": str(folder), "PATH": "/usr/bin:/bin"}
        if kind == "minio":
            words = [PROGRAMS / "minio", "server", "--quiet", "--address", f"{address}:{self.port}", folder / "data"]
            environment |= {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_SITE_REGION": REGION}
            environment |= {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "MINIO_CI_CD": "on"}
        else:
            user = {"name": "test", "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}
            (folder / "s3.json").write_text(json.dumps({"identities": [user]}))
            names = ["s3.port.grpc", *(f"{part}.port{grpc}" for part in ("master", "volume", "filer") for grpc in ("", ".grpc"))]
            words = [PROGRAMS / "weed", "server", f"-dir={folder}", f"-ip={address}", f"-ip.bind={address}", "-s3"]
            words += [f"-s3.config={folder}/s3.json", f"-s3.port={self.port}", "-s3.port.iceberg=0", "-master.raftHashicorp"]
            words += ["-master.telemetry=false", "-master.volumeSizeLimitMB=256", "-volume.max=100", "-volume.minFreeSpace=0"]
            words += [f"-{name}={port}" for name, port in zip(names, ports, strict=True)]
        with open(folder / "log", "w") as log:
            self.process = subprocess.Popen(words, env=environment, cwd=folder, stdout=log, stderr=log)

        def is_ready():
            assert self.process.poll() is None, (folder / "log").read_text()[-3000:]
            with contextlib.suppress(OSError):
                return self.ask("PUT").status in (200, 409) and self.ask("PUT", "ready", b"x" * 4096).status == 200
            return False

        try:
            wait_until(is_ready, f"{kind} starts")
        except BaseException:
            self.close()
            raise
        # A new SeaweedFS can block its next write for 20 seconds while it creates volumes, longer than a node waits.
        self.delete("ready")
        self.put("warm-up/object", b"x")

    def close(self):
        self.process.kill()
        self.process.wait()
        self.folder.cleanup()

    def ask(self, method, key="", body=b"", query=None):
        path = quote(f"/{self.name}/{key}".rstrip("/"))
        text = "&".join(f"{name}={quote(value, safe='')}" for name, value in sorted((query or {}).items()))
        payload, now = hashlib.sha256(body).hexdigest(), time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(machine_time()))
        headers = {"host": f"{self.address}:{self.port}", "x-amz-date": now, "x-amz-content-sha256": payload}
        scope, signed = signature(method, path, text, headers, payload)
        names = ";".join(sorted(headers))
        headers["authorization"] = f"AWS4-HMAC-SHA256 Credential={KEY}/{scope}, SignedHeaders={names}, Signature={signed}"
        with contextlib.closing(http.client.HTTPConnection(self.address, self.port, timeout=60)) as connection:
            connection.request(method, f"{path}?{text}" if text else path, body, headers)
            response = connection.getresponse()
            return Reply(response.status, response.headers, response.read())

    def get(self, key):
        """Returns None if the object does not exist."""
        reply = self.ask("GET", key)
        assert reply.status in (200, 404), reply
        return reply.body if reply.status == 200 else None

    def put(self, key, body):
        assert self.ask("PUT", key, body).status == 200

    def delete(self, key):
        assert self.ask("DELETE", key).status in (200, 204)

    def keys(self, prefix=""):
        keys, query = [], {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self.ask("GET", query=query).body)
            keys += [key.text for key in page.iterfind("{*}Contents/{*}Key")]
            if page.findtext("{*}IsTruncated") != "true":
                return keys
            query["continuation-token"] = page.findtext("{*}NextContinuationToken")

    def settings(self, node, prefix, more="", port=None):
        """Returns [bucket] and [aws] for a node. `more` goes into [bucket]; `port` may be that of a relay."""
        url = "" if prefix is None else f'url = "s3://{self.name}/{prefix}"\n'
        secret = node.write("bucket.secret", SECRET + "\n")
        return (
            f'[bucket]\n{url}endpoint = "http://{self.address}:{port or self.port}"\nregion = "{REGION}"\n{more}\n'
            f'[aws]\naccess_key_id = "{KEY}"\nsecret_key_file = "{secret}"\n'
        )


class Relay:
    """Forwards TCP connections to a port on loopback. `state` is "up", "down" (connections are closed) or "silent"."""

    def __init__(self, target):
        self.target, self.state, self.listener = target, "up", socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, server = self.listener.accept()[0], socket.create_connection(("127.0.0.1", self.target))
                for pair in (client, server), (server, client):
                    pair[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=self.copy, args=pair, daemon=True).start()

    def copy(self, source, target):
        with source, contextlib.suppress(OSError):
            with contextlib.suppress(OSError):
                while data := source.recv(1 << 16):
                    while self.state == "silent":
                        time.sleep(0.02)
                    if self.state == "down":
                        break
                    target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.state = "down"
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
