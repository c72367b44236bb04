"""The first help screen, and the reference pages that `make docs` generates."""

import re
import shutil
import subprocess
import sys

from harness import PROGRAM, ROOT, Scenario


def edgenode(*words, stdin="", check=True):
    return subprocess.run([PROGRAM, *words], input=stdin, env={}, capture_output=True, text=True, check=check)


def generate(root, *options):
    command = [sys.executable, "-B", ROOT / "scripts/generate_reference.py", PROGRAM, "--root", root, *options]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def page(name):
    return (ROOT / f"docs/reference/{name}.md").read_text()


class Help(Scenario):
    def test_first_screen_opens_with_the_ways_to_start(self):
        text = edgenode("help").stdout
        for words in [], ["--help"], ["-h"]:
            self.assertEqual(edgenode(*words).stdout, text)
        self.assertRegex(text, r"(?s)one machine.*head office.*Kubernetes.*\nSetup:.*edgenode help all")
        self.assertLessEqual(len(text.splitlines()), 40)
        self.assertLessEqual(max(map(len, text.splitlines())), 80)
        self.assertNotIn("data-folder", text)

    def test_every_command_is_listed_and_completed(self):
        listed = re.findall(r"(?m)^  ([a-z][a-z-]+)  ", edgenode("help", "all").stdout)
        self.assertEqual(listed, re.findall(r"(?m)^### edgenode (\S+)", page("commands")))
        self.assertIn("data-folder", listed)
        script = edgenode("--generate-completion-script", "zsh").stdout
        self.assertEqual([name for name in listed if f"'{name}:" not in script], [])


class Reference(Scenario):
    def checkout(self):
        root = self.node().folder
        shutil.copy(ROOT / "cluster.example.toml", root)
        shutil.copytree(ROOT / "docs/reference", root / "docs/reference")
        (root / "Sources").mkdir()
        (root / "Sources/All.swift").write_bytes(b"".join(file.read_bytes() for file in ROOT.glob("Sources/**/*.swift")))
        return root

    def assert_fails(self, result, message):
        self.assertEqual(result.returncode, 1, result.stderr)
        self.assertRegex(result.stderr, message)

    def test_pages_are_current(self):
        result = generate(ROOT, "--check")
        self.assertEqual(result.returncode, 0, result.stderr)

    def test_stale_page_is_reported_and_regenerated(self):
        root = self.checkout()
        (root / "docs/reference/metrics.md").write_text("# Metrics\n")
        self.assert_fails(generate(root, "--check"), "metrics.md is stale; run `make docs`")
        self.assertIn("wrote docs/reference/metrics.md", generate(root).stdout)
        self.assertEqual(generate(root, "--check").returncode, 0)

    def test_every_problem_code_is_documented_with_its_remedy(self):
        catalog = "".join(file.read_text() for file in ROOT.glob("Sources/*/*Problems/Catalog/*.swift"))
        documented = re.findall(r"(?m)^### (\w+)\n\n.+\n\n- Severity: (\w+)\n- Message: .+\n- Remedy: .+", page("problems"))
        self.assertCountEqual(documented, re.findall(r'ProblemCode\(\s*"(\w+)",\s*\.(\w+)', catalog))
        self.assertEqual(page("problems").count("- Remedy at an enrolled site: "), catalog.count("siteRemedy:"))

    def test_undocumented_metric_key_or_table_is_reported(self):
        root = self.checkout()
        for name, message in ("edgenode_site_new", "Metrics.example.*site_new"), ("edgenode_\\(name)", "string literal"):
            (root / "Sources/New.swift").write_text(f'gauge("{name}", "Appears only at night.")')
            self.assert_fails(generate(root), message)
        example = root / "cluster.example.toml"
        example.write_text(re.sub(r"(?s)\nlow_water = [\d.]+|#\[\[go.git]].*?\n\n", "", example.read_text()))
        self.assert_fails(generate(root), "cluster.example.toml: go.git, store.low_water")

    def test_keys_marked_as_required_are_required(self):
        text = re.sub(r"(?m)^#(?=\S)", "", (ROOT / "cluster.example.toml").read_text())
        required = list(re.finditer(r"(?m)^(\w+) = .*  # required$", text))
        self.assertGreater(len(required), 10)
        for line in required:
            result = edgenode("dump-reference", stdin=text[:line.start()] + text[line.end():], check=False)
            self.assertIn(f".{line[1]}: ", result.stderr, line[0])

    def test_metrics_of_a_running_node_are_documented(self):
        node = self.node()
        node.configure('[[registry.hosted]]\nname = "site"\n')
        node.start()
        served = re.findall(r"# TYPE (\w+) (\w+)", node.ask("GET", "/metrics").body.decode())
        self.assertGreater(len(served), 40)
        self.assertLessEqual(set(served), set(re.findall(r"\| `(\w+)` \| (\w+) \|", page("metrics"))))
