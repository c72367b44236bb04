"""Nodes on small disks, whose stores are full of cached content, as every store is after some time."""

import ctypes
import fcntl
import functools
import random
import shutil
import subprocess
import tempfile
from pathlib import Path

from dates import OFFSET
from harness import PROGRAM, ROOT, Node, Scenario, wait_until
from requirements import needs_root
from upstreams import Registry, digest_of

MIB = 1 << 20
# The reserve has room for the files that the store does not count, such as its index.
RESERVE = 16 * MIB
BALLAST_BLOBS, BALLAST_BLOB_SIZE = 96, MIB // 2
CLONE_NEWNS = 0x20000


def data_directory(node: Node) -> Path:
    return node.folder / ".local/share/edgenode"


@functools.cache
def enter_mount_namespace() -> None:
    """The mounts of this thread and its children then end with the process, even if it is killed."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS):
        raise OSError(ctypes.get_errno(), "cannot create a mount namespace")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)


def mount_disk(case: Scenario, node: Node, size: int = 1024 * MIB) -> Path:
    """Gives a node's data directory a file system of its own, and returns that directory. Needs root."""
    enter_mount_namespace()
    disk = data_directory(node)
    disk.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size},mode=700", "tmpfs", disk], check=True)
    case.addCleanup(subprocess.run, ["umount", "--lazy", disk], check=True)
    node.environment["EDGENODE_STORE_RESERVED_FREE"] = str(RESERVE)
    return disk


def leave_room(node: Node, room: int) -> None:
    """Resizes the node's disk, so that its store can grow by `room` bytes."""
    disk = data_directory(node)
    size = shutil.disk_usage(disk).used + RESERVE + room
    subprocess.run(["mount", "-o", f"remount,size={size}", disk], check=True)


def write_ballast(store: Path) -> None:
    registry = Registry()
    with tempfile.TemporaryDirectory(prefix="edgenode-") as folder:
        node = Node(folder)
        # Tests at other dates share this store, so it must not depend on which of them writes it.
        node.environment.pop(OFFSET, None)
        try:
            node.configure(registry.table("ballast.test"))
            node.start()
            for seed in range(BALLAST_BLOBS):
                blob = random.Random(f"ballast {seed}").randbytes(BALLAST_BLOB_SIZE)
                registry.blobs["old", digest_of(blob)] = blob
                assert node.ask("GET", f"/v2/ballast.test/old/blobs/{digest_of(blob)}").body == blob
            wait_until(lambda: b"\nedgenode_ingests_in_flight 0" in node.ask("GET", "/metrics").body, "the blobs are stored")
            node.process.terminate()
            node.process.wait()
        finally:
            node.stop()
            registry.close()
        shutil.copytree(data_directory(node) / "store", store)


def ballast_store() -> Path:
    """A store with 48 MiB of blobs that no test uses. All tests of one build share it."""
    folder = ROOT / ".build/ballast"
    folder.mkdir(parents=True, exist_ok=True)
    # A test at another date sees other seconds in the program's time.
    program = Path(PROGRAM).stat()
    store = folder / f"store-{program.st_size}-{program.st_mtime_ns % 10**9}"
    with open(folder / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not store.exists():
            for outdated in folder.glob("store-*"):
                shutil.rmtree(outdated)
            write_ballast(folder / "store-new")
            (folder / "store-new").rename(store)
    return store


@needs_root
class FullStores(Scenario):
    """Every node starts on a full disk, and has to evict for each write."""

    # A test whose content exceeds the ballast turns this off.
    fills_stores = True

    def node(self, configuration: str | None = None) -> Node:
        node = super().node()
        if self.fills_stores:
            shutil.copytree(ballast_store(), mount_disk(self, node) / "store")
            leave_room(node, 0)
            # Just below the high watermark, so that the store is still full after an eviction.
            node.environment["EDGENODE_STORE_LOW_WATER"] = "0.949"
        if configuration is not None:
            node.configure(configuration)
            node.start()
        return node
