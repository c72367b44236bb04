"""The requests of a pull by docker 29.1 or later, which Debian does not package yet.

Besides its platform, docker pulls that platform's attestation, lists the attestation's referrers, and pulls the signatures among them.
"""

import http.client
import json
import ssl
import tomllib
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from upstreams import digest_of

SIGNATURE = "application/vnd.dev.sigstore.bundle.v0.3+json"
ALL_CAPABILITIES = ["pull", "resolve", "push", "referrers"]


class PullError(AssertionError):
    pass


class Host(NamedTuple):
    url: str
    capabilities: list[str]


class Docker29:
    """Reaches only 127.0.0.1, as a machine whose link is down reaches only its site."""

    def __init__(self, hosts: list[Host], query: str = "") -> None:
        self.hosts, self.query = hosts, query

    @classmethod
    def configured(cls, root: Path, registry: str) -> "Docker29":
        """With the `hosts.toml` below `root`."""
        file = tomllib.loads((root / f"etc/docker/certs.d/{registry}/hosts.toml").read_text())
        tables = [*file["host"].items(), (file["server"], file)]
        hosts = [Host(url + ("" if table.get("override_path") else "/v2"), table.get("capabilities", ALL_CAPABILITIES)) for url, table in tables]
        return cls(hosts, f"?ns={registry}")

    @classmethod
    def direct(cls, url: str) -> "Docker29":
        """For image names that start with a node's address."""
        return cls([Host(f"{url}/v2", ALL_CAPABILITIES)])

    def pull(self, repository: str, tag: str, architecture: str = "amd64") -> list[str]:
        """Returns the digests of the platform's manifest, its attestation and that attestation's signatures."""
        entries = json.loads(self.fetch("resolve", f"{repository}/manifests/{tag}"))["manifests"]
        [image] = [entry["digest"] for entry in entries if entry["platform"]["architecture"] == architecture]
        [attestation] = [entry["digest"] for entry in entries if entry.get("annotations", {}).get("vnd.docker.reference.digest") == image]
        self.fetch_manifest(repository, image)
        self.fetch_manifest(repository, attestation)
        signatures = [entry["digest"] for entry in self.referrers(repository, attestation) if entry.get("artifactType") == SIGNATURE]
        for signature in signatures:
            self.fetch_manifest(repository, signature)
        return [image, attestation, *signatures]

    def fetch_manifest(self, repository: str, digest: str) -> None:
        manifest = json.loads(self.fetch("pull", f"{repository}/manifests/{digest}"))
        for blob in manifest["config"], *manifest["layers"]:
            if digest_of(self.fetch("pull", f"{repository}/blobs/{blob['digest']}")) != blob["digest"]:
                raise PullError(f"{blob['digest']} is corrupt")

    def referrers(self, repository: str, digest: str) -> Any:
        """Asks by the API and then by tag. Only a 404 for the tag means that there are none."""
        listing = self.having("referrers")
        for host in listing:
            status, body = self.get(host, f"{repository}/referrers/{digest}")
            if status == 200:
                return json.loads(body)["manifests"]
        for host in listing or self.having("resolve"):
            status, body = self.get(host, f"{repository}/manifests/{digest.replace(':', '-')}")
            if status in (200, 404):
                return json.loads(body)["manifests"] if status == 200 else []
        raise PullError(f"no host lists the referrers of {digest}")

    def fetch(self, capability: str, path: str) -> bytes:
        for host in self.having(capability):
            status, body = self.get(host, path)
            if status == 200:
                return body
        raise PullError(f"no host has {path}")

    def having(self, capability: str) -> list[Host]:
        return [host for host in self.hosts if capability in host.capabilities]

    def get(self, host: Host, path: str) -> tuple[int | None, bytes]:
        url = urlsplit(host.url)
        if url.hostname != "127.0.0.1":
            return None, b""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        # docker waits this long for a response.
        connection = (
            http.client.HTTPSConnection(url.netloc, timeout=30, context=context)
            if url.scheme == "https"
            else http.client.HTTPConnection(url.netloc, timeout=30)
        )
        try:
            connection.request("GET", f"{url.path}/{path}{self.query}", headers={"Accept": "*/*"})
            response = connection.getresponse()
            return response.status, response.read()
        except OSError:
            return None, b""
        finally:
            connection.close()
