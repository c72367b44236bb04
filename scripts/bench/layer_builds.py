"""The part of section 7 with a layer that is built again and again, of which little changes."""

import gzip
import hashlib
import io
import os
import tarfile

from . import servers, stores
from .client import get
from .processes import Failed
from .results import OURS
from .stores import in_casync, in_restic, settled, store_of

# Of the first source of each build.
EPOCH = 1_700_000_000


def sources():
    """[(path, bytes)] of a real application: the library that Python comes with."""
    root = os.path.dirname(os.__file__)
    found = []
    for place, folders, files in os.walk(root):
        folders[:] = sorted(set(folders) - {"site-packages", "dist-packages", "test", "tests", "__pycache__"})
        for name in sorted(files):
            path = os.path.join(place, name)
            if name.endswith(".py") and os.path.isfile(path):
                with open(path, "rb") as file:
                    found.append((os.path.relpath(path, root), file.read()))
    return found


def builds(count):
    """That many tar archives. Every file has the time of its build, and two of them are edited for it."""
    files = sources()
    for build in range(count):
        for edited in build * 31, build * 77 + 5:
            path, data = files[edited % len(files)]
            files[edited % len(files)] = path, data + f"# build {build}\n".encode()
        out = io.BytesIO()
        with tarfile.open(fileobj=out, mode="w", format=tarfile.USTAR_FORMAT) as archive:
            for path, data in files:
                entry = tarfile.TarInfo(f"app/lib/{path}")
                entry.size, entry.mtime = len(data), EPOCH + build
                archive.addfile(entry, io.BytesIO(data))
        yield out.getvalue()


def put(path, data):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(data)
    return path


def in_node(bench, layers):
    """Bytes that the node's store has with all of them, folded, and what the last one added."""
    folder = f"{bench.folder}/layers-{len(layers)}"
    digests = []
    for layer in layers:
        digests.append(hashlib.sha256(layer).hexdigest())
        put(f"{folder}/blobs/{digests[-1]}", layer)
    upstream = servers.upstream(folder)
    node = servers.node(f"{folder}/node", upstream.port, extra='[store]\nfold_after = "0s"\n')

    def take(wanted):
        for digest in wanted:
            status, _, body = get(node.port, f"/v2/registry.test/app/blobs/sha256:{digest}", seconds=120)
            if status != 200 or hashlib.sha256(body).hexdigest() != digest:
                raise Failed(f"layer {digest}: status {status}, or other bytes")

    take(digests[:-1])
    node = settled(node)
    before = store_of(node)
    take(digests[-1:])
    node = settled(node)
    stored = store_of(node)
    take(digests)
    node.stop()
    upstream.stop()
    return stored, stored - before


def measure(bench, stored, last, result):
    for count in bench.choose([10], [3], long=[2, 10]):
        archives = list(builds(count))
        layers = [gzip.compress(archive, 6, mtime=0) for archive in archives]
        places = {"files": [], "unpacked": []}
        for number, (archive, layer) in enumerate(zip(archives, layers)):
            for kind, data in ("files", layer), ("unpacked", archive):
                places[kind].append((number, put(f"{bench.folder}/builds-{count}/{kind}/{number}.tar", data)))
        ways = {OURS: lambda: in_node(bench, layers),
                "plain files": lambda: (sum(map(len, layers)), len(layers[-1]))}
        for kind, files in places.items():
            ways[f"casync, {kind}"] = lambda kind=kind, files=files: in_casync(f"{bench.folder}/casync-{count}-{kind}", files)
            ways[f"restic, {kind}"] = lambda kind=kind, files=files: in_restic(f"{bench.folder}/restic-{count}-{kind}", files)
        stores.compare(bench, result, f"layer, {count} builds", ways, stored, last)
