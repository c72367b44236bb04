"""The cases of section `peers` in which the sender lacks the old release, compared with casync."""

# mypy: allow-untyped-calls

import os
import re
import tempfile
import time
import zipfile
from collections.abc import Callable, Mapping, Sequence
from functools import cache, partial
from pathlib import Path
from typing import Any

from . import families, processes, servers
from .baseline_cache import cached
from .peers_run import Run
from .peers_sources import INVENTORY_SECONDS, MB, MBIT, settle
from .stores import bytes_below
from .update_pairs import HELD_OUT, TUNED, VERSIONED_PATH, Layers

MODULE_UPDATES = 10
# The average chunk sizes that casync is tried with are 2 to these powers.
CHUNK_SIZE_POWERS = range(9, 19)
FIRST_POWER = 12
# Gives releases to the upstream of a lab, and returns for each a function with which a node fetches it.
Publish = Callable[[Any], Sequence[Callable[[Any], object]]]


def casync_bytes(trees: Sequence[Path], chunk_size: int) -> int:
    """Returns the bytes of the indexes and the new compressed chunks of all trees but the first."""
    with tempfile.TemporaryDirectory(dir=trees[0].parent) as folder:
        sizes = []
        for tree in trees:
            options = [f"--store={folder}/chunks.castr", f"--chunk-size={chunk_size}", "--without=all", "--with=symlinks"]
            processes.run([servers.needed("casync"), "make", *options, f"{folder}/{tree.name}.caidx", str(tree)], 1800)
            sizes.append(bytes_below(folder))
    return int(sizes[-1] - sizes[0])


def best_of_casync(archives: Sequence[Path]) -> Sequence[float]:
    """Returns the fewest bytes with which casync updates the files of the first archive to those of each later one, and the chunk size."""

    def search() -> Sequence[float]:
        with tempfile.TemporaryDirectory() as folder:
            trees = [unpack(archive, Path(folder, str(number))) for number, archive in enumerate(archives)]
            cost = cache(lambda power: casync_bytes(trees, 1 << power))
            power = FIRST_POWER
            for step in 1, -1:
                while power + step in CHUNK_SIZE_POWERS and cost(power + step) < cost(power):
                    power += step
            return [cost(power), 1 << power]

    return cached("casync", archives, search)


def unpack(archive: Path, folder: Path) -> Path:
    """A module's files lose their common directory, which has the version."""
    folder.mkdir()
    if archive.suffix != ".zip":
        processes.run(["tar", "-xf", str(archive), "-C", str(folder)], 600)
        return folder
    with zipfile.ZipFile(archive) as module:
        for entry in module.infolist():
            entry.filename = entry.filename.partition("@")[2].partition("/")[2]
            module.extract(entry, folder)
    return folder


def crossed(run: Run, publish: Publish, uses_chunks: bool) -> int:
    """Returns the bytes on the link while a node gets each release but the first from a peer that has only that release."""
    with run.lab() as lab:
        office, shop = lab.site("office"), lab.site("shop")
        first, *updates = publish(lab)
        # Without `zone_order`, the node could prefer the upstream.
        [node] = lab.cluster(lab.node("shop", shop, cluster='zone_order = ["office"]', bandwidth=f"deltas = {str(uses_chunks).lower()}"))
        if uses_chunks:
            first(node)
        shop.link.shape(10 * MBIT)
        total = 0
        for number, fetch in enumerate(updates):
            [peer] = lab.join(lab.node(f"office{number}", office))
            fetch(peer)
            time.sleep(INVENTORY_SECONDS)
            settle(lab.members)
            before, from_upstream = shop.link.crossed, lab.upstream.link.sent
            fetch(node)
            total += shop.link.crossed - before
            if (sent := lab.upstream.link.sent - from_upstream) > MB:
                run.bench.say(f"the upstream sent {sent} bytes instead of the peer")
            peer.shut_down()
    return total


