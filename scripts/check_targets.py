#!/usr/bin/env python3
"""Checks the targets in Sources against Package.swift, the READMEs of their groups, and the diagram in architecture.md.

A group's README has a table row for each of its targets, and a paragraph that begins with "May import" and names groups
and targets in backticks. Sources/README.md has the rows of the targets outside the groups. Whatever a README allows, no
target may import one of a higher layer of the product: the cache, then hosting, then the fleet.
"""

import argparse
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

from check_layers import all_targets

SWIFT_TARGET = re.compile(r'\b(?:library|program)\(\s*"(\w+)",\s*\[([^\]]*)\]')
IMPORT = re.compile(r"^(?:@\w+ |public |package |internal )*import (?:[a-z]+ )?(\w+)", re.MULTILINE)
DESCRIPTION = re.compile(r"^\| (`.*?`) \|", re.MULTILINE)
RULE = re.compile(r"^May import .*(?:\n.+)*", re.MULTILINE)
DIAGRAM = re.compile(r"^level  .*\n(?:[^`].*\n)*", re.MULTILINE)
ARCHITECTURE = Path("docs/architecture.md")
# It is linked for its constructor.
NEVER_IMPORTED = {"CCryptoSetup"}
DIAGRAM_WIDTH = 110
PRODUCT_LAYERS = ["the cache", "hosting", "the fleet", "the program"]
# The folders of Sources that are not part of the cache.
UPPER_FOLDERS = {"Hosted": "hosting", "Fleet": "the fleet", "EdgeNode": "the program"}


@dataclass(frozen=True)
class Target:
    folder: Path
    # The other targets in Sources that Package.swift lists, or None for a C target.
    dependencies: set[str] | None
    imports: set[str]

    @property
    def name(self) -> str:
        return self.folder.name

    @property
    def group(self) -> str:
        """Is empty for a target outside the groups."""
        return "".join(self.folder.parts[1:-1])

    @property
    def product_layer(self) -> str:
        return UPPER_FOLDERS.get(self.folder.parts[1], "the cache")


def read_targets() -> dict[str, Target]:
    folders = {folder.name: folder for folder in all_targets()}
    listed = {name: set(re.findall(r"\w+", names)) & folders.keys() for name, names in SWIFT_TARGET.findall(Path("Package.swift").read_text())}
    targets = {}
    for name, folder in folders.items():
        imports = {module for file in folder.rglob("*.swift") for module in IMPORT.findall(file.read_text())}
        targets[name] = Target(folder, listed.get(name), imports & folders.keys())
    return targets


def manifest_problems(target: Target) -> Iterator[str]:
    listed = target.dependencies or set()
    for name in sorted(target.imports - listed):
        yield f"Package.swift: {target.name} imports {name}; add it to the dependencies"
    for name in sorted(listed - target.imports - NEVER_IMPORTED):
        yield f"Package.swift: {target.name} does not import {name}; remove it from the dependencies"


def layer_problems(target: Target, targets: dict[str, Target]) -> Iterator[str]:
    for name in sorted(target.imports):
        other = targets[name].product_layer
        if PRODUCT_LAYERS.index(other) > PRODUCT_LAYERS.index(target.product_layer):
            yield f"{target.name} is part of {target.product_layer} and may not import {name} of {other}; see {ARCHITECTURE}#the-three-layers"


def quoted(text: str) -> set[str]:
    return set(re.findall(r"`(\w+)`", text))


def readme_problems(group: str, targets: dict[str, Target]) -> Iterator[str]:
    readme = Path("Sources", group, "README.md")
    text = readme.read_text()
    members = {name: target for name, target in targets.items() if target.group == group}
    described = quoted(" ".join(DESCRIPTION.findall(text)))
    yield from (f"{readme}: add a row for {name}" for name in sorted(members.keys() - described))
    yield from (f"{readme}: there is no target {name} here" for name in sorted(described - members.keys()))
    if not group:
        return
    allowed = quoted(" ".join(RULE.findall(text)))
    used = set()
    for member in members.values():
        for name in sorted(member.imports - members.keys()):
            used |= {name, targets[name].group}
            if not allowed & {name, targets[name].group}:
                yield f"{readme}: {member.name} may not import {name}; move the shared type down, or change the rule"
    yield from (f"{readme}: nothing here imports {name}; remove it from the rule" for name in sorted(allowed - used))


def levels(targets: dict[str, Target]) -> list[list[Target]]:
    """Returns the Swift targets from the bottom up, each in the lowest level that is above all of its dependencies."""
    swift = {name: target.dependencies for name, target in targets.items() if target.dependencies is not None}
    sorter = TopologicalSorter({name: dependencies & swift.keys() for name, dependencies in swift.items()})
    sorter.prepare()
    found = []
    while ready := sorter.get_ready():
        found.append([targets[name] for name in sorted(ready)])
        sorter.done(*ready)
    return found


def diagram(targets: dict[str, Target]) -> str:
    lines = ["level  targets"]
    for number, level in reversed(list(enumerate(levels(targets), 1))):
        lines.append(f"{number:>5}")
        for group in sorted({target.group for target in level}):
            names = ", ".join(target.name for target in level if target.group == group)
            entry = f"  {group}/{{{names}}}" if group and "," in names else f"  {Path(group, names)}"
            if len(lines[-1] + entry) > DIAGRAM_WIDTH:
                lines.append(" " * 5)
            lines[-1] += entry
    return "\n".join(lines) + "\n"


def problems(write: bool) -> Iterator[str]:
    targets = read_targets()
    for target in targets.values():
        yield from manifest_problems(target)
        yield from layer_problems(target, targets)
    for group in sorted({target.group for target in targets.values()}):
        yield from readme_problems(group, targets)
    page = ARCHITECTURE.read_text()
    try:
        current, count = DIAGRAM.subn(diagram(targets), page)
    except CycleError as error:
        yield f"Package.swift: dependency cycle {' -> '.join(reversed(error.args[1]))}"
        return
    if count != 1:
        yield f'{ARCHITECTURE}: expected one code block that begins with "level  targets"'
    elif write:
        ARCHITECTURE.write_text(current)
    elif current != page:
        yield f"{ARCHITECTURE}: the diagram is stale; run scripts/check_targets.py --write"


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--write", action="store_true", help="update the diagram")
    write = parser.parse_args().write
    if not Path("Package.swift").exists():
        parser.error("run this from the root of the repository")
    sys.exit("\n".join(problems(write)) or None)
