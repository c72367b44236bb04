"""A Go checksum database that can grow."""

import base64
import hashlib
import io
import re
import subprocess
import tempfile
import zipfile
from pathlib import Path

from upstreams import Server

NAME = "sum.test"


def sha256(data):
    return hashlib.sha256(data).digest()


def encoded(data):
    return base64.b64encode(data).decode()


def h1(files):
    return "h1:" + encoded(sha256("".join(f"{sha256(files[name]).hex()}  {name}\n" for name in sorted(files)).encode()))


def tree_hash(leaves):
    if len(leaves) == 1:
        return leaves[0]
    half = 1 << (len(leaves) - 1).bit_length() - 1
    return sha256(b"\x01" + tree_hash(leaves[:half]) + tree_hash(leaves[half:]))


def openssl(words, **files):
    with tempfile.TemporaryDirectory() as folder:
        for name, data in files.items():
            Path(folder, name).write_bytes(data)
        return subprocess.check_output(["openssl", *words.split()], cwd=folder)


class ChecksumDatabase(Server):
    def __init__(self, zips):
        super().__init__()
        self.secret = openssl("genpkey -algorithm ed25519")
        key = b"\x01" + openssl("pkey -in key -pubout -outform DER", key=self.secret)[-32:]
        self.key_id = sha256(f"{NAME}\n".encode() + key)[:4]
        self.table = f'[[sumdb]]\nname = "{NAME}"\nkey = "{NAME}+{self.key_id.hex()}+{encoded(key)}"\nurl = "{self.url}"\n'
        self.records, self.leaves, self.files = {}, [], {}
        self.add(zips)

    def add(self, zips, after=0):
        """Appends `after` unrelated records and then those of the zips, and signs the new tree. It must stay below 65,536 records."""
        self.leaves += [sha256(b"\x00%d" % number) for number in range(len(self.leaves), len(self.leaves) + after)]
        for data in zips:
            archive = zipfile.ZipFile(io.BytesIO(data))
            files = {name: archive.read(name) for name in archive.namelist()}
            module, version = re.match(r"(.+?)@([^/]+)", archive.namelist()[0]).groups()
            mod = {"go.mod": files[f"{module}@{version}/go.mod"]}
            record = f"{module} {version} {h1(files)}\n{module} {version}/go.mod {h1(mod)}\n"
            self.records[f"{module}@{version}"] = f"{len(self.leaves)}\n{record}"
            self.leaves.append(sha256(b"\x00" + record.encode()))
        head = f"go.sum database tree\n{len(self.leaves)}\n{encoded(tree_hash(self.leaves))}\n"
        signature = openssl("pkeyutl -sign -inkey key -rawin -in text", key=self.secret, text=head.encode())
        head += f"\n\N{EM DASH} {NAME} {encoded(self.key_id + signature)}\n"
        self.files["/latest"] = head.encode()
        self.files |= {f"/lookup/{name}": f"{record}\n{head}".encode() for name, record in self.records.items()}
        roots = [tree_hash(self.leaves[start : start + 256]) for start in range(0, len(self.leaves) - 255, 256)]
        for level, hashes in enumerate((self.leaves, roots)):
            for start in range(0, len(hashes), 256):
                self.files[tile_path(level, start // 256, len(hashes))] = b"".join(hashes[start : start + 256])

    def answer(self, request):
        return (200, {}, self.files[request.path]) if request.path in self.files else (404, {}, b"not found")


def tile_path(level, number, count):
    """The path of a tile, at a level that has `count` hashes."""
    width = count - number * 256
    return f"/tile/8/{level}/{number:03}" + (f".p/{width}" if width < 256 else "")


def proof_paths(lookup):
    """The paths of the tiles with which a new client verifies a lookup response."""
    record, size = int(lookup.split(b"\n")[0]), int(lookup.split(b"go.sum database tree\n")[1].split(b"\n")[0])
    paths = {tile_path(0, number, size) for number in (record // 256, (size - 1) // 256)}
    return paths | ({tile_path(1, 0, size // 256)} if size >= 256 else set())
