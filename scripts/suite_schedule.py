"""Which test suites share a process, and the order in which they start."""

import threading
from collections import deque
from collections.abc import Mapping, Sized
from enum import Enum

Rank = tuple[float, ...]

# These suites measure the memory of their process or change its limits.
ISOLATED = {
    "HTTPFrontTests.CrowdTests",
    "HTTPFrontTests.FileBodyTests",
    "HTTPFrontTests.TLSTests",
    "NodeEnvironmentTests.ProgramPagesTests",
    "ProxyFrontTests.LargeBodyTests",
}


class Kind(Enum):
    """Each value is the estimated duration of one test, in seconds."""

    FUZZER = 300
    SCENARIO = 6
    SYSTEM = 20
    UNIT = 1

    @staticmethod
    def of(name: str) -> "Kind":
        targets = {"Scenarios": Kind.SCENARIO, "ClientTests": Kind.SYSTEM, "ClusterTests": Kind.SYSTEM, "Fuzzers": Kind.FUZZER}
        return targets.get(name.partition(".")[0], Kind.UNIT)


def read_durations(path: str) -> dict[str, int]:
    """Reads lines of the form `SECONDS SUITE`."""
    with open(path, encoding="utf-8") as file:
        rows = [line.split(maxsplit=1) for line in file if line.strip() and not line.startswith("#")]
    return {suite.strip(): int(seconds) for seconds, suite in rows}


def batch_suites(suites: Mapping[str, Sized], durations: Mapping[str, int], limit: int) -> dict[str, list[str]]:
    """Groups the short unit suites of each target into batches of up to `limit` tests, keyed by their first suite.

    Starting the test bundle takes longer than most suites do.
    """
    batches: dict[str, list[str]] = {}
    latest: dict[str, list[str]] = {}
    for name in sorted(suites):
        target = name.partition(".")[0]
        if Kind.of(name) is not Kind.UNIT or name in durations or name in ISOLATED:
            batches[name] = [name]
        elif target in latest and sum(len(suites[suite]) for suite in [*latest[target], name]) <= limit:
            latest[target].append(name)
        else:
            batches[name] = latest[target] = [name]
    return batches


class Schedule:
    """Hands out the longest suites first. It mixes the kinds, so that suites that wait run beside suites that compute.

    With `ranks`, a suite starts only after all suites of a lower rank.
    """

    def __init__(self, suites: Mapping[str, Sized], durations: Mapping[str, int], ranks: Mapping[str, Rank]) -> None:
        self.lock = threading.Lock()
        self.seconds = {name: durations.get(name, len(tests) * Kind.of(name).value) for name, tests in suites.items()}
        self.ranks = {name: ranks.get(name, ()) for name in suites}
        self.waiting: dict[Kind, deque[str]] = {kind: deque() for kind in Kind}
        self.running = dict.fromkeys(Kind, 0)
        for name in sorted(suites, key=lambda name: (self.ranks[name], -self.seconds[name])):
            self.waiting[Kind.of(name)].append(name)

    def start(self) -> str:
        def rank(kind: Kind) -> tuple[Rank, int, int]:
            queue = self.waiting[kind]
            return self.ranks[queue[0]], self.running[kind], -sum(self.seconds[name] for name in queue)

        with self.lock:
            kind = min((kind for kind in Kind if self.waiting[kind]), key=rank)
            self.running[kind] += 1
            return self.waiting[kind].popleft()

    def end(self, name: str) -> None:
        with self.lock:
            self.running[Kind.of(name)] -= 1
