"""The cases of section `peers` in which a node chooses between sources."""

import os

from .peers_run import Run


def three_holders(run: Run) -> None:
    for _ in run.rounds:
        with run.lab() as lab:
            site = lab.site("oslo")
            node, *holders = lab.cluster(*(lab.node(f"edge{number}", site, cluster="copies = 1") for number in range(4)))
            for reference, nodes in ("all:1", holders), ("one:1", holders[:1]):
                lab.upstream.publish(reference, os.urandom(20_000_000))
                for holder in nodes:
                    holder.pull(reference)
            for holder in holders:
                holder.link.shape(20e6)
            lab.upstream.link.shape(20e6)
            run.record("three holders", "ratio", node.pull("all:1") / node.pull("one:1"))


CASES = {"three-holders": three_holders}
