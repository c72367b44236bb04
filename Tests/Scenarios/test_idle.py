"""An idle node sleeps (docs/reference/resources.md, "An idle node")."""

import contextlib
import re
import time
from pathlib import Path

from harness import Scenario, wait_until
from sites import SiteScenario


def counters(node):
    """Returns the voluntary context switches and the CPU seconds of each thread."""
    threads = {}
    for task in Path(f"/proc/{node.process.pid}/task").iterdir():
        with contextlib.suppress(OSError):
            switches = re.search(r"^voluntary_ctxt_switches:\s*(\d+)", (task / "status").read_text(), re.MULTILINE)[1]
            threads[task.name] = int(switches), int((task / "schedstat").read_text().split()[0]) / 1e9
    return threads


def measure(nodes, seconds):
    """Returns the wake-ups a second of each node, and its use of a core in percent."""
    start, earlier = time.monotonic(), [counters(node) for node in nodes]
    time.sleep(seconds)
    later, elapsed = [counters(node) for node in nodes], time.monotonic() - start

    def rate(before, after, index):
        return sum(values[index] - before.get(thread, (0, 0))[index] for thread, values in after.items()) / elapsed

    return [(rate(before, after, 0), 100 * rate(before, after, 1)) for before, after in zip(earlier, later, strict=True)]


class Alone(Scenario):
    def test_a_node_alone_rarely_wakes(self):
        node = self.node("")
        self.expect(node.ask("GET", "/healthz"), 200)
        # The node needs some seconds to come to rest, and on a busy machine its threads also wait for each other.
        wait_until(lambda: measure([node], 2)[0][0] < 15, "the node wakes fewer than 15 times a second")


class Figures(SiteScenario):
    def machine(self, name, more=""):
        node = super().machine(name, more)
        node.environment["EDGENODE_FLEET_INTERVAL"] = "30s"
        return node

    def test_idle_nodes(self):
        nodes = {"alone": self.node(""), "head office": self.head_office(), "only node of a site": self.enrolled_shop("small")}
        nodes["first of three"] = first = self.enrolled_shop("large")
        nodes["second of three"] = self.join(first.token, "large-2")
        nodes["third of three"] = self.join(first.token, "large-3")
        time.sleep(30)
        figures = dict(zip(nodes, measure(list(nodes.values()), 30), strict=True))
        for name, (wakeups, load) in figures.items():
            print(f"{name}: {wakeups:.1f} wake-ups a second, {load:.2f} % of a core")
        self.assertLess(figures["alone"][0], 10)