def compare(run: Run, row: str, publish: Publish, size: int, archives: Sequence[Path]) -> dict[str, float]:
    """Records the bytes of the updates by their size. Returns them by those of a whole transfer and, with `archives`, of casync."""
    ours, whole = run.helpers("zones").together(partial(crossed, run, publish), [True, False])
    run.record(row, "share of the size", ours / size)
    run.record(row, "share of the size", whole / size, column="whole transfer")
    ratios = {"a whole transfer": ours / whole}
    if archives:
        casync, chunk_size = best_of_casync(archives)
        run.bench.say(f"{row}: {ours} bytes against {casync:.0f} of casync, with chunks of {chunk_size:.0f} bytes")
        run.record(row, "share of the size", casync / size, column="casync")
        ratios["casync"] = ours / casync
    return ratios


def record_worst(run: Run, row: str, results: Sequence[Mapping[str, float]]) -> None:
    for baseline in results[0] if results else []:
        run.record(f"{row}, by {baseline}", "ratio", max(ratios[baseline] for ratios in results))


def publish_layers(run: Run, layers: Sequence[bytes], lab: Any) -> Sequence[Callable[[Any], object]]:
    upstreams = run.helpers("upstreams")
    fetches = []
    for number, layer in enumerate(layers):
        descriptor = upstreams.descriptor(layer, "application/vnd.oci.image.layer.v1.tar+gzip")
        lab.upstream.add("app", str(number), upstreams.Image(str(number), layer, layers=[descriptor]))
        fetches.append(partial(lambda tag, node: node.pull(f"app:{tag}"), number))
    return fetches


def layer_pairs(run: Run) -> None:
    """`BENCH_UPDATES` is a regular expression that selects pairs by name."""
    if run.is_baseline:
        return
    layers = Layers(Path(run.bench.root))
    results = []
    for pair in run.bench.choose([*TUNED, *HELD_OUT, VERSIONED_PATH], [TUNED[3]]):
        if re.search(os.environ.get("BENCH_UPDATES", ""), pair.name):
            tars = layers.tars(pair)
            blobs = [layers.compressed(tar).read_bytes() for tar in tars]
            results.append(compare(run, pair.name, partial(publish_layers, run, blobs), len(blobs[1]), tars))
        else:
            run.result.missing.append(f"{pair.name} without a base at the sender (not selected)")
    if not run.result.missing:
        record_worst(run, "worst pair", results)


def unrelated_layers(run: Run) -> None:
    if run.is_baseline:
        return
    layers = Layers(Path(run.bench.root))
    old, new = (layers.compressed(layers.tars(pair)[0]).read_bytes() for pair in (TUNED[3], HELD_OUT[0]))
    noise = run.helpers("wan_images").layer_of(os.urandom(len(old)))
    rows = {"unrelated layer": new, "incompressible layer": noise}
    results = [compare(run, row, partial(publish_layers, run, [old, layer]), len(layer), []) for row, layer in rows.items()]
    record_worst(run, "worst unrelated layer", results)


def module_versions(run: Run) -> None:
    if run.is_baseline:
        return
    zips = sorted(Path(run.bench.root, ".cache/families/x-net").glob("*.zip"), key=lambda path: families.order(path.stem.partition("@")[2]))
    if len(zips) <= MODULE_UPDATES:
        raise processes.Failed("the zips of x/net are missing; make them with `scripts/pack-releases.sh ../net golang.org/x/net 40`")
    zips = zips[-1 - run.bench.choose(MODULE_UPDATES, 2) :]

    def publish(lab: Any) -> Sequence[Callable[[Any], object]]:
        return [partial(lambda path, node: node.get(path), lab.upstream.publish_module(path.read_bytes())) for path in zips]

    size = sum(path.stat().st_size for path in zips[1:])
    record_worst(run, "module versions", [compare(run, "module versions", publish, size, zips)])


CASES = {"chunks-of-layers": layer_pairs, "chunks-of-unrelated-layers": unrelated_layers, "chunks-of-modules": module_versions}
