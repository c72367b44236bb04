"""Section `kubernetes`: two kubelets behind a slow link deploy an image, and then its next release."""

# mypy: allow-untyped-calls

import importlib
import os
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from .processes import Failed, run
from .results import OURS, Result
from .update_pairs import HELD_OUT, Layers

DIRECT, FLEET = "direct", "edgenode with a head office"
RATE = "20mbit"
# Seconds after the pods are ready in which traffic still counts, because nodes also fetch in the background.
SETTLING_TIME = 5


def start_site(cleanup: ExitStack, competitor: str) -> Any:
    """Returns a cluster of the chart's test harness, on which a pod has already run."""
    clusters, images, releases = (importlib.import_module(f"kubernetes_{name}") for name in ("cluster", "images", "release"))
    cluster = clusters.Cluster(cleanup)
    cluster.add_workers("trixie", "trixie")
    if competitor != DIRECT:
        release = releases.Release(cluster)
        if competitor == FLEET:
            releases.HeadOffice(cluster).create_join_secret()
        release.install()
        release.wait_for_peers()
        release.wait_until_kept(releases.NODE_IMAGE, clusters.PAUSE)
    cluster.internet.push("docker.io/shop/base:1", images.busybox())
    cluster.deploy("base", "docker.io/shop/base:1")
    cluster.wait_for_rollout("base")
    cluster.internet.run(f"tc qdisc add dev eth0 root tbf rate {RATE} burst 32kb latency 200ms")
    return cluster


def measure(bench: Any) -> Result:
    if os.geteuid() != 0 or not os.path.isdir("/sys/fs/cgroup/memory"):
        raise Failed("the kubelets need root and cgroup v1")
    run([f"{bench.root}/scripts/setup-kubernetes.sh"], 900)
    if not Path(bench.root, ".cache/kubernetes/conda/bin/kubelet").exists():
        raise Failed("install micromamba, which downloads Kubernetes")
    sys.path.append(f"{bench.root}/Tests/Scenarios")
    layers, result = Layers(Path(bench.root)), Result()
    images = [importlib.import_module("kubernetes_images").busybox()] * 2
    for pair in HELD_OUT[: bench.choose(1, 1, long=3)]:
        images = [image.with_layer(layers.compressed(tar).read_bytes()) for image, tar in zip(images, layers.tars(pair), strict=True)]
    sizes = [sum(map(len, image.layers[1:])) / 1e6 for image in images]
    result.notes.append(f"The layers of the two releases have {sizes[0]:.1f} and {sizes[1]:.1f} MB.")
    traffic, duration = result.table("WAN traffic", "MB", scale=1e-6), result.table("Time until all pods are ready", "s")
    for competitor in DIRECT, OURS, FLEET:
        with ExitStack() as cleanup:
            cluster = start_site(cleanup, competitor)
            for tag, case in enumerate(("first deployment", "update")):
                reference = f"docker.io/shop/till:{tag}"
                cluster.internet.push(reference, images[tag])
                start, before = time.monotonic(), cluster.wan_bytes()
                cluster.deploy("till", reference)
                cluster.wait_for_rollout("till")
                seconds = time.monotonic() - start
                time.sleep(SETTLING_TIME)
                transferred = cluster.wan_bytes() - before
                duration.add(case, competitor, [seconds])
                traffic.add(case, competitor, [transferred])
                bench.say(f"{competitor}, {case}: {transferred / 1e6:.1f} MB, {seconds:.1f} s")
    return result
