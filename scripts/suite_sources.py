"""The sources of test suites: a Swift test bundle, a directory of Python scenarios, and the fuzzers."""

import json
import os
import re
import shutil
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Iterable
from functools import cached_property
from pathlib import Path

import swift_tests

ROOT = Path(__file__).resolve().parents[1]
SCENARIOS = str(ROOT / "Tests/Scenarios")
# Only the scenarios get these paths of other builds, because a node refuses unknown EDGENODE_* variables.
OTHER_BUILDS = ("EDGENODE_V060", "EDGENODE_LATEST", "EDGENODE_PREVIOUS", "EDGENODE_OLDER", "EDGENODE_LEGACY", "EDGENODE_ARM64", "EDGENODE_RELEASE")
# A Debian package, and the prefix of a `make install`, to test instead of those that the scenarios make.
INSTALLATIONS = ("TEST_IMAGE", "TEST_PACKAGE", "TEST_PREFIX", "TEST_RELEASE_PROGRAM")
# The directories in which scenarios keep their screenshots and their large input.
DIRECTORIES = ("SCREENSHOTS", "EDGENODE_LAYERS")
# The seeds, sizes and selections of the long scenarios (Tests/README.md).
SCENARIO_OPTIONS = (
    "EDGENODE_COMPOSE_PROJECTS",
    "EDGENODE_FLEET_JOBS",
    "EDGENODE_FLEET_SEEDS",
    "EDGENODE_KEEP",
    "EDGENODE_MEMORY_MB",
    "EDGENODE_RELEASES",
    "EDGENODE_REPEATS",
    "EDGENODE_SEED",
    "EDGENODE_TOTALS",
    "TEST_CELLS",
)


def clock_shift() -> dict[str, str]:
    """Returns the variables that move a suite to the date that ahead.sh has chosen."""
    library = os.environ.get("TEST_CLOCK_LIBRARY")
    return {"LD_PRELOAD": library, "CLOCK_BASE_OFFSET": os.environ["TEST_CLOCK_OFFSET"]} if library else {}


def output_lines(command: list[str], environment: dict[str, str]) -> list[str]:
    return subprocess.check_output(command, env=environment, text=True).strip().splitlines()


class Source(ABC):
    environment: dict[str, str]

    @abstractmethod
    def tests(self) -> list[str]: ...

    def is_system_test(self, test: str) -> bool:
        """Whether the test declares a requirement that `make test` does not meet."""
        return False

    @abstractmethod
    def command(self, tests: list[str], events: str) -> list[str]:
        """Returns the command that runs the tests, and writes Swift Testing's event stream to the file `events`."""

    def events(self, tests: list[str], written: Iterable[str], status: int) -> Iterable[str]:
        """Returns the events of a command that has ended by itself."""
        return written


class SwiftBundle(Source):
    def __init__(self, path: str) -> None:
        self.program = [path, "--testing-library", "swift-testing"]
        self.environment = {name: value for name, value in os.environ.items() if name not in OTHER_BUILDS} | clock_shift()
        # Swift Testing otherwise unwinds the stack at every `throw`, which takes most of the time of the simulations.
        self.environment["SWT_SWIFT_ERROR_BACKTRACING_ENABLED"] = "0"

    def tests(self) -> list[str]:
        return output_lines([*self.program, "--list-tests"], self.environment)

    def is_system_test(self, test: str) -> bool:
        return swift_tests.is_system_test(test)

    def command(self, tests: list[str], events: str) -> list[str]:
        patterns = [word for test in tests for word in ("--filter", "^" + re.escape(test))]
        stream = ["--event-stream-output-path", events, "--event-stream-version", "0"]
        return [*self.program, "--no-parallel", *stream, *patterns]


class Scenarios(Source):
    """Uses Debian's Python and a fixed environment, so that the caller's proxies and logins cannot affect a test."""

    def __init__(self, directory: str, node: str) -> None:
        self.directory = os.path.abspath(directory)
        self.program = ["/usr/bin/python3", "-B", "-P", "-u", str(Path(__file__).with_name("scenario_worker.py"))]
        self.environment = {"PATH": "/usr/bin:/bin", "PYTHONPATH": self.directory, "EDGENODE": os.path.abspath(node)} | clock_shift()
        paths = [*OTHER_BUILDS, *INSTALLATIONS, *DIRECTORIES]
        self.environment |= {name: os.path.abspath(path) for name in paths if (path := os.environ.get(name))}
        self.environment |= {name: value for name in SCENARIO_OPTIONS if (value := os.environ.get(name))}
        # Swift's toolchain, which links the release program, is often installed outside of /usr.
        if clang := shutil.which("clang"):
            self.environment["TEST_CLANG"] = os.environ.get("TEST_CLANG", os.path.abspath(clang))
        if os.environ.get("EDGENODE_SOAK") == "1":
            self.environment["EDGENODE_SOAK"] = "1"

    @cached_property
    def listing(self) -> dict[str, bool]:
        """Whether each test is a system test."""
        lines = output_lines([*self.program, "list", self.directory], self.environment)
        return {line.removesuffix(" system"): line.endswith(" system") for line in lines}

    def tests(self) -> list[str]:
        return list(self.listing)

    def is_system_test(self, test: str) -> bool:
        return self.listing[test]

    def command(self, tests: list[str], events: str) -> list[str]:
        return [*self.program, "run", events, *tests]


class Fuzzers(Source):
    """Each fuzzer is one test, which builds and runs it with the address sanitizer."""

    def __init__(self) -> None:
        self.environment = dict(os.environ)

    def tests(self) -> list[str]:
        return sorted(f"Fuzzers.{path.name}" for path in ROOT.glob("Fuzz/Sources/Fuzz*/") if path.name != "FuzzChecks")

    def command(self, tests: list[str], events: str) -> list[str]:
        return [str(ROOT / "scripts/fuzz.sh"), *(test.partition(".")[2] for test in tests)]

    def events(self, tests: list[str], written: Iterable[str], status: int) -> Iterable[str]:
        return [json.dumps({"payload": {"kind": "testEnded", "testID": test}}) for test in tests if status == 0]
