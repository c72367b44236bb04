"""A site's line: a process between two tun devices, with a rate, a round trip, a queue and loss in each direction.

It handles single packets, so it is exact but suits only rates up to about 100 Mbit/s. link_delay.py serves faster links.
"""

import json
import os
import random
import select
import subprocess
import sys
import threading
import time
from collections import deque
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from .line_traffic import DOWN, UP, Meter, Traffic


@dataclass(frozen=True)
class Shape:
    """`rate` is in bit/s and `loss` is a fraction. `round_trip`, and `queue`, the longest wait in a router's buffer, are in seconds."""

    rate: float = 100e6
    round_trip: float = 0.02
    queue: float = 0.5
    loss: float = 0
    is_up: bool = True
    # The rate from the site, if it is not `rate`.
    up_rate: float | None = None


class Line:
    """Starts the process, and takes over the descriptors of the devices at the site and at the carrier."""

    def __init__(self, site: int, carrier: int, shape: Shape) -> None:
        self.shape = shape
        self.lock = threading.Lock()
        self.process = subprocess.Popen(
            [sys.executable, "-B", "-m", "bench.line", str(site), str(carrier)],
            cwd=Path(__file__).resolve().parents[1],
            pass_fds=(site, carrier),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        os.close(site)
        os.close(carrier)
        self.traffic()

    def change(self, **fields: Any) -> None:
        """Changes fields of the shape. While the line is down, it drops all packets silently and counts those that the site sends."""
        self.shape = replace(self.shape, **fields)
        self.traffic()

    def traffic(self) -> Traffic:
        """Returns the counts since the start."""
        assert self.process.stdin and self.process.stdout
        with self.lock:
            self.process.stdin.write(json.dumps(asdict(self.shape)).encode() + b"\n")
            self.process.stdin.flush()
            return Traffic(**json.loads(self.process.stdout.readline()))

    def close(self) -> None:
        self.process.communicate()


class Direction:
    def __init__(self, direction: int, destination: int, meter: Meter) -> None:
        self.direction = direction
        self.destination = destination
        self.meter = meter
        self.chance = random.Random(direction)
        self.busy_until = 0.0
        self.in_flight: deque[tuple[float, bytes]] = deque()

    def send(self, packet: bytes, shape: Shape) -> None:
        now = time.monotonic()
        is_ipv4 = packet[0] >> 4 == 4
        if not is_ipv4 or (not shape.is_up and self.direction == DOWN):
            return
        if self.busy_until - now > shape.queue:
            self.meter.traffic.dropped += 1
            return
        self.meter.count(self.direction, packet)
        rate = shape.up_rate if self.direction == UP and shape.up_rate else shape.rate
        self.busy_until = max(now, self.busy_until) + 8 * len(packet) / rate
        if shape.is_up and self.chance.random() >= shape.loss:
            self.in_flight.append((self.busy_until + shape.round_trip / 2, packet))

    def deliver(self) -> None:
        while self.in_flight and self.in_flight[0][0] <= time.monotonic():
            # A device that is not up drops the packet.
            with suppress(OSError):
                os.write(self.destination, self.in_flight.popleft()[1])


def forward(site: int, carrier: int) -> None:
    """Runs until standard input ends. Each line of input is a shape, and is answered with the traffic."""
    meter, shape = Meter(), Shape()
    directions = {site: Direction(UP, carrier, meter), carrier: Direction(DOWN, site, meter)}
    while True:
        arrivals = [direction.in_flight[0][0] for direction in directions.values() if direction.in_flight]
        timeout = max(0, min(arrivals) - time.monotonic()) if arrivals else None
        for source in select.select([sys.stdin.fileno(), *directions], [], [], timeout)[0]:
            if source in directions:
                directions[source].send(os.read(source, 1 << 16), shape)
            elif request := sys.stdin.readline():
                shape = Shape(**json.loads(request))
                print(json.dumps(asdict(meter.traffic)), flush=True)
            else:
                return
        for direction in directions.values():
            direction.deliver()


if __name__ == "__main__":
    # On a busy machine, waiting for the CPU would add to the round trip.
    with suppress(PermissionError):
        os.nice(-10)
    forward(int(sys.argv[1]), int(sys.argv[2]))
