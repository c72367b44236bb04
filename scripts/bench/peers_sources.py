"""The cases of section `peers` in which a node chooses between sources. page.md has their links and sizes."""

# mypy: allow-untyped-calls

import os
import time
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from functools import partial
from http.client import HTTPConnection
from typing import Any

from . import cpu
from .container_tools import DOCKER, fetch_with_containerd
from .link_lab import wait_for
from .peers_run import Run

MB = 1_000_000
# Rates in bit/s.
MBIT = 1e6
# Time for the news of a download to reach another zone. Until then, a node there would use the upstream.
INVENTORY_SECONDS = 4
Images = Mapping[str, Any]


def executables(size: int) -> Iterator[bytes]:
    """Yields consecutive parts of a real executable, each of which gzip compresses to about `size` bytes."""
    with next(DOCKER.glob("usr/*bin/dockerd")).open("rb") as file:
        while True:
            compressor, blocks, compressed = zlib.compressobj(), [], 0
            while compressed < size:
                if not (block := file.read(1 << 16)):
                    return
                blocks.append(block)
                compressed += len(compressor.compress(block))
            yield b"".join(blocks)


def images_of(run: Run, contents: Mapping[str, Sequence[bytes]]) -> Images:
    """Returns images by REPOSITORY:TAG, with a layer for each file content."""
    return {reference: run.helpers("wan_images").image_of(reference, *layers) for reference, layers in contents.items()}


def fill(run: Run, lab: Any, holders: Sequence[Any], images: Images) -> None:
    for reference, image in images.items():
        lab.upstream.add(*reference.split(":"), image)
    run.helpers("zones").together(lambda holder: [holder.pull(reference) for reference in images], holders)


def settle(nodes: Sequence[Any]) -> None:
    """Waits for a second in which no node is busy, for example with deduplication or with a peer's inventory."""
    pids = [node.process.pid for node in nodes if node.process.poll() is None]

    def is_calm() -> bool:
        before = [cpu.seconds_of([pid]) for pid in pids]
        time.sleep(1)
        return all(cpu.seconds_of([pid]) - earlier < 0.05 for pid, earlier in zip(pids, before, strict=True))

    wait_for(is_calm, "the nodes are idle", 180, step=0)


def fetch(node: Any, reference: str) -> float:
    with node.host.inside():
        return fetch_with_containerd(f"127.0.0.1:{node.port}/registry.test/{reference}")


def compare_holders(run: Run, row: str, rates: Sequence[float], layers: Sequence[bytes]) -> None:
    """Records the time of a new node's pull from holders with these rates, by that from the first holder alone."""
    images = images_of(run, {"app:1": layers})
    for _ in run.rounds:
        with run.lab() as lab:
            site = lab.site("office")
            first, *others = holders = [lab.node(f"holder{number}", site) for number in range(len(rates))]
            # Release 0.5.0 makes no copies, and rejects the key.
            _, control = lab.cluster(first, lab.node("control", site, cluster="" if run.is_baseline else "copies = 1"))
            fill(run, lab, [first], images)
            first.link.shape(rates[0])
            lab.upstream.link.shape(min(rates))
            settle(lab.members)
            alone = fetch(control, "app:1")
            control.shut_down()

            first.link.shape()
            fill(run, lab, lab.join(*others), images)
            [node] = lab.join(lab.node("puller", site))
            settle(lab.members)
            for holder, rate in zip(holders, rates, strict=True):
                holder.link.shape(rate)
            before = [holder.link.sent for holder in holders]
            seconds = fetch(node, "app:1")
            sent = [f"{(holder.link.sent - earlier) / MB:.1f}" for holder, earlier in zip(holders, before, strict=True)]
            run.bench.say(f"{seconds:.2f} s against {alone:.2f} s; the holders sent {', '.join(sent)} MB")
            run.record(row, "ratio", seconds / alone)


def fast_and_slow_holder(run: Run) -> None:
    parts = executables(3 * MB)
    compare_holders(run, "fast and slow holder", [40 * MBIT, MBIT], [next(parts) for _ in range(3)])


def three_holders(run: Run) -> None:
    compare_holders(run, "three holders", [20 * MBIT] * 3, [os.urandom(30 * MB)])


def near_and_far_zone(run: Run) -> None:
    images = images_of(run, {f"app{number}:1": [os.urandom(3 * MB)] for number in range(6)})
    tiny = images_of(run, {f"tiny{number}:1": [os.urandom(300)] for number in range(10)})
    for _ in run.rounds:
        with run.lab() as lab:
            sites = lab.site("here"), lab.site("near", round_trip=0.01), lab.site("far", round_trip=0.3)
            node, near, far = lab.cluster(*(lab.node(site.name, site) for site in sites))
            fill(run, lab, [near, far], {**images, **tiny})
            lab.upstream.link.shape(2 * MBIT)
            time.sleep(INVENTORY_SECONDS)
            settle(lab.members)
            references = iter(images)
            for phase, fast, slow in ("first pulls", near, far), ("after tiny files", near, far), ("after the swap", far, near):
                fast.site.link.shape(20 * MBIT)
                slow.site.link.shape(2 * MBIT)
                for reference in tiny if phase == "after tiny files" else []:
                    node.pull(reference)
                links = fast.site.link, slow.site.link, lab.upstream.link
                before = [link.sent for link in links]
                seconds = [f"{fetch(node, next(references)):.2f}" for _ in range(2)]
                sent = [link.sent - earlier for link, earlier in zip(links, before, strict=True)]
                run.bench.say(f"{' and '.join(seconds)} s; bytes from the fast zone, the slow zone and the upstream: {sent}")
                run.record(f"near zone, {phase}", "share", sent[0] / sum(sent), better="more")


