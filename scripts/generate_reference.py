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
from reference.parts import Part


def dump(program: str, argument: str, stdin: str = "") -> Any:
    """Runs the program with an empty environment, so that the caller's settings cannot reach the pages."""
    result = subprocess.run([program, argument], input=stdin, env={}, capture_output=True, encoding="utf-8", check=False)
    if result.returncode:
        sys.exit(f"{result.stderr}`{program} {argument}` failed; it must be a build of this checkout")
    return json.loads(result.stdout)


def generate(program: str, root: Path) -> dict[str, str]:
    """Returns the text of each page, by its path in the checkout."""
    example = (root / "cluster.example.toml").read_text("utf-8")
    data = dump(program, "dump-reference", configuration.uncommented(example))
    subjects = {
        "commands": commands.pages(dump(program, "--experimental-dump-help")["command"], data["groups"]),
        "configuration": configuration.pages(example, data["settings"]),
        "metrics": metrics.pages(data["metrics"], root / "Sources"),
        "problems": problems.pages(data["problems"]),
    }
    return {
        f"{part.value}/{subject}.md": part.with_relative_links("\n\n".join(filter(None, pages[part]))) + "\n"
        for subject, pages in subjects.items() for part in Part
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--check", action="store_true", help="fail if a page is stale, and write nothing")
    parser.add_argument("--root", type=Path, default=Path(__file__).resolve().parents[1], help="the checkout")
    options = parser.parse_args()
    program = shutil.which(options.program) or sys.exit(f"{options.program} is not a program; run `make build`")
    stale = []
    for page, new in generate(program, options.root).items():
        path = options.root / page
        old = path.read_text("utf-8") if path.exists() else ""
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
