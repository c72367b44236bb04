"""The cases of section `link` that deliver releases."""

import json
import random
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from statistics import median, quantiles
from typing import Any

from .line import Shape
from .line_traffic import Traffic
from .link_lab import Lab, wait_for
from .processes import Failed

Images = Mapping[str, Any]


def publish(office: Any, images: Images) -> None:
    for reference, image in images.items():
        office.publish(reference, image)


def verify(node: Any, images: Images) -> None:
    if not all(node.serves(reference, image) for reference, image in images.items()):
        raise Failed(f"{node.name} does not serve the release")


def deliver(site: Any, images: Images) -> tuple[Traffic, float]:
    """Returns the traffic and the seconds from the start of `rollout create` to the end of `rollout wait`."""
    publish(site.wan.office, images)
    before, start = site.line.traffic(), time.monotonic()
    site.wan.office.roll_out("shop", *images)
    used, seconds = site.line.traffic() - before, time.monotonic() - start
    verify(site.node, images)
    return used, seconds


def incompressible(lab: Lab, layers: int, size: int) -> Any:
    noise = random.Random(0)
    return lab.images.image_of("incompressible", *(noise.randbytes(size) for _ in range(layers)))


def tiny_change(lab: Lab, name: str) -> None:
    with lab.wan() as wan:
        site, seconds = wan.site(shape=Shape(rate=10e6, round_trip=0.05)), []
        for number in range(lab.bench.choose(3, 1)):
            time.sleep(lab.bench.choose(7, 0))
            seconds.append(deliver(site, {f"site/till:{number}": lab.images.image_of(number, b"%d" % number)})[1])
        lab.record(name, "s", *seconds)


def one_of_forty(lab: Lab, name: str) -> None:
    with lab.wan() as wan:
        site = wan.site()
        images = {f"site/service-{number}:1": lab.images.image_of(number, b"old") for number in range(lab.bench.choose(40, 4))}
        deliver(site, images)
        # Releases are hours apart, so the site has forgotten which attachments do not exist.
        site.node.stop()
        site.line.change(rate=2e6, round_trip=0.6)
        site.node.start()
        time.sleep(lab.bench.choose(10, 1))
        del images["site/service-0:1"]
        used, seconds = deliver(site, {"site/service-0:2": lab.images.image_of("changed", b"new"), **images})
        lab.record(name, "count", used.replies)
        lab.record(name, "kB", used.total / 1e3)
        lab.record(name, "s", seconds)


def small_layers(lab: Lab, name: str) -> None:
    contents = [lab.program(350_000, seed) for seed in range(lab.bench.choose(12, 2))]
    with lab.wan() as wan:
        site = wan.site()
        deliver(site, {f"site/service-{number}:1": lab.images.image_of(1, content) for number, content in enumerate(contents)})
        images = {f"site/service-{number}:2": lab.images.image_of(2, lab.images.patched(content, number)) for number, content in enumerate(contents)}
        lab.record(name, "share", deliver(site, images)[0].total / sum(image.size for image in images.values()))


def different_builds(lab: Lab, name: str) -> None:
    """A client of each site has pulled another build. All sites are real nodes."""
    content = lab.program(3_000_000)
    with lab.wan() as wan:
        sites = [wan.site(f"shop-{number}") for number in range(lab.bench.choose(100, 3))]
        for number, site in enumerate(sites):
            old = {f"site/till:{number}": lab.images.image_of(number, lab.images.patched(content, number))}
            publish(wan.office, old)
            verify(site.node, old)
        new = lab.images.image_of("new", content)
        wan.office.publish("site/till:new", new)
        before, start = [site.line.traffic() for site in sites], time.monotonic()
        wan.office.create_rollout("shop", "site/till:new")
        wan.office.wait_for_rollout("shop", 900)
        lab.record(name, "s", time.monotonic() - start)
        lab.record(name, "count", sum((site.line.traffic() - earlier).total > new.size / 2 for site, earlier in zip(sites, before, strict=True)))
        for site in sites:
            verify(site.node, {"site/till:new": new})


def start_rollout(site: Any, image: Any) -> Traffic:
    """Returns the line's counts once the first layer is arriving."""
    site.wan.office.publish("site/till:1", image)
    before = site.line.traffic()
    site.wan.office.create_rollout("shop", "site/till:1")
    wait_for(lambda: (site.line.traffic() - before).down > 50_000, "the rollout starts", 120)
    traffic: Traffic = site.line.traffic()
    return traffic


def other_traffic(lab: Lab, name: str) -> None:
    shape, image = Shape(rate=2e6, round_trip=0.04, queue=1), incompressible(lab, 4, lab.bench.choose(1_500_000, 200_000))
    with lab.wan() as wan:
        site = wan.site(shape=shape)
        with site.other_traffic() as quiet:
            time.sleep(2)
        before, start = start_rollout(site, image), time.monotonic()
        with site.other_traffic() as busy:
            wait_for(lambda: (site.line.traffic() - before).down > image.size - 50_000, "the layers arrive", 300)
            # The line counts a packet when it enters the queue.
            seconds = time.monotonic() - start + busy[-1] - median(quiet)
            share = 8 * (site.line.traffic() - before).down / seconds / shape.rate
        wan.office.wait_for_rollout("shop")
        lab.record(f"{name}, median", "ms", 1000 * (median(busy) - median(quiet)))
        lab.record(f"{name}, 95th percentile", "ms", 1000 * (quantiles(busy, n=20, method="inclusive")[-1] - median(quiet)))
        lab.record(name, "share", share, better="more")


def small_pulls(lab: Lab, name: str) -> None:
    """Three clients pull at once, every 15 seconds. The router's buffer holds 64 kB."""
    tools = {f"site/tool:{number}": lab.images.image_of(number, b"%d" % number) for number in range(lab.bench.choose(12, 3))}
    with lab.wan() as wan, ThreadPoolExecutor(len(tools)) as pool:
        site = wan.site(shape=Shape(rate=128e3, round_trip=0.1, queue=4))
        publish(wan.office, tools)
        start_rollout(site, incompressible(lab, 8, 400_000))

        def pull(number: int, reference: str) -> tuple[bool, float]:
            time.sleep(lab.bench.choose(10, 0) + 15 * (number // 3))
            start = time.monotonic()
            return site.node.serves(reference, tools[reference]), time.monotonic() - start

        served, seconds = zip(*pool.map(pull, range(len(tools)), tools), strict=True)
        lab.record(name, "count", sum(served), better="more")
        lab.record(name, "s", max(seconds))


def further_nodes(lab: Lab, name: str) -> None:
    """A second node joins a site that has the release. Then a third replaces the first."""
    image = incompressible(lab, 1, lab.bench.choose(8_000_000, 2_000_000))
    with lab.wan() as wan:
        site = wan.site()
        deliver(site, {"site/till:1": image})

        def add_node(case: str) -> None:
            before = site.line.traffic()
            node = site.add_node()
            wait_for(lambda: "revision 1: complete" in node.log, "the new node has the release", 180)
            lab.record(f"{name}, {case}", "share", (site.line.traffic() - before).total / image.size)
            verify(node, {"site/till:1": image})

        add_node("second")
        site.node.stop()
        site.token = json.loads(wan.office.command("site", "replace", site.name, "--node", site.node.name, "--json").stdout)["token"]
        add_node("replacement")


CASES: dict[str, Callable[[Lab, str], None]] = {
    "tiny change": tiny_change,
    "one image of 40": one_of_forty,
    "small layers": small_layers,
    "different old builds": different_builds,
    "other traffic": other_traffic,
    "small pulls": small_pulls,
    "new node": further_nodes,
}
