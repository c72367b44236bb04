"""Section `far`: real clients fetch from a distant upstream, directly and through a node with an empty cache."""

# mypy: allow-untyped-calls

import io
import random
import re
import shutil
import tarfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from . import servers
from .client import get
from .clients import Modules
from .hosting import Blob, Client, Image
from .images import Containerd
from .processes import Failed, run
from .results import OURS, Result
from .rounds import ROUNDS, alternate

ROUND_TRIP = 0.15
DIRECT = "direct"
LAYER_SIZES = [100_000 + 400_000 * number // 19 for number in range(20)]
READ_AHEAD = "edgenode_read_ahead_bytes_total"
READ_AHEAD_USED = "edgenode_read_ahead_used_bytes_total"
SERVED = "edgenode_served_bytes_total"
TIDY_IMPORTS = Path(__file__).with_name("tidy_imports.txt")


def tidy(modules: Modules, proxy: str, database: str) -> tuple[float, int]:
    """Runs `go mod tidy` without a go.sum and with `database` as GOSUMDB. Returns the seconds and the number of modules downloaded."""
    home, environment = modules.new_client(proxy)
    module = Path(home, "module")
    packages = [line for line in TIDY_IMPORTS.read_text().splitlines() if not line.startswith("#")]
    (module / "main.go").write_text("package main\n\n" + "".join(f'import _ "{name}"\n' for name in packages) + "\nfunc main() {}\n")
    (module / "go.sum").unlink(missing_ok=True)
    start = time.perf_counter()
    run([modules.go, "mod", "tidy"], 300, cwd=module, env=environment | {"GOSUMDB": database})
    seconds = time.perf_counter() - start
    downloads = Path(home, "go/pkg/mod/cache/download")
    if not any(downloads.glob("sumdb/**/lookup")):
        raise Failed("go mod tidy did not use the checksum database")
    count = len(list(downloads.rglob("*.zip")))
    shutil.rmtree(home)
    return seconds, count


def small_layers() -> Image:
    """Returns an image in which each layer has one file of incompressible data."""
    generator, layers = random.Random(0), []
    for number, size in enumerate(generator.sample(LAYER_SIZES, len(LAYER_SIZES))):
        archive, entry = io.BytesIO(), tarfile.TarInfo(f"file-{number}")
        entry.size = size
        with tarfile.open(fileobj=archive, mode="w") as tar:
            tar.addfile(entry, io.BytesIO(generator.randbytes(size)))
        layers.append(Blob.of(archive.getvalue()))
    return Image("far", layers)


def counter(metrics: str, name: str) -> float | None:
    """Returns the sum of a counter over all its labels, or None if the node does not export it."""
    values = re.findall(rf"^{name}(?:\{{.*\}})? (\S+)$", metrics, re.MULTILINE)
    return sum(map(float, values)) if values else None


def unused_share(metrics: str) -> float | None:
    """Returns the unused read-ahead bytes as a share of the bytes served, or None if a counter is absent."""
    fetched, used, served = (counter(metrics, name) for name in (READ_AHEAD, READ_AHEAD_USED, SERVED))
    if fetched is None or used is None or not served:
        return None
    return (fetched - used) / served


def final_unused_share(port: int) -> float | None:
    """Waits until the counters stop changing, because read-ahead can continue after the client has finished."""
    previous = None
    for _ in range(60):
        share = unused_share(get(port, "/metrics")[2].decode())
        if share is None or share == previous:
            return share
        previous = share
        time.sleep(1)
    raise Failed("the node still reads ahead a minute after the client finished")


def measure(bench: Any) -> Result:
    result = Result()
    wall, unused = result.table("Seconds of the client", "s"), result.table("Unused read-ahead", "%", scale=100)
    modules, containerd = Modules(bench, ROUND_TRIP), Containerd(bench, "bench/app:1")
    origin, image = servers.docker_registry(f"{bench.folder}/origin"), small_layers()
    with Client(origin.port) as client:
        client.push(image, "1")
    relay = servers.relay(origin.port, ROUND_TRIP)
    tidied: set[int] = set()

    # Each client takes the node's port, or None to use the upstream directly, and returns its seconds.
    def proxy(port: int | None) -> str:
        return f"http://127.0.0.1:{port}" if port else str(modules.about["url"])

    def go_download(port: int | None) -> float:
        return float(modules.download(proxy(port))[0])

    def go_tidy(port: int | None) -> float:
        # Without a URL, go reaches the checksum database through the proxy's /sumdb/.
        key = modules.about["databaseKey"]
        seconds, count = tidy(modules, proxy(port), key if port else f"{key} {modules.about['databaseURL']}")
        tidied.add(count)
        return seconds

    def pull(options: list[str], port: int | None) -> float:
        # `ctr content fetch` has no option that limits downloads. The native snapshotter works on every file system.
        seconds, size = containerd.fetch(port or relay.port, port or relay.port, ["images", "pull", "--snapshotter", "native", *options])
        if size < sum(LAYER_SIZES):
            raise Failed(f"containerd stored only {size} bytes of the image")
        return float(seconds)

    def one(client: Callable[[int | None], float], name: str, _: int) -> dict[str, float | None]:
        if name == DIRECT:
            return {"wall": client(None)}
        with modules.node(f"{bench.folder}/node", relay.port) as node:
            found = {"wall": client(node.port), "unused": final_unused_share(node.port)}
        shutil.rmtree(node.folder)
        return found

    cases: dict[str, Callable[[int | None], float]] = {
        "go mod download": go_download,
        "go mod tidy": go_tidy,
        "image, 3 downloads": partial(pull, ["--max-concurrent-downloads", "3"]),
        "image, unlimited downloads": partial(pull, []),
    }
    for case, fetch in cases.items():
        bench.say(case)
        for name, found in alternate([DIRECT, OURS], bench.choose(ROUNDS, 1), partial(one, fetch)).items():
            wall.add(case, name, found["wall"])
            unused.add(case, name, found.get("unused"))
    result.notes.append(f"`go mod tidy` downloaded {' or '.join(map(str, sorted(tidied)))} modules each time.")
    if unmeasured := [case for case in cases if case not in unused.cases]:
        result.missing.append(f"unused read-ahead ({'; '.join(unmeasured)}), because the node did not export its counters")
    return result
