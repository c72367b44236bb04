"""Finds the Swift tests and their requirements in the sources, without building anything."""

import functools
import re
from collections.abc import Iterator
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1] / "Tests"
# swift-format indents each declaration by its depth. A `@Test` applies to the next function.
DECLARATION = re.compile(
    r'#*""".*?"""#*'
    r"|^(?P<indent> *)(?:@Suite[^\n]*? |\) )?(?:[a-z]+ |@\w+ )*?(?:struct|class|enum|actor|extension) (?P<type>[A-Z][\w.]*)"
    r"|^(?P<test> *)(?:@\w+ )*@Test\b.*?\bfunc (?P<name>`[^`]+`|\w+)\(",
    re.MULTILINE | re.DOTALL,
)
# An `.enabled(if:)` that asks for root, or whose reason names the make target.
SYSTEM_REQUIREMENT = re.compile(r"\.enabled\(.*(?:geteuid\(\) == 0|make test-system)", re.DOTALL)


def labels(text: str, start: int) -> str:
    """Returns the argument labels of the parameter list that begins at `start`, as in `from:to:`."""
    depth, outer = 0, ""
    for index in range(start, len(text)):
        character = text[index]
        depth += (character in "([<") - (character in ")]>" and text[index - 1] != "-")
        if depth < 0:
            break
        if depth == 0:
            outer += character
    return "".join(f"{label}:" for label in re.findall(r"(?:^|,)\s*`?(\w+)[^,:]*:", outer))


def declarations_in(text: str) -> Iterator[tuple[str, str]]:
    """Yields the name of each type and test, with the text of its `@Suite` or `@Test` attribute."""
    types: dict[int, str] = {}
    previous_end = 0
    for match in DECLARATION.finditer(text):
        if match["type"]:
            depth = len(match["indent"])
            types = {outer: name for outer, name in types.items() if outer < depth} | {depth: match["type"].replace(".", "/")}
            yield "/".join(types.values()), text[previous_end : match.end()].partition("@Suite")[2]
        elif match["name"]:
            suites = [name for outer, name in types.items() if outer < len(match["test"])]
            yield "/".join([*suites, f"{match['name']}({labels(text, match.end())})"]), match[0]
        previous_end = match.end()


@functools.cache
def declarations() -> list[tuple[str, str]]:
    return [
        (f"{target.name}.{name}", attribute)
        for target in [*TESTS.glob("*Tests"), *TESTS.glob("Support/*")]
        for file in target.rglob("*.swift")
        for name, attribute in declarations_in(file.read_text())
    ]


def all_tests() -> list[str]:
    return [name for name, _ in declarations() if name.endswith(")")]


@functools.cache
def system_names() -> set[str]:
    return {name for name, attribute in declarations() if SYSTEM_REQUIREMENT.search(attribute)}


def is_system_test(test: str) -> bool:
    return not system_names().isdisjoint(enclosing_names(test))


def enclosing_names(test: str) -> list[str]:
    """Returns the names of the test's suites, and its own."""
    parts = test.split("/")
    return ["/".join(parts[:count]) for count in range(1, len(parts) + 1)]
