"""The CPU time that any proxy needs to verify module zips and to store them by digest."""

import ctypes
import hashlib
import io
import struct
import time
import zipfile
from collections.abc import Iterable
from pathlib import Path

from .processes import Failed


class InflateState(ctypes.Structure):
    """ISA-L's `inflate_state`, with room for the fields that are not used here."""

    _fields_ = (
        ("next_out", ctypes.c_void_p),
        ("avail_out", ctypes.c_uint32),
        ("total_out", ctypes.c_uint32),
        ("next_in", ctypes.c_char_p),
        ("read_in", ctypes.c_uint64),
        ("avail_in", ctypes.c_uint32),
        ("rest", ctypes.c_char * (256 << 10)),
    )


def deflated_entries(archive: bytes) -> list[tuple[bytes, int]]:
    """Returns the compressed bytes of each entry, and their size when inflated."""
    entries = []
    for entry in zipfile.ZipFile(io.BytesIO(archive)).infolist():
        start = entry.header_offset + 30 + sum(struct.unpack_from("<HH", archive, entry.header_offset + 26))
        entries.append((archive[start : start + entry.compress_size], entry.file_size))
    return entries


def seconds(paths: Iterable[Path]) -> float:
    """Hashes each zip, and inflates and hashes each entry, with the libraries that the node uses."""
    library, state = ctypes.CDLL("libisal.so.2"), InflateState()
    pointer = ctypes.byref(state)
    archives = [path.read_bytes() for path in paths]
    entries = [entry for archive in archives for entry in deflated_entries(archive)]
    output = ctypes.create_string_buffer(max(size for _, size in entries) + 1)
    view, address = memoryview(output), ctypes.addressof(output)
    start = time.process_time()
    for archive in archives:
        hashlib.sha256(archive)
    for data, size in entries:
        library.isal_inflate_init(pointer)
        state.next_in, state.avail_in, state.next_out, state.avail_out = data, len(data), address, len(view)
        if library.isal_inflate_stateless(pointer) or state.total_out != size:
            raise Failed("an entry of a module zip cannot be inflated")
        hashlib.sha256(view[:size])
    return time.process_time() - start
