"""A site that only reports: the signed report of Sources/Gossip/wire-formats.md, written a second time."""

import base64
import ctypes
import hashlib
import io
import time
from collections.abc import Sequence
from dataclasses import dataclass, field

SODIUM = ctypes.CDLL("libsodium.so")
SODIUM.sodium_init()
STATES = ["failed", "rolled_back", "pending", "fetching", "waiting", "complete", "untargeted"]
RUN_STATES = ["failed", "pending", "running", "succeeded"]
SEVERITIES = ["event", "warning", "error", "critical", "fatal"]
SYNC = "/api/v1/fleet/sync"


def number(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + number(value >> 7)


def optional(value: int | None) -> bytes:
    return number(0 if value is None else value + 1)


def text(value: str) -> bytes:
    return number(len(value.encode())) + value.encode()


class Reply:
    """The reply to a report: the serial of each offered rollout, and the ticket for a long poll if there is one."""

    def __init__(self, body: bytes) -> None:
        self.rest = io.BytesIO(body)
        self._number()
        self.offers = {self._block().decode(): self._number() for _ in range(self._number())}
        # The time, the profile's hash and the lost lists precede the session.
        self._number()
        self._block()
        for _ in range(self._number()):
            self._block()
        self.ticket = self.rest.read(12)

    def _number(self) -> int:
        """Returns zero at the end, where older releases have no further fields."""
        byte = int.from_bytes(self.rest.read(1))
        return byte if byte < 128 else byte & 127 | self._number() << 7

    def _block(self) -> bytes:
        return self.rest.read(self._number())


def offers(reply: bytes) -> dict[str, int]:
    return Reply(reply).offers


@dataclass
class Progress:
    serial: int
    state: str = "complete"
    done: int = 250 << 20
    total: int = 250 << 20
    detail: str = ""
    wan: int | None = 3 << 20
    plain: int | None = 90 << 20
    active: int | None = None
    clients: int | None = None
    # The program's state, exit status and output.
    run: tuple[str, int | None, str] | None = None

    def encoded(self) -> bytes:
        active = self.active or (1 if self.state == "complete" else None)
        figures = [active, self.done, self.total, 300 if self.state == "fetching" else None]
        return number(self.serial) + number(STATES.index(self.state)) + b"".join(map(optional, figures)) + text(self.detail)


@dataclass
class Problem:
    code: str
    severity: str = "error"
    subject: str = ""
    facts: dict[str, str] = field(default_factory=dict)
    since: int | None = None

    def encoded(self) -> bytes:
        head = text(self.code) + number(SEVERITIES.index(self.severity)) + optional(self.since) + text(self.subject)
        return head + number(len(self.facts)) + b"".join(text(name) + text(value) for name, value in sorted(self.facts.items()))


def problem_list(problems: Sequence[Problem]) -> bytes:
    return number(len(problems)) + b"".join(problem.encoded() for problem in problems)


@dataclass
class SimulatedSite:
    name: str
    interval_ms: int = 30_000
    labels: Sequence[str] = ()
    problem: str = ""
    # Store, its limit, served, WAN, and saved by deltas.
    figures: Sequence[int] = (3 << 30, 20 << 30, 40 << 30, 2 << 30, 1 << 30)
    rollouts: dict[str, Progress] = field(default_factory=dict)
    sequence: int = 0
    time_zone: str = "Europe/Oslo"
    address: str = ""
    version: str = "0.2.0"
    # The WAN traffic in both directions, which release 0.4.0 does not report.
    link: int | None = None
    # The name, the reason and the number of clients.
    failed_pulls: Sequence[tuple[str, str, int]] = ()
    # Release 0.5.0 reports neither of these. The newest alarm comes first.
    problems: Sequence[Problem] = ()
    alarms: Sequence[Problem] = ()

    def __post_init__(self) -> None:
        self.public, self.secret = ctypes.create_string_buffer(32), ctypes.create_string_buffer(64)
        SODIUM.crypto_sign_seed_keypair(self.public, self.secret, hashlib.sha256(self.name.encode()).digest())

    def _additions(self) -> dict[int, bytes]:
        """Returns the optional parts at the end of the report, by their flags."""
        entries = sorted(self.rollouts.items())
        parts = {}
        if self.link is not None:
            parts[16] = optional(self.link) + optional(86_400)
        if self.failed_pulls or any(entry.clients is not None for _, entry in entries):
            parts[32] = b"".join(optional(entry.clients) for _, entry in entries) + optional(len(self.failed_pulls))
            parts[32] += b"".join(text(name) + text(reason) + optional(clients) for name, reason, clients in self.failed_pulls)
        if runs := [(name, *entry.run) for name, entry in entries if entry.run]:
            parts[64] = number(len(runs)) + b"".join(
                text(name) + number(RUN_STATES.index(state)) + optional(status) + text(output) for name, state, status, output in runs
            )
        if self.problems or self.alarms:
            parts[128] = self._sections()
        return parts

    def _sections(self) -> bytes:
        problems = problem_list(self.problems)
        blocks = {3 + start // 1024: problems[start : start + 1024] for start in range(0, len(problems), 1024)}
        if self.alarms:
            blocks[6] = problem_list(self.alarms)
        return number(len(blocks)) + b"".join(bytes([tag]) + number(len(block)) + block for tag, block in blocks.items())

    def report(self) -> str:
        """Returns the request target of the next report."""
        self.sequence += 1
        entries = sorted(self.rollouts.items())
        additions = self._additions()
        body = b"\1" + self.public.raw + number(self.sequence) + number(self.interval_ms) + bytes([4 + sum(additions)])
        body += text(self.name) * 2 + text(self.version) + number(len(self.labels)) + b"".join(map(text, self.labels))
        body += b"".join(map(optional, self.figures)) + number(len(self.alarms) or bool(self.problem)) + text(self.problem)
        body += number(len(self.rollouts)) + b"".join(text(name) + entry.encoded() for name, entry in entries)
        process, machine = self.public.raw[:8], number(2) + self.public.raw[8:16]
        body += number(int(time.time())) + process + machine + text(self.time_zone) + text(self.address)
        body += b"".join(optional(entry.wan) + optional(entry.plain) for _, entry in entries)
        body += b"".join(additions.values())
        message, signature = b"edgenode-report-v1\n" + body, ctypes.create_string_buffer(64)
        SODIUM.crypto_sign_detached(signature, None, message, ctypes.c_ulonglong(len(message)), self.secret)
        return f"{SYNC}?report={base64.urlsafe_b64encode(body + signature.raw).decode().rstrip('=')}"
