"""Runs a built test bundle suite by suite, each in a process of its own, several at a time.

A suite in its own process cannot starve, outlast or take the memory of another, so that those that wait run beside
those that compute. Tests with clients and clusters have daemons and networks of their own and take minutes: of them each
test has a process. What a suite printed is shown only when it failed.

Every suite runs once. With CI=true a skipped test fails the run, unless the list of expected skips names it.

    run_tests.py BUNDLE [--jobs N] [--seconds N] [--only REGEX] [--skip REGEX] [--unit] [--quick] [--expected-skips FILE]

Ends with the line "N passed, N failed, N skipped".
"""

import argparse
import collections
import concurrent.futures
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time

from suite_results import Results, read_expected_skips, read_results, summarize

# The system tests: each test of these targets runs in its own process.
APART = re.compile(r"(ClientTests|ClusterTests)\.")
# Suites and system tests that take a minute or more, in any target. They start first, so that none runs alone at the end.
SLOW = re.compile(
    r"\.(AccessMatrix|Bucket(History|Scenario)|FleetScenario|Hosted(History|HealthScenario|LifecycleScenario)|LayerDeltaScenario|Model|OperationScenario|PackageScenario|PlantedBug|PushScenario|RealCluster|Scenario|SignatureScenario)Tests$"
    r"|/(completes|daily|moduleCache|strangers|threeTimes|warm)\("
)
EXPECTED_SKIPS = os.path.relpath(os.path.join(os.path.dirname(__file__), "expected-skips.txt"))


def arguments():
    parser = argparse.ArgumentParser()
    parser.add_argument("bundle")
    parser.add_argument("--jobs", type=int, default=1, help="suites at a time")
    parser.add_argument("--seconds", type=int, default=900, help="the longest that one suite may take")
    parser.add_argument("--only", default="", help="suites or tests whose name this matches")
    parser.add_argument("--skip", default="$^", help="suites or tests whose name this matches are left out")
    parser.add_argument("--unit", action="store_true", help="leave out ClientTests and ClusterTests")
    parser.add_argument("--quick", action="store_true", help="leave out the slow suites")
    parser.add_argument("--expected-skips", default=EXPECTED_SKIPS, help="the tests that CI may skip")
    return parser.parse_args()


def command(bundle, *words):
    return [bundle, "--testing-library", "swift-testing", *words]


def all_tests(options):
    return subprocess.run(
        command(options.bundle, "--list-tests"), stdout=subprocess.PIPE, text=True, check=True
    ).stdout.strip().splitlines()


def suites(options, listed):
    """The tests by what runs in one process, what takes longest first."""
    found = {}
    for test in listed:
        if re.search(options.only, test) and not re.search(options.skip, test):
            found.setdefault(test if APART.match(test) else test.split("/")[0], []).append(test)
    return {
        suite: tests
        for suite, tests in sorted(found.items(), key=lambda item: not SLOW.search(item[0]))
        if not (options.unit and APART.match(suite)) and not (options.quick and SLOW.search(suite))
    }


class Schedule:
    """Hands out suites so that equally many system tests, which often wait, and other suites run at a time."""

    def __init__(self, names):
        self.lock = threading.Lock()
        self.waiting = {True: collections.deque(), False: collections.deque()}
        self.running = {True: 0, False: 0}
        for name in names:
            self.waiting[bool(APART.match(name))].append(name)

    def start(self):
        with self.lock:
            kind = min((kind for kind in self.waiting if self.waiting[kind]), key=self.running.get)
            self.running[kind] += 1
            return self.waiting[kind].popleft()

    def end(self, name):
        with self.lock:
            self.running[bool(APART.match(name))] -= 1


def run(options, suite, tests):
    """What the suite printed, its results, and how long it took."""
    patterns = [word for test in tests for word in ("--filter", "^" + re.escape(test))]
    start = time.monotonic()
    events = tempfile.NamedTemporaryFile("r", prefix="edgenode-events-", encoding="utf-8", errors="replace")
    stream = ["--event-stream-output-path", events.name, "--event-stream-version", "0"]
    process = subprocess.Popen(
        command(options.bundle, "--no-parallel", *stream, *patterns),
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        errors="replace", start_new_session=True,
    )
    try:
        output, _ = process.communicate(timeout=options.seconds)
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        output, _ = process.communicate()
        output += f"\n{suite} was killed after {options.seconds} s: the test that started last did not finish\n"
    with events:
        results = read_results(suite, tests, events, process.returncode)
    output += f"\n{suite} ended with status {process.returncode}\n"
    return output, results, time.monotonic() - start


def main():
    # Whoever began this in the background had it ignore Ctrl-C, which the programs under test must not inherit.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    options = arguments()
    try:
        expected = read_expected_skips(options.expected_skips)
    except (OSError, ValueError) as error:
        sys.exit(f"error: {error}")
    listed = all_tests(options)
    found = suites(options, listed)
    if not found:
        hint = " ClientTests and ClusterTests run only in make test." if options.unit else ""
        sys.exit(f"error: No test matches {options.only!r}.{hint}")
    total, times = Results(), []
    schedule = Schedule(found)

    def run_next():
        suite = schedule.start()
        try:
            return suite, *run(options, suite, found[suite])
        finally:
            schedule.end(suite)

    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        for done in concurrent.futures.as_completed([pool.submit(run_next) for _ in found]):
            suite, output, results, seconds = done.result()
            total.add(results)
            times.append((seconds, suite))
            if results.failed:
                print(output, flush=True)
    for seconds, suite in sorted(times, reverse=True)[:12]:
        print(f"{seconds:7.1f} s  {suite}")
    if options.unit and not options.only:
        left_out = len(listed) - sum(map(len, found.values()))
        print(f"not selected: {left_out} system tests and slow tests; make test runs them")
    is_ci = os.environ.get("CI") == "true"
    lines, succeeded = summarize(total, expected, listed, options.expected_skips, is_ci)
    print("\n".join(lines))
    sys.exit(0 if succeeded else 1)


if __name__ == "__main__":
    main()
