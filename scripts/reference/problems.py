"""The reference of problem codes, from the catalog in Sources/Base/Problems."""

import re
from typing import Any

from .markdown import link, prose, title

INTRODUCTION = """\
Each problem and alarm has a code, which keeps its meaning in later releases. The code appears in `edgenode status --json`,
in the field `problem` of the log, and in the metrics `edgenode_problem` and `edgenode_site_problem`.
[Problems and alarms](../monitoring.md#problems-and-alarms) explains the severities.

In a message, a word in capitals stands for a value, such as a name or the text of an error. An enrolled site shows the remedy
*at an enrolled site*, if the code has one."""


def sentence(text: str) -> str:
    """Leaves the case of a word that may be a name, such as a program or a key."""
    is_plain_word = re.match(r"(?!(docker|containerd|edgenode|podman|go|k[03]s)\w*\b)[a-z]+[ ,]", text)
    return prose(text[0].upper() + text[1:] if is_plain_word else text) + "."


def entry(code: dict[str, str]) -> list[str]:
    items = [("Severity", code["severity"]), ("Message", prose(code["text"])), ("Remedy", prose(code["remedy"]))]
    if "siteRemedy" in code:
        items.append(("Remedy at an enrolled site", prose(code["siteRemedy"])))
    return [f"### {code['name']}", sentence(code["summary"]), "\n".join(f"- {label}: {text}" for label, text in items)]


def page(sections: list[dict[str, Any]]) -> list[str]:
    blocks = [
        title("Problems", "the catalogs in Sources/*/*Problems/Catalog"),
        INTRODUCTION,
        "Sections: " + ", ".join(link(section["title"]) for section in sections) + ".",
    ]
    for section in sections:
        blocks.append(f"## {section['title']}")
        for code in section["codes"]:
            blocks += entry(code)
    return blocks
