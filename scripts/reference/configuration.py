"""The configuration reference. The parser supplies the names, and cluster.example.toml the descriptions and defaults.

In that file, a comment describes the table or the run of keys that follows it directly. A comment that is followed by
an empty line describes the current table. Only the first occurrence of a key counts. A line that begins with
"## " is a heading for the file's readers.
"""

import re
import sys
from dataclasses import dataclass, field
from typing import Any

from .markdown import prose, table
from .parts import Part, part_of

# By the parser's `SettingScope`: the nodes on which a key applies if the head office distributes it.
SCOPES = {
    "everyNode": "Every node",
    "withoutOwnSources": "Nodes without private sources",
    "unrestricted": "Only nodes with `fleet.unrestricted_settings`",
    "local": "No node",
}
# The keys and tables of the higher parts. `fleet.platforms` also selects the platforms of [keep].
PARTS = {
    Part.HOSTING: r"(bucket|webhook|import|go\.hosted|registry\.hosted)(\..+)?|registry\.(hosts|upstream\.push)",
    Part.FLEET: r"fleet(\.(?!platforms).+)?|access\.site_\w+",
}


@dataclass
class Entry:
    """Keys that share a description. `defaults` maps the full name of each to its default, as Markdown."""

    description: str
    defaults: dict[str, str] = field(default_factory=dict)


@dataclass
class Section:
    header: str
    introduction: list[str] = field(default_factory=list)
    entries: list[Entry] = field(default_factory=list)


def uncommented(example: str) -> str:
    """Enables all keys and tables, because the parser looks for the keys of a [[table]] only if there is one."""
    return re.sub(r"(?m)^#(?=\S)", "", example)


def default_text(name: str, line: str) -> str:
    value, _, note = line.split(" = ", 1)[1].partition("  # ")
    if not line.startswith("#"):
        return f"Default: `{value}`."
    default = note.removeprefix("default: ")
    if note != "required" and default == note:
        sys.exit(f'cluster.example.toml: end the line of {name} with "  # required" or "  # default: VALUE"')
    phrases = {"required": "Required.", "unset": "Default: unset.", "see description": "Default: see below."}
    text = phrases.get(default, f"Default: `{default}`.")
    return text if value in (default, '""') else f"{text} Example: `{value}`."


def parse(body: str) -> dict[str, Section]:
    sections: dict[str, Section] = {}
    current, comment, entry = "", "", None
    for line in body.splitlines():
        if line.startswith("## "):
            continue
        if line.startswith("# ") or line == "#":
            comment = f"{comment} {line[2:]}".strip()
            continue
        if key := re.match(r"#?(\w+) = ", line):
            name, entries = f"{current}.{key[1]}", sections[current].entries
            if not any(name in other.defaults for other in entries):
                if comment:
                    entries.append(entry := Entry(comment))
                if entry is None:
                    sys.exit(f"cluster.example.toml: add a comment that describes {name}")
                entry.defaults[name] = default_text(name, line)
        else:
            if line:
                current = line.strip("#[]")
                sections.setdefault(current, Section(line.lstrip("#")))
            sections[current].introduction.append(comment)
            entry = None
        comment = ""
    return sections


def former_names(settings: list[dict[str, Any]]) -> str:
    rows = []
    for setting in settings:
        if alias := setting.get("alias"):
            form = "`[{}]`" if setting["isTable"] else "`{}`"
            rows.append([form.format(re.sub(r"\w+$", alias, setting["name"])), form.format(setting["name"])])
    for setting in settings:
        rows += [[f"`{variable}`", f"`{setting['variables'][0]}`"] for variable in setting["variables"][1:]]
    return table(["old name", "current name"], rows)


def tables(sections: dict[str, Section], variables: dict[str, list[str]], part: Part) -> list[str]:
    """Describes the keys of one part. A table's introduction is in the part that the table belongs to."""
    links, blocks = [], []
    for table_name, section in sections.items():
        is_own = part_of(table_name, PARTS) is part
        items = []
        for entry in section.entries:
            lines = [
                f"**`{name.rpartition('.')[2]}`**. {default}" + (f" Variable: `{variables[name][0]}`." if variables[name] else "")
                for name, default in entry.defaults.items() if part_of(name, PARTS) is part
            ]
            if lines:
                items.append("- " + "\\\n  ".join([*lines, prose(entry.description)]))
        if is_own or items:
            links.append(f"[{table_name}](#{table_name.replace('.', '')})")
            blocks += [f"## `{section.header}`", *(map(prose, section.introduction) if is_own else []), *items]
    return [f"Tables: {', '.join(links)}.", *blocks]


def distribution(sections: dict[str, Section], scopes: dict[str, str]) -> list[str]:
    """Lists all keys by the nodes on which they apply if the head office sets them."""
    blocks = [
        "## Distributed keys",
        "A head office can [set keys for its sites](/docs/fleet/sites.md#which-keys-apply). Each key then applies on these nodes:",
    ]
    for scope, heading in SCOPES.items():
        rows = []
        for section in sections.values():
            names = [name for entry in section.entries for name in entry.defaults]
            if keys := [f"`{name.rpartition('.')[2]}`" for name in names if scopes[name] == scope]:
                rows.append([f"`{section.header}`", ", ".join(keys)])
        blocks += [f"### {heading}", table(["table", "keys"], rows)]
    return blocks


def pages(example: str, settings: list[dict[str, Any]]) -> dict[Part, list[str]]:
    preamble, body = example.split("\n\n", 1)
    sections = parse(body)
    variables = {setting["name"]: setting["variables"] for setting in settings}
    keys = {name for section in sections.values() for entry in section.entries for name in entry.defaults}
    if missing := variables.keys() - keys - sections.keys():
        sys.exit(f"add these keys and tables to cluster.example.toml: {', '.join(sorted(missing))}")
    blocks = {part: part.opening("configuration", "cluster.example.toml and the parser") for part in Part}
    blocks[Part.CACHE] += [
        (
            "This page describes every key of the cache. [cluster.example.toml](/cluster.example.toml) has the same keys as a file to "
            "copy, and [the manual](/docs/install.md#configuration-files) explains drop-in files and reloading."
        ),
        # The first four paragraphs are about the example file itself.
        prose(re.sub(r"(?m)^# ?", "", preamble).split("\n\n", 4)[4]),
    ]
    for part in Part:
        blocks[part] += tables(sections, variables, part)
        if names := former_names([setting for setting in settings if part_of(setting["name"], PARTS) is part]):
            note = "These names are still accepted, without a warning. Setting both an old name and its current name is an error."
            blocks[part] += ["## Old key names", note, names]
    blocks[Part.FLEET] += distribution(sections, {setting["name"]: setting["scope"] for setting in settings})
    return blocks
