#!/usr/bin/env python3
"""Fails if the directories of a Swift target depend on each other in a cycle.

Usage: check_layers.py [TARGET_DIRECTORY...]   (default: every target in Sources)

Every directory is a node, including the target's root. Directory A depends on directory B when code in A names a
top-level type that B declares. The compiler already rejects cycles between targets.
"""

import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

DECLARATION = r"(?:struct|class|enum|actor|protocol|typealias|associatedtype) +([A-Z]\w*)"
TOP_LEVEL = re.compile(r"^(?:@\w+ +|(?:public|package|final|indirect) +)*" + DECLARATION, re.MULTILINE)
ANY_LEVEL = re.compile(r"\b" + DECLARATION)
TYPE_NAME = re.compile(r"(?<![\w.])[A-Z]\w*")
CODE_TOKEN = re.compile(r'//[^\n]*|/\*.*?\*/|(#*)("""|")|[()]', re.DOTALL)

# For each directory, the directories that it depends on, each with one example.
Graph = dict[Path, dict[Path, str]]


def code_only(source: str) -> str:
    """Returns Swift source without comments and string literals. Interpolated expressions are kept."""
    parts: list[str] = []

    def scan_code(position: int, interpolated: bool) -> int:
        depth = 0
        while token := CODE_TOKEN.search(source, position):
            parts.append(source[position : token.start()])
            position = token.end()
            if token[2]:
                position = scan_string(position, token[1], token[2])
            elif token[0] in "()":
                depth += 1 if token[0] == "(" else -1
                if interpolated and depth < 0:
                    return position
                parts.append(token[0])
        parts.append(source[position:])
        return len(source)

    def scan_string(position: int, hashes: str, quote: str) -> int:
        escape_or_end = re.compile(rf"\\{hashes}(.)|{quote}{hashes}", re.DOTALL)
        while token := escape_or_end.search(source, position):
            position = token.end()
            parts.append(" ")
            if token[1] is None:
                break
            if token[1] == "(":
                position = scan_code(position, True)
        return position

    scan_code(0, False)
    return "".join(parts)


@dataclass
class SourceFile:
    path: Path
    code: str

    @property
    def subject(self) -> str:
        """`Type` for both Type.swift and Type+Topic.swift, which share nested types."""
        return self.path.stem.split("+")[0]


def dependencies(target: Path) -> Graph:
    files = [SourceFile(path, code_only(path.read_text())) for path in sorted(target.rglob("*.swift"))]
    home = {name: file.path.parent for file in files for name in TOP_LEVEL.findall(file.code)}
    nested: dict[str, set[str]] = defaultdict(set)
    for file in files:
        nested[file.subject] |= set(ANY_LEVEL.findall(file.code)) - set(TOP_LEVEL.findall(file.code))
    graph: Graph = {file.path.parent: {} for file in files}
    for file in files:
        for name in sorted(set(TYPE_NAME.findall(file.code)) - nested[file.subject]):
            if name in home and home[name] != file.path.parent:
                graph[file.path.parent].setdefault(home[name], f"{file.path} uses {name}")
    return graph


def shortest_cycle(graph: Graph, start: Path) -> list[Path]:
    """Returns the directories on a shortest cycle through `start`, or an empty list."""
    routes = [[start]]
    seen = {start}
    for route in routes:
        for following in graph[route[-1]]:
            if following == start:
                return route
            if following not in seen:
                seen.add(following)
                routes.append([*route, following])
    return []


def cycles(graph: Graph) -> Iterator[list[Path]]:
    reported: set[frozenset[Path]] = set()
    for start in graph:
        cycle = shortest_cycle(graph, start)
        if cycle and frozenset(cycle) not in reported:
            reported.add(frozenset(cycle))
            yield cycle


def all_targets() -> list[Path]:
    """A folder of Sources is a target, or a group of targets if it has a README."""
    folders = sorted(Path("Sources").glob("*/"))
    return [target for folder in folders for target in (sorted(folder.glob("*/")) if (folder / "README.md").exists() else [folder])]


def main(arguments: list[str]) -> int:
    targets = [Path(argument) for argument in arguments] or all_targets()
    if not targets or not all(target.is_dir() for target in targets):
        print("No such target directory. Run this from the root of the repository.", file=sys.stderr)
        return 2
    found = 0
    for target in targets:
        graph = dependencies(target)
        for cycle in cycles(graph):
            found += 1
            print("Dependency cycle: " + " -> ".join(map(str, [*cycle, cycle[0]])))
            for source, destination in zip(cycle, [*cycle[1:], cycle[0]], strict=True):
                print(f"    {graph[source][destination]}")
    if found:
        print("Move the shared type to a lower directory, or depend on a protocol that is declared there.")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
