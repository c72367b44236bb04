"""Compares the CPU time per cache hit of several builds or settings of the node in one interleaved run.

    PYTHONPATH=scripts python3 -m bench.compare_hits --output hits.json before=/usr/bin/edgenode after=./edgenode

The first variant is the baseline. It fills one store, and every variant gets a copy, so all must read its format.
List the baseline twice under different names to see the noise. Requires wrk.
"""

# The modules that start servers and generate load have no annotations.
# mypy: allow-untyped-calls

import argparse
import datetime
import json
import os
import re
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import (
    client,
    cpu,
    hot_large,
    load,
    machine,
    processes,
    report_rows,
    results,
    rounds,
    servers,
)
from .content import Content

CONNECTIONS = 64
SMALL_BYTES = 1000
LARGE_BYTES = 16_000_000
LARGE_PULLS = 200
# The response cache drops entries that are idle while other variants run. Sets up to this size fit it and are
# requested once before every sample.
REWARM_LIMIT = 5_000

PREFIX_RULES = "".join(
    f'[[access.rule]]\ncontent = "go/corp.test/team{number}"\nwho = "anyone"\ngive = "private"\n'
    f'[[policy]]\nmodule = "corp.test/withdrawn{number}"\nversion = "v1.{number}.0"\n'
    'action = "deny"\nreason = "withdrawn"\n'
    for number in range(5_000)
)
REGEX_RULES = "".join(
    f'[[policy]]\nmodule = "re:.*/withdrawn{number}(/.*)?"\naction = "deny"\nreason = "withdrawn"\n'
    for number in range(10)
)


@dataclass(frozen=True)
class Case:
    """A workload: requests in random order for `count` cached objects of one kind."""

    kind: str
    count: int
    new_connections: bool = False
    credentials: bool = False
    rules: str = ""


CASES = {
    "small-5000": Case("modules", 5_000),
    "small-100000": Case("modules", 100_000),
    "small-credentials": Case("modules", 100, credentials=True),
    "new-connections": Case("modules", 5_000, new_connections=True),
    "rules": Case("modules", 5_000, rules=PREFIX_RULES),
    "regex-rules": Case("modules", 5_000, credentials=True, rules=REGEX_RULES),
    "manifests": Case("manifests", 100),
    "manifests-credentials": Case("manifests", 100, credentials=True),
    "large": Case("blobs", 4),
}


@dataclass(frozen=True)
class Variant:
    name: str
    binary: str
    environment: dict[str, str]

    def version(self) -> str:
        return str(processes.run([self.binary, "version"])).split()[1]


def parse_variant(text: str) -> Variant:
    """Parses NAME=BINARY[,VARIABLE=VALUE...]."""
    parts = [part.partition("=") for part in text.split(",")]
    if not all(key and separator for key, separator, _ in parts):
        raise argparse.ArgumentTypeError(f"expected NAME=BINARY[,VARIABLE=VALUE...], got {text}")
    name, _, program = parts[0]
    binary = shutil.which(program)
    if not binary:
        raise argparse.ArgumentTypeError(f"not an executable: {program}")
    return Variant(name, binary, {key: value for key, _, value in parts[1:]})


def create_objects(content: Any, kind: str, count: int) -> list[str]:
    """Writes objects to the upstream's directory and returns their request paths."""
    if kind == "modules":
        return list(content.mods(count, SMALL_BYTES))
    prefix = f"/v2/{content.repository}/{kind}/sha256:"
    if kind == "manifests":
        return [prefix + content.manifest(SMALL_BYTES) for _ in range(count)]
    return [prefix + content.blob(LARGE_BYTES) for _ in range(count)]


def fill_store(store: Path, cases: Sequence[Case], baseline: Variant) -> dict[str, list[str]]:
    """Returns the request paths by kind of object. Fills `store` first, unless an earlier run has."""
    listing = store / "paths.json"
    counts = {case.kind: case.count for case in sorted(cases, key=lambda case: case.count)}
    if listing.exists():
        paths: dict[str, list[str]] = json.loads(listing.read_text())
        if any(len(paths.get(kind, [])) < count for kind, count in counts.items()):
            raise processes.Failed(f"{store} was filled for other cases; use another directory")
        return dict(paths)
    print("filling the store", file=sys.stderr)
    content = Content(str(store / "upstream"))
    paths = {kind: create_objects(content, kind, count) for kind, count in counts.items()}
    with servers.upstream(content.folder) as upstream:
        node = servers.node(str(store), upstream.port, binary=baseline.binary)
        for kind, listed in paths.items():
            if kind == "blobs":
                hot_large.pull(node.port, [(path, LARGE_BYTES) for path in listed], False)
            else:
                load.fill(node.port, load.listed(str(store), kind, listed), str(store))
        node.stop(patience=60)
    shutil.rmtree(content.folder)
    listing.write_text(json.dumps(paths))
    return paths


def create_token(binary: str, credentials_file: Path) -> str:
    """Writes a credentials file with one token and returns the token."""
    done = subprocess.run([binary, "token", "bench"], capture_output=True, text=True, check=True)
    credentials_file.touch(mode=0o600)
    credentials_file.write_text(done.stdout)
    token = re.search(r"edgenode_[\w-]+", done.stderr)
    if not token:
        raise processes.Failed("`edgenode token` printed no token")
    return token[0]


