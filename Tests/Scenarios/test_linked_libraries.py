"""The libraries that the program contains or loads."""

import mmap
import unittest

from harness import PROGRAM


class LinkedLibraries(unittest.TestCase):
    def test_program_links_neither_foundation_nor_icu(self) -> None:
        # A debug build names the shared libraries. A release build contains their types and data, even if stripped.
        markers = [b"libFoundation.so", b"libFoundationInternationalization.so", b"lib_FoundationICU.so"]
        markers += [b"_NSCFString", b"icudt"]
        with open(PROGRAM, "rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as program:
            self.assertNotEqual(program.find(b"FoundationEssentials"), -1, f"{PROGRAM} is not the compiled program")
            found = [marker for marker in markers if program.find(marker) != -1]
        self.assertEqual(found, [], "a source file or a package imports Foundation; import FoundationEssentials")
