"""Adds HTTPS servers with their own names, such as a company's registry, to the stand-in for the internet."""

import subprocess
import tempfile
from pathlib import Path


def add_hosts(case, internet, servers):
    """`servers` maps host names to a `Server` or a function that answers a request. Call this before a machine boots."""
    for server in servers.values():
        if not callable(server):
            case.addCleanup(server.close)
    internet.names |= dict.fromkeys(servers, internet.address)
    folder = Path(case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
    request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=internet -keyout key -out crt -addext"
    names = ",".join(f"DNS:{name}" for name in internet.names)
    subprocess.run([*request.split(), f"subjectAltName={names}"], cwd=folder, check=True, capture_output=True)
    internet.certificate = (folder / "crt").read_text()
    internet.tls.load_cert_chain(folder / "crt", folder / "key")
    answers = {name: server if callable(server) else server.answer for name, server in servers.items()}
    internet.hook = lambda request: answers.get(request.headers["Host"], lambda _: None)(request)
