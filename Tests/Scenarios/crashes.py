"""Notices nodes that die of a signal which no test sent. See "Crashes" in Tests/README.md."""

import os
import re
import signal
import subprocess

VARIABLE = "CRASH_REPORT_FILE"
# Add this to every environment in which the program runs.
REPORTING = {VARIABLE: os.environ[VARIABLE]} if VARIABLE in os.environ else {}
# The program's own report, or systemd's line about a service that had no time for one.
REPORT = re.compile(r"edgenode \S+ crashed: .*|edgenode\S*: .*(?:status=\d+/(?:SEGV|BUS|ILL|TRAP|ABRT|FPE|SYS)|OOM killer).*")
FRAME = re.compile(r".*\[0x[0-9a-f]+\]$")


def reports_in(text):
    """Returns the lines that report crashes. Other threads may log between the lines of a backtrace."""
    lines = []
    for line in text.splitlines():
        if found := REPORT.search(line) or (lines and FRAME.match(line)):
            lines.append(found[0])
    return lines


def fail(report, details=()):
    """The file fails the suite even if the test catches the error."""
    if REPORTING:
        with open(REPORTING[VARIABLE], "a") as file:
            print(report, file=file)
    raise AssertionError("\n".join([report, *details]))


def check_log(text):
    """For a node that is not a child of the test."""
    if reports := reports_in(text):
        fail("\n".join(reports))


class WatchedProcess(subprocess.Popen):
    """A process that writes its output to the open file `log`, and remembers the signals that the test has sent to it."""

    def __init__(self, words, log, **options):
        self.log_path, self.expected_signals = log.name, set()
        super().__init__(words, stdout=log, stderr=log, **options)

    def send_signal(self, number):
        if self.poll() is None:
            self.expected_signals.add(number)
        super().send_signal(number)

    def check(self):
        """Fails once if another signal has ended the process."""
        number = -(self.poll() or 0)
        if number > 0 and number not in self.expected_signals:
            self.expected_signals.add(number)
            with open(self.log_path, errors="replace") as log:
                reports = reports_in(log.read())
            fail(f"a node died of {signal.Signals(number).name}, which no test sent", reports)

    def stop(self):
        self.kill()
        self.wait()
        self.check()
