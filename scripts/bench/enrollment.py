"""Section `enrollment`: simulated sites join a head office, and then report to it."""

# mypy: allow-untyped-calls

import http.client
import json
import os
import re
import resource
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from .cpu import wait_until_idle
from .hosted_push import cpu_seconds, peak_memory
from .processes import Failed, Program, run
from .results import OURS, Result
from .simulated_join import JOIN, bearer_token, join_request
from .simulated_site import SimulatedSite

PORT = 22510
INTERVAL = 30


def body(connection: http.client.HTTPSConnection) -> bytes:
    response = connection.getresponse()
    if response.status != 200:
        raise Failed(f"status {response.status}: {response.read()!r}")
    return response.read()


def measure(bench: Any) -> Result:
    result, count, config = Result(), bench.choose(1000, 100), Path(bench.folder, "cluster.toml")
    tables = {unit: result.table(f"Enrollment, {unit}", unit) for unit in ("s", "share", "MB")}
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)

    def record(name: str, unit: str, value: float) -> None:
        tables[unit].add(name, OURS, [value])
        bench.say(f"{name}: {value:.3f} {unit}")

    def command(*words: str) -> list[str]:
        return [os.environ["EDGENODE"], *words, "--config", str(config)]

    def enroll(number: int) -> tuple[SimulatedSite, http.client.HTTPSConnection]:
        site = SimulatedSite(f"shop-{number}")
        source = f"127.1.{number // 250}.{number % 250 + 1}"
        connection = http.client.HTTPSConnection("127.0.0.1", PORT, timeout=60, source_address=(source, 0), context=context)
        change = {"action": "add", "name": site.name, "labels": ["region=north"]}
        connection.request("POST", "/api/v1/sites", json.dumps(change), {"Authorization": f"Bearer {admin}"})
        token = json.loads(body(connection))["token"]
        connection.request("POST", JOIN, join_request(site, token))
        body(connection)
        connection.close()
        return site, connection

    def report(seconds: float) -> None:
        start = time.monotonic()
        for number, (site, connection) in enumerate(sites):
            time.sleep(max(0, start + seconds * number / count - time.monotonic()))
            connection.request("GET", site.report(), headers={"Authorization": f"Bearer {bearer_token(site)}"})
            body(connection)

    config.write_text(
        f'sumdb = []\n[node]\ndata_dir = "{bench.folder}/data"\nlisten = ["127.0.0.1:{PORT}"]\n'
        '[go]\nupstreams = "off"\n[registry]\npublic = false\n'
        # On a busy machine, opening all connections can take longer than the default timeout.
        '[limits]\nidle_timeout = "10m"\n'
    )
    admin = re.findall(r"admin token\s+(\S+)", run(command("setup", "--name", "localhost")))[0]
    office = Program("edgenode", command("run"), f"{bench.folder}/log").wait_for_port(PORT)
    office.wait_until(lambda: "serving url" in Path(office.log).read_text())
    context = ssl.create_default_context(cafile=f"{bench.folder}/data/tls/ca.crt")
    start, cpu = time.monotonic(), cpu_seconds([office])
    with ThreadPoolExecutor(4) as pool:
        sites = list(pool.map(enroll, range(count)))
    record("add and join", "s", time.monotonic() - start)
    wait_until_idle([office])
    record("head office CPU time", "s", cpu_seconds([office]) - cpu)
    report(0)
    cpu = cpu_seconds([office])
    report(INTERVAL)
    record("head office CPU", "share", (cpu_seconds([office]) - cpu) / INTERVAL)
    start = time.monotonic()
    if run(command("site", "list")).count(" enrolled ") != count:
        raise Failed("not all sites are enrolled")
    record("site list", "s", time.monotonic() - start)
    start = time.monotonic()
    run(command("site", "add", "shop-last"))
    record("site add", "s", time.monotonic() - start)
    record("head office memory", "MB", peak_memory([office]) / 1e6)
    return result
