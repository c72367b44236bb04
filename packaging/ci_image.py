"""The files and settings of the CI image, which `build-image.py --ci` builds on the directory of ci-root.sh."""

import os
import tarfile
from pathlib import Path
from typing import Any, Protocol

HOME, AUTHORITIES, WORK = "/home/ci", "/ca", "/work"
# Without a node's configuration and data directory, commands go to the head office of the saved login.
NODE_PATHS = ("/etc/edgenode", "/var/lib/edgenode")
PACKAGE_RECORDS = "/var/lib/dpkg/status.d/"
ACCOUNTS = {
    "/etc/passwd": f"root:x:0:0::{HOME}:/bin/bash\nnobody:x:65534:65534::{HOME}:/bin/bash\n",
    "/etc/group": "root:x:0:\nnogroup:x:65534:\n",
}
# GitLab passes its shell as the command, so there is no entrypoint. GitHub's checkout works only as root.
SETTINGS: dict[str, Any] = {
    "Env": ["PATH=/usr/local/bin:/usr/bin", f"HOME={HOME}", f"SSL_CERT_DIR={AUTHORITIES}"],
    "Cmd": ["bash"],
    "WorkingDir": WORK,
}


class Tree(Protocol):
    entries: dict[str, tuple[tarfile.TarInfo, bytes | None]]

    def add(self, path: str, content: bytes | None = None, mode: int | None = None, link: str | None = None) -> None: ...


def add_base(tree: Tree, base: Path) -> None:
    """Adds the files of a directory, with modes that depend neither on the umask nor on who unpacked them."""
    for file in base.rglob("*"):
        path = f"/{file.relative_to(base)}"
        if file.is_symlink():
            tree.add(path, link=os.readlink(file))
        elif file.is_dir():
            tree.add(path)
        elif path != "/.stamp":
            tree.add(path, file.read_bytes(), 0o755 if file.stat().st_mode & 0o100 else 0o644)


def convert(tree: Tree, base_directory: str) -> None:
    """Turns the files of the node's image into those of the CI image. Where both have a file, the base wins."""
    base = Path(base_directory).resolve()
    node, tree.entries = tree.entries, {}
    add_base(tree, base)
    for path, (entry, content) in node.items():
        is_in_base = path.startswith(PACKAGE_RECORDS) and f"/var/lib/dpkg/info/{Path(path).name}.list" in tree.entries
        if entry.isdir() or is_in_base or path.startswith(NODE_PATHS):
            continue
        # In the base, /lib and some other directories are links.
        file = base / path.lstrip("/")
        target = f"/{file.parent.resolve().relative_to(base) / file.name}"
        if target not in tree.entries:
            tree.add(target, content, entry.mode, entry.linkname or None)
    for path, text in ACCOUNTS.items():
        tree.add(path, text.encode())
    # A job may run with any user ID.
    for path in HOME, AUTHORITIES, WORK, "/tmp", "/var/tmp":
        tree.add(path, mode=0o1777)
