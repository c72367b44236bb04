"""Runs a built test bundle suite by suite, each in a process of its own, several at a time.

A suite in its own process cannot starve, outlast or take the memory of another, so that those that wait run beside
those that compute. Tests with clients and clusters have daemons and networks of their own and take minutes: of them each
test has a process. What a suite printed is shown only when it failed.

Every suite runs once. With CI=true a skipped test fails the run, unless the list of expected skips names it.

    run_tests.py BUNDLE [--jobs N] [--seconds N] [--only REGEX] [--skip REGEX] [--expected-skips FILE]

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
import time

from suite_results import Results, read_expected_skips, read_results, summarize

# Of these targets each test runs by itself, and before all others.
APART = re.compile(r"(ClientTests|ClusterTests)\.")
EXPECTED_SKIPS = os.path.relpath(os.path.join(os.path.dirname(__file__), "expected-skips.txt"))


def arguments():
    parser = argparse.ArgumentParser()
    parser.add_argument("bundle")
    parser.add_argument("--jobs", type=int, default=1, help="suites at a time")
    parser.add_argument("--seconds", type=int, default=900, help="the longest that one suite may take")
    parser.add_argument("--only", default="", help="suites or tests whose name this matches")
    parser.add_argument("--skip", default="$^", help="suites or tests whose name this matches are left out")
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
    return dict(sorted(found.items(), key=lambda item: not APART.match(item[0])))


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
        output += f"\n{suite} was ended after {options.seconds} s: the test that began last hangs\n"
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
        sys.exit("no test has such a name")
    total, times = Results(), []
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        runs = {pool.submit(run, options, suite, tests): suite for suite, tests in found.items()}
        for done in concurrent.futures.as_completed(runs):
            output, results, seconds = done.result()
            total.add(results)
            times.append((seconds, runs[done]))
            if results.failed:
                print(output, flush=True)
    for seconds, suite in sorted(times, reverse=True)[:12]:
        print(f"{seconds:7.1f} s  {suite}")
    is_ci = os.environ.get("CI") == "true"
    lines, succeeded = summarize(total, expected, listed, options.expected_skips, is_ci)
    print("\n".join(lines))
    sys.exit(0 if succeeded else 1)


if __name__ == "__main__":
    main()
