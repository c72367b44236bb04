"""Runs the steps of one seed, and prints each of them. `test_random_fleet` starts this in namespaces of its own."""

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from .actions import Actions
from .fleet import Fleet
from .machines import PullFailure
from .script import Script


def save_states(fleet):
    """Keeps what the nodes report, for the analysis of a failure."""
    for name, machine in fleet.machines.items():
        with contextlib.suppress(PullFailure):
            (fleet.folder / f"{name}.status.json").write_text(json.dumps(machine.status(), indent=1))
        (fleet.folder / f"{name}.contents").write_text(machine.command("ls", "--site", check=False).stdout)
        subprocess.run(["cp", "-r", machine.data / "fleet", fleet.folder / f"{name}.fleet"], check=False, capture_output=True)
        if machine.has_runner:
            (fleet.folder / f"{name}.runs").write_text("".join(f"{run}\n" for run in machine.runs()))
    with contextlib.suppress(OSError):
        (fleet.folder / "fleet.json").write_text(json.dumps(fleet.sites(), indent=1))


def main():
    assert os.getpid() == 1, "run test_random_fleet instead: this module needs namespaces of its own"
    seed = int(sys.argv[1])
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)
    tempfile.tempdir = "/run"
    script = Script(seed)
    with contextlib.closing(Fleet(Path(sys.argv[2]))) as fleet:
        try:
            fleet.start(script.scope)
            actions = Actions(fleet, seed)
            print(f"site scope {script.scope}", flush=True)
            for number, step in enumerate(script.steps, 1):
                print(f"{time.strftime('%H:%M:%S', time.gmtime(fleet.clock.now))} {number:3} {step}", end="", flush=True)
                remark = actions.run(number, step)
                print(f": {remark}" if remark else "", flush=True)
        except Exception:
            print(": FAILED", flush=True)
            save_states(fleet)
            raise
    times = os.times()
    print(f"CPU time: {times.children_user + times.children_system:.0f} s in the programs, {times.user + times.system:.0f} s in the test")


main()
