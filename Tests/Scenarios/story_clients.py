"""The real clients of story.py: the go command and skopeo."""

import gzip
import hashlib
import io
import json
import platform
import subprocess
import tarfile
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CACHE = ROOT / ".cache"
GO_RELEASE = "1.27.3"
OCI = "application/vnd.oci.image"


def run(words: Sequence[str | Path], environment: Mapping[str, str] | None = None, folder: Path | None = None) -> str:
    result = subprocess.run(words, env=environment, cwd=folder, capture_output=True, text=True, timeout=1200, check=False)
    if result.returncode:
        raise SystemExit(f"{' '.join(map(str, words))} failed:\n{result.stdout}{result.stderr}")
    return result.stdout


def build(source: Path, proxy: str, sum_key: str, more: Mapping[str, str]) -> Path:
    """Builds the program in `source` with an empty module cache."""
    home = tempfile.mkdtemp(dir=source.parent)
    environment = {
        "HOME": home, "PATH": "/usr/bin:/bin", "GOENV": "off", "GOCACHE": str(CACHE / "go-build"), "GOPROXY": proxy,
        "GOSUMDB": sum_key, "GOFLAGS": "-mod=mod -trimpath -modcacherw", "GOTOOLCHAIN": "local", "GOTELEMETRY": "off",
        "GOWORK": "off", "CGO_ENABLED": "0", **more,
    }
    run([CACHE / "go" / GO_RELEASE / "bin/go", "build", "-o", f"{home}/till", "."], environment, source)
    return Path(home, "till")


def skopeo(*words: str | Path) -> None:
    programs = CACHE / "clients"
    libraries = ":".join(f"{programs}/{folder}/{platform.machine()}-linux-gnu" for folder in ("usr/lib", "lib"))
    with tempfile.TemporaryDirectory() as home:
        Path(home, "registries.conf").touch()
        environment = {"HOME": home, "LD_LIBRARY_PATH": libraries, "REGISTRY_AUTH_FILE": f"{home}/auth.json"}
        run([programs / "usr/bin/skopeo", "--insecure-policy", "--registries-conf", f"{home}/registries.conf", "copy", *words], environment)


def package(program: Path) -> tuple[Path, int]:
    """Writes an image that contains the program, in skopeo's `dir` format. Returns it with the size of its layer."""
    folder = program.with_name("image")
    folder.mkdir()

    def blob(data: bytes, kind: str) -> dict[str, object]:
        name = hashlib.sha256(data).hexdigest()
        (folder / name).write_bytes(data)
        return {"mediaType": f"{OCI}.{kind}", "digest": f"sha256:{name}", "size": len(data)}

    tar = io.BytesIO()
    with tarfile.open(fileobj=tar, mode="w") as archive:
        archive.add(program, "till")
    layer = gzip.compress(tar.getvalue(), 6)
    config = {
        "architecture": {"aarch64": "arm64"}.get(platform.machine(), "amd64"), "os": "linux", "config": {"Cmd": ["/till"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(tar.getvalue()).hexdigest()}"]},
    }
    manifest = {
        "schemaVersion": 2, "mediaType": f"{OCI}.manifest.v1+json",
        "config": blob(json.dumps(config).encode(), "config.v1+json"), "layers": [blob(layer, "layer.v1.tar+gzip")],
    }
    (folder / "manifest.json").write_text(json.dumps(manifest))
    (folder / "version").write_text("Directory Transport Version: 1.1\n")
    return folder, len(layer)


def unpack(image: Path) -> Path:
    """Extracts the program from an image that skopeo has pulled."""
    layer = json.loads((image / "manifest.json").read_text())["layers"][0]["digest"].partition(":")[2]
    run(["tar", "-xzf", layer, "till"], folder=image)
    return image / "till"
