"""Images that a kubelet can run, and the registries on the far side of a cluster's WAN link."""

import functools
import gzip
import io
import json
import random
import re
import tarfile

from attested_images import ARCHITECTURE, AttestedImage
from harness import ROOT, basic, wait_until
from kubernetes_hosts import TOOLS, Host
from upstreams import digest_of

PRIVATE_REGISTRY, USER, PASSWORD = "private.corp.example", "shop", "secret"
PASSWORD_HASH = "$2b$04$PH1YElcsVHg0HWR0tWpLIOUQc7L8PXC3IiEYsrXKHJN.e8.g3H.JC"
PUBLIC_ADDRESS, PRIVATE_ADDRESS = "10.57.0.2", "10.57.0.3"
# The load balancer of a head office from the chart.
OFFICE, OFFICE_ADDRESS = "edge.corp.example", "10.59.0.100"
ADDRESSES = dict.fromkeys(
    ("docker.io", "registry-1.docker.io", "registry.k8s.io", "ghcr.io", "quay.io", "registry.corp.example", "hq.corp.example"), PUBLIC_ADDRESS
) | {PRIVATE_REGISTRY: PRIVATE_ADDRESS, OFFICE: OFFICE_ADDRESS}


def layer_of(files):
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            archive.addfile(entry, io.BytesIO(content))
    return gzip.compress(output.getvalue(), 1, mtime=0)


class RunnableImage:
    def __init__(self, config, layers):
        self.config, self.layers = config, layers

    def with_layer(self, layer):
        rootfs = {"type": "layers", "diff_ids": [*self.config["rootfs"]["diff_ids"], digest_of(gzip.decompress(layer))]}
        return RunnableImage({**self.config, "rootfs": rootfs, "history": []}, [*self.layers, layer])


@functools.cache
def busybox():
    config = {
        "architecture": ARCHITECTURE,
        "os": "linux",
        "config": {"Cmd": ["/busybox", "sh", "-c", "/busybox cat /version; trap exit TERM; /busybox sleep 86400 & wait"]},
        "rootfs": {"diff_ids": []},
    }
    return RunnableImage(config, []).with_layer(layer_of({"busybox": (TOOLS / "trixie/usr/bin/busybox").read_bytes()}))


def application(version):
    """An image that logs `version` and sleeps. Its last layer has 2 MB that no other version shares."""
    return busybox().with_layer(layer_of({"version": f"{version}\n".encode(), "data": random.Random(version).randbytes(2_000_000)}))


def read_archive(path):
    """Reads the output of packaging/build-image.py."""
    with tarfile.open(path) as archive:
        [entry] = json.load(archive.extractfile("manifest.json"))
        return RunnableImage(json.load(archive.extractfile(entry["Config"])), [archive.extractfile(name).read() for name in entry["Layers"]])


class Internet(Host):
    """Two instances of docker-registry with TLS. PRIVATE_REGISTRY needs a login; all other names share the open one."""

    def __init__(self, directory):
        super().__init__(directory, "internet", PUBLIC_ADDRESS)
        self.digests = {}

    def start_registries(self):
        self.write("/run/htpasswd", f"{USER}:{PASSWORD_HASH}\n")
        login = {"auth": {"htpasswd": {"realm": "corp", "path": "/run/htpasswd"}}}
        for address, settings in (PUBLIC_ADDRESS, {}), (PRIVATE_ADDRESS, login):
            self.write(f"/run/{address}.yaml", json.dumps({
                "version": "0.1",
                "log": {"level": "error"},
                "storage": {"filesystem": {"rootdirectory": f"/var/lib/{address}"}},
                "http": {"addr": f"{address}:443", "tls": {"certificate": "server.crt", "key": "server.key"}},
                **settings,
            }))
            self.start("registries", f"{ROOT}/.cache/clients/usr/bin/docker-registry serve /run/{address}.yaml")
        wait_until(lambda: self.run("ss -ltn").count(":443 ") == 2, "the registries listen")

    def push(self, reference, image, port=443, login=None):
        registry, repository, tag = re.fullmatch(r"([^/:]+)[^/]*/(.+):(.+)", reference).groups()

        def send(method, path, body, media_type):
            headers = {"Authorization": login or basic(USER, PASSWORD), "Content-Type": media_type}
            return self.request(port, method, path, body, headers, ADDRESSES[registry], registry)

        index = AttestedImage(image.config, image.layers)
        index.push(send, repository, tag)
        self.digests[reference] = index.digest
        return image

    def copies_sent(self, image):
        """How many times the registries have sent the image's last layer."""
        log, layer = (self.directory / "internet-registries.log").read_text(), image.layers[-1]
        return round(sum(map(int, re.findall(rf'"GET \S+/{digest_of(layer)}\S* \S+ 20\d (\d+)', log))) / len(layer), 2)
