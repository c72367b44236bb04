"""BuildKit, buildah and containerd 2 from .cache, each in namespaces that end with its command."""

# mypy: allow-untyped-calls

import json
import shutil
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from .hosting import Blob, Image
from .processes import run

CACHE = (Path(__file__).parents[2] / ".cache").resolve()
DOCKER, CLIENTS = CACHE / "builders/sid", CACHE / "clients"
CONTAINERD = """
cat >/run/containerd.toml <<END
version = 3
imports = []
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.cri.v1.images", "io.containerd.cri.v1.runtime", "io.containerd.internal.v1.opt"]
[plugins."io.containerd.transfer.v1.local"]
max_concurrent_downloads = 8
concurrent_layer_fetch_buffer = ${RANGE_SIZE:-0}
END
containerd --config /run/containerd.toml >/run/containerd.log 2>&1 &
wait_for /run/containerd/containerd.sock /run/containerd.log
"""
DOCKERD = """
echo '{"features": {"containerd-snapshotter": true}, "bridge": "none", "iptables": false, "ip6tables": false}' >/run/daemon.json
dockerd --config-file /run/daemon.json --containerd /run/containerd/containerd.sock >/run/dockerd.log 2>&1 &
wait_for /run/docker.sock /run/dockerd.log
"""
# The private mounts hide the sockets and the state of any engine that runs on the machine.
PRELUDE = """
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/lib
wait_for() {
    until [ -S "$1" ]; do kill -0 $! || { cat "$2" >&2; exit 1; }; sleep 0.05; done
}
"""


def run_isolated(script: str, *options: str, **variables: str) -> str:
    """Runs a shell script and returns its output. `options` are further options of unshare."""
    environment = {
        "HOME": "/run",
        "PATH": f"{DOCKER}/usr/bin:{DOCKER}/usr/sbin:{DOCKER}/usr/libexec/docker/cli-plugins:{CLIENTS}/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "LD_LIBRARY_PATH": ":".join(map(str, [*CLIENTS.glob("usr/lib/*-gnu"), *CLIENTS.glob("lib/*-gnu")])),
    }
    return str(run(["unshare", "--mount-proc", "--pid", "--kill-child", *options, "sh", "-ec", PRELUDE + script], 900, env=environment | variables))


def pull_with_containerd(reference: str, range_size: int = 0) -> None:
    """Pulls, verifies and unpacks an image in the caller's network namespace, in parallel ranges if `range_size` is set."""
    run_isolated(f'{CONTAINERD}ctr images pull --plain-http "$IMAGE"', IMAGE=reference, RANGE_SIZE=str(range_size))


def fetch_with_containerd(reference: str) -> float:
    """Downloads and verifies an image in the caller's network namespace. Returns the seconds, without the start of containerd."""
    script = f'{CONTAINERD}ctr version >/dev/null; date +%s.%N; ctr content fetch --plain-http "$IMAGE" >/dev/null; date +%s.%N'
    start, end = map(float, run_isolated(script, IMAGE=reference).split())
    return end - start


@dataclass(frozen=True)
class Builder:
    """`program` is BuildKit or buildah."""

    program: str
    compression: str = "gzip"
    level: int | None = None

    def __str__(self) -> str:
        return f"{self.program}, {self.compression}" + (f" level {self.level}" if self.level else "")

    def build(self, layers: Sequence[Sequence[Path]], layout: Path) -> Image:
        """Builds an image with one ADD instruction for each list of tar files, unless the OCI layout exists."""
        if not layout.exists():
            with tempfile.TemporaryDirectory(dir=layout.parent) as context:
                for tar in {tar for layer in layers for tar in layer}:
                    shutil.copy(tar, context)
                steps = "".join(f"ADD {' '.join(tar.name for tar in layer)} /\n" for layer in layers)
                Path(context, "Dockerfile").write_text(f"FROM scratch\n{steps}")
                run_isolated(self._script(), "--net", f"--wd={context}")
                Path(context, "layout").rename(layout)
        return read_layout(layout)

    def _script(self) -> str:
        if self.program == "BuildKit":
            output = f"type=oci,tar=false,dest=layout,compression={self.compression}" + (f",compression-level={self.level}" if self.level else "")
            return f"{CONTAINERD}{DOCKERD}docker-buildx build --quiet --provenance=false --output {output} ."
        options = f"--compression-format {self.compression}" + (f" --compression-level {self.level}" if self.level else "")
        return f"""
            echo '{{"default": [{{"type": "insecureAcceptAnything"}}]}}' >/run/policy.json
            export STORAGE_DRIVER=overlay
            buildah build --signature-policy /run/policy.json --quiet --layers --isolation chroot --tag app .
            buildah push --signature-policy /run/policy.json --quiet {options} localhost/app oci:layout"""


def read_layout(layout: Path) -> Image:
    def path_of(digest: str) -> Path:
        return layout / "blobs" / digest.replace(":", "/")

    manifest = path_of(json.loads((layout / "index.json").read_text())["manifests"][0]["digest"]).read_bytes()
    fields = json.loads(manifest)
    config, *layers = (Blob(entry["digest"], entry["size"], path_of(entry["digest"])) for entry in [fields["config"], *fields["layers"]])
    image = Image(layout.name, layers)
    image.manifest, image.config = manifest, config
    return image
