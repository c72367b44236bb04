"""scripts/check_targets.py, run on a small package."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/check_targets.py"
PAGE = "docs/architecture.md"
DIAGRAM = "level  targets\n    3  Main\n    2  High/Server\n    1  Low/{Bytes, Text}\n"
FILES = {
    "Package.swift": """
        .systemLibrary(name: "CZip"), library("Bytes", ["CZip"]), library("Text", []),
        library(
            "Server", ["Bytes", "Logging"], compact),
        program("Main", ["Server"])""",
    "Sources/README.md": "| `Main` | The program. |\n",
    "Sources/Main/Main.swift": "import Server\n",
    "Sources/Low/README.md": "| `Bytes` | Buffers. |\n| `CZip`, `Text` | Others. |\n",
    "Sources/Low/CZip/module.modulemap": "",
    "Sources/Low/Bytes/Bytes.swift": "internal import CZip\n",
    "Sources/Low/Text/Text.swift": "// import Server\n",
    "Sources/High/README.md": "May import only\n`Bytes`.\n\n| `Server` | Uses no `Text`. |\n",
    "Sources/High/Server/Http/Server.swift": "import Logging\n\nimport struct Bytes.Buffer\n",
    PAGE: f"Before.\n\n```\n{DIAGRAM}```\n\nAfter.\n",
}


def check(path=PAGE, old="", new="", options=(), low="Low", high="High"):
    """Runs the script with one replacement in one file. Returns its exit status, its messages and the page."""
    with tempfile.TemporaryDirectory() as root:
        for name, text in FILES.items():
            file = Path(root, name.replace("Low", low).replace("High", high))
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text.replace(old, new) if name == path else text)
        result = subprocess.run([sys.executable, "-B", SCRIPT, *options], cwd=root, capture_output=True, text=True, check=False)
        return result.returncode, result.stderr, Path(root, PAGE).read_text()


class CheckTargetsTests(unittest.TestCase):
    def test_a_rule_allows_a_target_or_a_whole_group(self):
        for allowed in "`Bytes`", "`Low`":
            self.assertEqual(check("Sources/High/README.md", "`Bytes`", allowed), (0, "", FILES[PAGE]))

    def test_each_disagreement_is_named(self):
        cases = [
            ("Sources/High/README.md", "`Bytes`", "`Text`", "Server may not import Bytes"),
            ("Sources/High/README.md", "`Bytes`", "`Bytes` and `Text`", "nothing here imports Text"),
            ("Sources/High/README.md", "May import", "Imports", "Server may not import Bytes"),
            ("Sources/Low/README.md", "`CZip`, ", "", "add a row for CZip"),
            ("Sources/README.md", "`Main`", "`Main`, `Gone`", "there is no target Gone"),
            ("Sources/Main/Main.swift", "Server", "Server\nimport Text", "Main imports Text"),
            ("Sources/Main/Main.swift", "Server", "Glibc", "Main does not import Server"),
            ("Package.swift", '"Text", []', '"Text", ["Bytes"]', "the diagram is stale"),
            ("Package.swift", '["CZip"]', '["CZip", "Server"]', "dependency cycle"),
            (PAGE, DIAGRAM, "", "expected one code block"),
        ]
        for path, old, new, message in cases:
            with self.subTest(message):
                status, messages, _ = check(path, old, new)
                self.assertEqual(status, 1)
                self.assertIn(message, messages)

    def test_no_readme_can_allow_an_import_from_a_higher_layer(self):
        for low, high, message in [
            ("Hosted", "High", "Server is part of the cache and may not import Bytes of hosting"),
            ("Fleet", "High", "Server is part of the cache and may not import Bytes of the fleet"),
            ("Fleet", "Hosted", "Server is part of hosting and may not import Bytes of the fleet"),
        ]:
            self.assertIn(message, check(low=low, high=high)[1])
        self.assertNotIn("Server is part of", check(low="Hosted", high="Fleet")[1])

    def test_write_replaces_only_the_diagram(self):
        self.assertEqual(check(PAGE, "    2  High/Server\n", "", ["--write"]), (0, "", FILES[PAGE]))
