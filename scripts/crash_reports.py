"""Adds function names to the backtraces that edgenode prints when it crashes.

    crash_reports.py PROGRAM <LOG

PROGRAM is the same build as the one that crashed, with its symbols.
"""

import os
import re
import shutil
import subprocess
import sys

# The program appends its report to the file that this variable names.
VARIABLE = "CRASH_REPORT_FILE"
# A line of backtrace_symbols_fd(3): FILE(SYMBOL+OFFSET)[ADDRESS]. Without a symbol, the offset is relative to the file.
FRAME = re.compile(r"([^\s(]+)\(([^\s+]*)\+(0x[0-9a-f]+)\) ?\[0x[0-9a-f]+\]$", re.MULTILINE)


def filtered(command: list[str], lines: list[str]) -> list[str]:
    """Returns no lines if the command is not installed."""
    if not shutil.which(command[0]):
        return []
    return subprocess.run(command, input="\n".join(lines) + "\n", capture_output=True, text=True, check=False).stdout.splitlines()


def function_names(file: str, offsets: list[str]) -> dict[str, str]:
    names = filtered(["addr2line", "--functions", "--demangle", "--exe", file], offsets)[::2]
    return {offset: name for offset, name in zip(offsets, names, strict=False) if name != "??"}


def symbolize(text: str, program: str | None) -> str:
    """`program` replaces each file named edgenode, which may have been a stripped copy on another machine."""
    offsets: dict[str, list[str]] = {}
    for file, symbol, offset in FRAME.findall(text):
        if not symbol:
            offsets.setdefault(file, []).append(offset)
    names = {
        file: function_names(program if program and os.path.basename(file) == "edgenode" else file, wanted) for file, wanted in offsets.items()
    }

    def describe(frame: re.Match[str]) -> str:
        file, symbol, offset = frame.groups()
        if symbol:
            return f"  {symbol} ({os.path.basename(file)})"
        return f"  {names[file].get(offset, '?')} ({os.path.basename(file)}+{offset})"

    lines = FRAME.sub(describe, text).splitlines()
    return "\n".join(filtered(["swift", "demangle", "--simplified"], lines) or lines)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    print(symbolize(sys.stdin.read(), sys.argv[1]))
