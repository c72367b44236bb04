"""Checks the figures in docs/benchmarks.md and Sources/Network/hit-path.md against their cells and recorded samples."""

import json
import os
import statistics
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"


def rows_with(column: str, page: str) -> list[dict[str, str]]:
    """Returns the rows of all tables that have this column, as cells by column name."""
    rows = []
    for block in (DOCS / page).read_text().split("\n\n"):
        if block.startswith("|"):
            head, _, *body = ([cell.strip() for cell in line[1:-1].split("|")] for line in block.splitlines())
            if column in head:
                rows += [dict(zip(head, cells, strict=True)) for cells in body]
    return rows


def value(cell: str) -> float:
    return float(cell.replace(",", ""))


def recorded_results() -> dict:
    return json.loads((DOCS / "benchmarks/results.json").read_text())


def render(results: dict) -> dict[str, str]:
    """Returns the page and its charts, by their paths below docs."""
    with tempfile.TemporaryDirectory() as docs:
        Path(docs, "benchmarks").mkdir()
        Path(docs, "benchmarks/results.json").write_text(json.dumps(results))
        command = [sys.executable, "-B", "-m", "bench", "--page", "--docs", docs]
        subprocess.run(command, env={**os.environ, "PYTHONPATH": str(ROOT / "scripts")}, capture_output=True, check=True)
        return {str(path.relative_to(docs)): path.read_text() for path in Path(docs).rglob("*") if path.suffix in (".md", ".svg")}


