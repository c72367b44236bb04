"""Each chapter of the manual shows output, and a scenario checks that output."""

import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COMMAND_WITH_OUTPUT = re.compile(r"(?ms)^```sh\n(?:(?!^```).)*^```\n\n```text\n")
WITHOUT_EXAMPLES = {"README", "architecture", "benchmarks", "glossary", "releases"}


class Manual(unittest.TestCase):
    def test_the_output_in_each_chapter_is_tested(self):
        scenarios = "".join(path.read_text() for path in ROOT.glob("Tests/Scenarios/test_manual_*.py"))
        tested = set(re.findall(r'(?:self\.chapter|\bChapter)\("([\w/-]+)"\)', scenarios))
        chapters = [page for part in ("", "hosting", "fleet") for page in (ROOT / "docs" / part).glob("*.md")]
        pages = {str(page.relative_to(ROOT / "docs").with_suffix("")): page.read_text() for page in chapters}
        with_output = {name for name, text in pages.items() if COMMAND_WITH_OUTPUT.search(text)}
        self.assertEqual(with_output, set(pages) - WITHOUT_EXAMPLES)
        self.assertEqual({name for name in tested if "reference/" not in name}, with_output)
