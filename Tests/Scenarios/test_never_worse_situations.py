"""After the setup, a name gives the same content and the same refusals, and what is not cached is reported (docs/reference/tested-software.md).

Each machine is in one or more of the situations in situations.py. TEST_CELLS selects cells by a regular expression, which is searched
in names such as "own node, Debian 12, company mirror, podman".
"""

import json
import re
import time
from collections import namedtuple

from company_network import CompanyNetwork
from comparisons import (
    DEBIAN_12,
    NEWEST,
    OWN_NODE,
    PACKAGE,
    SCRIPT,
    TOLERANCE,
    Comparison,
    System,
    clients_of,
    is_selected,
    rows_in_manual,
)
from harness import poll
from machines import build_package
from outside_world import SIGNING_REGISTRY
from requirements import needs_tools
from situations import (
    SITUATIONS,
    ChangedAddress,
    CompanyMirror,
    HostFirewall,
    HTTPProxy,
    MovedTag,
    RunningDaemons,
)
from test_client_table import CONTAINERD_STORE

# The lines of a setup's output that report its steps, and the note that every machine gets for its signature policy.
ROUTINE = re.compile(rf"changed|checked|done|wrote|added|updated|created|restarted|reloaded|  |.*{SIGNING_REGISTRY}")
MENTIONS = {"docker": r"\bdockerd?\b(?!\.io)", "podman": "podman|/etc/containers/", "containerd": r"\bcontainerd\b", "go": r"\bgo\b"}
Result = namedtuple("Result", "contents cacheable seconds transcript")


class Cell(namedtuple("Cell", "setup system situation client")):
    def __str__(self):
        return ", ".join(self)

    @property
    def program(self):
        return re.match(r"\w+", self.client)[0]

    @property
    def expected_faults(self):
        """The requests that differ according to the manual."""
        names = {self.setup}, {self.situation}, {self.client, "any but go" if self.program != "go" else None}
        rows = rows_in_manual("Proxies, mirrors and changes")
        return {request for *row, request in rows if all(own & set(text.split("; ")) for text, own in zip(row, names, strict=True))}


def observe(situation, client):
    client.transcript, situation.cacheable, start = [], [], time.monotonic()
    contents = situation.observe(client)
    return Result(contents, situation.cacheable, time.monotonic() - start, "".join(client.transcript))


class Cache:
    """What the node on `node_machine` has of the pulls on `machine`, and what the user of `machine` has been told."""

    def __init__(self, machine, node_machine, setup):
        self.machine, self.node_machine, self.setup = machine, node_machine, setup

    def has(self, name):
        return any(line.startswith(f"{name} ") and "incomplete" not in line for line in self.node_machine.run(f"edgenode ls {name}", check=False).splitlines())

    def gets(self, name, seconds=15):
        return poll(lambda: self.has(name), seconds)

    def explanation(self, cell, words):
        """Returns a line of the setup's output, or a problem, that has one of `words` and concerns the cell's client or no particular one."""
        lines = [line for line in self.setup.output.splitlines() if not ROUTINE.match(line)]
        if cell.setup != SCRIPT:
            lines += map(json.dumps, json.loads(self.machine.run("edgenode status --json", check=False)).get("problems", []))
        for line in lines:
            programs = {program for program, pattern in MENTIONS.items() if re.search(pattern, line)}
            if words and re.search(words, line, re.IGNORECASE) and (not programs or cell.program in programs):
                return line
        return None


@needs_tools("proxies/.stamp")
class Situations(Comparison):
    def setUp(self):
        self.open_world()
        self.company, self.node, self.faults = CompanyNetwork(self, self.world), None, {}

    def compare(self, kind, system, *situation_types):
        """Adds the cells of one machine to `faults` that differ otherwise than the manual says."""
        if kind != OWN_NODE and not self.node:
            self.open_site()
        machine = self.new_machine("till", system)
        situations = [each(machine, clients_of(machine, system, self.world), self.company, self.shop) for each in situation_types]
        for situation in situations:
            situation.arrange()
        cells = {Cell(kind, system.name, each.name, name): (each, client) for each in situations for name, client in each.clients.items()}
        cells = {cell: pair for cell, pair in cells.items() if is_selected(cell)}
        if cells:
            self.start_docker(machine, system)
            before = {cell: self.observe_before_setup(cell, *pair) for cell, pair in cells.items()}
            setup = self.set_up(machine, kind, "".join(each.node_settings for each in situations))
            print(f"{kind}, {system.name}, {', '.join(each.name for each in situations)}:\n{setup.output}", flush=True)
            # The script fails if it cannot keep a client's own file.
            self.assertTrue(setup.has_succeeded or (kind, situation_types) == (SCRIPT, (CompanyMirror,)), setup.output)
            cache = Cache(machine, machine if kind == OWN_NODE else self.node, setup)
            for situation in situations:
                situation.after_setup(None if kind == OWN_NODE else self.node, cache.gets)
            for cell, pair in cells.items():
                self.judge(cell, *pair, before[cell], cache)
        machine.stop()

    def observe_before_setup(self, cell, situation, client):
        result = observe(situation, client)
        self.assertEqual(result.contents, situation.expected(client), f"{cell}, without edgenode:\n{result.transcript}")
        return result

    def judge(self, cell, situation, client, before, cache):
        after = observe(situation, client)
        faults = {request: f"{content} instead of {before.contents[request]}" for request, content in after.contents.items() if content != before.contents[request]}
        if self.is_thorough and not faults and after.seconds > before.seconds + TOLERANCE:
            faults["time"] = "slower"
        uncached = [name for name in after.cacheable if not cache.has(name)]
        explanation = uncached and cache.explanation(cell, situation.explanation)
        if uncached and not explanation and not all(map(cache.gets, uncached)) and not (explanation := cache.explanation(cell, situation.explanation)):
            faults["cache"] = f"nobody is told that {', '.join(uncached)} is not cached"
        verdict = "differs" if faults else "reported" if explanation else "same"
        print(f"{verdict:9}{before.seconds:5.1f} s before {after.seconds:5.1f} s after  {cell}  {faults or explanation or ''}", flush=True)
        if faults.keys() != cell.expected_faults:
            self.faults[str(cell)] = str(faults) if faults else "is the same, but the manual lists it"
            print(after.transcript, flush=True)


class Sample(Situations):
    """Every situation occurs on a machine with its own node, and the mirror also on a till."""

    is_thorough = False

    def test_debian_12(self):
        self.compare(OWN_NODE, DEBIAN_12, HTTPProxy)
        self.compare(OWN_NODE, DEBIAN_12, CompanyMirror)
        self.compare(OWN_NODE, DEBIAN_12, RunningDaemons, MovedTag, ChangedAddress, HostFirewall)
        self.compare(PACKAGE, DEBIAN_12, CompanyMirror)
        self.assertEqual(self.faults, {})


@needs_tools("systemd-root-trixie/.stamp", "builders/sid/.stamp")
class Whole(Situations):
    def compare_all(self, system):
        self.package = build_package(self)
        for kind in OWN_NODE, PACKAGE, SCRIPT:
            for situation in SITUATIONS:
                self.compare(kind, system, situation)
        self.assertEqual(self.faults, {})

    def test_debian_12(self):
        self.compare_all(DEBIAN_12)

    def test_debian_13(self):
        self.compare_all(System("Debian 13", "systemd-root-trixie", DEBIAN_12.clients))

    def test_the_newest_docker(self):
        self.compare_all(System(NEWEST, "systemd-root-trixie", [CONTAINERD_STORE], has_newest_docker=True))
