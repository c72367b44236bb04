"""Runs a built test bundle and the Python scenarios in separate processes, several at a time.

A suite in its own process cannot starve, outlast or take the memory of another, so that those that wait run beside
those that compute. Tests with clients and clusters have daemons and networks of their own and take minutes: of them each
test has a process. Short unit suites of one target share a process. What a suite printed is shown only when it failed.

Every suite runs once. The tests on the soak list run only with EDGENODE_SOAK=1. With CI=true any other skipped test
fails the run, unless the list of expected skips names it. EDGENODE_WITHOUT_MICROMAMBA=1 also permits the skips whose
reason says to install micromamba.

    run_tests.py [BUNDLE] [--scenarios EDGENODE] [--jobs N] [--seconds N] [--only REGEX] [--skip REGEX] [--unit] [--quick]
        [--batch N] [--expected-skips FILE] [--soak-tests FILE] [--fuzzers] [--history FILE] [--minutes N]

With a history, the suites that have gone longest without passing run first. An interrupt, or the end of the minutes, stops
the running suites. Ends with the line "N passed, N failed, N skipped".
"""

import argparse
import concurrent.futures
import os
import re
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

from soak_history import SoakHistory
from soak_list import SoakList
from suite_process import SuiteProcesses
from suite_results import Results
from suite_schedule import Kind, Schedule, batch_suites, read_durations
from suite_sources import SCENARIOS, Fuzzers, Scenarios, SwiftBundle
from suite_summary import read_expected_skips, stale_skips, summarize, without_target

# The unit test suites that --quick leaves out.
SLOW = re.compile(r"\.(Model|PlantedBug|RealCluster|Scenario)Tests$")
DURATIONS = os.path.join(os.path.dirname(__file__), "suite-durations.txt")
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
    parser.add_argument("--fuzzers", action="store_true", help="run the fuzzers with the address sanitizer")
    parser.add_argument("--history", type=Path, help="the file that records when each test last passed")
    parser.add_argument("--minutes", type=float, help="stop after this time")
    options = parser.parse_args()
    if not options.bundle and not options.scenarios and not options.fuzzers:
        parser.error("specify a test bundle, --scenarios or --fuzzers")
    return options


def all_tests(options):
    """Maps each test to its source."""
    sources = [SwiftBundle(options.bundle)] if options.bundle else []
    if options.scenarios:
        sources.append(Scenarios(options.scenario_directory, options.scenarios))
    if options.fuzzers:
        sources.append(Fuzzers())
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


def current_commit():
    words = ["git", "-C", os.path.dirname(os.path.abspath(__file__)), "describe", "--always", "--dirty", "--exclude=*"]
    return subprocess.run(words, capture_output=True, text=True).stdout.strip() or "an unknown commit"


