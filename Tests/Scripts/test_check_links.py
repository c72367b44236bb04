"""scripts/check_links.py reports broken links, broken citations, unlisted pages and links to a higher part of the manual."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/check_links.py"
VALID = {
    "README.md": "[a](docs/how-to/a.md#run-edgenode-gc) [web](https://example.com/x) `[code](none.md)`",
    "docs/README.md": "[a](how-to/a.md) [b](architecture.md) [c](hosting/c.md) [d](fleet/d.md)",
    "docs/hosting/c.md": "[a](../how-to/a.md)",
    "docs/fleet/d.md": "[c](../hosting/c.md)",
    "docs/architecture.md": "# Architecture",
    "docs/how-to/a.md": "# Run `edgenode gc`\n```\n# comment\n```\n## Limits\n## Limits\n[second](#limits-1)",
    "Sources/A.swift": '/// See docs/how-to/a.md,\n/// "Limits". Also https://example.com/docs/spec.md.',
}


class CheckLinks(unittest.TestCase):
    def check(self, changes):
        with tempfile.TemporaryDirectory() as root:
            for name, text in (VALID | changes).items():
                Path(root, name).parent.mkdir(parents=True, exist_ok=True)
                Path(root, name).write_text(text)
            result = subprocess.run([sys.executable, SCRIPT, root], capture_output=True, text=True, check=False)
        return result.returncode, result.stderr.strip()

    def test_valid_pages_pass(self):
        self.assertEqual(self.check({}), (0, ""))

    def test_each_problem_is_reported(self):
        for name, text, message in [
            ("README.md", "[b](docs/b.md)", "broken link docs/b.md"),
            ("README.md", "[a](docs/how-to/a.md#comment)", "broken link docs/how-to/a.md#comment"),
            ("README.md", "[a](Sources/A.swift)", "links to Sources/A.swift; move what users need to docs/reference"),
            ("docs/hosting/c.md", "[d](../fleet/d.md)", "links to ../fleet/d.md in a higher part; move the passage there"),
            ("docs/how-to/a.md", VALID["docs/how-to/a.md"] + "[c](../hosting/c.md)", "links to ../hosting/c.md in a higher part; move the passage there"),
            ("docs/b.md", "# B", "not listed in docs/README.md"),
            ("Sources/B/design.md", "# B", "not listed in docs/architecture.md"),
            ("Sources/A.swift", "// Sources/B/gone.md", "broken citation Sources/B/gone.md"),
            ("Sources/A.swift", '// docs/how-to/a.md,\n// "Gone"', 'broken citation docs/how-to/a.md, "Gone"'),
        ]:
            with self.subTest(message):
                self.assertEqual(self.check({name: text}), (1, f"{name}: {message}"))
