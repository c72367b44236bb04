"""Seeded commands and faults on a fleet of real nodes (Tests/README.md, "The random fleet")."""

import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from requirements import needs_root, needs_tools

DEFAULT_SEED_COUNT = 6
# A seed waits much of the time, so several are needed to keep two cores busy.
JOBS = int(os.environ.get("EDGENODE_FLEET_JOBS") or 3)
SEED_TIMEOUT = 2400


def chosen_seeds():
    """Reads a list such as `9 10` or `1-30`."""
    first = random.randrange(10**6)
    seeds = []
    for word in (os.environ.get("EDGENODE_FLEET_SEEDS") or f"{first}-{first + DEFAULT_SEED_COUNT - 1}").split():
        low, _, high = word.partition("-")
        seeds += range(int(low), int(high or low) + 1)
    return seeds


def run_seed(seed):
    """Returns the report of a failure, or None."""
    folder = Path(tempfile.mkdtemp(prefix=f"edgenode-fleet-{seed}-"))
    # All nodes and mounts end with the first process of the PID namespace.
    namespaces = ["unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child"]
    environment = os.environ | {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "PYTHONPATH": str(Path(__file__).resolve().parent)}
    command = ["timeout", "--signal=KILL", str(SEED_TIMEOUT), *namespaces, sys.executable, "-B", "-m", "random_fleet", str(seed), folder]
    start = time.monotonic()
    with open(folder / "steps", "w") as steps:
        status = subprocess.run(command, env=environment, stdout=steps, stderr=steps, check=False).returncode
    output = (folder / "steps").read_text()
    last_line = output.strip().rpartition("\n")[2]
    print(f"seed {seed} {'FAILED' if status else 'passed'} after {time.monotonic() - start:.0f} s; {last_line[:400]}", flush=True)
    if status:
        return f"seed {seed}; the logs are in {folder}; repeat it with EDGENODE_FLEET_SEEDS={seed}\n{output}"
    if not os.environ.get("EDGENODE_KEEP"):
        shutil.rmtree(folder)
    return None


@needs_root
@needs_tools("clients/usr/bin/skopeo")
class RandomFleet(unittest.TestCase):
    def test_the_fleet_follows_the_model(self):
        with ThreadPoolExecutor(JOBS) as pool:
            failures = [report for report in pool.map(run_seed, chosen_seeds()) if report]
        if failures:
            self.fail("\n\n".join(failures))
