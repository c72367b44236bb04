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


PARTS = ["docs/reference", "docs/hosting/reference", "docs/fleet/reference"]


def page(name, parts=PARTS):
    return "".join((ROOT / part / f"{name}.md").read_text() for part in parts)


class Help(Scenario):
    def test_first_screen_opens_with_the_ways_to_start(self):
        text = edgenode("help").stdout
        for words in [], ["--help"], ["-h"]:
            self.assertEqual(edgenode(*words).stdout, text)
        self.assertRegex(text, r"(?s)one machine.*Several machines.*head office.*\nSetup:\n  clients .*\n  peers .*edgenode help all.*Kubernetes")
        commands = re.findall(r"sudo edgenode [^#\n]*[^#\s]", text)
        positions = [(ROOT / "README.md").read_text().index(command) for command in commands]
        self.assertEqual(len(positions), 5)
        self.assertEqual(positions, sorted(positions), "the commands are in the README's order")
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
        for part in PARTS:
            shutil.copytree(ROOT / part, root / part)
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
        site_remedies = re.findall(r"(?m)^- (Remedy at an enrolled site|\[`\w+`]\(.+?\)): .", page("problems", PARTS[2:]))
        self.assertEqual(len(site_remedies), catalog.count("siteRemedy:"))

    def test_each_entry_is_in_its_own_part_only(self):
        entries = {
            "commands": ["### edgenode peers\n", "### edgenode backup\n", "### edgenode rollout\n"],
            "configuration": ["EDGENODE_STORE_CAPACITY`.", "EDGENODE_BUCKET_URL`.", "EDGENODE_ACCESS_SITE_SCOPE`."],
            "metrics": ["| `edgenode_survival_names`", "| `edgenode_hosted_missing`", "| `edgenode_rollout_sites`"],
            "problems": ["### zone_too_small\n", "### hosted_content_missing\n", "### site_join_failed\n"],
        }
        for name, texts in entries.items():
            for part, text in zip(PARTS, texts):
                self.assertEqual([other for other in PARTS if text in page(name, [other])], [part], text)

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
