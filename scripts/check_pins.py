"""Fails if SwiftPM has resolved a package that Package.swift does not pin. Run it in the package's directory, after a build."""

import json
import re
import sys
from pathlib import Path

PIN = re.compile(r'^ *\.package\(\s*url: "[^"]*/([^"/]+?)(?:\.git)?",\s*exact: "', re.MULTILINE)


def missing_lines(manifest: str, resolved: str) -> list[str]:
    """Returns the lines that would pin the other resolved packages."""
    pinned = {name.lower() for name in PIN.findall(manifest)}
    return [
        f'.package(url: "{pin["location"].removesuffix(".git")}", exact: "{pin["state"].get("version", "VERSION")}"),'
        for pin in json.loads(resolved)["pins"]
        if pin["identity"] not in pinned
    ]


if __name__ == "__main__":
    try:
        lines = missing_lines(Path("Package.swift").read_text(), Path("Package.resolved").read_text())
    except FileNotFoundError as error:
        sys.exit(f"error: {error.filename} is missing; run this in a package's directory, after swift package resolve")
    if lines:
        sys.exit("\n    ".join([f"error: {Path('Package.swift').resolve()} does not pin every package. Add these dependencies:", *lines]))
