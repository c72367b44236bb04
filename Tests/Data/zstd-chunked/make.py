"""Writes old.zst and new.zst: two `zstd:chunked` builds of one layer, in which every file differs slightly.

The committed files are from skopeo 1.9.3. Run this script in its directory.
"""

import hashlib
import io
import json
import random
import subprocess
import tarfile
import tempfile
from pathlib import Path


def layer(name):
    noise, output = random.Random(1), io.BytesIO()
    words = ["".join(noise.choices("eeetaoinshrdlu", k=noise.randint(2, 9))) for _ in range(500)]
    with tarfile.open(fileobj=output, mode="w") as tar:
        for number in range(16):
            data = " ".join([name, *noise.choices(words, k=number**3)]).encode()
            entry = tarfile.TarInfo(f"file{number}")
            entry.size = len(data)
            tar.addfile(entry, io.BytesIO(data))
    return output.getvalue()


def blob(directory, kind, data):
    digest = hashlib.sha256(data).hexdigest()
    (directory / digest).write_bytes(data)
    return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{digest}", "size": len(data)}


for build in "old", "new":
    with tempfile.TemporaryDirectory() as temporary:
        work = Path(temporary)
        layers = [blob(work, "layer.v1.tar", layer(build))]
        manifest = {"schemaVersion": 2, "config": blob(work, "config.v1+json", b"{}"), "layers": layers}
        (work / "manifest.json").write_text(json.dumps(manifest))
        copy = ["copy", "--dest-compress-format", "zstd:chunked", f"dir:{work}", f"oci:{work}/out"]
        subprocess.run(["skopeo", "--insecure-policy", *copy], check=True)
        Path(f"{build}.zst").write_bytes(max((file.read_bytes() for file in work.glob("out/blobs/*/*")), key=len))
