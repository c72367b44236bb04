"""Section `far`: the go command fetches from a distant upstream, directly and through a node with an empty cache."""

# mypy: allow-untyped-calls

import re
import shutil
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from .client import get
from .clients import Modules
from .processes import Failed, run
from .results import OURS, Result
from .rounds import ROUNDS, alternate

ROUND_TRIP = 0.15
DIRECT = "direct"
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
    modules = Modules(bench, ROUND_TRIP)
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

    def one(client: Callable[[int | None], float], name: str, _: int) -> dict[str, float | None]:
        if name == DIRECT:
            return {"wall": client(None)}
        with modules.node(f"{bench.folder}/node") as node:
            found = {"wall": client(node.port), "unused": final_unused_share(node.port)}
        shutil.rmtree(node.folder)
        return found

    cases: dict[str, Callable[[int | None], float]] = {
        "go mod download": go_download,
        "go mod tidy": go_tidy,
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
