"""Runs a built test bundle and the Python scenarios in separate processes, several at a time.

A suite in its own process cannot starve, outlast or take the memory of another, so that those that wait run beside
those that compute. Tests with clients and clusters have daemons and networks of their own and take minutes: of them each
test has a process. Short unit suites of one target share a process. What a suite printed is shown only when it failed.

Every suite runs once. The tests on the soak list run only with EDGENODE_SOAK=1. With CI=true any other skipped test
fails the run, unless the list of expected skips names it.

    run_tests.py [BUNDLE] [--scenarios EDGENODE] [--jobs N] [--seconds N] [--only REGEX] [--skip REGEX] [--unit] [--quick]
        [--batch N] [--expected-skips FILE] [--soak-tests FILE]

Ends with the line "N passed, N failed, N skipped".
"""

import argparse
import concurrent.futures
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time

from soak_list import SoakList
from suite_results import Results, read_expected_skips, read_results, summarize, without_target
from suite_schedule import Kind, Schedule, batch_suites, read_durations
from suite_sources import Scenarios, SwiftBundle

# The unit test suites that --quick leaves out.
SLOW = re.compile(r"\.(Model|PlantedBug|RealCluster|Scenario)Tests$")
DURATIONS = os.path.join(os.path.dirname(__file__), "suite-durations.txt")
SCENARIOS = os.path.join(os.path.dirname(__file__), "../Tests/Scenarios")
EXPECTED_SKIPS = os.path.relpath(os.path.join(os.path.dirname(__file__), "expected-skips.txt"))
SOAK_TESTS = os.path.relpath(os.path.join(os.path.dirname(__file__), "soak-tests.txt"))


def arguments():
    parser = argparse.ArgumentParser()
    parser.add_argument("bundle", nargs="?", help="run the Swift tests of this bundle")
    parser.add_argument("--scenarios", metavar="EDGENODE", help="run the Python scenarios with this binary")
    parser.add_argument("--scenario-directory", default=SCENARIOS)
    parser.add_argument("--jobs", type=int, default=1, help="suites at a time")
    parser.add_argument("--batch", type=int, default=100, help="the most tests in a process that suites share")
    parser.add_argument("--seconds", type=int, default=900, help="the longest that one suite may take")
    parser.add_argument("--only", default="", help="suites or tests whose name this matches")
    parser.add_argument("--skip", default="$^", help="suites or tests whose name this matches are left out")
    parser.add_argument("--unit", action="store_true", help="leave out ClientTests and ClusterTests")
    parser.add_argument("--quick", action="store_true", help="leave out the slow suites")
    parser.add_argument("--expected-skips", default=EXPECTED_SKIPS, help="the tests that CI may skip")
    parser.add_argument("--soak-tests", default=SOAK_TESTS, help="the tests that run only with EDGENODE_SOAK=1")
    options = parser.parse_args()
    if not options.bundle and not options.scenarios:
        parser.error("specify a test bundle, --scenarios, or both")
    return options


def all_tests(options):
    """Maps each test to its source."""
    sources = [SwiftBundle(options.bundle)] if options.bundle else []
    if options.scenarios:
        sources.append(Scenarios(options.scenario_directory, options.scenarios))
    return {test: source for source in sources for test in source.tests()}


def suites(options, listed):
    """The selected tests by suite. Each system test counts as a suite."""
    found = {}
    for test in listed:
        if re.search(options.only, test) and not re.search(options.skip, test):
            found.setdefault(test if Kind.of(test) is Kind.SYSTEM else test.split("/")[0], []).append(test)
    return {
        suite: tests
        for suite, tests in found.items()
        if not (options.unit and Kind.of(suite) is Kind.SYSTEM) and not (options.quick and SLOW.search(suite))
    }