class BenchmarksPageTests(unittest.TestCase):
    def test_each_advantage_is_the_ratio_of_the_printed_cells(self) -> None:
        rows = [row for row in rows_with("advantage", "benchmarks.md") if row["advantage"]]
        self.assertTrue(rows)
        for row in rows:
            with self.subTest(row["case"]):
                ours = value(row["edgenode"].split()[0])
                [baseline] = (value(cell.strip("*")) for cell in row.values() if cell.startswith("**"))
                self.assertEqual(row["advantage"], f"{ours / baseline if '↑' in row['case'] else baseline / ours:.2f}")

    def test_a_section_from_another_binary_is_flagged(self) -> None:
        results = recorded_results()
        machine = results["cold"]["machine"]
        for data in results.values():
            data["machine"] = machine
        page = render(results)["benchmarks.md"]
        self.assertNotIn("another build", page)
        self.assertEqual(page.count(f"edgenode {machine['versions']['edgenode']}"), 1)
        results["gossip"]["machine"] = {**machine, "binary": "0" * 64}
        self.assertIn("Section `gossip`. **From another build", render(results)["benchmarks.md"])

    def test_losses_follow_the_samples(self) -> None:
        for seconds, advantage in (8, "0.50"), (2, "2.00"):
            cases = {"20 members": {"edgenode": [float(seconds)], "serf": [4.0]}}
            table = {"title": "A crash is declared by all", "unit": "s", "better": "less", "cases": cases}
            page = render({"gossip": {**recorded_results()["gossip"], "tables": [table]}})["benchmarks.md"]
            self.assertIn(f"| all detect a crash (s) | {seconds} | **4** | {advantage} |", page)
            self.assertEqual("all detect a crash" in page.partition("## Where edgenode loses")[2], seconds > 4)

    def test_full_stores_are_shown_only_if_measured_and_are_no_baseline(self) -> None:
        def page(full: dict[str, list[float]]) -> str:
            cases = {"link down": {"edgenode": [2.0], "docker-registry": [4.0], **full}}
            table = {"title": "Time", "unit": "s", "better": "less", "cases": cases}
            return render({"journey": {**recorded_results()["journey"], "tables": [table]}})["benchmarks.md"]

        self.assertIn("| link down: slowest pull (s) | 2 | **4** | 2.00 |", page({}))
        self.assertIn("| link down: slowest pull (s) | 2 | 1 | **4** | 2.00 |", page({"edgenode, full stores": [1.0]}))
        self.assertIn("link down: slowest pull with full stores (0.50)", page({"edgenode, full stores": [8.0]}))

    def test_cpu_time_without_deferred_work_shows_losses_but_no_advantage(self) -> None:
        for seconds, is_complete, advantage in (2, False, ""), (8, False, " 0.50 |"), (2, True, " 2.00 |"):
            with self.subTest(seconds=seconds, is_complete=is_complete):
                cases = {"image, cold": {"edgenode": [float(seconds)], "docker-registry": [4.0]}}
                table = {"title": "CPU of the server", "unit": "s", "better": "less", "cases": cases}
                page = render({"clients": {**recorded_results()["clients"], "tables": [table], "cpu_until_idle": is_complete}})["benchmarks.md"]
                self.assertIn(f"| image, empty cache: server CPU (s) | {seconds} | **4** |{advantage}\n", page)
                self.assertEqual("omit later work" in page, not is_complete)

    def test_a_result_with_too_few_rounds_is_flagged(self) -> None:
        for rounds in 3, 5:
            table = {"title": "Seconds of the client", "unit": "s", "better": "less", "cases": {"go mod tidy": {"edgenode": [2.0] * rounds}}}
            page = render({"far": {**recorded_results()["clients"], "tables": [table]}})["benchmarks.md"]
            self.assertIn("| `go mod tidy` (s) | 2 |", page)
            self.assertEqual("Rounds recorded: " in page, rounds < 5)

    def test_separately_recorded_cases_share_a_table_that_names_the_missed_goals(self) -> None:
        def case(row: str, samples: list[float], **fields: object) -> dict:
            table = {"title": "ratio", "unit": "ratio", "better": "less", "cases": {row: {"edgenode": samples}}}
            return {**recorded_results()["cold"], "tables": [table], **fields}

        older = {"date": "2000-01-01 00:00 UTC", "machine": {**recorded_results()["cold"]["machine"], "binary": "0" * 64}}
        results = {"peers/a": case("fast and slow holder", [1.0, 1.151, 1.5]), "peers/b": case("three holders", [0.5], **older)}
        page = render(results)["benchmarks.md"]
        self.assertIn("| 1.15 ±22% | 1.50 | 3 | 1.15 | met in 2 of 3 rounds |", page)
        self.assertIn("| 0.50 |  | 1 | 0.4 | missed |", page)
        self.assertIn("**Missed goals:** three holders: time, by that from one of them.", page)
        self.assertIn("| not measured |  |  | 0.05 |  |", page)
        self.assertIn("an earlier build than the other cases: `peers/b`.", page)

    def test_the_page_is_generated_from_the_recorded_samples(self) -> None:
        for path, text in render(recorded_results()).items():
            self.assertEqual((DOCS / path).read_text(), text, "edit scripts/bench/page.md, then run: PYTHONPATH=scripts python3 -m bench --page")


class HitPathPageTests(unittest.TestCase):
    def test_each_row_matches_the_recorded_samples(self) -> None:
        recorded = json.loads((DOCS / "benchmarks/hit-path.json").read_text())
        rows = rows_with("variant ÷ baseline", "../Sources/Network/hit-path.md")
        self.assertTrue(rows)
        for row in rows:
            with self.subTest(case=row["case"], variant=row["variant"]):
                samples = recorded[row["case"].strip("`")]["samples"]
                baseline, variant = samples["baseline"], samples[row["variant"].split()[0].strip("`")]
                cells = value(row["baseline, µs"]), value(row["variant, µs"])
                for cell, values in zip(cells, (baseline, variant), strict=True):
                    self.assertAlmostEqual(cell, statistics.median(values), delta=cell * 0.005)
                self.assertEqual(row["variant ÷ baseline"], f"{cells[1] / cells[0]:.2f}")
                slower = sum(ours > theirs for ours, theirs in zip(variant, baseline, strict=True))
                self.assertEqual(row["rounds slower"], f"{slower} of {len(baseline)}")


if __name__ == "__main__":
    unittest.main()
