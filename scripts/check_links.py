#!/usr/bin/env python3
"""Checks the links between Markdown pages, the pages and headings that other files cite, and the manual's index and parts."""

import re
import sys
from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import Path

CODE_BLOCK = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
LINK = re.compile(r"\]\(([^)\s]+)\)")
# A page's path from the root, optionally followed by an anchor, or by a comma and a quoted heading.
CITATION = re.compile(r'(?<![\w/])((?:docs|Sources|Tests)/[\w/-]+\.md)(?:#([\w-]+)|, \\?"([^"\\]+)\\?")?')
COMMENT_BREAK = re.compile(r"\s*\n\s*(?:///?|#)?\s*")
CITING_FILES = ["Sources/**/*", "Tests/*Tests/**/*.swift", "Tests/Scenarios/*.py", "packaging/**/*", "scripts/**/*", "*.toml"]
CITING_FILES += ["Tests/Scenarios/*/*.py", "examples/ansible/*", "examples/cloud-init/*"]
# The parts of the manual, lowest first. A page links only to its own part and to lower ones.
PARTS = ["cache", "hosting", "fleet"]
FLEET_TUTORIAL = "tutorials/head-office-and-sites.md"
# These pages describe the whole product, and belong to no part.
GENERAL_PAGES = {"README.md", "architecture.md", "benchmarks.md", "releases.md", "reference/alternatives.md", "reference/tested-software.md"}


def prose(page: Path) -> str:
    return CODE_BLOCK.sub("", page.read_text())


def anchor(heading: str) -> str:
    """Returns the anchor that GitHub gives a heading."""
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


@cache
def anchors(page: Path) -> set[str]:
    counts = Counter(anchor(heading) for heading in re.findall(r"^#+ (.*)", prose(page), re.MULTILINE))
    return {f"{name}-{number}" if number else name for name, count in counts.items() for number in range(count)}


def exists(target: Path, fragment: str) -> bool:
    return target.exists() and (not fragment or target.suffix != ".md" or fragment in anchors(target))


def links(page: Path) -> Iterator[tuple[str, Path, str]]:
    """Yields each relative link as written, with its file and anchor."""
    for link in LINK.findall(re.sub(r"`[^`\n]*`", "", prose(page))):
        path, _, fragment = link.partition("#")
        if ":" not in path:
            yield link, (page.parent / path).resolve() if path else page, fragment


def part(page: Path, docs: Path) -> str | None:
    """Returns the part of the manual that has the page, if any."""
    if not page.is_relative_to(docs) or (name := page.relative_to(docs).as_posix()) in GENERAL_PAGES:
        return None
    directory = name.partition("/")[0]
    return "fleet" if name == FLEET_TUTORIAL else directory if directory in PARTS else "cache"


def upward_links(page: Path, docs: Path) -> Iterator[str]:
    """Yields the links that would send the reader of one part to a higher one."""
    if own := part(page, docs):
        higher = PARTS[PARTS.index(own) + 1 :]
        yield from (link for link, target, _ in links(page) if part(target, docs) in higher)


def problems(root: Path) -> Iterator[str]:
    manual, index = sorted(root.glob("docs/**/*.md")), root / "docs/README.md"
    for page in [*root.glob("*.md"), *root.glob("packaging/**/*.md"), *root.glob("Sources/**/*.md"), *root.glob("Tests/*.md"), *manual]:
        for link, target, fragment in links(page):
            if not exists(target, fragment):
                yield f"{page.relative_to(root)}: broken link {link}"
    for page in [root / "README.md", *manual]:
        for link, target, _ in links(page):
            if target.is_relative_to(root / "Sources") and page != root / "docs/architecture.md":
                yield f"{page.relative_to(root)}: links to {link}; move what users need to docs/reference"
    for page in manual:
        for link in upward_links(page, root / "docs"):
            yield f"{page.relative_to(root)}: links to {link} in a higher part; move the passage there"
    listed = {index, *(target for _, target, _ in links(index))}
    yield from (f"{page.relative_to(root)}: not listed in docs/README.md" for page in manual if page not in listed)
    if designs := [page for page in root.glob("Sources/*/*.md") if page.name != "README.md"]:
        listed = {target for _, target, _ in links(root / "docs/architecture.md")}
        yield from (f"{page.relative_to(root)}: not listed in docs/architecture.md" for page in designs if page not in listed)
    for file in (file for pattern in CITING_FILES for file in root.glob(pattern) if file.is_file() and file.suffix != ".pyc"):
        text = file.read_text(errors="replace")
        for citation in CITATION.finditer(COMMENT_BREAK.sub(" ", text) if ".md" in text else ""):
            if not exists(root / citation[1], citation[2] or anchor(citation[3] or "")):
                yield f"{file.relative_to(root)}: broken citation {citation[0]}"


if __name__ == "__main__":
    checkout = Path(sys.argv[1]) if sys.argv[1:] else Path(__file__).parent.parent
    sys.exit("\n".join(problems(checkout.resolve())) or None)
