"""The workload of section `steady`: what a site pulls on each day, and an ideal cache to compare with."""

import itertools
import random
from collections import OrderedDict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

SERVICES, BASES, MODULES, NIGHTLY_BUILDS = 100, 6, 200, 5
IMAGE_PULLS, MODULE_PULLS = 40, 25
# The chance on each day that a service, a base image or a module gets a new version.
SERVICE_CHANGE, BASE_CHANGE, MODULE_CHANGE = 0.08, 0.02, 0.02
# The share of the zone's room that one day's pulls use.
DAILY_SHARE = 1 / 6


@dataclass(frozen=True)
class Part:
    """A layer or a module zip. Its name determines its bytes."""

    name: str
    size: int


@dataclass(frozen=True)
class Unit:
    """An image under a tag, or a version of a module."""

    name: str
    version: str
    parts: tuple[Part, ...]
    is_image: bool = True


Day = Sequence[Unit]


def distinct_bytes(units: Iterable[Unit]) -> int:
    return sum(part.size for part in {part for unit in units for part in unit.parts})


def endless_days(seed: int, scale: float) -> Iterator[Day]:
    rng = random.Random(seed)
    serial = itertools.count()

    def part(kind: str, mean: float) -> Part:
        return Part(f"{seed}-{kind}-{next(serial)}", max(1000, int(scale * mean * rng.lognormvariate(-0.18, 0.6))))

    def service(number: int, libraries: Part | None = None) -> Unit:
        return Unit(f"shop/service{number}", "prod", (bases[number % BASES], libraries or part("libraries", 0.4), part("program", 0.3)))

    def module(number: int) -> Unit:
        return Unit(f"example.com/module{number}", f"v1.0.{next(serial)}", (part("zip", 0.1),), is_image=False)

    def popular(units: Sequence[Unit], count: int) -> list[Unit]:
        return rng.choices(units, [1 / rank for rank in range(1, len(units) + 1)], k=count)

    bases = [part("base", 1.2) for _ in range(BASES)]
    services = [service(number) for number in range(SERVICES)]
    modules = [module(number) for number in range(MODULES)]
    for day in itertools.count():
        bases = [part("base", 1.2) if rng.random() < BASE_CHANGE else base for base in bases]
        for number, old in enumerate(services):
            if rng.random() < SERVICE_CHANGE:
                services[number] = service(number, old.parts[1] if rng.random() < 0.7 else None)
        modules = [module(number) if rng.random() < MODULE_CHANGE else old for number, old in enumerate(modules)]
        nightly = [Unit(f"ci/nightly{number}", f"day{day}", (bases[0], part("build", 1))) for number in range(NIGHTLY_BUILDS)]
        pulls = [*popular(services, IMAGE_PULLS), *popular(modules, MODULE_PULLS), *nightly]
        rng.shuffle(pulls)
        yield pulls


def trace(seed: int, room: int, fills: float = 3) -> list[Day]:
    """Returns the days in which `fills` times the zone's room is pulled."""
    sample = list(itertools.islice(endless_days(seed, 1e6), 60))
    scale = 1e6 * room * DAILY_SHARE * len(sample) / sum(map(distinct_bytes, sample))
    days: list[Day] = []
    for day in endless_days(seed, scale):
        days.append(day)
        if distinct_bytes(itertools.chain.from_iterable(days)) >= fills * room:
            break
    return days


def lru_misses(days: Sequence[Day], size: float) -> list[int]:
    """Returns the bytes that one LRU cache of this size fetches on each day."""
    cached: OrderedDict[Part, None] = OrderedDict()
    used, fetched = 0, []
    for day in days:
        fetched.append(0)
        for part in (part for unit in day for part in unit.parts):
            if part not in cached:
                fetched[-1] += part.size
                used += part.size
            cached[part] = None
            cached.move_to_end(part)
            while used > size:
                used -= cached.popitem(last=False)[0].size
    return fetched
