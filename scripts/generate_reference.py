#!/usr/bin/env python3
"""Writes the references of commands, configuration keys, metrics and problems from a build of edgenode. `make docs` runs it."""

import argparse
import difflib
import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

from reference import commands, configuration, metrics, problems


def dump(program: str, argument: str, stdin: str = "") -> Any:
    """Runs the program with an empty environment, so that the caller's settings cannot reach the pages."""
    result = subprocess.run([program, argument], input=stdin, env={}, capture_output=True, encoding="utf-8", check=False)
    if result.returncode:
        sys.exit(f"{result.stderr}`{program} {argument}` failed; it must be a build of this checkout")
    return json.loads(result.stdout)


def generate(program: str, root: Path) -> dict[str, list[str]]:
    """Returns the Markdown blocks of each page."""
    example = (root / "cluster.example.toml").read_text("utf-8")
    data = dump(program, "dump-reference", configuration.uncommented(example))
    return {
        "commands": commands.page(dump(program, "--experimental-dump-help")["command"], data["groups"]),
        "configuration": configuration.page(example, data["settings"]),
        "metrics": metrics.page(data["metrics"], root / "Sources"),
        "problems": problems.page(data["problems"]),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--check", action="store_true", help="fail if a page is stale, and write nothing")
    parser.add_argument("--root", type=Path, default=Path(__file__).resolve().parents[1], help="the checkout")
    options = parser.parse_args()
    program = shutil.which(options.program) or sys.exit(f"{options.program} is not a program; run `make build`")
    stale = []
    for name, blocks in generate(program, options.root).items():
        page = f"docs/reference/{name}.md"
        path = options.root / page
        old, new = path.read_text("utf-8") if path.exists() else "", "\n\n".join(filter(None, blocks)) + "\n"
        if old == new:
            continue
        if options.check:
            sys.stderr.writelines(difflib.unified_diff(old.splitlines(True), new.splitlines(True), page, "generated", n=0))
            stale.append(f"{page} is stale; run `make docs` and commit the result")
        else:
            path.write_text(new, "utf-8")
            print(f"wrote {page}")
    if stale:
        sys.exit("\n".join(stale))


if __name__ == "__main__":
    main()
