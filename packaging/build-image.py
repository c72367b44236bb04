#!/usr/bin/env python3
"""Builds a container image of the node, without Docker and without root.

    packaging/build-image.py [--binary FILE] [--output FOLDER] [--fast] [--unpacked] [--git | --ci]

Without --binary the program is built first. --fast compresses little. The image holds the program, the libraries that it loads, certificate
authorities and time zones, all as they are on this machine. For a cross-built program, all but the authorities come from the
arm64 sysroot. It has no shell and runs as a user
without rights. The same files make the same image, to the last byte. --git builds the variant that also has git, ssh
and the shell that git needs. --ci builds the variant for CI jobs, which ci_image.py describes. --unpacked writes the image's
files to the folder instead of an archive, for the Dockerfile.

The archive's path is printed. `podman load`, `docker load`, `ctr images import` and K3s's folder of images take it: it is an
OCI layout whose manifest is Docker's, since only that one has a health check.
"""

import argparse
import gzip
import hashlib
import io
import json
import os
import re
import subprocess
import sys
import tarfile
import tempfile
import time

import ci_image

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
USER = 65532
DATA = "/var/lib/edgenode"
AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt"
ZONES = "/usr/share/zoneinfo"

CONFIGURATION = """\
# The image's own configuration. A file that is mounted here takes its place and needs `listen` too; `EDGENODE_...` variables
# change single keys.
[node]
listen = ["0.0.0.0:4890"]
"""


def fail(reason):
    sys.exit(f"error: {reason}")


def run(*words):
    try:
        return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    except (OSError, subprocess.CalledProcessError) as error:
        fail(error)


class Tree:
    """The files of the image by path, written as one archive whose bytes depend on them alone."""

    def __init__(self, moment):
        self.moment = moment
        self.entries = {}

    def add(self, path, content=None, mode=None, link=None, owner=0):
        """A folder without content and link; folders above it come by themselves."""
        parent = os.path.dirname(path)
        if parent != "/" and parent not in self.entries:
            self.add(parent)
        entry = tarfile.TarInfo(path.lstrip("/"))
        entry.mtime, entry.uid, entry.gid = self.moment, owner, owner
        if link is not None:
            entry.type, entry.linkname, entry.mode = tarfile.SYMTYPE, link, 0o777
        elif content is None:
            entry.type, entry.mode = tarfile.DIRTYPE, mode or 0o755
        else:
            entry.size, entry.mode = len(content), mode or 0o644
        self.entries[path] = entry, content

    def copy(self, source, path=None, mode=None):
        with open(source, "rb") as file:
            self.add(path or source, file.read(), mode)

    def archive(self):
        return pack([self.entries[path] for path in sorted(self.entries)])


