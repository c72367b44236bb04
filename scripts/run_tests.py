"""Runs a built test bundle and the Python scenarios in separate processes, several at a time.

A suite in its own process cannot starve, outlast or take the memory of another, so that those that wait run beside
those that compute. Tests with clients and clusters have daemons and networks of their own and take minutes: of them each
test has a process. Short unit suites of one target share a process. What a suite printed is shown only when it failed.

Every suite runs once. The tests on the soak list run only with `--target soak`. With CI=true any other skipped test
fails the run, unless the list of expected skips names it. EDGENODE_WITHOUT_MICROMAMBA=1 also permits the skips whose
reason says to install micromamba.

    run_tests.py [BUNDLE] [--scenarios EDGENODE] [--target NAME]... [--part NAME] [--only REGEX] [--skip REGEX] [--quick]
        [--jobs N] [--seconds N] [--minutes N] [--batch N] [--expected-skips FILE] [--soak-tests FILE] [--fuzzers]

EDGENODE_SOAK=1 makes `soak` the default target. An interrupt, or the end of the minutes, stops the running suites. Ends with
the line "N passed, N failed, N skipped".
"""

import argparse
import concurrent.futures
import os
import re
import signal
import sys
import threading
import time
from collections import Counter

from soak_list import SOAK_TESTS, SoakList
from suite_process import SuiteProcesses
from suite_results import Results
from suite_schedule import DURATIONS, Kind, Schedule, batch_suites, read_durations
from suite_selection import SOAK, Selection
from suite_sources import SCENARIOS, Fuzzers, Scenarios, SwiftBundle
from suite_summary import read_expected_skips, stale_skips, summarize, without_target

# The unit test suites that --quick leaves out.
SLOW = re.compile(r"\.(Model|PlantedBug|RealCluster|Scenario)Tests$")
EXPECTED_SKIPS = os.path.relpath(os.path.join(os.path.dirname(__file__), "expected-skips.txt"))


def arguments():
    parser = argparse.ArgumentParser()
    parser.add_argument("bundle", nargs="?", help="run the Swift tests of this bundle")
    parser.add_argument("--scenarios", metavar="EDGENODE", help="run the Python scenarios with this binary")
    parser.add_argument("--scenario-directory", default=SCENARIOS)
    Selection.add_arguments(parser)
    parser.add_argument("--jobs", type=int, default=1, help="suites at a time, unless a part sets another number")
    parser.add_argument("--batch", type=int, default=100, help="the most tests in a process that suites share")
    parser.add_argument("--seconds", type=int, default=900, help="the longest that one suite may take")
    parser.add_argument("--skip", default="$^", help="suites or tests whose name this matches are left out")
    parser.add_argument("--quick", action="store_true", help="leave out the slow suites")
    parser.add_argument("--expected-skips", default=EXPECTED_SKIPS, help="the tests that CI may skip")
    parser.add_argument("--soak-tests", default=SOAK_TESTS, help="the tests that only make soak runs")
    parser.add_argument("--fuzzers", action="store_true", help="run the fuzzers with the address sanitizer")
    parser.add_argument("--minutes", type=float, help="stop after this time")
    options = parser.parse_args()
    if not options.bundle and not options.scenarios and not options.fuzzers:
        parser.error("specify a test bundle, --scenarios or --fuzzers")
    if not options.target and os.environ.get("EDGENODE_SOAK") == "1":
        options.target = [SOAK]
    return options


def all_tests(options):
    """Maps each test to its source."""
    sources = [SwiftBundle(options.bundle)] if options.bundle else []
    if options.scenarios:
        sources.append(Scenarios(options.scenario_directory, options.scenarios))
    if options.fuzzers:
        sources.append(Fuzzers())
    return {test: source for source in sources for test in source.tests()}


