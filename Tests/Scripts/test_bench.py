"""Checks the exit status of the benchmarks, when a server counts as idle, and how section `far` reads the node's metrics."""

import contextlib
import io
import json
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).parents[2] / "scripts"))

from bench import __main__ as runner
from bench import cold, cpu, far
from bench.processes import Failed
from bench.results import Result

MACHINE = json.loads((Path(__file__).parents[2] / "docs/benchmarks/results.json").read_text())["cold"]["machine"]


def run_sections(first: Result | Exception) -> tuple[object, list[str]]:
    """Runs `cold` with this outcome, and then `far`. Returns the argument of sys.exit, if any, and the recorded sections."""
    with (
        tempfile.TemporaryDirectory() as docs,
        mock.patch.object(sys, "argv", ["bench", "--docs", docs, "cold", "far"]),
        mock.patch.object(cold, "measure", side_effect=[first]),
        mock.patch.object(far, "measure", return_value=Result()),
        mock.patch("bench.machine.describe", return_value=MACHINE),
        mock.patch("signal.signal"),
        contextlib.redirect_stderr(io.StringIO()),
    ):
        code = None
        try:
            runner.main()
        except SystemExit as error:
            code = error.code
        return code, list(json.loads(Path(docs, "benchmarks/results.json").read_text()))


class ExitStatusTests(unittest.TestCase):
    def test_a_run_without_failures_succeeds(self) -> None:
        self.assertEqual(run_sections(Result()), (None, ["cold", "far"]))

    def test_a_failed_section_fails_the_run_after_the_others(self) -> None:
        for error in Failed("nginx is not installed"), KeyError("wall"):
            with self.subTest(error=repr(error)):
                self.assertEqual(run_sections(error), ("These sections failed and keep their earlier results: cold", ["far"]))


class MeterTests(unittest.TestCase):
    @staticmethod
    def metered(busy_seconds: range) -> tuple[float, int]:
        """Meters a node that uses a core in these seconds after its client has finished. Returns its CPU time and the wait."""
        node = mock.Mock(tree=lambda: [1])
        node.name = "edgenode"
        with (
            mock.patch("time.sleep") as sleep,
            mock.patch.object(cpu, "seconds_of", lambda _: sum(second < sleep.call_count for second in busy_seconds)),
            mock.patch.object(cpu, "is_at_work", return_value=False),
            mock.patch.object(cpu, "can_count_instructions", return_value=False),
            cpu.Meter(node) as meter,
        ):
            pass
        return meter.seconds, sleep.call_count

    def test_work_that_begins_after_a_pause_is_counted(self) -> None:
        self.assertEqual(self.metered(range(10, 15)), (5, 15 + cpu.AFTER_STORING))

    def test_a_node_that_stays_busy_gives_no_figure(self) -> None:
        with self.assertRaisesRegex(Failed, "still busy"):
            self.metered(range(1000))


class UnusedReadAheadTests(unittest.TestCase):
    SERVED = 'edgenode_served_bytes_total{source="local"} 600\nedgenode_served_bytes_total{source="upstream"} 400\n'

    def test_the_share_counts_bytes_served_from_all_sources(self) -> None:
        for used, share in (200, 0.1), (300, 0):
            counters = f"edgenode_read_ahead_bytes_total 300\nedgenode_read_ahead_used_bytes_total {used}\n"
            self.assertEqual(far.unused_share(self.SERVED + counters), share)

    def test_an_absent_counter_is_not_zero(self) -> None:
        self.assertIsNone(far.unused_share(self.SERVED))
        self.assertIsNone(far.unused_share(self.SERVED + "edgenode_read_ahead_bytes_total 300\n"))


if __name__ == "__main__":
    unittest.main()
