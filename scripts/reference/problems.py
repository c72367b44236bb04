"""The reference of problem codes, from the catalogs in Sources."""

import re
import sys
from typing import Any

from .markdown import link, prose
from .parts import Part

INTRODUCTION = """\
Each problem and alarm has a code, which keeps its meaning in later releases. The code appears in `edgenode status --json`,
in the field `problem` of the log, and in the metric `edgenode_problem`.
[Problems and alarms](/docs/monitoring.md#problems-and-alarms) explains the severities.

In a message, a word in capitals stands for a value, such as a name or the text of an error."""
FLEET_INTRODUCTION = """\
The head office shows the problems of its sites, also in the metric `edgenode_site_problem`. An enrolled site shows the remedy
*at an enrolled site*, if the code has one. The last section has these remedies for the codes of the cache and of hosting."""

# The titles of the catalogs' sections.
SECTIONS = {
    Part.CACHE: [
        "The node and its store", "The machine and its peers", "Access and verification", "Joining a cluster", "Kubernetes",
        "Kept images", "Clients on the node's machine", "The enrollment of a client node",
    ],
    Part.HOSTING: ["The health of hosted content", "Hosted content", "Hosted content in the store"],
    Part.FLEET: [
        "Joining an enrolled site", "Enrolled nodes", "Rollouts", "The link to the head office", "Clients", "Failed pulls",
        "The head office", "What the head office observes",
    ],
}


def sentence(text: str) -> str:
    """Leaves the case of a word that may be a name, such as a program or a key."""
    is_plain_word = re.match(r"(?!(docker|containerd|edgenode|podman|go|k[03]s)\w*\b)[a-z]+[ ,]", text)
    return prose(text[0].upper() + text[1:] if is_plain_word else text) + "."


def entry(code: dict[str, str], part: Part) -> list[str]:
    items = [("Severity", code["severity"]), ("Message", prose(code["text"])), ("Remedy", prose(code["remedy"]))]
    if part is Part.FLEET and "siteRemedy" in code:
        items.append(("Remedy at an enrolled site", prose(code["siteRemedy"])))
    return [f"### {code['name']}", sentence(code["summary"]), "\n".join(f"- {label}: {text}" for label, text in items)]


def pages(sections: list[dict[str, Any]]) -> dict[Part, list[str]]:
    codes = {section["title"]: section["codes"] for section in sections}
    if changed := codes.keys() ^ {heading for headings in SECTIONS.values() for heading in headings}:
        sys.exit(f"add or remove these sections in scripts/reference/problems.py: {', '.join(sorted(changed))}")
    blocks = {part: part.opening("problems", "the catalogs in Sources/*/*Problems/Catalog") for part in Part}
    blocks[Part.CACHE].append(INTRODUCTION)
    blocks[Part.FLEET].append(FLEET_INTRODUCTION)
    site_remedies = []
    for part, headings in SECTIONS.items():
        blocks[part].append("Sections: " + ", ".join(map(link, headings)) + ".")
        for heading in headings:
            blocks[part].append(f"## {heading}")
            for code in codes[heading]:
                blocks[part] += entry(code, part)
                if part is not Part.FLEET and "siteRemedy" in code:
                    site_remedies.append(f"- [`{code['name']}`](/{part.value}/problems.md#{code['name']}): {prose(code['siteRemedy'])}")
    blocks[Part.FLEET] += ["## Other remedies at an enrolled site", "\n".join(site_remedies)]
    return blocks
