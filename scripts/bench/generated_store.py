"""Adds go.mod files to the store of a stopped node (Sources/ChunkStore/store-format.md). Fetching a million takes 20 minutes."""

import base64
import functools
import hashlib
import sqlite3
import struct
from collections.abc import Sequence
from contextlib import closing

SIZE, FILES_PER_PACK = 1000, 250_000
# The objects are this many milliseconds old, because the scrub skips new ones.
DAY = 86_400_000
CRC_TABLE = [functools.reduce(lambda value, _: value >> 1 ^ (value & 1) * 0x82F63B78, range(8), byte) for byte in range(256)]
METADATA = "learned, checked, origin, validator, type, verified, refs.access"


def go_mod(path: str) -> bytes:
    """Returns the content for a module proxy's path."""
    module, _, version = path[1:].partition("/@v/")
    return f"module {module}\n\ngo 1.21\n\n// {version} ".encode().ljust(SIZE - 1, b"x") + b"\n"


def compress(text: bytes) -> bytes:
    """Encodes a result of `go_mod` as an LZ4 block: literals, one match for the padding, and five final literals."""
    literals = text.index(b" x") + 2
    full, rest = divmod(SIZE - literals - 5 - 19, 255)
    return bytes([0xFF, literals - 15]) + text[:literals] + b"\1\0" + b"\xff" * full + bytes([rest, 0x50]) + text[-5:]


def record(digest: bytes, size: int, payload: bytes) -> bytes:
    header, crc = struct.pack("<4sBBxxII", b"ENR1", len(payload) < size, 1, len(payload), size), 0xFFFFFFFF
    for byte in header + bytes(4) + digest:
        crc = CRC_TABLE[crc & 255 ^ byte] ^ crc >> 8
    return header + struct.pack("<I", crc ^ 0xFFFFFFFF) + digest + payload


def add_pack(index: sqlite3.Connection, store: str, paths: Sequence[str]) -> None:
    """Adds each file and its pinned checksum, with the metadata of a file that the node has fetched."""
    number, row = index.execute(
        "SELECT max(id) + 1, max((SELECT max(id) FROM blobs), (SELECT max(id) FROM records)) FROM packs"
    ).fetchone()
    metadata = {kind: index.execute(f"SELECT {METADATA} FROM refs WHERE name > ?", [kind]).fetchone() for kind in ("go/", "gosum/")}
    pack, records, blobs, refs = bytearray(struct.pack("<4sIQ", b"ENPK", 1, number)), [], [], []
    for path in paths:
        text = go_mod(path)
        checksum = b"h1:" + base64.b64encode(hashlib.sha256(f"{hashlib.sha256(text).hexdigest()}  go.mod\n".encode()).digest())
        for kind, content, payload, h1 in ("gosum/", checksum, checksum, None), ("go/", text, compress(text), checksum.decode()):
            row += 1
            digest, time, access = hashlib.sha256(content).digest(), metadata[kind][0], metadata[kind][-1]
            encoded = record(digest, len(content), payload)
            records.append((row, number, len(pack), len(encoded)))
            blobs.append((row, b"\1" + digest, len(content), row, time - DAY, time, access))
            refs.append((kind + path[1:].replace("/@v/", "@"), row, *metadata[kind], h1, time))
            pack += encoded
    with open(f"{store}/packs/{number:016x}.pack", "wb") as file:
        file.write(pack)
    index.execute("INSERT INTO packs VALUES (?, ?, 0, 1)", (number, len(pack)))
    index.executemany("INSERT INTO records VALUES (?, ?, ?, ?)", records)
    index.executemany("INSERT INTO blobs VALUES (?, ?, ?, 1, ?, ?, ?, 0, ?, 0)", blobs)
    index.executemany("INSERT INTO refs VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", refs)


def add_go_mods(store: str, paths: Sequence[str]) -> None:
    """The store must contain a go.mod file already. Rows are inserted in the order of `paths`, as fetches would insert them."""
    with closing(sqlite3.connect(f"{store}/index.sqlite")) as index, index:
        index.execute("ATTACH ? AS catalog", [f"{store}/catalog"])
        index.executescript("PRAGMA cache_size = -800000; PRAGMA journal_mode = OFF")
        for start in range(0, len(paths), FILES_PER_PACK):
            add_pack(index, store, paths[start : start + FILES_PER_PACK])
        index.execute(
            f"INSERT OR IGNORE INTO catalog.refs SELECT name, digest, size, {METADATA}, h1 "
            "FROM main.refs CROSS JOIN blobs ON blobs.id = refs.blob ORDER BY name"
        )
        index.executescript("PRAGMA journal_mode = WAL")
