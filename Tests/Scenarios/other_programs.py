"""Scenarios whose nodes run another program than EDGENODE: that of another architecture, system or release."""

import os
import shlex
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from harness import PROGRAM, Node, Scenario
from layer_updates import UpdateScenario, build, changed, layers, program
from test_layer_deltas import command

GZIP = {"zlib": {}, "GNU gzip": {"compress": command("gzip", "-n")}}
# libzstd's match finder for the levels 5 to 12 has separate code for SSE2 and NEON. The node's own predictors
# reproduce the levels above 9.
ZSTD = {f"zstd {level}": {"compress": command("zstd", "-q", f"-{level}"), "kind": "+zstd"} for level in (1, 3, 7, 9, 12)}
# At this level, the zstd command starts a new job every 2 MiB. Only a libzstd with threads reproduces that.
ZSTD["zstd in several jobs"] = ZSTD["zstd 1"]


def wrapper(case: unittest.TestCase, *words: str | Path) -> str:
    """Returns a script that becomes this command, followed by its own arguments."""
    script = Path(case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-wrapper-"))) / Path(words[-1]).name
    script.write_text(f'#!/bin/sh\nexec {shlex.join(map(str, words))} "$@"\n')
    script.chmod(0o755)
    return str(script)


def run_scenarios(case: unittest.TestCase, other: str, names: list[str]) -> None:
    """Runs scenarios in which every node and command is the program `other`."""
    environment = os.environ | {"EDGENODE": other, "PYTHONPATH": str(Path(__file__).parent)}
    words = [sys.executable, "-B", "-m", "unittest", "--verbose", *names]
    result = subprocess.run(words, env=environment, capture_output=True, text=True, check=False)
    case.assertEqual(result.returncode, 0, result.stdout + result.stderr)
    if skipped := [line for line in result.stderr.splitlines() if "... skipped" in line]:
        case.skipTest(skipped[0])


class SeveralPrograms(Scenario):
    """Each new node takes the next of `self.programs`. After those, the nodes run EDGENODE."""

    def setUp(self) -> None:
        self.programs: list[str] = []

    def node(self, configuration: str | None = None) -> Node:
        node = super().node()
        node.program = self.programs.pop(0) if self.programs else PROGRAM
        if configuration is not None:
            node.configure(configuration)
            node.start()
        return node


class DeltasBetweenPrograms(SeveralPrograms, UpdateScenario):
    def check(self, sender: str, receiver: str) -> None:
        source, self.programs = self.registry(), [sender, receiver]
        shop, _ = self.site(self.node(self.upstream(source)), '[bandwidth]\nrate = "1 Gbit/s"\n')
        for number, (name, options) in enumerate((GZIP | ZSTD).items(), 1):
            with self.subTest(name):
                data, repository = program(5_000_000 if "jobs" in name else 1_500_000, number), f"app{number}"
                old, new = build(data, 1, **options), build(changed(data), 2, **options)
                source.add(repository, "v1", old)
                source.add(repository, "v2", new)
                self.pull(shop, "v1", old, repository=f"registry.test/{repository}")
                before = layers(shop)
                self.pull(shop, "v2", new, repository=f"registry.test/{repository}")
                after = layers(shop)
                self.assertEqual((after["deltas"] - before["deltas"], after["whole"]), (1, before["whole"]), shop.log)
                share = (after["delta_bytes"] - before["delta_bytes"]) / len(new.layer)
                self.assertLess(share, 0.15 if name == "zstd 12" else 0.01)
