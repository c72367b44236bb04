"""What a case of section `peers` is given: a program, the lab of the scenarios, and a place for its samples."""

# mypy: allow-untyped-calls

import importlib
import sys
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass
from typing import Any

from .results import Result
from .rounds import ROUNDS

BASELINE = "0.5.0"


@dataclass(frozen=True)
class Run:
    """One case with one program. `competitor` is the program's column in the tables."""

    bench: Any
    result: Result
    competitor: str
    program: str

    @property
    def is_baseline(self) -> bool:
        return self.competitor == BASELINE

    @property
    def rounds(self) -> range:
        """The baseline has a single round, because its slow cases take minutes."""
        return range(1 if self.is_baseline else self.bench.choose(ROUNDS, 1))

    def helpers(self, module: str) -> Any:
        """Imports a module of Tests/Scenarios."""
        if (folder := f"{self.bench.root}/Tests/Scenarios") not in sys.path:
            sys.path.append(folder)
        return importlib.import_module(module)

    def lab(self) -> AbstractContextManager[Any]:
        return closing(self.helpers("zones").Lab(self.program))

    def record(self, row: str, unit: str, sample: float, column: str | None = None, better: str = "less") -> None:
        """Adds one round's sample. The unit is the row's quantity in page.md."""
        title = unit + (", more is better" if better == "more" else "")
        table = next((table for table in self.result.tables if table.title == title), None) or self.result.table(title, unit, better)
        column = column or self.competitor
        table.add(row, column, [*table.cases.get(row, {}).get(column, []), sample])
        self.bench.say(f"{row}, {column}: {sample:.4g} {unit}")
