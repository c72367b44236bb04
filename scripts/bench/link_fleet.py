"""The case of section `link` in which a head office has thousands of connected sites. `BENCH_SITES` sets their number.

All come from one address, as they do through a load balancer.
"""

import asyncio
import json
import os
import resource
import time
from collections.abc import Callable
from typing import Any

from .cpu import AFTER_HITS, wait_until_idle
from .hosted_push import cpu_seconds, peak_memory
from .link_lab import Lab
from .polling_site import PollingSite
from .processes import Failed, Observed
from .results import OURS

# Each site sends one poll and gets one heartbeat in this time.
POLL_SECONDS = 110


class Fleet:
    def __init__(self, lab: Lab, name: str, office: Any) -> None:
        self.lab = lab
        self.name = name
        self.office = office
        count = int(os.environ.get("BENCH_SITES", lab.bench.choose(10_000, 100)))
        self.sites = [PollingSite(f"shop-{number}", office.host.address, office.port) for number in range(count)]
        self.tasks: list[asyncio.Task[None]] = []
        lab.record(name, "count", count, better="more")

    async def measure(self) -> None:
        await self.enroll()
        await self.wait_for_all(lambda site: site.is_polling, "polling")
        await self.measure_idle()
        await self.measure_rollout()
        await self.measure_restart()

    async def enroll(self) -> None:
        token = json.loads(self.office.command("site", "add", "shop-*", "--imaging", "--json").stdout)["token"]
        waiting = iter(self.sites)

        async def join() -> None:
            for site in waiting:
                await site.join(token)
                self.tasks.append(asyncio.create_task(site.run()))

        start = time.monotonic()
        await asyncio.gather(*(join() for _ in range(4)))
        self.lab.record(f"{self.name}, enrollment", "s", time.monotonic() - start)

    async def wait_for_all(self, condition: Callable[[PollingSite], bool], state: str) -> None:
        deadline = time.monotonic() + 600
        while (count := sum(map(condition, self.sites))) < len(self.sites):
            for task in self.tasks:
                if task.done():
                    task.result()
            if time.monotonic() > deadline:
                raise Failed(f"only {count} sites are {state}")
            await asyncio.sleep(0.5)

    async def measure_idle(self) -> None:
        await asyncio.sleep(self.lab.bench.choose(10, 0))
        seconds, before = self.lab.bench.choose(POLL_SECONDS, 2), cpu_seconds([self.office.process])
        await asyncio.sleep(seconds)
        self.lab.record(f"{self.name}, CPU", "share", (cpu_seconds([self.office.process]) - before) / seconds)
        self.lab.record(f"{self.name}, memory when idle", "MB", peak_memory([self.office.process]) / 1e6)

    async def measure_rollout(self) -> None:
        # A client gets through while all sites are connected.
        self.office.publish("site/till:1", self.lab.images.image_of(1, b"1"))
        start, before = time.monotonic(), cpu_seconds([self.office.process])
        await asyncio.to_thread(self.office.create_rollout, "till", "site/till:1")
        await self.wait_for_all(lambda site: site.offered > start and site.is_polling, "told of the rollout")
        self.lab.record(f"{self.name}, told of a rollout", "s", max(site.told for site in self.sites) - start)
        self.lab.record(f"{self.name}, list fetched", "s", max(site.connected for site in self.sites) - start)
        await asyncio.to_thread(wait_until_idle, [Observed(OURS, self.office.process)], AFTER_HITS)
        self.lab.record(f"{self.name}, CPU for a rollout", "s", cpu_seconds([self.office.process]) - before)
        self.lab.record(f"{self.name}, memory", "MB", peak_memory([self.office.process]) / 1e6)

    async def measure_restart(self) -> None:
        start = time.monotonic()
        self.office.process.terminate()
        await asyncio.to_thread(self.office.process.wait)
        stopped = time.monotonic()
        await asyncio.to_thread(self.office.start)
        await self.wait_for_all(lambda site: site.connected > stopped, "back")
        self.lab.record(f"{self.name}, back after a restart", "s", max(site.connected for site in self.sites) - start)


def connected_sites(lab: Lab, name: str) -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with lab.wan() as wan, wan.proxy_host.inside():
        asyncio.run(Fleet(lab, name, wan.office).measure())


CASES: dict[str, Callable[[Lab, str], None]] = {"connected sites": connected_sites}
