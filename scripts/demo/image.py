"""The demo's container images: a base with a shell, and a layer with a Perl script and the packages that it runs on."""

import gzip
import hashlib
import io
import json
import platform
import subprocess
import tarfile
from pathlib import Path

OCI = "application/vnd.oci.image"
TILL_COMMAND = ["/usr/bin/perl", "/till.pl"]


def versions(packages: Path) -> dict[str, str]:
    """Returns the version of each Debian package in a directory."""
    fields = (file.name.split("_") for file in sorted(packages.glob("*.deb")))
    return {name: version for name, version, _ in fields}


def root_filesystem(packages: Path, release: str = "") -> bytes:
    """The files of the packages, and the script if `release` is given."""
    tar = io.BytesIO()
    seen = set()
    with tarfile.open(fileobj=tar, mode="w") as layer:
        for package in sorted(packages.glob("*.deb")):
            files = subprocess.check_output(["dpkg-deb", "--fsys-tarfile", package])
            with tarfile.open(fileobj=io.BytesIO(files)) as archive:
                for member in archive:
                    if member.name not in seen:
                        seen.add(member.name)
                        layer.addfile(member, archive.extractfile(member) if member.isfile() else None)
        if release:
            script = f'print "till {release}\\n";\n'.encode()
            member = tarfile.TarInfo("./till.pl")
            member.size = len(script)
            layer.addfile(member, io.BytesIO(script))
    return tar.getvalue()


def write_image(directory: Path, tars: list[bytes], command: list[str]) -> list[Path]:
    """Writes the image in skopeo's `dir` format, and returns the files of its layers."""
    directory.mkdir()

    def blob(data: bytes, kind: str) -> dict[str, object]:
        name = hashlib.sha256(data).hexdigest()
        (directory / name).write_bytes(data)
        return {"mediaType": f"{OCI}.{kind}", "digest": f"sha256:{name}", "size": len(data)}

    layers = [gzip.compress(tar, 6, mtime=0) for tar in tars]
    config = {
        "architecture": {"aarch64": "arm64"}.get(platform.machine(), "amd64"), "os": "linux",
        "config": {"Cmd": command},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(tar).hexdigest()}" for tar in tars]},
    }
    manifest = {
        "schemaVersion": 2, "mediaType": f"{OCI}.manifest.v1+json",
        "config": blob(json.dumps(config).encode(), "config.v1+json"), "layers": [blob(layer, "layer.v1.tar+gzip") for layer in layers],
    }
    (directory / "manifest.json").write_text(json.dumps(manifest))
    (directory / "version").write_text("Directory Transport Version: 1.1\n")
    return [directory / hashlib.sha256(layer).hexdigest() for layer in layers]


def check_layer(pulled: Path, layer: Path) -> None:
    """Ends the demo unless the directory of blobs `pulled` has the bytes of `layer`."""
    copy = pulled / layer.name
    if not copy.exists() or copy.read_bytes() != layer.read_bytes():
        raise SystemExit("error: the pulled layer differs from the one that was pushed")
