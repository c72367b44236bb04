"""Compares the output that a page of the manual shows with that of the real command."""

import re
from collections.abc import Iterable

UNITS = {"": 1, "B": 1, "kB": 10**3, "MB": 10**6, "GB": 10**9, "KiB": 2**10, "MiB": 2**20, "GiB": 2**30, "TiB": 2**40}
NUMBER = r"(?<![\w:.])\d+(?:\.\d+)?"
# Metrics and `docker push` print sizes without a unit.
SIZE = rf"{NUMBER} ?(?:[kMG]|[KMGT]i)?B\b|(?:(?<=_bytes )|(?<=size: ))\d+\b"
FIGURE = rf"{SIZE}|{NUMBER}(?!\.?\w)"
WILDCARD = r" ?(?:\.\.\.|[A-Z]+_[A-Z]+) ?"
# These stand for text that is not compared, and for any figure.
IGNORED, ANY_FIGURE = "\N{OBJECT REPLACEMENT CHARACTER}", "\N{REPLACEMENT CHARACTER}"

DURATIONS_AND_RATES = rf"{NUMBER} ?(?:(?:[kMG]|[KMG]i)?(?:B|bit)/s|ms|min|[smhd]|(?:second|minute|hour|day)s?)\b"
TIMES_AND_IDENTIFIERS = (
    r"\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?)?|\b\d\d:\d\d(?::\d\d)?\b"  # dates and times
    r"|\b\d+(?:\.\d+){3}\b"  # addresses
    r"|(?<![\w:.@/-])\d+\.\d+\.\d+(?:\+[\w.]+)?(?![\w.])"  # versions of edgenode
    r"|(?<!_bytes )\b[0-9a-f]{8,}\b"  # digests and IDs
    r"|(?<=ed25519:)[\w-]+|(?<=sha256//)[\w+/=]+|(?<=h1:)[\w+/=]+"  # keys, pins and checksums
)


def byte_count(size: str) -> float:
    number = size.rstrip("BkKMGTi ")
    return float(number) * UNITS[size.removeprefix(number).strip()]


def similar_sizes(size: str, output: str) -> list[str]:
    """Returns the sizes in the output that are within a factor of two of `size`."""
    expected = byte_count(size)
    return [found for found in re.findall(SIZE, output) if expected / 2 <= byte_count(found) <= expected * 2]


def line_pattern(line: str, output: str) -> str:
    def translate(match: re.Match[str]) -> str:
        if match["wildcard"]:
            return ".*"
        if match[0] == ANY_FIGURE:
            return f"(?:{FIGURE})"
        if not match["figure"]:
            return re.escape(match[0])
        accepted = similar_sizes(match[0], output) if match["size"] else [match[0]]
        alternatives = "|".join(map(re.escape, accepted)) or "(?!)"
        return rf"(?<![\d.])(?:{alternatives})(?!\.?\d)"

    return re.sub(rf"(?P<wildcard>{WILDCARD})|(?P<figure>(?P<size>{SIZE})|{FIGURE})|.", translate, line.strip())


def missing_lines(shown: str, output: str, ignored: str = DURATIONS_AND_RATES, varying: Iterable[str] = ()) -> list[str]:
    """Returns the lines of `shown` that the output lacks.

    Counts and percentages must be equal, and sizes within a factor of two. `...` and placeholders such as CI_TOKEN match any
    text. Alignment and the matches of the pattern `ignored` are not compared, nor are the figures in the passages `varying`.
    """

    def normalized(text: str) -> str:
        return re.sub(ignored, IGNORED, re.sub(r"[ \t]+", " ", text))

    expected, output = normalized(shown), normalized(output)
    for passage in map(normalized, varying):
        if passage not in expected:
            raise ValueError(f"the page does not show the varying passage {passage!r}")
        expected = expected.replace(passage, re.sub(FIGURE, ANY_FIGURE, passage))
    lines = zip(shown.splitlines(), expected.splitlines(), strict=True)
    return [original for original, line in lines if not re.search(line_pattern(line, output), output)]