def run_suites(options, found, listed, soak, history):
    """Returns the results, and the signal that interrupted the run, if any."""
    total, times, ended, interrupts = Results(), [], 0, []
    durations = read_durations(DURATIONS)
    batches = batch_suites(found, durations, options.batch)
    tests = {first: [test for suite in batch for test in found[suite]] for first, batch in batches.items()}
    ranks = {first: rank(tests[first], soak, history) for first in batches} if history else {}
    schedule = Schedule(tests, durations, ranks)
    processes = SuiteProcesses(options.seconds)
    commit = current_commit()

    def interrupt(number, _):
        interrupts.append(number)
        processes.stop()

    # Whoever began this in the background had it ignore Ctrl-C, which the programs under test must not inherit.
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, interrupt)
    if options.minutes:
        deadline = threading.Timer(options.minutes * 60, processes.stop)
        deadline.daemon = True
        deadline.start()

    def run_next():
        if processes.is_stopped:
            return None
        suite = schedule.start()
        try:
            return suite, processes.run(listed[tests[suite][0]], suite, tests[suite])
        finally:
            schedule.end(suite)

    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        futures = [pool.submit(run_next) for _ in batches]
        for suite, run in filter(None, (done.result() for done in concurrent.futures.as_completed(futures))):
            total.add(run.results)
            batch = batches[suite]
            times.append((run.seconds, ", ".join(batch)))
            if history:
                history.add(run.results, time.time(), commit, run.cpu_seconds)
                # A suite that is too long for these minutes would otherwise be first in every run.
                if options.minutes and not interrupts and run.seconds > options.minutes * 30:
                    history.postpone(run.results.unfinished, time.time(), f"did not finish in {run.seconds / 60:.0f} minutes")
                history.save()
            if run.results.failed:
                print(run.output, flush=True)
            duration = f"{run.seconds:.1f} s, {run.cpu_seconds:.1f} s of CPU" + (f" for {len(batch)} suites" if len(batch) > 1 else "")
            for name in batch:
                ended += 1
                results = run.results.select([name, *found[name]])
                unfinished = f", {len(results.unfinished)} unfinished" if results.unfinished else ""
                print(f"[{ended}/{len(found)}] {name}: {results.counts}{unfinished} ({duration})", flush=True)
    for seconds, suite in sorted(times, reverse=True)[:12]:
        print(f"{seconds:7.1f} s  {suite}")
    if processes.is_stopped:
        left = sum(map(len, found.values())) - len(total.passed) - len(total.failed) - len(total.skipped)
        print(f"{'interrupted' if interrupts else 'the time is over'}: {left} tests did not run to their end")
    return total, next(iter(interrupts), None)


def rank(tests, soak, history):
    """Among suites that never passed, those that `make test` leaves out come first."""
    return history.turn(tests), not any(soak.contains(test) or Kind.of(test) is Kind.FUZZER for test in tests)


def main():
    options = arguments()
    try:
        expected = read_expected_skips(options.expected_skips)
        soak = SoakList(options.soak_tests)
        history = SoakHistory(options.history) if options.history else None
    except (OSError, ValueError) as error:
        sys.exit(f"error: {error}")
    listed = all_tests(options)
    # An entry of a source that does not run is not stale, and a bundle for --only lacks targets. Only the names of
    # scenarios start with test_.
    has_swift, has_scenarios = bool(options.bundle) and not options.only, bool(options.scenarios)
    if stale := soak.stale(listed, has_swift, has_scenarios):
        sys.exit(f"error: {options.soak_tests} lists tests that do not exist: {', '.join(stale)}")
    stale = [test for test in stale_skips(expected, listed) if (has_scenarios if test.startswith("test_") else has_swift)]
    is_soak = os.environ.get("EDGENODE_SOAK") == "1"
    long = set() if is_soak else set(filter(soak.contains, listed))
    found = suites(options, [test for test in listed if test not in long])
    skipped = {test: SoakList.REASON for tests in suites(options, long).values() for test in tests}
    if skipped and not found:
        sys.exit(f"error: Only long tests match {options.only!r}. Run them with make soak.")
    if not found:
        hint = " ClientTests and ClusterTests run only in make test." if options.unit else ""
        sys.exit(f"error: No test matches {options.only!r}.{hint}")
    expected |= {without_target(test): reason for test, reason in skipped.items()}
    total, interrupt = run_suites(options, found, listed, soak, history)
    if os.environ.get("EDGENODE_WITHOUT_MICROMAMBA") == "1":
        expected |= {without_target(test): reason for test, reason in total.skipped.items() if "install micromamba" in reason}
    total.skipped |= skipped
    if options.unit and not options.only:
        left_out = len(listed) - len(skipped) - sum(map(len, found.values()))
        print(f"not selected: {left_out} system tests and slow tests; make test runs them and the scenarios")
    if history:
        queue = sorted(found.items(), key=lambda suite: rank(suite[1], soak, history))
        print("\n".join(history.report(dict(queue), time.time())))
    is_ci = os.environ.get("CI") == "true" and not is_soak
    make_target = "soak" if is_soak else "check" if options.unit else "test"
    lines, succeeded = summarize(total, expected, stale, options.expected_skips, is_ci, make_target)
    print("\n".join(lines))
    sys.exit(128 + interrupt if interrupt else 0 if succeeded else 1)


if __name__ == "__main__":
    main()
