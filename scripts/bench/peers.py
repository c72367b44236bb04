"""Section `peers`: which source a node uses, and how few bytes it needs from it.

Each case is run and recorded separately, as `peers/CASE`. BENCH_BASELINE names the program of release 0.5.0, to measure it as well.
"""

# mypy: allow-untyped-calls

import importlib
import os
from collections.abc import Callable
from typing import Any

from .peers_run import BASELINE, Run
from .processes import Failed
from .results import OURS, Result

# Each module maps the names of its cases to their functions in CASES.
MODULES = [
    "peers_sources",
    "peers_rollouts",
    "peers_chunks",
    "peers_swarm",
]


def cases() -> dict[str, Callable[[Run], None]]:
    modules = [importlib.import_module(f".{name}", __package__) for name in MODULES]
    return {f"peers/{name}": case for module in modules for name, case in module.CASES.items()}


def measure(bench: Any, name: str) -> Result:
    if os.geteuid() != 0:
        raise Failed("network namespaces need root")
    result = Result()
    if build := os.environ.get("BENCH_BUILD"):
        result.notes.append(f"Measured with {build}.")
    for competitor, program in (OURS, os.environ["EDGENODE"]), (BASELINE, os.environ.get("BENCH_BASELINE")):
        if program:
            cases()[name](Run(bench, result, competitor, program))
    return result