def cpu_seconds(pid: int) -> float:
    """Reads the CPU clock of a process (see clock_getcpuclockid(3)); /proc/PID/stat has only 10 ms steps."""
    return time.clock_gettime(~pid << 3 | 2)


def measure(case: Case, paths: list[str], variants: Sequence[Variant], count: int, work: Path) -> dict[str, list[float]]:
    """Returns the CPU time per request in microseconds, `count` samples for each variant."""
    token, configuration = "", case.rules
    if case.credentials:
        token = create_token(variants[0].binary, work / "credentials")
        configuration = f'[access]\ncredentials_file = "{work}/credentials"\n{case.rules}'
    # This upstream is empty, so a cache miss fails the run.
    upstream = servers.upstream(str(work / "empty"))
    nodes = {
        variant.name: servers.node(
            str(work / str(index)),
            upstream.port,
            extra=configuration,
            binary=variant.binary,
            environment={**os.environ, **variant.environment},
        )
        for index, variant in enumerate(variants)
    }
    listing = load.listed(str(work), "paths", paths)

    def wrk(port: int, seconds: int, **options: object) -> int:
        options.update(closes=case.new_connections, token=token)
        return int(load.wrk(port, listing, CONNECTIONS, seconds, str(work), **options)["requests"])

    def warm(port: int) -> None:
        if case.kind == "blobs":
            hot_large.pull(port, [(path, LARGE_BYTES) for path in paths], False)
        else:
            wrk(port, 600, order="once")

    def run_load(port: int, seed: int) -> int:
        if case.kind != "blobs":
            return wrk(port, 1, seed=seed)
        hot_large.pull(port, [(paths[index % len(paths)], LARGE_BYTES) for index in range(LARGE_PULLS)], False)
        return LARGE_PULLS

    def sample(name: str, round_index: int) -> dict[str, float]:
        node = nodes[name]
        if case.count <= REWARM_LIMIT:
            warm(node.port)
        before = cpu_seconds(node.pid)
        requests = run_load(node.port, round_index + 1)
        return {"cpu": round((cpu_seconds(node.pid) - before) / requests * 1e6, 3)}

    for node in nodes.values():
        warm(node.port)
    cpu.wait_until_calm(nodes.values(), seconds=20)
    with cpu.apart(nodes.values()):
        samples = rounds.alternate(list(nodes), count, sample)
    if client.counted(upstream.port)["requests"]:
        raise processes.Failed("a node contacted the upstream, so not all requests were hits")
    processes.stop_all()
    return {name: found["cpu"] for name, found in samples.items()}


def summarize(name: str, samples: dict[str, list[float]]) -> str:
    """Formats the medians, their ratios to the first variant, and how often each variant was the slower one."""
    baseline = next(iter(samples))
    cells = {variant: report_rows.number(statistics.median(values)) for variant, values in samples.items()}
    lines = [f"{name}: median CPU time per request"]
    for variant, values in samples.items():
        line = f"  {variant:<20}{cells[variant]:>8} µs"
        if variant != baseline:
            slower = sum(value > other for value, other in zip(values, samples[baseline], strict=True))
            line += f"  {report_rows.ratio(cells[variant], cells[baseline])} of {baseline}"
            line += f", slower in {slower} of {len(values)} rounds"
        lines.append(line)
    return "\n".join(lines)


def compare(arguments: argparse.Namespace, work: Path) -> None:
    variants: list[Variant] = arguments.variants
    store = (arguments.store or work / "store").absolute()
    paths = fill_store(store, [CASES[name] for name in arguments.cases], variants[0])
    for index in range(len(variants)):
        shutil.copytree(store / "data", work / str(index) / "data", ignore=shutil.ignore_patterns("*.sock"))
    os.sync()
    for name in arguments.cases:
        case = CASES[name]
        samples = measure(case, paths[case.kind][: case.count], variants, arguments.rounds, work)
        print(summarize(name, samples), flush=True)
        record = {
            "date": datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%d %H:%M UTC"),
            "machine": machine.describe(),
            "unit": "µs of CPU time per request",
            "variants": {each.name: {"version": each.version(), "environment": each.environment} for each in variants},
            "samples": samples,
        }
        results.save(str(arguments.output.absolute()), name, record)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="bench.compare_hits", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("variants", nargs="+", type=parse_variant, metavar="NAME=BINARY[,VARIABLE=VALUE...]")
    parser.add_argument(
        "--cases",
        type=lambda text: text.split(","),
        default="small-5000,small-100000",
        help=f"comma-separated, of: {', '.join(CASES)} (default: %(default)s)",
    )
    parser.add_argument("--rounds", type=int, default=10, help="samples per variant and case (default: %(default)s)")
    parser.add_argument("--output", type=Path, required=True, help="JSON file for the samples; its other cases are kept")
    parser.add_argument("--store", type=Path, help="keep the filled store in this directory and reuse it in later runs")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.cases if name not in CASES]:
        parser.error(f"unknown case: {', '.join(unknown)}")
    if len({variant.name for variant in arguments.variants}) < len(arguments.variants):
        parser.error("variant names must be unique")
    if arguments.rounds < 1:
        parser.error("--rounds must be at least 1")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with tempfile.TemporaryDirectory(prefix="edgenode-bench-") as work:
        try:
            compare(arguments, Path(work))
        except processes.Failed as error:
            sys.exit(f"compare_hits: {error}")
        finally:
            processes.stop_all()


if __name__ == "__main__":
    main()
