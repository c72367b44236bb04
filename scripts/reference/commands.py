"""The command reference, from the output of `edgenode --experimental-dump-help`."""

import re
import sys
import textwrap
from collections.abc import Iterator
from os.path import commonprefix
from typing import Any

from .markdown import code_block, link, prose, table
from .parts import Part, part_of

Info = dict[str, Any]
Row = tuple[str, str]
# An option is described only once if at least this many commands have it.
SHARED_FROM = 4
# The titles of the groups in `edgenode help all`.
GROUPS = {Part.HOSTING: "Hosting", Part.FLEET: "Fleet"}
# The subcommands that the fleet adds to `edgenode kubernetes`.
FLEET_KUBERNETES = {"prepare-head-office", "sync-head-office", "join-secret"}


def spellings(argument: Info) -> list[str]:
    value = f"<{argument['valueName']}>"
    if argument["kind"] == "positional":
        return [value + (" ..." if argument["isRepeating"] else "")]
    names = sorted((("--" if name["kind"] == "long" else "-") + name["name"] for name in argument["names"]), key=len)
    return names if argument["kind"] == "flag" else [f"{name} {value}" for name in names]


def description(command: str, argument: Info) -> str:
    if not argument.get("abstract"):
        sys.exit(f"`{command} {spellings(argument)[0]}` has no help text; add one")
    text = prose(f"{argument['abstract']} {argument.get('discussion', '')}".strip())
    if argument.get("defaultValue") and argument["kind"] != "flag":
        text += f" Default: `{argument['defaultValue']}`."
    return text


def usage(name: str, arguments: list[Info]) -> str:
    words = [name]
    if any(argument["isOptional"] and argument["kind"] != "positional" for argument in arguments):
        words.append("[options]")
    for argument in arguments:
        if not argument["isOptional"]:
            words.append(spellings(argument)[-1])
        elif argument["kind"] == "positional":
            words.append(f"[{spellings(argument)[0]}]")
    return " ".join(words)


def children(command: Info) -> list[Info]:
    return [child for child in command.get("subcommands", []) if child["shouldDisplay"]]


def visible_arguments(command: Info) -> list[Info]:
    return [
        argument for argument in command["arguments"]
        if argument["shouldDisplay"] and spellings(argument)[-1] not in ("--help", "--version")
    ]


def row(name: str, argument: Info) -> Row:
    return ", ".join(f"`{word}`" for word in spellings(argument)), description(name, argument)


def shared_options(commands: list[Info]) -> dict[Row, str]:
    """Returns the options that many commands have, each with the closest command above all of those."""
    users: dict[Row, list[list[str]]] = {}
    pending = [(command, ["edgenode", command["commandName"]]) for command in commands]
    while pending:
        command, path = pending.pop(0)
        pending += [(child, [*path, child["commandName"]]) for child in children(command)]
        for argument in visible_arguments(command):
            if argument["kind"] != "positional":
                users.setdefault(row(" ".join(path), argument), []).append(path)
    return {option: " ".join(commonprefix(paths)) for option, paths in users.items() if len(paths) >= SHARED_FROM}


def shared_table(shared: dict[Row, str], owner: str) -> str:
    return table(["shared option", "description"], (option for option in shared if shared[option] == owner))


def section(command: Info, shared: dict[Row, str], parent: str = "edgenode") -> Iterator[str]:
    name = f"{parent} {command['commandName']}"
    subcommands, arguments = children(command), visible_arguments(command)
    rows = {row(name, argument): spellings(argument)[-1].split()[0] for argument in arguments}
    discussion, *examples = re.split(r"(?m)^EXAMPLES?\n", command.get("discussion", ""))
    yield f"#{'#' * len(name.split())} {name}"
    yield prose(command["abstract"])
    if subcommands:
        yield table(["subcommand", "purpose"], (
            [link(f"{name} {child['commandName']}"), prose(child["abstract"])] for child in subcommands))
    else:
        yield code_block(usage(name, arguments))
    if default := command.get("defaultSubcommand"):
        yield f"The default subcommand is `{default}`."
    yield prose(discussion.strip())
    yield table(["argument", "description"], (option for option in rows if option not in shared))
    yield shared_table(shared, name)
    anchors = {option: "shared-options" if owner == "edgenode" else owner.replace(" ", "-") for option, owner in shared.items()}
    if links := [f"[`{flag}`](#{anchors[option]})" for option, flag in rows.items() if option in shared]:
        yield f"Also accepts {', '.join(links)}."
    for example in examples:
        yield "Examples:" if "\n" in example else "Example:"
        # A remark follows its command after several spaces. As a comment, it can be pasted into a shell.
        yield code_block(re.sub(r"(?<=\S) {2,}(?=\w)", "  # ", textwrap.dedent(example)))
    for child in subcommands:
        yield from section(child, shared, name)


def page(commands: dict[str, Info], groups: list[Info]) -> list[str]:
    shared = shared_options([commands[name] for group in groups for name in group["commands"]])
    blocks = [
        table(["task", "commands"], (
            [link(group["title"]), ", ".join(f"[{name}](#edgenode-{name})" for name in group["commands"])]
            for group in groups)),
        "## Shared options",
        shared_table(shared, "edgenode"),
    ]
    for group in groups:
        blocks.append(f"## {group['title']}")
        for name in group["commands"]:
            blocks += section(commands[name], shared)
    return blocks


def pages(root: Info, groups: list[Info]) -> dict[Part, list[str]]:
    commands = {command["commandName"]: command for command in root["subcommands"] if command["shouldDisplay"]}
    if ungrouped := commands.keys() - {name for group in groups for name in group["commands"]} - {"help"}:
        sys.exit(f"add these commands to CommandIndex.groups: {', '.join(sorted(ungrouped))}")
    blocks = {part: part.opening("commands", "the help texts of the commands") for part in Part}
    blocks[Part.CACHE] += [
        (
            "`edgenode help` lists the common commands, `edgenode help all` lists all of them, and `edgenode help COMMAND` "
            "describes one. Every command accepts `--help` (`-h`) and `--version`. `man edgenode` lists the exit statuses."
        ),
        prose(root["discussion"]),
    ]
    subcommands = children(commands["kubernetes"])
    added = [child for child in subcommands if child["commandName"] in FLEET_KUBERNETES]
    commands["kubernetes"]["subcommands"] = [child for child in subcommands if child not in added]
    for part in Part:
        blocks[part] += page(commands, [group for group in groups if part_of(group["title"], GROUPS) is part])
    blocks[Part.FLEET].append("## Kubernetes")
    for child in added:
        blocks[Part.FLEET] += section(child, {}, "edgenode kubernetes")
    return blocks
