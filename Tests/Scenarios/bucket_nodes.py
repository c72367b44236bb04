"""Scenarios with nodes that share a prefix of a real bucket."""

import contextlib
import http.client
import io
import json
import random
import signal
import uuid
import zipfile

from buckets import S3Server
from dates import SHIFT
from harness import freeze, wait_until
from hosted_images import APP, DeletionScenario, hosted
from requirements import needs_tools
from upstreams import Image, Server, module_zip

MODULE = "corp.example/lib"
MODULES = '[[go.hosted]]\nmodules = ["corp.example/*"]\npush = ["anyone"]\n'
TABLES = hosted() + MODULES
# Soon after its start, a node with these tables adds a segment that records its settings.
IMMUTABLE = hosted('immutable_tags = ["fixed*"]') + MODULES
SMALL = TABLES + '[store]\ncapacity = "64 MiB"\n'
FAST = 'poll = "200ms"\n'
# The node reads the log only when a request needs it.
NO_POLL = 'poll = "1h"\n'


def large(seed, size=100_000):
    return Image(seed, random.Random(seed).randbytes(size))


def other_zip():
    """Returns v1.0.0 of the module with other contents."""
    output = io.BytesIO(module_zip(MODULE))
    with zipfile.ZipFile(output, "a") as archive:
        archive.writestr(zipfile.ZipInfo(f"{MODULE}@v1.0.0/a.go"), "package lib\n")
    return output.getvalue()


def check(node):
    checks = json.loads(node.command("status", "--json").stdout)["node"]["checks"]
    return next(entry for entry in checks if entry["name"] == "bucket")


def await_saved(node):
    # The server keeps the real clock while a test runs at the date of its fixtures.
    expected = "available; this machine's clock is wrong" if SHIFT else "available"
    wait_until(lambda: check(node)["summary"] == expected, "the bucket has everything", 30)


def await_problem(node, text):
    wait_until(lambda: text in check(node).get("problem", ""), f"the status says {text!r}", 30)


def doctor(node):
    findings = json.loads(node.command("doctor", "--json", check=False).stdout)
    return "\n".join(f"{f['verdict']} {f['text']}" for f in findings if f["subject"] == "bucket")


def is_on_disk(node, image):
    return any(node.folder.rglob(f"store/blobs/*/*/{image.layer_digest.split(':')[1]}"))


@contextlib.contextmanager
def paused(node):
    freeze(node.process)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def copy_of(segment):
    return segment.replace("/records-", "/copy-")


class Gateway(Server):
    """Forwards requests to an S3 server unchanged, unless `hook` answers them."""

    def __init__(self, server):
        self.server = server
        super().__init__()
        self.port = self.listener.server_port

    def answer(self, request):
        with contextlib.closing(http.client.HTTPConnection(self.server.address, self.server.port, timeout=60)) as connection:
            connection.request(request.command, request.path, request.body or None, dict(request.headers))
            response = connection.getresponse()
            skipped = ("date", "server", "transfer-encoding", "connection")
            headers = {name.title(): value for name, value in response.getheaders() if name.lower() not in skipped}
            return response.status, headers, response.read()


@needs_tools("checkers/bin/minio")
class BucketScenario(DeletionScenario):
    kind = "minio"

    @classmethod
    def setUpClass(cls):
        cls.s3 = S3Server(cls.kind)
        cls.addClassCleanup(cls.s3.close)

    def setUp(self):
        self.prefix = uuid.uuid4().hex[:8]

    def office(self, more=FAST, port=None, tables=TABLES, node=None, attaches=True):
        """Starts a node with an empty disk, by default as an owner of the bucket, or restarts `node`."""
        if node is None:
            node = self.node()
            if attaches:
                self.attach(node)
        node.stop()
        node.configure(tables + self.s3.settings(node, self.prefix, more, port))
        node.start()
        return node

    def attach(self, node):
        """Replaces the node's configuration."""
        node.configure(TABLES + self.s3.settings(node, self.prefix))
        node.command("bucket", "attach")

    def offices(self, count, more=NO_POLL):
        return self.cluster(count, IMMUTABLE + self.s3.settings(self.node(), self.prefix, more))

    def blob_key(self, digest):
        return f"{self.prefix}/blobs/{digest.replace(':', '/')}"

    def keys(self, prefix):
        return self.s3.keys(f"{self.prefix}/{prefix}")

    def publish(self, node, version="v1.0.0"):
        return node.ask("PUT", f"/{MODULE}/@v/{version}.zip", body=module_zip(MODULE, version))

    def assert_module(self, node, version="v1.0.0"):
        self.assertEqual(self.expect(node.ask("GET", f"/{MODULE}/@v/{version}.zip"), 200).body, module_zip(MODULE, version))

    def manifest(self, node, reference):
        return node.ask("GET", f"/v2/{APP}/manifests/{reference}")

    def layer(self, node, image, method="GET", repository=APP, **options):
        return node.ask(method, f"/v2/{repository}/blobs/{image.layer_digest}", **options)

    def remove(self, node, image):
        return node.ask("DELETE", f"/v2/{APP}/manifests/{image.digest}")
