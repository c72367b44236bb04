"""Runs the code blocks of a page in docs/tutorials, and compares their output with the page."""

import re

from harness import ROOT

BLOCK = re.compile(r"(?ms)^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```)?")


def normalized(text):
    """Ignores alignment, and numbers with their units."""
    return re.sub(r"(?<![\w:.])\d+(\.\d+)?( ?([KMG]iB|B|ms|s)\b)?(?![\w.])", "0", re.sub(r"[ \t]+", " ", text))


def missing_lines(shown, output):
    """In the output that a page shows, `...` and placeholders such as CI_TOKEN match any text."""

    def pattern(line):
        return ".*".join(re.escape(part.strip()) for part in re.split(r"\.\.\.|[A-Z]+_[A-Z]+", normalized(line)))

    return [line for line in shown.splitlines() if not re.search(pattern(line), normalized(output))]


class Tutorial:
    """An `sh` block has commands, and a `text` block directly after it has lines of their output."""

    def __init__(self, name, source=ROOT):
        sections = re.split(r"(?m)^## (?:\d+\. )?(.*)\n", (source / f"docs/tutorials/{name}.md").read_text())
        self.blocks = {
            (heading, index): block for heading, text in zip(sections[1::2], sections[2::2]) for index, block in enumerate(BLOCK.findall(text))
        }
        self.unused = set(self.blocks)

    def run(self, shell, heading, index=0, values=None):
        """Passes a block to `shell`, which returns the output. `values` has the text that the reader is told to replace."""
        commands, shown = self.blocks[heading, index]
        self.unused.discard((heading, index))
        for placeholder, value in (values or {}).items():
            commands, shown = commands.replace(placeholder, value), shown.replace(placeholder, value)
        output = shell(commands)
        # The test runner shows this only if the test fails.
        print(f"## {heading}, block {index}\n{output}", flush=True)
        missing = self.missing_lines(shown, output)
        assert not missing, f"{heading}: the output lacks {missing}"
        return output

    def missing_lines(self, shown, output):
        return missing_lines(shown, output)

    def find(self, text):
        """Returns the heading and the index of the first block whose commands contain `text`."""
        return next(key for key, (commands, _) in self.blocks.items() if text in commands)

    def run_step(self, shell, heading):
        for key in self.blocks:
            if key[0] == heading:
                self.run(shell, *key)

    def assert_finished(self):
        assert not self.unused, f"these blocks were not run: {sorted(self.unused)}"
