"""The CPU time of a cache hit with single sign-on, signature rules and vulnerability rules on, and with all of them off."""

# mypy: allow-untyped-calls

import base64
import hashlib
import http.client
import json
import subprocess
import time
import zipfile
from pathlib import Path
from typing import Any

from . import load, servers
from .content import Content
from .cpu import wait_until_calm
from .hot_small import Comparison
from .results import OURS, Result

BASELINE = "edgenode without checks"
TOKEN = "edgenode_" + "0" * 64
IMAGE_TYPE = "application/vnd.oci.image.manifest.v1+json"


def openssl(*arguments: str, data: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def put(path: Path, data: bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)


def issue_token(folder: Path) -> str:
    """Writes a provider's key set, and returns one of its tokens."""
    key = str(folder / "provider.key")
    openssl("genrsa", "-out", key, "2048")
    modulus = bytes.fromhex(openssl("rsa", "-in", key, "-noout", "-modulus").decode().strip().partition("=")[2])
    put(folder / "provider.jwks", json.dumps({"keys": [{"kty": "RSA", "n": base64url(modulus), "e": "AQAB"}]}).encode())
    claims = {"iss": "https://login.test", "aud": "edgenode", "sub": "ci", "groups": ["shops"], "exp": int(time.time()) + 3600}
    signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims))
    return f"{signed}.{base64url(openssl('dgst', '-sha256', '-sign', key, data=signed.encode()))}"


def signed_images(content: Content, folder: Path, count: int) -> list[str]:
    """Makes images with cosign signatures, and returns the paths of their manifests and blobs."""
    key, root = str(folder / "cosign.key"), Path(content.folder)
    openssl("ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", key)
    put(folder / "cosign.pub", openssl("pkey", "-in", key, "-pubout"))

    def store(kind: str, data: bytes, media_type: str) -> dict[str, Any]:
        digest = hashlib.sha256(data).hexdigest()
        put(root / kind / digest, data)
        return {"mediaType": media_type, "digest": f"sha256:{digest}", "size": len(data)}

    def manifest(layers: list[dict[str, Any]]) -> bytes:
        config = store("blobs", b"{}", "application/vnd.oci.image.config.v1+json")
        return json.dumps({"schemaVersion": 2, "mediaType": IMAGE_TYPE, "config": config, "layers": layers}).encode()

    paths = []
    for number in range(count):
        layers = [store("blobs", f"{number} {n}".encode().ljust(1000), "application/vnd.oci.image.layer.v1.tar") for n in range(9)]
        digest = store("manifests", manifest(layers), IMAGE_TYPE)["digest"]
        payload = json.dumps({"critical": {"image": {"docker-manifest-digest": digest}, "type": "cosign container image signature"}}).encode()
        layer = store("blobs", payload, "application/vnd.dev.cosign.simplesigning.v1+json")
        signature = base64.b64encode(openssl("dgst", "-sha256", "-sign", key, data=payload)).decode()
        body = manifest([{**layer, "annotations": {"dev.cosignproject.cosign/signature": signature}}])
        store("manifests", body, IMAGE_TYPE)
        put(root / "mod/v2/app/manifests" / f"{digest.replace(':', '-')}.sig", body)
        paths += [f"/v2/{content.repository}/manifests/{digest}"]
        paths += [f"/v2/{content.repository}/blobs/{each['digest']}" for each in layers]
    return paths


def module_zips(content: Content, count: int) -> list[str]:
    """Makes module zips and a database with an advisory for an earlier version of each module; returns the zips' paths."""
    root, paths = Path(content.folder) / "mod", []
    modules = [f"bench.test/zips/m{number}" for number in range(count // 10)]
    for module in modules:
        for version in (f"v1.{minor}.0" for minor in range(10)):
            put(root / module / "@v" / f"{version}.info", json.dumps({"Version": version, "Time": "2020-01-01T00:00:00Z"}).encode())
            with zipfile.ZipFile(root / module / "@v" / f"{version}.zip", "w") as archive:
                archive.writestr(f"{module}@{version}/go.mod", f"module {module}\n".ljust(800))
            paths.append(f"/{module}/@v/{version}.zip")
    index = json.dumps({"modified": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())})
    put(root / "db/index/db.json", index.encode())
    ranges = [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": "0.9.0"}]}]
    with zipfile.ZipFile(root / "db/vulndb.zip", "w") as archive:
        archive.writestr("index/db.json", index)
        archive.writestr("index/modules.json", json.dumps([{"path": m, "vulns": [{"id": f"GO-2026-{n}"}]} for n, m in enumerate(modules)]))
        for number, module in enumerate(modules):
            advisory = {"id": f"GO-2026-{number}", "affected": [{"package": {"name": module, "ecosystem": "Go"}, "ranges": ranges}]}
            archive.writestr(f"ID/GO-2026-{number}.json", json.dumps(advisory))
    return paths


def measure(bench: Any) -> Result:
    result, folder = Result(), Path(bench.folder)
    content = Content(f"{folder}/up")
    token = issue_token(folder)
    cases = {
        "module zips": module_zips(content, bench.choose(5_000, 200)),
        "manifests and blobs": signed_images(content, folder, bench.choose(500, 20)),
    }
    upstream = servers.upstream(content.folder)
    checks = f"""
[access]
request_rate = 1000000
[[access.oidc]]
name = "corp"
issuer = "https://login.test"
audiences = ["edgenode"]
keys_file = "{folder}/provider.jwks"
[[access.rule]]
content = "*"
who = ["group:corp/shops", "network:127.0.0.0/8"]
grant = "private"
[vulndb]
enabled = true
url = "http://127.0.0.1:{upstream.port}/db"
[[policy]]
registry = "*"
signed_by_keys = ["{folder}/cosign.pub"]
[[policy]]
module = "*"
minimum_age = "1s"
deny_vulnerable = true
"""
    plain = f'[[access.token]]\nname = "ci"\nsha256 = "{hashlib.sha256(TOKEN.encode()).hexdigest()}"\n'
    started = {name: servers.node(f"{folder}/{n}", upstream.port, extra=extra) for n, (name, extra) in enumerate({OURS: checks, BASELINE: plain}.items())}
    # The first request for a version starts its minimum age, and a blob is allowed only after its manifest.
    first = http.client.HTTPConnection("127.0.0.1", started[OURS].port, timeout=30)
    for path in cases["module zips"] + cases["manifests and blobs"]:
        first.request("GET", path)
        first.getresponse().read()
    time.sleep(2)
    # The difference is smaller than the noise of a single round.
    compared = Comparison(bench, result, rounds=bench.choose(3, 1, long=12))
    for case, paths in cases.items():
        listed = load.listed(str(folder), "paths", paths)
        for server in started.values():
            load.fill(server.port, listed, str(folder))
        # This fills the response caches, which a node empties when it is idle.
        wait_until_calm(started.values())
        for server in started.values():
            load.wrk(server.port, listed, 64, bench.choose(2, 1), str(folder), seed=0)
        compared.run(f"{case}, anonymous", started, listed)
        compared.run(f"{case}, with a token", started, listed, tokens={OURS: token, BASELINE: TOKEN})
    return result
