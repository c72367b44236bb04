"""A Go checksum database for a few module zips."""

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


def sign(text):
    """Returns a new Ed25519 public key, and its signature of the text."""
    with tempfile.TemporaryDirectory() as folder:

        def openssl(words):
            return subprocess.check_output(["openssl", *words.split()], cwd=folder)

        Path(folder, "text").write_text(text)
        openssl("genpkey -algorithm ed25519 -out key")
        return openssl("pkey -in key -pubout -outform DER")[-32:], openssl("pkeyutl -sign -inkey key -rawin -in text")


class ChecksumDatabase(Server):
    def __init__(self, zips):
        """`zips` has the zips of fewer than 256 module versions."""
        super().__init__()
        records = {}
        for data in zips:
            archive = zipfile.ZipFile(io.BytesIO(data))
            files = {name: archive.read(name) for name in archive.namelist()}
            module, version = re.match(r"(.+?)@([^/]+)", archive.namelist()[0]).groups()
            mod = {"go.mod": files[f"{module}@{version}/go.mod"]}
            records[f"{module}@{version}"] = f"{module} {version} {h1(files)}\n{module} {version}/go.mod {h1(mod)}\n"
        leaves = [sha256(b"\x00" + record.encode()) for record in records.values()]
        head = f"go.sum database tree\n{len(leaves)}\n{encoded(tree_hash(leaves))}\n"
        key, signature = sign(head)
        key = b"\x01" + key
        key_id = sha256(f"{NAME}\n".encode() + key)[:4]
        head += f"\n\N{EM DASH} {NAME} {encoded(key_id + signature)}\n"
        self.files = {"/latest": head.encode(), f"/tile/8/0/000.p/{len(leaves)}": b"".join(leaves)}
        for number, (name, record) in enumerate(records.items()):
            self.files[f"/lookup/{name}"] = f"{number}\n{record}\n{head}".encode()
        self.table = f'[[sumdb]]\nname = "{NAME}"\nkey = "{NAME}+{key_id.hex()}+{encoded(key)}"\nurl = "{self.url}"\n'

    def answer(self, request):
        return (200, {}, self.files[request.path]) if request.path in self.files else (404, {}, b"not found")