def pack(entries):
    target = io.BytesIO()
    with tarfile.open(fileobj=target, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for entry, content in entries:
            archive.addfile(entry, None if content is None else io.BytesIO(content))
    return target.getvalue()


def emulator(sysroot: str) -> list[str]:
    return ["qemu-aarch64", "-L", sysroot] if sysroot else []


def libraries(program, sysroot):
    """What the program loads, by the path at which the image has it."""
    found = {}
    ldd = [*emulator(sysroot), "-E", "LD_TRACE_LOADED_OBJECTS=1"] if sysroot else ["ldd"]
    for line in run(*ldd, program).splitlines():
        match = re.match(r"\s*(?:(\S+) => )?(/\S+) \(0x", line)
        if match:
            found[match[1] or match[2]] = match[2]
        elif "not found" in line:
            fail(f"{program} needs a library that this machine lacks: {line.strip()}")
    if "libc.so.6" not in found:
        fail(f"{program} is not linked with the C library of this machine")
    # Where the loader looks by itself; a toolchain's folder it knows from the program alone.
    standard = os.path.dirname(found["libc.so.6"])
    return {
        name if name.startswith("/") else f"{standard}/{name}": os.path.realpath(sysroot + path)
        for name, path in found.items()
    }


def note_packages(tree, files, sysroot):
    """Names the Debian packages that files come from, as scanners for known faults look them up, with their licences."""
    # dpkg knows a file by the name under which it was installed, mostly from before /lib became a link.
    files = [file.removeprefix(sysroot) for file in files]
    paths = {path for file in files for path in (file, re.sub("^/usr", "", file))}
    query = ["dpkg-query", f"--admindir={sysroot}/var/lib/dpkg"]
    owners = subprocess.run([*query, "-S", *paths], capture_output=True, text=True).stdout
    names = {line.split(": ")[0].split(",")[0] for line in owners.splitlines()}
    for package in sorted(names):
        name = package.split(":")[0]
        tree.add(f"/var/lib/dpkg/status.d/{name}", run(*query, "-s", package).encode() + b"\n")
        tree.copy(f"{sysroot}/usr/share/doc/{name}/copyright", f"/usr/share/doc/{name}/copyright")
    # The copyright files refer to these texts.
    for name in os.listdir("/usr/share/common-licenses"):
        tree.copy(f"/usr/share/common-licenses/{name}")


def add_git(tree: Tree, sysroot: str) -> dict[str, str]:
    """Adds the programs that git needs for https, ssh and file URLs, and returns their files and libraries."""
    helpers = "/usr/lib/git-core" if sysroot else run("git", "--exec-path")
    programs = {path: sysroot + path for path in ("/usr/bin/git", "/usr/bin/ssh", f"{helpers}/git-remote-https")}
    programs["/bin/sh"] = sysroot + "/bin/dash"
    found = dict(programs)
    for source in programs.values():
        if not os.path.exists(source):
            fail(f"{source} is missing; install the Debian packages git and openssh-client")
        found.update(libraries(source, sysroot))
    for name in ("git", "git-upload-pack"):
        tree.add(f"{helpers}/{name}", link="/usr/bin/git")
    return {path: os.path.realpath(source) for path, source in found.items()}


def file_tree(program, sysroot, moment, with_git=False):
    tree = Tree(moment)
    with tempfile.TemporaryDirectory() as folder:
        stripped = folder + "/edgenode"
        run("aarch64-linux-gnu-strip" if sysroot else "strip", "--strip-unneeded", "--remove-section=.comment", "-o", stripped, program)
        tree.copy(stripped, "/usr/bin/edgenode", 0o755)
    found = libraries(program, sysroot) | (add_git(tree, sysroot) if with_git else {})
    for path, source in found.items():
        tree.copy(source, path, 0o755)
    tree.copy(AUTHORITIES)
    tree.copy(sysroot + "/etc/os-release", "/etc/os-release")
    for folder, folders, files in os.walk(sysroot + ZONES):
        # The same zones in two other forms.
        folders[:] = [name for name in folders if name not in ("posix", "right")]
        for path in (f"{folder}/{name}" for name in files):
            # One of them leads to this machine's own zone.
            if os.path.islink(path) and not os.readlink(path).startswith("/"):
                tree.add(path.removeprefix(sysroot), link=os.readlink(path))
            elif not os.path.islink(path):
                tree.copy(path, path.removeprefix(sysroot))
    if os.path.exists("/usr/bin/dpkg-query"):
        note_packages(tree, [*found.values(), ZONES + "/UTC", "/usr/share/ca-certificates"], sysroot)
    tree.copy(ROOT + "/THIRD-PARTY-NOTICES.md", "/usr/share/doc/edgenode/THIRD-PARTY-NOTICES.md")
    tree.add("/etc/passwd", f"root:x:0:0::/:/none\nedgenode:x:{USER}:{USER}::{DATA}:/none\n".encode())
    tree.add("/etc/group", f"root:x:0:\nedgenode:x:{USER}:\n".encode())
    tree.add("/etc/nsswitch.conf", b"hosts: files dns\n")
    tree.add("/etc/edgenode/cluster.toml", CONFIGURATION.encode())
    tree.add(DATA, mode=0o700, owner=USER)
    return tree


def settings(processor, version, revision, created, layer):
    labels = {
        "title": "edgenode",
        "description": "Peer-to-peer cache for Go modules and container images",
        "version": version,
        "revision": revision,
        "created": created,
    }
    return {
        "architecture": processor,
        "os": "linux",
        "created": created,
        "config": {
            "User": f"{USER}:{USER}",
            "Env": ["PATH=/usr/bin", f"HOME={DATA}", f"STATE_DIRECTORY={DATA}"],
            "Entrypoint": ["edgenode"],
            "Cmd": ["run"],
            "WorkingDir": "/",
            "ExposedPorts": {"4890/tcp": {}, "4891/tcp": {}, "4891/udp": {}},
            "Volumes": {DATA: {}},
            "Labels": {f"org.opencontainers.image.{name}": value for name, value in labels.items() if value},
            "Healthcheck": {
                "Test": ["CMD", "edgenode", "status", "--quiet"],
                "Interval": 30 * 10**9,
                "Timeout": 10 * 10**9,
                # The first start after an upgrade may bring the store into a new form.
                "StartPeriod": 300 * 10**9,
                "Retries": 3,
            },
        },
        "rootfs": {"type": "layers", "diff_ids": [digest(layer)]},
        "history": [{"created": created, "created_by": "packaging/build-image.py"}],
    }


def digest(content):
    return "sha256:" + hashlib.sha256(content).hexdigest()


def encoded(value):
    return json.dumps(value, separators=(",", ":")).encode()


def image(configuration, layer, tags, effort):
    """An OCI layout that is also what `docker save` writes."""
    packed = io.BytesIO()
    with gzip.GzipFile(filename="", fileobj=packed, mode="wb", compresslevel=effort, mtime=0) as file:
        file.write(layer)
    kind = "application/vnd.docker.distribution.manifest.v2+json"
    blobs = {}

    def describe(media_type, content):
        blobs[digest(content)] = content
        return {"mediaType": media_type, "size": len(content), "digest": digest(content)}

    configuration = describe("application/vnd.docker.container.image.v1+json", encoded(configuration))
    packed = describe("application/vnd.docker.image.rootfs.diff.tar.gzip", packed.getvalue())
    manifest = {"schemaVersion": 2, "mediaType": kind, "config": configuration, "layers": [packed]}
    manifest = describe(kind, encoded(manifest))
    index = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.index.v1+json",
        "manifests": [
            {
                **manifest,
                "annotations": {
                    "io.containerd.image.name": tag,
                    "org.opencontainers.image.ref.name": tag.rsplit(":", 1)[1],
                },
            }
            for tag in tags
        ],
    }

    def path(descriptor):
        return "blobs/" + descriptor["digest"].replace(":", "/")

    docker = [{"Config": path(configuration), "RepoTags": tags, "Layers": [path(packed)]}]
    return {
        "oci-layout": encoded({"imageLayoutVersion": "1.0.0"}),
        "index.json": encoded(index),
        "manifest.json": encoded(docker),
        **{f"blobs/{name.replace(':', '/')}": content for name, content in sorted(blobs.items())},
    }


