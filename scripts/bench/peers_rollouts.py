"""The cases of section `peers` in which a transfer shares a shop's link with other traffic. page.md has their links and sizes."""

# mypy: allow-untyped-calls

import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from .line import Shape
from .link_lab import wait_for
from .peers_run import Run

MB = 1_000_000
# Rates in bit/s.
MBIT = 1e6


def rollout_beside_an_upload(run: Run) -> None:
    for _ in run.rounds:
        measure_rollout(run)


def measure_rollout(run: Run) -> None:
    traffic = run.helpers("other_traffic")
    with closing(run.helpers("wan").Wan(program=run.program)) as wan:
        site = wan.site(shape=Shape(rate=8 * MBIT, up_rate=MBIT, round_trip=0.04, queue=0.3))
        wan.office.publish("site/till:1", run.helpers("wan_images").image_of("till", *(os.urandom(10 * MB) for _ in range(4))))
        before = site.line.traffic().down
        wan.office.create_rollout("till", "site/till:1")
        wait_for(lambda: site.line.traffic().down > before + MB, "the rollout starts", 60)
        alone = traffic.rate_of(lambda: site.line.traffic().down, 4)
        with closing(traffic.Transfer(site.node.host, wan.office.host, public=wan.office.host)):
            beside = traffic.rate_of(lambda: site.line.traffic().down, 25)
    run.record("rollout beside an upload", "ratio", beside / alone, better="more")


def sending_beside_an_upload(run: Run) -> None:
    for _ in run.rounds:
        measure_sending(run)


def measure_sending(run: Run) -> None:
    traffic, uplink = run.helpers("other_traffic"), 4 * MBIT
    with ThreadPoolExecutor(2) as pool, run.lab() as lab:
        site = lab.site("shop", round_trip=0.02)
        [shop] = lab.cluster(lab.node("shop", site))
        image = lab.upstream.publish("app:1", os.urandom(15 * MB))
        shop.pull("app:1")
        [office] = lab.join(lab.node("office", lab.site("office")))
        lab.upstream.cut()
        site.link.shape(8 * MBIT, uplink, queue=0.3)
        traffic.start_pull(pool, office, f"app@{image.digest}", lambda: site.link.sent, MB)
        rate = pool.submit(traffic.rate_of, lambda: site.link.sent, 5)
        run.record("sending, delay of a call", "ms", 1000 * traffic.call_delay(shop.host, office.host, 5))
        run.record("sending, idle uplink", "share", rate.result() / uplink, better="more")
        with closing(traffic.Transfer(shop.host, office.host, public=office.host)) as upload:
            time.sleep(2)
            run.record("sending, share of an upload", "share", upload.rate(10) / uplink, better="more")


CASES = {"rollout-beside-upload": rollout_beside_an_upload, "sending-beside-upload": sending_beside_an_upload}
