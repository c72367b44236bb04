"""Checks the figures in docs/benchmarks.md and docs/hit-path.md against their cells and recorded samples."""

import json
import os
import shutil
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


class BenchmarksPageTests(unittest.TestCase):
    def test_each_advantage_is_the_ratio_of_the_printed_cells(self) -> None:
        rows = rows_with("advantage", "benchmarks.md")
        self.assertTrue(rows)
        for row in rows:
            with self.subTest(row["case"]):
                self.assertTrue(row["baseline"])
                ours = value(row["edgenode"])
                baseline = value(row.get("baseline value") or row[row["baseline"]])
                expected = {"lower": baseline / ours, "higher": ours / baseline}[row["better"]]
                self.assertEqual(row["advantage"], f"{expected:.2f}")

    def test_each_section_names_the_measured_version(self) -> None:
        page = (DOCS / "benchmarks.md").read_text()
        for section, data in json.loads((DOCS / "benchmarks/results.json").read_text()).items():
            with self.subTest(section):
                version = data["machine"]["versions"]["edgenode"]
                self.assertTrue(f"sections={section}`: edgenode {version}," in page)

    def test_the_page_is_generated_from_the_recorded_samples(self) -> None:
        with tempfile.TemporaryDirectory() as docs:
            shutil.copytree(DOCS / "benchmarks", Path(docs, "benchmarks"))
            subprocess.run(
                [sys.executable, "-B", "-m", "bench", "--page", "--docs", docs],
                env={**os.environ, "PYTHONPATH": str(ROOT / "scripts")},
                capture_output=True,
                check=True,
            )
            self.assertEqual(
                (DOCS / "benchmarks.md").read_text(),
                Path(docs, "benchmarks.md").read_text(),
                "edit scripts/bench/page.md, then run: PYTHONPATH=scripts python3 -m bench --page",
            )


class HitPathPageTests(unittest.TestCase):
    def test_each_row_matches_the_recorded_samples(self) -> None:
        recorded = json.loads((DOCS / "benchmarks/hit-path.json").read_text())
        rows = rows_with("variant ÷ baseline", "internals/hit-path.md")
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
