"""Runs each suite in a process group of its own, and stops those that must end early."""

import contextlib
import os
import signal
import subprocess
import tempfile
import threading
import time
from dataclasses import dataclass

import crash_reports
from suite_results import Results, read_results
from suite_sources import Source

# The seconds that a stopped suite has to remove its namespaces, mounts and files.
CLEANUP_SECONDS = 20
# The summary of a run shows this many lines of a crash report, and the suite's output has all of them.
CRASH_LINES = 20


@dataclass(frozen=True)
class Run:
    output: str
    results: Results
    seconds: float
    cpu_seconds: float


def signal_group(leader: int, number: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader, number)


class SuiteProcesses:
    def __init__(self, timeout: float) -> None:
        self.timeout = timeout
        self.is_stopped = False

    def stop(self) -> None:
        """Ends the running suites. Their remaining tests are unfinished, not failed. A signal handler may call this."""
        self.is_stopped = True

    def run(self, source: Source, suite: str, tests: list[str]) -> Run:
        with (
            tempfile.NamedTemporaryFile("r", prefix="edgenode-events-", encoding="utf-8", errors="replace") as events,
            tempfile.TemporaryFile("a+", encoding="utf-8", errors="replace") as log,
            tempfile.NamedTemporaryFile("r", prefix="edgenode-crashes-", encoding="utf-8", errors="replace") as crashes,
        ):
            # Some nodes run as other users.
            os.chmod(crashes.name, 0o622)
            start = time.monotonic()
            process = subprocess.Popen(
                source.command(tests, events.name), env=source.environment | {crash_reports.VARIABLE: crashes.name},
                stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT, start_new_session=True,
            )
            ended = threading.Event()
            earlier_events: list[str] | None = None

            def watch() -> None:
                nonlocal earlier_events
                while not ended.wait(0.2):
                    if self.is_stopped or time.monotonic() - start >= self.timeout:
                        # What fails after the signal says nothing about the program.
                        earlier_events = events.readlines()
                        signal_group(process.pid, signal.SIGTERM)
                        ended.wait(CLEANUP_SECONDS)
                        signal_group(process.pid, signal.SIGKILL)
                        return

            watcher = threading.Thread(target=watch)
            watcher.start()
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
            ended.set()
            watcher.join()
            seconds = time.monotonic() - start
            log.seek(0)
            output = log.read()
            was_stopped = earlier_events is not None and self.is_stopped
            if earlier_events is not None and not was_stopped:
                output += f"\n{suite} was killed after {self.timeout:.0f} s: the test that started last did not finish"
            output += f"\n{suite} ended with status {process.returncode}\n"
            lines = source.events(tests, events, process.returncode) if earlier_events is None else earlier_events
            results = read_results(suite, tests, lines, None if was_stopped else process.returncode, output)
            if report := crashes.read():
                report = crash_reports.symbolize(report, source.environment.get("EDGENODE"))
                output += f"\n{report}\n"
                results.failed[suite] = "\n".join(report.splitlines()[:CRASH_LINES])
        return Run(output, results, seconds, usage.ru_utime + usage.ru_stime)