def slow_peer(run: Run) -> None:
    parts = executables(6 * MB)
    images = images_of(run, {f"{name}:1": [next(parts)] for name in ("first", "second")})
    for _ in run.rounds:
        with run.lab() as lab:
            office, shop = lab.site("office", 100 * MBIT), lab.site("shop")
            node, peer = lab.cluster(lab.node("office", office), lab.node("shop", shop))
            control = lab.node("control", office)
            control.start()
            fill(run, lab, [peer], images)
            time.sleep(INVENTORY_SECONDS)
            shop.link.shape(50 * MBIT, MBIT)
            for reference in images:
                settle(lab.members)
                alone, before = fetch(control, reference), shop.link.sent
                settle([control])
                seconds = fetch(node, reference)
                run.bench.say(f"{seconds:.2f} s against {alone:.2f} s; the peer sent {(shop.link.sent - before) / MB:.2f} MB")
                run.record(f"slow peer, {reference.partition(':')[0]} pull", "ratio", seconds / alone)


def chained_sites(run: Run) -> None:
    for _ in run.rounds:
        with run.lab() as lab:
            sites: list[Any] = []
            for number in range(3):
                sites.append(lab.site(f"site{number}", 20 * MBIT, round_trip=0.01, behind=sites[-1] if sites else None))
            nodes = lab.cluster(*(lab.node(site.name, site) for site in sites))
            # Each round has another digest, and so may have another owner of the lease.
            image = lab.upstream.publish("app:1", os.urandom(10 * MB))
            settle(lab.members)
            before = [site.link.crossed for site in sites]
            seconds = run.helpers("zones").together(lambda node: node.pull("app:1"), nodes)
            copies = [(site.link.crossed - earlier) / image.size for site, earlier in zip(sites, before, strict=True)]
            run.bench.say(f"{max(seconds):.2f} s; copies over the links: {', '.join(f'{count:.2f}' for count in copies)}")
            run.record("chained sites, upstream", "copies", lab.upstream.copies(image))
            run.record("chained sites, busiest link", "copies", max(copies))


def truncate_layer(image: Any, size: int, request: Any) -> Any:
    """A hook for the upstream, whose response for the layer stalls after `size` bytes."""
    return (200, {"Content-Length": len(image.layer)}, image.layer[:size]) if image.layer_digest in request.path else None


def unfinished_download(run: Run) -> None:
    for _ in run.rounds:
        with run.lab() as lab:
            site = lab.site("shop")
            node, neighbor = lab.cluster(lab.node("puller", site), lab.node("neighbor", site))
            image = lab.upstream.publish("app:1", os.urandom(20 * MB))
            lab.upstream.hook = partial(truncate_layer, image, 16 * MB)
            with neighbor.host.inside(), closing(HTTPConnection("127.0.0.1", neighbor.port, timeout=120)) as client:
                client.request("GET", f"/v2/registry.test/app/blobs/{image.layer_digest}")
                client.getresponse().read(15 * MB)
                settle(lab.members)
            neighbor.shut_down()
            lab.upstream.hook = lambda request: None
            site.link.shape(40 * MBIT)
            neighbor.start()
            lab.wait_for_members()
            settle(lab.members)
            before = site.link.crossed
            fetch(node, "app:1")
            settle(lab.members)
            run.record("unfinished download", "MB", (site.link.crossed - before) / MB)


def changed_bytes(run: Run) -> None:
    content = next(executables(3 * MB))
    for number in run.rounds:
        images = images_of(run, {"app:1": [content], "app:2": [run.helpers("wan_images").patched(content, number)]})
        with run.lab() as lab:
            office, shop = lab.site("office"), lab.site("shop")
            peer, node = lab.cluster(lab.node("office", office), lab.node("shop", shop))
            for holder, reference in (node, "app:1"), (peer, "app:2"):
                fill(run, lab, [holder], {reference: images[reference]})
            shop.link.shape(10 * MBIT)
            time.sleep(INVENTORY_SECONDS)
            settle(lab.members)
            before = shop.link.crossed
            seconds = fetch(node, "app:2")
            run.bench.say(f"{seconds:.2f} s; {lab.upstream.copies(images['app:2']):.2f} copies from the upstream, with the peer's")
            run.record("600 changed bytes", "share", (shop.link.crossed - before) / images["app:2"].size)


CASES = {
    "fast-and-slow-holder": fast_and_slow_holder,
    "three-holders": three_holders,
    "near-and-far-zone": near_and_far_zone,
    "slow-peer": slow_peer,
    "chained-sites": chained_sites,
    "unfinished-download": unfinished_download,
    "changed-bytes": changed_bytes,
}