def daily_ranks(parts, tests):
    """Orders the suites by their parts, and begins with another part each day, so that limited runs reach all in turn."""
    order = [part for part in parts.parts.values() if part.tests]
    day = int(time.time() // 86400)
    owners = {suite: parts.owner(names[0]) for suite, names in tests.items()}
    return {suite: (order.index(owner) - day) % len(order) for suite, owner in owners.items() if owner}


def run_suites(options, selection, found, listed):
    """Returns the results, and the signal that interrupted the run, if any."""
    total, times, ended, interrupts = Results(), [], 0, []
    part = selection.part
    durations = read_durations(DURATIONS) | (part.seconds if part else {})
    batches = batch_suites(found, durations, options.batch)
    tests = {first: [test for suite in batch for test in found[suite]] for first, batch in batches.items()}
    schedule = Schedule(tests, durations, daily_ranks(selection.parts, tests) if options.minutes and not part else {})
    processes = SuiteProcesses(options.seconds)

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

    with concurrent.futures.ThreadPoolExecutor(part.jobs if part else options.jobs) as pool:
        futures = [pool.submit(run_next) for _ in batches]
        for suite, run in filter(None, (done.result() for done in concurrent.futures.as_completed(futures))):
            total.add(run.results)
            batch = batches[suite]
            times.append((run.seconds, ", ".join(batch)))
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


def set_environment(selection):
    """A part's variables are defaults, which the caller may override."""
    os.environ.pop("EDGENODE_SOAK", None)
    # The sanitizer slows the tests down too much for their long forms.
    if SOAK in selection.targets and not selection.is_sanitized:
        os.environ["EDGENODE_SOAK"] = "1"
    for name, value in selection.part.environment.items() if selection.part else ():
        os.environ.setdefault(name, value)


def main():
    options = arguments()
    try:
        expected = read_expected_skips(options.expected_skips)
        soak = SoakList(options.soak_tests)
        selection = Selection.of(options)
    except (OSError, ValueError) as error:
        sys.exit(f"error: {error}")
    set_environment(selection)
    listed = all_tests(options)
    system = {test for test, source in listed.items() if source.is_system_test(test)}
    # An entry of a source that does not run is not stale, and a bundle for a selection lacks targets. Only the names of
    # scenarios start with test_.
    has_swift, has_scenarios = bool(options.bundle) and not options.only and not options.part, bool(options.scenarios)
    if stale := soak.stale(listed, has_swift, has_scenarios):
        sys.exit(f"error: {options.soak_tests} lists tests that do not exist: {', '.join(stale)}")
    stale = [test for test in stale_skips(expected, listed) if (has_scenarios if test.startswith("test_") else has_swift)]
    is_soak = SOAK in selection.targets
    found, skipped, elsewhere = {}, {}, Counter()
    for test in listed:
        if not selection.only.search(test) or re.search(options.skip, test):
            continue
        if command := selection.other_command(test, test in system):
            elsewhere[command] += not soak.contains(test)
        elif soak.contains(test) and (not is_soak or selection.is_sanitized):
            skipped[test] = SoakList.REASON
        elif options.quick and SLOW.search(Kind.suite_of(test)):
            elsewhere["make test"] += 1
        else:
            found.setdefault(Kind.suite_of(test), []).append(test)
    if skipped and not found:
        sys.exit(f"error: Only long tests match {options.only!r}. Run them with make soak.")
    if not found:
        hint = f" Run the matching tests with {' and '.join(elsewhere)}." if elsewhere else ""
        sys.exit(f"error: No test of this target matches {options.only!r}.{hint}")
    expected |= {without_target(test): reason for test, reason in skipped.items()}
    total, interrupt = run_suites(options, selection, found, listed)
    if os.environ.get("EDGENODE_WITHOUT_MICROMAMBA") == "1":
        expected |= {without_target(test): reason for test, reason in total.skipped.items() if "install micromamba" in reason}
    total.skipped |= skipped
    if not options.only and not is_soak:
        for command, count in sorted((+elsewhere).items()):
            print(f"{count:5} not selected: {command} runs them")

    def command_of(name):
        # The name is that of a suite if its process has failed.
        return selection.command(all(test in system for test in found.get(name, [name])))

    is_ci = os.environ.get("CI") == "true" and not is_soak
    lines, succeeded = summarize(total, expected, stale, options.expected_skips, is_ci, is_soak, command_of)
    print("\n".join(lines))
    sys.exit(128 + interrupt if interrupt else 0 if succeeded else 1)


if __name__ == "__main__":
    main()
