"""Runs the code blocks of a page in docs/tutorials, and compares their output with the page."""

import re

from harness import ROOT, wait_until
from shown_output import DURATIONS_AND_RATES, SIZE, byte_count, missing_lines

BLOCK = re.compile(r"(?ms)^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```)?")


class Tutorial:
    """An `sh` block has commands, and a `text` block directly after it has lines of their output."""

    ignored = DURATIONS_AND_RATES
    compares_figures = True

    def __init__(self, name, source=ROOT):
        # The page of an earlier release cannot be corrected.
        self.compares_figures = source == ROOT
        sections = re.split(r"(?m)^## (?:\d+\. )?(.*)\n", (source / f"docs/tutorials/{name}.md").read_text())
        self.blocks = {
            (heading, index): block for heading, text in zip(sections[1::2], sections[2::2]) for index, block in enumerate(BLOCK.findall(text))
        }
        self.unused = set(self.blocks)

    def run(self, shell, heading, index=0, values=None, varying=()):
        """Passes a block to `shell`, which returns the output.

        `values` has the text that the reader is told to replace, and `varying` the passages whose figures differ between runs.
        """
        commands, shown = self.blocks[heading, index]
        self.unused.discard((heading, index))
        for placeholder, value in (values or {}).items():
            commands, shown = commands.replace(placeholder, value), shown.replace(placeholder, value)
        output = shell(commands)
        # The test runner shows this only if the test fails.
        print(f"## {heading}, block {index}\n{output}", flush=True)
        missing = missing_lines(shown, output, self.ignored, varying if self.compares_figures else [shown])
        assert not missing, f"{heading}: the output lacks {missing}"
        return output

    def eventually(self, shell, heading, index=0, values=None, varying=()):
        """Repeats a block that only reads, until its output matches. Its commands may fail meanwhile."""

        def matches():
            try:
                return [self.run(shell, heading, index, values, varying)]
            except AssertionError:
                return None

        try:
            return wait_until(matches, heading)[0]
        except AssertionError:
            return self.run(shell, heading, index, values, varying)

    def run_update(self, shell, heading, index=0):
        """Runs a block that rolls out a small delta. Its WAN traffic is mostly that of reports, which grows with the time taken."""
        crossed = rf"({SIZE}) crossed the WAN; plain pulls would take ({SIZE})"
        shown = re.search(crossed, self.blocks[heading, index][1])
        output = self.run(shell, heading, index, varying=[f"{shown[1]} crossed"])
        sent, plain = map(byte_count, re.search(crossed, output).groups())
        assert sent < plain / 5, f"{heading}: the update took {sent:.0f} bytes, and plain pulls would take {plain:.0f}"

    def find(self, text):
        """Returns the heading and the index of the first block whose commands contain `text`."""
        return next(key for key, (commands, _) in self.blocks.items() if text in commands)

    def run_step(self, shell, heading):
        for key in self.blocks:
            if key[0] == heading:
                self.run(shell, *key)

    def assert_finished(self):
        assert not self.unused, f"these blocks were not run: {sorted(self.unused)}"
