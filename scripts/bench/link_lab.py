"""What the cases of section `link` share: the emulated WAN of the scenarios, and the tables."""

# mypy: allow-untyped-calls

import importlib
import sys
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, closing
from typing import Any

from .processes import Failed
from .results import OURS, Result

UNITS = "MB a week", "s", "ms", "kB", "MB", "share", "count"


def wait_for(condition: Callable[[], object], what: str, seconds: float, step: float = 0.1) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise Failed(f"not within {seconds} s: {what}")
        time.sleep(step)


class Lab:
    def __init__(self, bench: Any) -> None:
        self.bench = bench
        self.result = Result()
        self.tables = {(unit, better): self.result.table(self._title(unit, better), unit, better) for unit in UNITS for better in ("less", "more")}
        sys.path.append(f"{bench.root}/Tests/Scenarios")
        self.proxies = importlib.import_module("wan_proxies")
        self.images = importlib.import_module("wan_images")
        self.program: Callable[..., bytes] = importlib.import_module("layer_updates").program
        self._wan = importlib.import_module("wan").Wan

    @staticmethod
    def _title(unit: str, better: str) -> str:
        return f"Link, {unit}" + (", more is better" if better == "more" else "")

    def wan(self, **options: Any) -> AbstractContextManager[Any]:
        return closing(self._wan(**options))

    def record(self, name: str, unit: str, *samples: float, better: str = "less") -> None:
        self.tables[unit, better].add(name, OURS, samples)
        self.bench.say(f"{name}: {', '.join(f'{sample:.4g}' for sample in samples)} {unit}")
