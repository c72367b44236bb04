"""Images for the scenarios and benchmarks that use wan.py."""

import gzip
import io
import random
import tarfile

from layer_updates import TAR
from upstreams import Image, descriptor, digest_of


def layer_of(content):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        entry = tarfile.TarInfo("opt/app")
        entry.size = len(content)
        tar.addfile(entry, io.BytesIO(content))
    return gzip.compress(archive.getvalue(), 6, mtime=0)


def image_of(label, *contents):
    """Returns an image with one layer for each file content. Its `size` is that of the layers."""
    layers = [layer_of(content) for content in contents]
    image = Image(label, layers[0], layers=[descriptor(layer, TAR + "+gzip") for layer in layers])
    image.blobs.update({digest_of(layer): layer for layer in layers})
    image.size = sum(map(len, layers))
    return image


def patched(content, seed):
    """Overwrites 600 bytes, in three places."""
    result, noise = bytearray(content), random.Random(seed)
    for start in noise.sample(range(len(content) - 200), 3):
        result[start : start + 200] = noise.randbytes(200)
    return bytes(result)
