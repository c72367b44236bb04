"""Section `bucket`: pushes and pulls with a MinIO bucket behind the node, beside docker-registry's S3 driver."""

# mypy: allow-untyped-calls

import hashlib
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from . import cpu, load, machine, servers
from .client import check
from .content import Content
from .hosted_push import REGISTRY, SHAPES, peak_memory
from .hosting import PARALLEL_UPLOADS, Blob, Client, Image, push_in_parallel
from .hot_small import Comparison
from .processes import Failed, Program, free_port, run
from .results import OURS, Result
from .rounds import ROUNDS, alternate

KEY, SECRET = "bench-access-key", "bench-secret-key"
REDIRECTING, WITHOUT = "docker-registry, redirects", "edgenode without a bucket"
HOSTED = '[[registry.hosted]]\nname = "bench"\npush = ["anyone"]\n'


class Servers:
    """One MinIO with one bucket, and the servers that use it."""

    def __init__(self, root: str, folder: Path) -> None:
        program, self.folder, port = Path(root, ".cache/checkers/bin/minio"), folder, free_port()
        if not program.exists():
            raise Failed("MinIO is not installed; install micromamba and run scripts/setup-checkers.sh")
        environment = {"HOME": str(folder), "MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET}
        environment |= {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "MINIO_CI_CD": "on"}
        words = [str(program), "server", "--quiet", "--address", f"127.0.0.1:{port}", str(folder / "minio")]
        self.minio, self.endpoint = Program("minio", words, environment=environment), f"http://127.0.0.1:{port}"
        self.minio.wait_for_port(port)
        signing = ["--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{KEY}:{SECRET}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        run(["curl", "-fsS", "--retry", "5", *signing, "-X", "PUT", f"{self.endpoint}/bench"])

    def node(self, name: str, prefix: str | None) -> Any:
        bucket = f'[bucket]\nurl = "s3://bench/{prefix}"\nendpoint = "{self.endpoint}"\n' if prefix else ""
        environment = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "HOME": str(self.folder)}
        extra = f'{HOSTED}{bucket}[store]\ncapacity = "30 GB"\n'
        node = servers.node(str(self.folder / name), 1, extra=extra, environment=environment)
        if prefix:
            command = [os.environ["EDGENODE"], "bucket", "attach", "--config", node.configuration]
            subprocess.run(command, env=environment, check=True, stdout=subprocess.DEVNULL)
        return node

    def registry(self, redirects: bool) -> Any:
        port = free_port()
        driver = f"accesskey: {KEY}, secretkey: {SECRET}, region: us-east-1, bucket: bench, rootdirectory: /registry"
        configuration = servers.write(
            str(self.folder / f"registry-{port}.yml"),
            "version: 0.1\nlog: {level: error, accesslog: {disabled: true}}\n"
            f"storage: {{cache: {{blobdescriptor: inmemory}}, redirect: {{disable: {str(not redirects).lower()}}}, "
            f's3: {{{driver}, regionendpoint: "{self.endpoint}", secure: false}}}}\nhttp: {{addr: "127.0.0.1:{port}"}}\n',
        )
        started: Any = Program(REGISTRY, [servers.needed(REGISTRY), "serve", configuration], environment={"HOME": str(self.folder)})
        started.port = port
        return started.wait_for_port(port)


def pull(port: int, image: Image, tag: str) -> None:
    """Pulls an image over several connections. curl discards the layers, so that the client takes little CPU time."""

    def download(blob: Blob) -> None:
        url = f"http://127.0.0.1:{port}/v2/bench/app/blobs/{blob.digest}"
        if run(["curl", "-fsSL", "-o", "/dev/null", "-w", "%{size_download}", url]).strip() != str(blob.size):
            raise Failed(f"{url} has the wrong length")

    with Client(port) as client:
        client.connection.request("GET", f"{client.base}/manifests/{tag}", headers={"Accept": "application/vnd.oci.image.manifest.v1+json"})
        if client.connection.getresponse().read() != image.manifest:
            raise Failed(f"port {port} serves the wrong manifest for {tag}")
    with ThreadPoolExecutor(PARALLEL_UPLOADS) as pool:
        list(pool.map(download, [image.config, *image.layers]))


def transfers(bench: Any, result: Result, site: Servers) -> None:
    size, content = bench.choose(200_000_000, 20_000_000), Content(str(site.folder / "content"))
    writers = {OURS: site.node("writer", "images"), REGISTRY: site.registry(False)}
    readers = {OURS: site.node("reader", "images"), REGISTRY: writers[REGISTRY], REDIRECTING: site.registry(True)}
    everything, table = [site.minio, *writers.values(), *readers.values()], result.table("Time", "s")
    used = result.table("CPU time", "s")
    for shape, shares in SHAPES.items():
        bench.say(f"{size // 10**6} MB in {shape}")
        images = []
        for number in range(bench.choose(ROUNDS, 1)):
            blobs = [(content.blob(size * share // 100), size * share // 100) for share in shares]
            images.append(Image(str(number), [Blob(f"sha256:{name}", length, Path(content.blob_file(name))) for name, length in blobs]))
        for case, programs, transfer in ("push", writers, push_in_parallel), ("cold pull", readers, pull):

            def one(name: str, number: int, programs: Any = programs, transfer: Any = transfer, images: Any = images) -> dict[str, float]:
                cpu.wait_until_calm(everything, bench.choose(10, 1))
                os.sync()
                machine.take_memory(size * 6)
                # This process counts the CPU time of its clients once they have exited.
                server, others = programs[name].tree(), [os.getpid(), *site.minio.tree()]
                server_before, others_before, start = cpu.seconds_of(server), cpu.seconds_of(others), time.perf_counter()
                transfer(programs[name].port, images[number], f"{len(images[number].layers)}-{number}")
                wall, beside = time.perf_counter() - start, cpu.seconds_of(others) - others_before
                cpu.wait_until_idle([programs[name]])
                seconds = cpu.seconds_of(server) - server_before
                return {"wall": wall, "server": seconds, "total": seconds + beside}

            for name, found in alternate(list(programs), len(images), one).items():
                table.add(f"{case}, {shape}", name, found["wall"])
                if name != REDIRECTING:
                    used.add(f"{case}, {shape}", name, found["server"])
                    used.add(f"{case}, {shape}, with MinIO and the client", name, found["total"])
        last = images[-1].layers[-1]
        check(readers[OURS].port, f"/v2/bench/app/blobs/{last.digest}", last.size, last.digest.removeprefix("sha256:"))
    for program in everything[1:]:
        program.stop()


def hits(bench: Any, result: Result, site: Servers) -> None:
    nodes = {OURS: site.node("hits", "hits"), WITHOUT: site.node("plain", None)}
    images = [Image(str(number), [Blob.of(os.urandom(1000)) for _ in range(10)]) for number in range(bench.choose(100, 10))]
    for node in nodes.values():
        with Client(node.port) as client:
            for number, image in enumerate(images):
                client.push(image, str(number))
    paths = [f"/v2/bench/app/blobs/{layer.digest}" for image in images for layer in image.layers]
    paths += [f"/v2/bench/app/manifests/{number}" for number in range(len(images))]
    Comparison(bench, result, rounds=3).run("hits", nodes, load.listed(str(site.folder), "paths", paths))
    for node in nodes.values():
        node.stop()


def memory(bench: Any, result: Result, site: Servers) -> None:
    table = result.table("Peak memory", "MB", scale=1e-6)
    for name, size in bench.choose({"1 GB": 10**9}, {"1 GB": 10**7}, long={"1 GB": 10**9, "10 GB": 10**10}).items():
        bench.say(f"a layer of {name}")
        file = site.folder / "layer"
        with file.open("w+b") as layer:
            layer.truncate(size)
            image = Image(name, [Blob(f"sha256:{hashlib.file_digest(layer, 'sha256').hexdigest()}", size, file)])
        for case, transfer in ("push", push_in_parallel), ("cold pull", pull):
            node = site.node("large", "large")
            transfer(node.port, image, str(size))
            table.add(f"{case}, {name}", OURS, [peak_memory([node])])
            node.stop()
            run(["rm", "-r", node.folder])


def measure(bench: Any) -> Result:
    result, site = Result(), Servers(bench.root, Path(bench.folder))
    for part in transfers, hits, memory:
        part(bench, result, site)
    return result
