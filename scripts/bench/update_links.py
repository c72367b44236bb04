"""Section `update-links`: the time of an update with and without deltas, by link rate, round trip and load."""

# mypy: allow-untyped-calls

import os
import time
from functools import partial
from pathlib import Path
from typing import Any

from .link_chart import CELLS, PLAIN, TIME, Cell, limit
from .results import OURS, Result
from .update_network import Network
from .update_pairs import HELD_OUT, Layers
from .updates import run_cases

# Up to this rate in Mbit/s, the time without deltas is computed. A real pull would take longer than that.
COMPUTED_UP_TO = 10
# The loop shares the node's session, because with autogroups, priorities count only within a session.
BUSY_LOOP = '(until [ -e "$0" ]; do sleep 0.05; done; while kill -0 $$; do :; done) & exec "$@"'


def measure(bench: Any) -> Result:
    result, layers = Result(), Layers(Path(bench.root))
    times, shares = result.table(TIME, "s"), result.table("Bytes over the link, by the layer", "share")
    old, new = (layers.compressed(tar) for tar in layers.tars(HELD_OUT[0]))
    size = new.stat().st_size

    def update(cell: Cell, settings: str = "") -> tuple[float, float]:
        """Returns the seconds and the share of the bytes."""
        with Network(Path(bench.folder, "network"), cell.milliseconds / 1000) as network:
            trigger = network.folder / "busy"
            busy = ["taskset", "-c", str(min(os.sched_getaffinity(0))), "sh", "-c", BUSY_LOOP, str(trigger)]
            _, site = network.start(["shop"], False, site=settings)
            network.publish("v1", old)
            site.pull("v1")
            # Days pass between releases, so the next one finds no open connection with a large TCP window.
            site.program.stop()
            site.start(busy if cell.load == "busy" else ())
            trigger.touch()
            network.publish("v2", new)
            network.shape(cell.megabits * 10**6)
            before, start = network.crossed(), time.perf_counter()
            site.pull("v2")
            return time.perf_counter() - start, (network.crossed() - before) / size

    def compare(name: str, cell: Cell) -> None:
        plain = size * 8e-6 / cell.megabits if cell.megabits <= COMPUTED_UP_TO else update(cell, "[bandwidth]\ndeltas = false\n")[0]
        seconds, share = update(cell)
        times.add(name, OURS, [seconds])
        times.add(name, PLAIN, [plain])
        shares.add(f"{cell.megabits} Mbit/s", f"{cell.milliseconds} ms, {cell.load}", [share])
        bench.say(f"{name}: {seconds:.2f} s, {plain:.2f} s {PLAIN}, {share:.3f} of the bytes{', above the limit' * (seconds > limit(plain))}")

    # On the slowest link, the rate alone decides the time, so one round trip is enough.
    cells = [cell for cell in CELLS if bench.long or cell.megabits > 2 or cell.milliseconds == 30]
    return run_cases({str(cell): partial(compare, cell=cell) for cell in bench.choose(cells, [Cell(200, 30, "busy")])}, result)