def run(options, source, suite, tests):
    """What the suite printed, its results, and its wall time and CPU time in seconds."""
    start = time.monotonic()
    events = tempfile.NamedTemporaryFile("r", prefix="edgenode-events-", encoding="utf-8", errors="replace")
    process = subprocess.Popen(
        source.command(tests, events.name), env=source.environment,
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        errors="replace", start_new_session=True,
    )
    timeout = threading.Timer(options.seconds, os.killpg, [process.pid, signal.SIGKILL])
    timeout.daemon = True
    timeout.start()
    with process.stdout:
        output = process.stdout.read()
    _, status, usage = os.wait4(process.pid, 0)
    timeout.cancel()
    process.returncode = os.waitstatus_to_exitcode(status)
    seconds = time.monotonic() - start
    if seconds >= options.seconds:
        output += f"\n{suite} was killed after {options.seconds} s: the test that started last did not finish\n"
    with events:
        results = read_results(suite, tests, events, process.returncode)
    output += f"\n{suite} ended with status {process.returncode}\n"
    return output, results, seconds, usage.ru_utime + usage.ru_stime


def main():
    # Whoever began this in the background had it ignore Ctrl-C, which the programs under test must not inherit.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    options = arguments()
    try:
        expected = read_expected_skips(options.expected_skips)
        soak = SoakList(options.soak_tests)
    except (OSError, ValueError) as error:
        sys.exit(f"error: {error}")
    # An entry of a source that does not run is not stale. Only the names of scenarios start with test_.
    expected = {
        test: reason for test, reason in expected.items()
        if (options.scenarios if test.startswith("test_") else options.bundle)
    }
    listed = all_tests(options)
    if stale := soak.stale(listed, has_swift=bool(options.bundle), has_scenarios=bool(options.scenarios)):
        sys.exit(f"error: {options.soak_tests} lists tests that do not exist: {', '.join(stale)}")
    long = set() if os.environ.get("EDGENODE_SOAK") == "1" else set(filter(soak.contains, listed))
    found = suites(options, [test for test in listed if test not in long])
    skipped = {test: SoakList.REASON for tests in suites(options, long).values() for test in tests}
    if skipped and not found:
        sys.exit(f"error: Only long tests match {options.only!r}. Run them with make soak.")
    if not found:
        hint = " ClientTests and ClusterTests run only in make test." if options.unit else ""
        sys.exit(f"error: No test matches {options.only!r}.{hint}")
    expected |= {without_target(test): reason for test, reason in skipped.items()}
    total, times, ended = Results(skipped=skipped), [], 0
    durations = read_durations(DURATIONS)
    batches = batch_suites(found, durations, options.batch)
    tests = {first: [test for suite in batch for test in found[suite]] for first, batch in batches.items()}
    schedule = Schedule(tests, durations)

    def run_next():
        suite = schedule.start()
        try:
            return suite, *run(options, listed[tests[suite][0]], suite, tests[suite])
        finally:
            schedule.end(suite)

    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        for done in concurrent.futures.as_completed([pool.submit(run_next) for _ in batches]):
            suite, output, results, seconds, cpu = done.result()
            total.add(results)
            batch = batches[suite]
            times.append((seconds, ", ".join(batch)))
            if results.failed:
                print(output, flush=True)
            duration = f"{seconds:.1f} s, {cpu:.1f} s of CPU" + (f" for {len(batch)} suites" if len(batch) > 1 else "")
            for name in batch:
                ended += 1
                counts = results.select([name, *found[name]]).counts
                print(f"[{ended}/{len(found)}] {name}: {counts} ({duration})", flush=True)
    for seconds, suite in sorted(times, reverse=True)[:12]:
        print(f"{seconds:7.1f} s  {suite}")
    if options.unit and not options.only:
        left_out = len(listed) - len(skipped) - sum(map(len, found.values()))
        print(f"not selected: {left_out} system tests and slow tests; make test runs them and the scenarios")
    is_ci = os.environ.get("CI") == "true"
    lines, succeeded = summarize(total, expected, listed, options.expected_skips, is_ci)
    print("\n".join(lines))
    sys.exit(0 if succeeded else 1)


if __name__ == "__main__":
    main()