def source_date():
    """Of the last commit, so that a later build of it makes the same image."""
    if "SOURCE_DATE_EPOCH" in os.environ:
        return int(os.environ["SOURCE_DATE_EPOCH"])
    commit = subprocess.run(["git", "-C", ROOT, "show", "-s", "--format=%ct"], capture_output=True, text=True)
    return int(commit.stdout) if commit.returncode == 0 else 0


def main():
    parser = argparse.ArgumentParser(description="Builds a container image of the node.")
    parser.add_argument("--binary", help="the edgenode binary (default: build it)")
    parser.add_argument("--output", default=ROOT + "/dist", help="the directory for the archive")
    parser.add_argument("--fast", action="store_true", help="use the fastest compression")
    parser.add_argument("--unpacked", action="store_true", help="write the image's files instead of an archive")
    variants = parser.add_mutually_exclusive_group()
    variants.add_argument("--git", action="store_true", help="include git and ssh, for [[go.git]]")
    variants.add_argument("--ci", action="store_true", help="include a shell, git, helm, kustomize and compose, for CI jobs")
    options = parser.parse_args()
    variant = "-git" if options.git else "-ci" if options.ci else ""

    program = options.binary or run(ROOT + "/packaging/build-program.sh")
    processor, _, sysroot = run(ROOT + "/packaging/target.sh", program).partition(" ")
    sysroot = sysroot and os.path.realpath(sysroot)
    name, _, version = run(*emulator(sysroot), program, "version").partition(" ")
    if name != "edgenode":
        fail(f"{program} is not an edgenode binary")
    revision = subprocess.run(["git", "-C", ROOT, "rev-parse", "HEAD"], capture_output=True, text=True).stdout.strip()
    moment = source_date()
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))

    tree = file_tree(program, sysroot, moment, options.git)
    if options.ci:
        ci_image.convert(tree, run(ROOT + "/packaging/ci-root.sh", processor))
    layer = tree.archive()
    del tree
    os.makedirs(options.output, exist_ok=True)
    if options.unpacked:
        if os.listdir(options.output):
            fail(f"{options.output} is not empty; name a new directory with --output")
        subprocess.run(["tar", "-xpC", options.output], input=layer, check=True)
        return print(options.output)
    configuration = settings(processor, version, revision, created, layer)
    if options.ci:
        configuration["config"] = {**ci_image.SETTINGS, "Labels": configuration["config"]["Labels"]}
    # A tag may have no +. The second one is what the manifests for Kubernetes name.
    tags = sorted({f"localhost/edgenode:{tag}{variant}" for tag in (version.replace("+", "-"), version.split("+")[0])})
    files = image(configuration, layer, tags, 1 if options.fast else 6)

    entries = []
    for name, content in files.items():
        entry = tarfile.TarInfo(name)
        entry.size, entry.mode, entry.mtime = len(content), 0o644, moment
        entries.append((entry, content))
    target = f"{options.output}/edgenode{variant}-image_{version}_{processor}.tar"
    with open(target + ".part", "wb") as file:
        file.write(pack(entries))
    os.replace(target + ".part", target)
    print(target)


if __name__ == "__main__":
    main()
