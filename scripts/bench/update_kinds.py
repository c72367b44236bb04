"""Section `update-kinds`: updates of whole images from real builders, of Go modules, and through containerd."""

# mypy: allow-untyped-calls

import hashlib
import sys
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from .container_tools import Builder, pull_with_containerd
from .hosting import Image
from .processes import Failed, Program, run
from .results import OURS, Result
from .update_network import REPOSITORY, Node, inside
from .update_pairs import TUNED, Pair
from .updates import BY_URL, Updates, run_cases

FIXES = [Pair(name, "debian", name, name, ".") for name in ("libssl3", "openssl", "perl-base", "libpython3.11-stdlib", "bind9-libs", "openssh-client")]
SERVICE = Pair("Python service", "pypi", "sqlalchemy==2.0.43 aiohttp==3.12.14 uvloop==0.21.0", "sqlalchemy==2.0.44 aiohttp==3.12.15 uvloop==0.21.0")
MODEL = Pair("model", "pypi", "silero-vad==5.1.2", "silero-vad==6.0.0")
BUILDKIT = Builder("BuildKit")
BUILDERS = [
    BUILDKIT, Builder("BuildKit", "zstd"), Builder("BuildKit", "zstd", 7), Builder("BuildKit", "zstd", 9),
    Builder("buildah"), Builder("buildah", "zstd"), Builder("buildah", "zstd", 9), Builder("buildah", "zstd:chunked"),
]
# The directory in the Go pair, the module path, and the version with `{}` for the patch release.
MODULES = {
    "module zip": ("opt/app/go/src/crypto", "example.test/crypto", "v1.26.{}"),
    "toolchain zip": ("opt/app/go", "golang.org/toolchain", "v0.0.1-go1.26.{}.linux-amd64"),
}
MODULE_PORT = 8080
LONG_ONLY = {"rebuilt layer, zstd", "containerd", "BuildKit, zstd level 7", "buildah, gzip"}
# The tar files that make up each layer of an image.
Contents = Sequence[Sequence[Path]]


def measure(bench: Any) -> Result:
    run([f"{bench.root}/scripts/setup-builders.sh"], 900)
    kinds = Kinds(bench)
    cases = {name: case for name, case in kinds.cases().items() if bench.long or name not in LONG_ONLY}
    return run_cases(bench.choose(cases, {"layer on top": cases["layer on top"]}), kinds.result)


class Kinds(Updates):
    def cases(self) -> dict[str, Callable[[str], object]]:
        old, new = zip(*(self.layers.tars(pair) for pair in FIXES), strict=True)
        before, after = self.layers.tars(SERVICE)
        rebuilt = partial(self.images, old=[old], new=[new])
        return {
            "rebuilt layer": rebuilt,
            "layer on top": partial(self.images, old=[old], new=[old, new], clusters=self.cluster_modes),
            "layers joined": partial(self.images, old=[[tar] for tar in old], new=[new]),
            "layer split": partial(self.images, old=[old], new=[[tar] for tar in new]),
            "second repository": partial(rebuilt, others=[[[*new, before]]]),
            "new repository": partial(self.images, old=[], new=[new], others=[[old], [[before]]]),
            "rebuilt layer, zstd": partial(rebuilt, builder=Builder("BuildKit", "zstd")),
            "containerd": partial(rebuilt, client=pull_with_containerd),
            "containerd, parallel ranges": partial(rebuilt, client=partial(pull_with_containerd, range_size=1 << 20)),
            **{str(builder): partial(self.images, old=[[before]], new=[[after]], builder=builder) for builder in BUILDERS},
            MODEL.name: partial(self.pair, pair=MODEL),
            **dict.fromkeys(MODULES, self.module),
        }

    def build(self, builder: Builder, contents: Contents) -> Image:
        key = hashlib.sha256(f"{builder} {[[tar.name for tar in layer] for layer in contents]}".encode()).hexdigest()
        return builder.build(contents, self.layers.folder / f"image-{key[:16]}")

    def images(
        self, name: str, old: Contents, new: Contents, builder: Builder = BUILDKIT, others: Sequence[Contents] = (),
        client: Callable[[str], None] | None = None, clusters: Sequence[bool] = (True,),
    ) -> None:
        """The site has `old`, and `others` in other repositories. Only layers that it lacks count as the size of `new`."""
        repositories = {REPOSITORY: old} | {f"shop/other-{number}": contents for number, contents in enumerate(others)}
        held = {repository: self.build(builder, contents) for repository, contents in repositories.items() if contents}
        target = self.build(builder, new)
        known = {layer.digest for image in held.values() for layer in image.layers}
        missing = [layer.size for layer in target.layers if layer.digest not in known]
        if len(missing) != sum(layer not in old for layer in new):
            raise Failed(f"{builder} did not reproduce an unchanged layer")
        for in_cluster in clusters:
            with self.network() as network, inside(network.site):
                _, site = network.start(["shop"], in_cluster)
                for repository, image in held.items():
                    network.publish("v1", image, repository)
                    site.pull("v1", repository=repository)
                network.publish("v2", target)
                step = partial(client, f"127.0.0.1:{site.port}/registry.test/{REPOSITORY}:v2") if client else partial(site.pull, "v2")
                self.record(name, OURS if in_cluster else BY_URL, network, sum(missing), step)

    def module(self, name: str) -> None:
        directory, module, version = MODULES[name]
        old, new = (self.layers.module_zip(tar, directory, module, version.format(patch)) for patch, tar in enumerate(self.layers.tars(TUNED[0]), 5))
        digests = {path: f"sha256:{hashlib.sha256(path.read_bytes()).hexdigest()}" for path in (old, new)}
        proxy = [sys.executable, "-m", "http.server", "--bind", "127.0.0.1", "--directory", str(self.layers.folder / "modules"), str(MODULE_PORT)]

        def download(site: Node, path: Path) -> None:
            if site.get(f"/{module}/@v/{path.name}")[1] != digests[path]:
                raise Failed(f"{path.name} has other bytes")

        for in_cluster in self.cluster_modes:
            with self.network() as network, inside(network.office), Program("module proxy", proxy).wait_for_port(MODULE_PORT):
                _, site = network.start(["shop"], in_cluster, modules=f"http://127.0.0.1:{MODULE_PORT}")
                download(site, old)
                self.record(name, OURS if in_cluster else BY_URL, network, new.stat().st_size, partial(download, site, new))
