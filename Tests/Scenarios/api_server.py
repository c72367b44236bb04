"""A real kube-apiserver with etcd on loopback. The token `reader` belongs to the user `edgenode`, who starts without rights."""

import json
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

from harness import ROOT, wait_until
from ports import free_port

CHECKERS = ROOT / ".cache/checkers"
MERGE = "application/merge-patch+json"


def chart_object(kind):
    """The first object of that kind that the chart renders."""
    sys.path.insert(0, str(CHECKERS / "python"))
    import yaml

    documents = yaml.safe_load_all((ROOT / "packaging/kubernetes/edgenode.yaml").read_text())
    return next(document for document in documents if document and document["kind"] == kind)


class APIServer:
    def __init__(self, add_cleanup):
        folder = tempfile.TemporaryDirectory(prefix="edgenode-")
        add_cleanup(folder.cleanup)
        self.add_cleanup, self.folder = add_cleanup, Path(folder.name)
        self.port, self.etcd, self.ca = free_port(), f"http://127.0.0.1:{free_port()}", self.folder / "apiserver.crt"
        self.environment = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(self.port)}
        (self.folder / "tokens").write_text('admin,admin,1,"system:masters"\nreader,edgenode,2\n')
        subprocess.run(["openssl", "genrsa", "-out", self.folder / "account.key", "2048"], check=True, capture_output=True)
        # The server's own certificate would be valid only at the machine's time, which need not be that of the test.
        request = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=api -keyout apiserver.key -out apiserver.crt"
        names = "subjectAltName=IP:127.0.0.1,DNS:localhost"
        subprocess.run(["openssl", *request.split(), "-days", "365", "-addext", names], cwd=self.folder, check=True, capture_output=True)
        self.run_program(
            "etcd", f"--data-dir={self.folder}/etcd", f"--listen-client-urls={self.etcd}", f"--advertise-client-urls={self.etcd}",
            f"--listen-peer-urls=http://127.0.0.1:{free_port()}",
        )
        self.start()

    def run_program(self, name, *words):
        with open(self.folder / f"{name}.log", "a") as log:
            process = subprocess.Popen([CHECKERS / "bin" / name, *words], stdout=log, stderr=log)
        self.add_cleanup(process.wait)
        self.add_cleanup(process.kill)
        return process

    def start(self):
        key = self.folder / "account.key"
        self.process = self.run_program(
            "kube-apiserver", f"--etcd-servers={self.etcd}", f"--cert-dir={self.folder}", "--bind-address=127.0.0.1",
            f"--secure-port={self.port}", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
            "--service-account-issuer=https://issuer.test", f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}", f"--token-auth-file={self.folder}/tokens",
            "--authorization-mode=RBAC", "--disable-admission-plugins=ServiceAccount",
        )

        def is_ready():
            try:
                return self.request("GET", "/api/v1/namespaces/default")
            except OSError:
                time.sleep(0.5)
                return False

        wait_until(is_ready, "kube-apiserver serves", 300)

    def request(self, method, path, body=None, kind="application/json"):
        headers = {"Authorization": "Bearer admin", "Content-Type": kind}
        request = urllib.request.Request(f"https://127.0.0.1:{self.port}{path}", body and json.dumps(body).encode(), headers, method=method)
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}),
            urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca)),
        )
        with opener.open(request, timeout=60) as response:
            return json.load(response)
