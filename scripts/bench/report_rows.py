"""The rows of the benchmark page: their samples, their baselines, and how their numbers are printed."""

# mypy: allow-untyped-calls

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import median
from typing import Any

from .results import OURS
from .rounds import spread

# Printed names of competitors and units, where they differ from the keys in results.json.
LABELS = {"each for itself": "direct", "the node without rules": "edgenode without rules", "1/s": "per second"}
Results = Mapping[str, Any]


def combine_cases(results: Results) -> Results:
    """Joins the cases that are recorded as SECTION/CASE into one section, which has the build of the latest case."""
    combined = {name: data for name, data in results.items() if "/" not in name}
    for section in dict.fromkeys(name.partition("/")[0] for name in results if "/" in name):
        cases = {name: data for name, data in results.items() if name.startswith(f"{section}/")}
        latest = max(cases.values(), key=lambda data: data["date"])
        notes = [note for data in cases.values() for note in data["notes"]]
        if earlier := [f"`{name}`" for name, data in cases.items() if data["machine"]["binary"] != latest["machine"]["binary"]]:
            notes.append(f"Measured with an earlier build than the other cases: {', '.join(earlier)}.")
        combined[section] = latest | {
            "notes": list(dict.fromkeys(notes)),
            "missing": [reason for data in cases.values() for reason in data["missing"]],
            "tables": [table for data in cases.values() for table in data["tables"]],
            "quick": any(data["quick"] for data in cases.values()),
        }
    return combined


def printed(name: str) -> str:
    return LABELS.get(name, name)


def number(value: float) -> str:
    """Rounds to two or three significant digits. Whole numbers have no decimals."""
    if abs(value) >= 100 or value == round(value):
        return f"{value:,.0f}"
    return f"{value:.1f}" if abs(value) >= 10 else f"{value:.2f}" if abs(value) >= 0.1 else f"{value:.2g}"


def ratio(numerator: str, denominator: str) -> str:
    """Returns the quotient of two printed numbers, or nothing if the denominator is zero."""
    top, bottom = (float(cell.replace(",", "")) for cell in (numerator, denominator))
    return f"{top / bottom:.2f}" if bottom else ""


def markdown_table(head: Sequence[str], lines: Sequence[Sequence[str]]) -> str:
    """Omits empty columns."""
    if not lines:
        return "Not measured yet."
    used = [column for column in range(len(head)) if any(line[column] for line in lines)]
    first, *rest = ("| " + " | ".join(line[column] for column in used) + " |" for line in [head, *lines])
    return "\n".join([first, "|---" * len(used) + "|", *rest])


@dataclass(frozen=True)
class Row:
    label: str
    unit: str
    lower_is_better: bool
    samples: Mapping[str, Sequence[float]]

    @staticmethod
    def find(results: Results, label: str, section: str, quantity: str, case: str) -> "Row":
        for table in results.get(section, {}).get("tables", []):
            if table["title"] == quantity and case in table["cases"]:
                return Row(label, printed(table["unit"]), table["better"] == "less", table["cases"][case])
        return Row(label, "", True, {})

    def value(self, name: str) -> float:
        return median(self.samples[name])

    def cell(self, name: str) -> str:
        if name not in self.samples:
            return ""
        percent = round(100 * spread(self.samples[name])) if name == OURS else 0
        return number(self.value(name)) + (f" ±{percent}%" if percent else "")

    def baseline(self, candidates: Sequence[str]) -> str | None:
        """Returns the best of the candidates that can be compared with edgenode."""
        others = [name for name in candidates if name != OURS and name in self.samples]
        if OURS not in self.samples or not others:
            return None
        return (min if self.lower_is_better else max)(others, key=self.value)

    def verdict(self, goal: float) -> str:
        """Judges the median as it is printed, and counts the rounds if only some reach the goal."""

        def reaches(value: float) -> bool:
            shown = float(number(value).replace(",", ""))
            return shown <= goal if self.lower_is_better else shown >= goal

        if not reaches(self.value(OURS)):
            return "missed"
        count, rounds = sum(map(reaches, self.samples[OURS])), len(self.samples[OURS])
        return "met" if count == rounds else f"met in {count} of {rounds} rounds"

    def advantage(self, baseline: str, name: str = OURS) -> str:
        ours, theirs = number(self.value(name)), number(self.value(baseline))
        return ratio(theirs, ours) if self.lower_is_better else ratio(ours, theirs)
