"""What a process tree has used: CPU time from /proc/PID/stat, memory, and instructions where perf can count them."""

import contextlib
import functools
import os
import re
import signal
import subprocess
import time

from .processes import Failed
from .results import OURS

# The seconds without work after which a node is idle. It begins to index up to ten seconds after it has stored a blob.
AFTER_STORING, AFTER_HITS = 12, 1
# A program that uses less of a core than this does no work.
IDLE_SHARE = 0.05
_tick = 1 / os.sysconf("SC_CLK_TCK")


def seconds_of(pids):
    """utime + stime of the processes, ended threads and waited-for children included. Steps of 10 ms."""
    total = 0
    for pid in pids:
        try:
            with open(f"/proc/{pid}/stat") as stat:
                fields = stat.read().rpartition(")")[2].split()
        except OSError:
            continue
        total += sum(int(word) for word in fields[11:15])
    return total * _tick


def is_at_work(pids):
    """Whether a thread of the processes runs, waits for its turn on a core, or for a disk."""
    for pid in pids:
        for thread in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{thread}/stat") as stat:
                if stat.read().rpartition(")")[2].split()[0] in "RD":
                    return True
    return False


def wait_until_calm(programs, seconds=90):
    """Waits for a second in which the programs do next to nothing: what they catch up on after a start or many misses is no
    cost of the hits that follow."""
    pids = [pid for program in programs for pid in program.tree()]
    for _ in range(seconds):
        before = seconds_of(pids)
        time.sleep(1)
        if seconds_of(pids) - before < IDLE_SHARE:
            return


def wait_until_idle(programs, quiet=AFTER_STORING, limit=900):
    """Waits until each node has done no work for `quiet` seconds in a row, and each other program for one second.

    Call this before reading a server's CPU time, so that work which it defers counts too."""
    left = {program: quiet if program.name == OURS else 1 for program in programs}
    needed = dict(left)
    for _ in range(limit):
        before = {program: seconds_of(program.tree()) for program in left}
        time.sleep(1)
        for program, seconds in before.items():
            pids = program.tree()
            is_busy = seconds_of(pids) - seconds >= IDLE_SHARE or is_at_work(pids)
            left[program] = needed[program] if is_busy else left[program] - 1
        left = {program: count for program, count in left.items() if count}
        if not left:
            return
    raise Failed(f"{next(iter(left)).name} is still busy after {limit} s")


def resident_of(pids):
    """Resident bytes of the processes; pages that they share are counted once for each."""
    total = 0
    for pid in pids:
        try:
            with open(f"/proc/{pid}/status") as status:
                found = re.search(r"VmRSS:\s+(\d+) kB", status.read())
            total += int(found[1]) * 1024 if found else 0
        except OSError:
            continue
    return total


@functools.cache
def can_count_instructions():
    """Virtual machines often have no counters for it."""
    try:
        done = subprocess.run(["perf", "stat", "-x,", "-e", "instructions:u", "true"], capture_output=True, text=True)
        return done.returncode == 0 and "not supported" not in done.stderr
    except FileNotFoundError:
        return False


@contextlib.contextmanager
def apart(programs):
    """Keeps the programs on one core and this process, their client, off it: how often the two interrupt each other would
    else depend on which of a server's threads happen to have the connections."""
    allowed = os.sched_getaffinity(0)
    if len(allowed) < 2:
        yield
        return
    core = max(allowed)
    for program in programs:
        for pid in program.tree():
            for thread in os.listdir(f"/proc/{pid}/task"):
                with contextlib.suppress(ProcessLookupError):
                    os.sched_setaffinity(int(thread), {core})
    os.sched_setaffinity(0, allowed - {core})
    try:
        yield
    finally:
        os.sched_setaffinity(0, allowed)


class Meter:
    """`with Meter(program) as used:` then `used.seconds`, and `used.instructions` or None.

    After the block, it counts until the program has been idle for `quiet` seconds; with 0, it stops at once."""

    def __init__(self, program, quiet=AFTER_STORING):
        self.program, self.quiet = program, quiet
        self.seconds = 0
        self.instructions = None
        self._perf = None

    def __enter__(self):
        self._pids = self.program.tree()
        if can_count_instructions():
            self._perf = subprocess.Popen(
                ["perf", "stat", "-x,", "-e", "instructions", "-p", ",".join(map(str, self._pids))],
                stderr=subprocess.PIPE, text=True)
        self._before = seconds_of(self._pids)
        return self

    def __exit__(self, error, *_):
        if self.quiet and not error:
            wait_until_idle([self.program], self.quiet)
        self.seconds = seconds_of(set(self._pids) | set(self.program.tree())) - self._before
        if self._perf:
            self._perf.send_signal(signal.SIGINT)
            counted = self._perf.communicate(timeout=10)[1].split(",")[0]
            self.instructions = int(counted) if counted.isdigit() else None
