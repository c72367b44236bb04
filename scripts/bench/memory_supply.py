"""Keeps a hypervisor's page faults out of a measurement."""

import contextlib
import mmap
import threading
from collections.abc import Iterator

STEP_BYTES, STEP_SECONDS = 8 << 20, 0.006
FIRST_BYTES = 8 * STEP_BYTES


@contextlib.contextmanager
def supplied(count: int) -> Iterator[None]:
    """Takes `count` bytes of memory, and frees them at about 1.3 GB/s while the block runs.

    A hypervisor can take free memory back at any moment, and a program that then writes a file pays up to three times the CPU time.
    The kernel allocates the pages that were freed last, so a steady supply leaves the program only pages that are still backed."""
    with mmap.mmap(-1, count, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS) as memory:
        with contextlib.suppress(OSError):
            memory.madvise(mmap.MADV_HUGEPAGE)
        for offset in range(0, count, mmap.PAGESIZE):
            memory[offset] = 1
        has_ended = threading.Event()

        def release() -> None:
            for offset in range(FIRST_BYTES, count, STEP_BYTES):
                if has_ended.wait(STEP_SECONDS):
                    return
                memory.madvise(mmap.MADV_DONTNEED, offset, STEP_BYTES)

        memory.madvise(mmap.MADV_DONTNEED, 0, FIRST_BYTES)
        releasing = threading.Thread(target=release)
        releasing.start()
        try:
            yield
        finally:
            has_ended.set()
            releasing.join()
