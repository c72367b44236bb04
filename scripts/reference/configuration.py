"""The configuration reference. The parser supplies the names, and cluster.example.toml the descriptions and defaults.

In that file, a comment describes the table or the run of keys that follows it directly. A comment that is followed by
an empty line describes the current table. Only the first occurrence of a key counts.
"""

import re
import sys
from dataclasses import dataclass, field
from typing import Any

from .markdown import prose, table, title

# By the parser's `SettingScope`: the nodes on which a key applies if the head office distributes it.
SCOPES = {
    "everyNode": "yes",
    "withoutOwnSources": "to nodes without private sources",
    "unrestricted": "only with `fleet.unrestricted_settings`",
    "local": "no",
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


def page(example: str, settings: list[dict[str, Any]]) -> list[str]:
    preamble, body = example.split("\n\n", 1)
    sections = parse(body)
    variables = {setting["name"]: setting["variables"] for setting in settings}
    scopes = {setting["name"]: SCOPES[setting["scope"]] for setting in settings}
    keys = {name for section in sections.values() for entry in section.entries for name in entry.defaults}
    if missing := variables.keys() - keys - sections.keys():
        sys.exit(f"add these keys and tables to cluster.example.toml: {', '.join(sorted(missing))}")
    blocks = [
        title("Configuration", "cluster.example.toml and the parser"),
        (
            "This page describes every key. [cluster.example.toml](../../cluster.example.toml) has the same keys as a file to "
            "copy, and [the manual](../install.md#configuration-files) explains drop-in files and reloading. "
            '"Distributed" says whether a head office can [set the key for its sites](../sites.md#which-keys-apply).'
        ),
        # The first four paragraphs are about the example file itself.
        prose(re.sub(r"(?m)^# ?", "", preamble).split("\n\n", 4)[4]),
        "Tables: " + ", ".join(f"[{name}](#{name.replace('.', '')})" for name in sections) + ".",
    ]
    for section in sections.values():
        blocks += [f"## `{section.header}`", *map(prose, section.introduction)]
        for entry in section.entries:
            lines = [
                f"**`{name.rpartition('.')[2]}`**. {default}"
                + (f" Variable: `{variables[name][0]}`." if variables[name] else "")
                + f" Distributed: {scopes[name]}."
                for name, default in entry.defaults.items()
            ]
            blocks.append("- " + "\\\n  ".join([*lines, prose(entry.description)]))
    return [
        *blocks,
        "## Old key names",
        "These names are still accepted, without a warning. Setting both an old name and its current name is an error.",
        former_names(settings),
    ]
