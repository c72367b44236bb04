"""Section `link`: what an enrolled site sends over its line, how soon it reacts, and how it shares the line.

`BENCH_LINK` is a regular expression that selects cases by name.
"""

# mypy: allow-untyped-calls

import os
import re
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from . import link_fleet, link_idle, link_rollouts
from .link_lab import Lab
from .processes import Failed
from .results import Result


def measure(bench: Any) -> Result:
    if os.geteuid() != 0:
        raise Failed("network namespaces need root")
    lab = Lab(bench)

    def run(name: str, case: Callable[[Lab, str], None]) -> None:
        if not re.search(os.environ.get("BENCH_LINK", ""), name):
            lab.result.missing.append(f"{name} (not selected)")
            return
        try:
            case(lab, name)
        except (Failed, AssertionError, OSError, subprocess.SubprocessError) as reason:
            lab.result.missing.append(f"{name} ({' '.join(str(reason).split())[:200]})")

    # These cases take long but need almost no CPU time.
    with ThreadPoolExecutor(len(link_idle.CASES)) as pool:
        list(pool.map(run, link_idle.CASES, link_idle.CASES.values()))
    for name, case in (link_rollouts.CASES | link_fleet.CASES).items():
        run(name, case)
    return lab.result
