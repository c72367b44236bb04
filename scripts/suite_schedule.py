"""Which test suites share a process, and the order in which they start."""

import os
import threading
from collections import deque
from collections.abc import Mapping, Sized
from enum import Enum

DURATIONS = os.path.join(os.path.dirname(__file__), "suite-durations.txt")

# These suites measure the memory of their process or change its limits.
ISOLATED = {
    "HTTPFrontTests.CrowdTests",
    "HTTPFrontTests.FileBodyTests",
    "HTTPFrontTests.TLSTests",
    "NodeEnvironmentTests.ProgramPagesTests",
    "ProxyFrontTests.LargeBodyTests",
}

# Each of these suites runs a Kubernetes cluster. More clusters at a time overload two processors.
KUBERNETES_PREFIX = "Scenarios.test_helm_"
MAX_KUBERNETES_SUITES = 2


class Kind(Enum):
    """Each value is the estimated duration of one test, in seconds."""

    FUZZER = 300
    SCENARIO = 6
    CLIENT = 20
    UNIT = 1

    @staticmethod
    def of(name: str) -> "Kind":
        targets = {"Scenarios": Kind.SCENARIO, "ClientTests": Kind.CLIENT, "ClusterTests": Kind.CLIENT, "Fuzzers": Kind.FUZZER}
        return targets.get(name.partition(".")[0], Kind.UNIT)

    @staticmethod
    def suite_of(test: str) -> str:
        """Each test with clients or clusters counts as a suite."""
        return test if Kind.of(test) is Kind.CLIENT else test.split("/")[0]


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

    With `ranks`, a suite starts only after all suites of a lower rank, except those that wait for a Kubernetes suite to end.
    """

    def __init__(self, suites: Mapping[str, Sized], durations: Mapping[str, int], ranks: Mapping[str, int]) -> None:
        self.changed = threading.Condition()
        self.seconds = {name: durations.get(name, len(tests) * Kind.of(name).value) for name, tests in suites.items()}
        self.ranks = {name: ranks.get(name, 0) for name in suites}
        self.waiting: dict[Kind, deque[str]] = {kind: deque() for kind in Kind}
        self.running: set[str] = set()
        for name in sorted(suites, key=lambda name: (self.ranks[name], -self.seconds[name])):
            self.waiting[Kind.of(name)].append(name)

    def start(self) -> str:
        """Returns the next suite, and waits if none may start yet."""

        def order(name: str) -> tuple[int, int, int]:
            kind = Kind.of(name)
            running = sum(Kind.of(other) is kind for other in self.running)
            return self.ranks[name], running, -sum(self.seconds[other] for other in self.waiting[kind])

        with self.changed:
            name = min(self.changed.wait_for(self.candidates), key=order)
            self.waiting[Kind.of(name)].remove(name)
            self.running.add(name)
            return name

    def candidates(self) -> list[str]:
        """The first suite of each kind that may start now."""
        has_room = sum(name.startswith(KUBERNETES_PREFIX) for name in self.running) < MAX_KUBERNETES_SUITES
        firsts = (next((name for name in queue if has_room or not name.startswith(KUBERNETES_PREFIX)), None) for queue in self.waiting.values())
        return [name for name in firsts if name]

    def end(self, name: str) -> None:
        with self.changed:
            self.running.remove(name)
            self.changed.notify_all()
