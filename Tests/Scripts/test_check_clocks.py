"""scripts/check_clocks.py, run on a small repository."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/check_clocks.py"
TARGETS = ["DeltaTransfer", "FetchPlanning", "PeerExchange", "ProxyFront", "PullThrough", "Upstream", "ZoneCopies"]
FILE = "Sources/PullThrough/Code.swift"


def check(code, exemptions="", file=FILE, targets=TARGETS):
    """Checks a repository with one Swift file."""
    with tempfile.TemporaryDirectory() as root:
        for target in targets:
            Path(root, "Sources", target).mkdir(parents=True)
        for name, text in {file: code, "scripts/clock-exempt.toml": exemptions}.items():
            path = Path(root, name)
            path.parent.mkdir(exist_ok=True)
            path.write_text(text)
        return subprocess.run([sys.executable, SCRIPT], cwd=root, capture_output=True, text=True, check=False)


def exempt(count, file=FILE, reason="It runs on an event loop."):
    return f'[[exemption]]\nreason = "{reason}"\n[exemption.files]\n"{file}" = {count}\n'


class CheckClocksTests(unittest.TestCase):
    def test_each_use_of_a_system_clock_is_shown(self):
        uses = [
            "cache.value(for: key, now: .now)",
            "while .now < deadline {}",
            "lastReply = .now()",
            "let start = ContinuousClock.now",
            "let start = Instant.now",
            "let start = NIODeadline.now()",
            "let wall = Date()",
            "let wall = Date.now",
            "let wall = StoreClock.system.milliseconds()",
            "resolve(name, clock: .system)",
            "init(clock: StoreClock = .system) {}",
            "init(clock: any MonotonicClock = ContinuousClock()) {}",
            "let reading = ClockReading(wall: 0)",
            "clock_gettime(CLOCK_BOOTTIME, &time)",
            "try await Task.sleep(for: pause)",
            "loop.scheduleTask(in: time) {}",
            "try await reply.value(within: timeout)",
            "try await reply.value(until: clock.now + timeout)",
            "try await reply.value(within: timeout(clock: clock))",
            "try await state.wait(within: timeout) { $0 }",
            "try await flights.run(Key(a), within: timeout) { await read(clock: clock) }",
            "await PeriodicTask.run(every: interval) {}",
            "await PeriodicTask.run { nil }",
            "let delay = PeriodicTask.timeout(interval)",
        ]
        result = check("\n".join(uses))
        self.assertEqual(result.returncode, 1)
        heading, *shown = result.stdout.splitlines()
        self.assertIn(f"{FILE} uses a system clock", heading)
        self.assertEqual([line.strip() for line in shown], uses)

    def test_an_injected_clock_passes(self):
        code = """
            let start: ContinuousClock.Instant = clock.now
            let time = network?.clock.now ?? clocks[0].now
            try await clock.sleep(for: pause)
            try await reply.value(
                until: clock.now + .seconds(1), clock: clock)
            try await state.wait(within: time.map { $0 - clock.now }, clock: clock) { $0 }
            try await state.wait(until: condition)
            try await flights.run(key, within: nil) {}
            try await flights.run(key) { await call(within: timeout) }
            await PeriodicTask.run(every: .seconds(1), clock: clock) {}
            if case .now(let response) = answer {}
            let date = Date(timeIntervalSince1970: 0)
            // Task.sleep
            let text = "ContinuousClock.now"
        """
        result = check(code)
        self.assertEqual((result.returncode, result.stdout), (0, ""))

    def test_other_targets_are_not_checked(self):
        self.assertEqual(check("let start = ContinuousClock.now", file="Sources/Other/Code.swift").returncode, 0)

    def test_an_exemption_covers_exactly_its_count(self):
        code = "let span = .now - .now"
        self.assertEqual(check(code, exempt(2)).returncode, 0)
        for exemptions, message in [
            (exempt(1), "uses: 2, exempt: 1. It runs on an event loop."),
            (exempt(3), "is stale; lower its count to 2"),
            (exempt(2) + exempt(1, "Sources/PullThrough/Gone.swift"), "Gone.swift is stale; remove it"),
        ]:
            with self.subTest(message):
                result = check(code, exemptions)
                self.assertEqual(result.returncode, 1)
                self.assertIn(message, result.stdout)

    def test_an_invalid_list_is_an_error(self):
        for exemptions in [exempt(1, reason=""), exempt(0), exempt(1) * 2, "[[exemption"]:
            with self.subTest(exemptions):
                result = check("let start = Instant.now", exemptions)
                self.assertEqual(result.returncode, 2)
                self.assertIn("Failed to read scripts/clock-exempt.toml", result.stderr)

    def test_a_renamed_target_is_an_error(self):
        result = check("", targets=TARGETS[1:])
        self.assertEqual(result.returncode, 2)
        self.assertIn("No such target: DeltaTransfer", result.stderr)
