"""Tells what must be built for the tests that match a regular expression, without building anything.

    select_tests.py REGEX            prints the needs on one line
    select_tests.py --verify BUNDLE  fails if the bundle has a test whose name was not found in the sources

The needs are the names of Swift test targets, `edgenode` for scenarios, and `V060`, `LATEST`, `PREVIOUS` and `OLDER` for older releases.
"""

import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from suite_sources import SCENARIOS, Scenarios, SwiftBundle

TESTS = Path(__file__).resolve().parents[1] / "Tests"
# swift-format indents each declaration by its depth. A `@Test` applies to the next function.
DECLARATION = re.compile(
    r'#*""".*?"""#*'
    r"|^(?P<indent> *)(?:@Suite[^\n]*? |\) )?(?:[a-z]+ |@\w+ )*?(?:struct|class|enum|actor|extension) (?P<type>[A-Z][\w.]*)"
    r"|^(?P<test> *)(?:@\w+ )*@Test\b.*?\bfunc (?P<name>`[^`]+`|\w+)\(",
    re.MULTILINE | re.DOTALL,
)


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


def tests_in(text: str) -> Iterator[str]:
    types: dict[int, str] = {}
    for match in DECLARATION.finditer(text):
        if match["type"]:
            depth = len(match["indent"])
            types = {outer: name for outer, name in types.items() if outer < depth} | {depth: match["type"].replace(".", "/")}
        elif match["name"]:
            suites = [name for outer, name in types.items() if outer < len(match["test"])]
            yield "/".join([*suites, f"{match['name']}({labels(text, match.end())})"])


def swift_tests() -> list[str]:
    targets = [*TESTS.glob("*Tests"), *TESTS.glob("Support/*")]
    return [f"{target.name}.{test}" for target in targets for file in target.rglob("*.swift") for test in tests_in(file.read_text())]


def needs(pattern: str) -> set[str]:
    found = {test.partition(".")[0] for test in swift_tests() if re.search(pattern, test)}
    scenarios = Scenarios(SCENARIOS, ".build/debug/edgenode").tests()
    for module in {test.split(".")[1] for test in scenarios if re.search(pattern, test)}:
        text = Path(SCENARIOS, f"{module}.py").read_text()
        found |= {"edgenode", *(name for name in ("V060", "LATEST", "PREVIOUS", "OLDER") if re.search(rf"\b({name}|needs_{name.lower()})\b", text))}
    return found


if __name__ == "__main__":
    if sys.argv[1] == "--verify":
        if unknown := sorted(set(SwiftBundle(sys.argv[2]).tests()) - set(swift_tests())):
            sys.exit(f"error: only= would not find these tests; extend {os.path.relpath(__file__)}:\n" + "\n".join(unknown))
    else:
        try:
            print(*sorted(needs(sys.argv[1])))
        except re.error as error:
            sys.exit(f"error: {sys.argv[1]!r} is not a regular expression: {error}")
