"""The two deployments of section `journey`: enrolled edgenode sites, and docker-registry pull-through caches."""

# mypy: allow-untyped-calls

import json
import os
import re
import shlex
from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path

from . import servers
from .container_tools import run_isolated
from .hosting import MANIFEST, Blob, Image
from .processes import Failed, Program, run
from .site_link import SiteLink
from .update_network import OFFICE_ADDRESS, Network, inside

PORT = 4890
REPOSITORY = "site/till"


def skopeo_copy(namespace: str, *arguments: str, timeout: int = 300) -> None:
    with inside(namespace):
        run_isolated(shlex.join(["skopeo", "--insecure-policy", f"--command-timeout={timeout}s", "copy", "--quiet", "--preserve-digests", *arguments]))


class Deployment(ABC):
    def __init__(self, network: Network, links: Sequence[SiteLink]) -> None:
        self.network, self.links = network, links
        self.servers: list[Program] = []

    @abstractmethod
    def start_site(self, link: SiteLink) -> Program: ...

    @abstractmethod
    def release(self, image: Path, tag: str) -> None:
        """Runs the steps of CI."""

    def start(self) -> None:
        """Starts or restarts the server of each site."""
        self.stop()
        self.servers = [self.start_site(link) for link in self.links]

    def stop(self) -> None:
        for server in self.servers:
            server.stop()

    def crossed(self) -> int:
        return sum(link.crossed() for link in self.links)

    def pull(self, link: SiteLink, image: Path, tag: str, client: str = "client", timeout: int = 300) -> None:
        """Pulls and verifies the layers that a client at the site lacks."""
        layout = self.network.folder / link.name / client
        skopeo_copy(link.namespace, "--src-tls-verify=false", f"docker://127.0.0.1:{PORT}/{REPOSITORY}:{tag}", f"oci:{layout}:{tag}", timeout=timeout)
        digest = json.loads((layout / "index.json").read_text())["manifests"][-1]["digest"]
        if (layout / "blobs" / digest.replace(":", "/")).read_bytes() != (image / "manifest.json").read_bytes():
            raise Failed(f"{link.name} serves another image as {tag}")


class PullThroughCaches(Deployment):
    def start_site(self, link: SiteLink) -> Program:
        with inside(link.namespace):
            origin = f"http://{OFFICE_ADDRESS}:{self.network.registry_port}"
            cache: Program = servers.docker_registry(str(self.network.folder / link.name), origin, port=PORT)
        return cache

    def release(self, image: Path, tag: str) -> None:
        target = f"docker://127.0.0.1:{self.network.registry_port}/{REPOSITORY}:{tag}"
        skopeo_copy(self.network.office, "--dest-tls-verify=false", f"dir:{image}", target)


class Ballast:
    """An OCI layout that fills a store of the given capacity up to its high watermark."""

    LAYER_SIZE = 2 << 20

    def __init__(self, layout: Path, capacity: int) -> None:
        self.layout, self.capacity = layout, capacity
        (layout / "blobs/sha256").mkdir(parents=True)
        image = Image("ballast", [self.write(os.urandom(self.LAYER_SIZE)) for _ in range(int(0.95 * capacity) // self.LAYER_SIZE)])
        assert isinstance(image.config.content, bytes)
        self.write(image.config.content)
        index = {"schemaVersion": 2, "manifests": [self.write(image.manifest).descriptor(MANIFEST)]}
        (layout / "index.json").write_text(json.dumps(index))
        (layout / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')

    def write(self, content: bytes) -> Blob:
        digest = Blob.of(content).digest
        path = self.layout / "blobs" / digest.replace(":", "/")
        path.write_bytes(content)
        return Blob(digest, len(content), path)


class Machine:
    """A node whose configuration has only its name, its data directory and, with ballast, the capacity that it fills."""

    def __init__(self, namespace: str, folder: Path, ballast: Ballast | None) -> None:
        self.namespace, self.log = namespace, folder / "node.log"
        settings = f'[node]\nname = "{folder.name}"\ndata_dir = "{folder}/data"\n'
        if ballast:
            settings += f"[store]\ncapacity = {ballast.capacity}\n"
        self.config = servers.write(str(folder / "cluster.toml"), settings)
        if ballast:
            self.command("import", "--as", "ballast.example/old:1", str(ballast.layout))

    def command(self, *words: str) -> str:
        with inside(self.namespace):
            return str(run([os.environ["EDGENODE"], *words, "--config", self.config], 660))

    def start(self) -> Program:
        self.log.write_text("")
        with inside(self.namespace):
            node = Program("edgenode", [os.environ["EDGENODE"], "run", "--config", self.config], str(self.log))
        node.wait_until(lambda: "serving url" in self.log.read_text(), 60)
        return node


class EnrolledSites(Deployment):
    def __init__(self, network: Network, links: Sequence[SiteLink], capacity: int | None = None) -> None:
        """With a capacity, the stores of the head office and of all sites start full."""
        super().__init__(network, links)
        ballast = Ballast(network.folder / "ballast", capacity) if capacity else None
        self.office = Machine(network.office, network.folder / "office", ballast)
        self.token = re.findall(r"token +(edgenode_\S+)", self.office.command("setup", "--name", OFFICE_ADDRESS))[0]
        self.head_office = self.office.start()
        self.sites = {link.name: Machine(link.namespace, network.folder / link.name, ballast) for link in links}
        for name, site in self.sites.items():
            site.command("join", json.loads(self.office.command("site", "add", name, "--json"))["token"])

    def start_site(self, link: SiteLink) -> Program:
        return self.sites[link.name].start()

    def release(self, image: Path, tag: str) -> None:
        target = f"docker://127.0.0.1:{PORT}/{REPOSITORY}:{tag}"
        skopeo_copy(self.network.office, "--dest-tls-verify=false", f"--dest-creds=ci:{self.token}", f"dir:{image}", target)
        self.office.command("rollout", "create", "till", "--from", f"{REPOSITORY}:{tag}", "--to", "shop-*")
        self.office.command("rollout", "wait", "till", "--timeout", "10m")
