"""The cases of section `link` in which nothing is released. `BENCH_IDLE_SECONDS` sets how long their traffic is measured."""

import os
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from .line import Shape
from .link_lab import Lab
from .processes import Failed

WEEK = 7 * 24 * 3600
METERED = "[bandwidth]\nmetered = true\n"
# The connections of a rollout close after a minute without use.
SETTLING_SECONDS = 70
# A node finds a proxy's timeout with two failed polls. That happens once a day, so it must not be scaled to a week.
PROXY_TUNING_SECONDS = 60
LINE = Shape(rate=10e6, round_trip=0.05)


def weekly_bytes(bench: Any, crossed: Callable[[], int], check: Callable[[], None] = lambda: None) -> float:
    """Measures the growth of `crossed` and scales it to a week. `check` runs every ten seconds."""
    time.sleep(bench.choose(SETTLING_SECONDS, 1))
    seconds = float(os.environ.get("BENCH_IDLE_SECONDS", bench.choose(660, 5, long=7200)))
    before, start = crossed(), time.monotonic()
    while (remaining := start + seconds - time.monotonic()) > 0:
        check()
        time.sleep(min(10, remaining))
    return (crossed() - before) * WEEK / (time.monotonic() - start)


def idle(lab: Lab, name: str, nodes: int = 1, rollouts: int = 1, more: str = "", proxy: tuple[str, ...] = (), is_up: bool = True) -> None:
    """`proxy` is a class of wan_proxies.py and its arguments."""
    with lab.wan(proxy=getattr(lab.proxies, proxy[0])(*proxy[1:]) if proxy else None) as wan:
        for number in range(rollouts):
            wan.office.publish(f"site/app-{number}:1", lab.images.image_of(number, b"%d" % number))
            wan.office.create_rollout(f"app-{number}", f"site/app-{number}:1")
        site = wan.site(shape=LINE, nodes=nodes, more=more)
        for number in range(rollouts):
            wan.office.wait_for_rollout(f"app-{number}", 900)
        site.line.change(is_up=is_up)
        if proxy:
            time.sleep(lab.bench.choose(PROXY_TUNING_SECONDS, 0))

        def check() -> None:
            status = site.status()
            if is_up and any(entry["state"] == "offline" for entry in [status, *status["nodes"]]):
                raise Failed("a running node was shown as offline")

        lab.record(name, "MB a week", weekly_bytes(lab.bench, lambda: site.line.traffic().total, check) / 1e6)


def dead_site(lab: Lab, name: str, more: str = "") -> None:
    """Counts from the last time that the head office heard from the site, which is the worst moment for a failure."""
    if lab.bench.quick:
        raise Failed("too long for a quick run")
    with lab.wan() as wan:
        site = wan.site(shape=LINE, more=more)
        time.sleep(5)
        site.line.change(is_up=False)
        deadline = time.monotonic() + 1200
        while (status := site.status())["state"] != "offline":
            if time.monotonic() > deadline:
                raise Failed("the site is still shown as online after 20 minutes")
            time.sleep(1)
        lab.record(name, "s", status["last_seen_seconds"])


CASES: dict[str, Callable[[Lab, str], None]] = {
    "idle, one node": idle,
    "idle, three nodes": partial(idle, nodes=3),
    "idle, 20 rollouts": partial(idle, rollouts=20),
    "idle, metered": partial(idle, more=METERED),
    "idle, metered, three nodes": partial(idle, nodes=3, more=METERED),
    "idle, interval of 5 minutes": partial(idle, more='[fleet]\ninterval = "5m"\n'),
    "idle, nginx": partial(idle, proxy=("Nginx",)),
    "idle, HAProxy in HTTP mode": partial(idle, proxy=("HAProxy", "http")),
    "idle, HAProxy in TCP mode": partial(idle, proxy=("HAProxy", "tcp")),
    "idle, CONNECT proxy": partial(idle, proxy=("Tinyproxy",)),
    "idle, head office unreachable": partial(idle, is_up=False),
    "dead site": dead_site,
    "dead site, metered": partial(dead_site, more=METERED),
}
