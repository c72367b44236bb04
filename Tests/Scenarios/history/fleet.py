"""Runs the nodes of a head office through rounds of faults, while operators change its sites and rollouts."""

import contextlib
import itertools
import random
import re
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness import wait_until

from . import content
from .client import Client, now
from .faults import Injector, wait_until_serving
from .fleet_client import ACCESS, IMAGE, ROLLOUTS, FleetClient, Round
from .fleet_model import ROLLOUT, FleetModel
from .nodes import Node
from .records import OK, History, Violation
from .report import Plan

# How many seconds the nodes get to converge after the last fault.
CONVERGENCE_TIMEOUT = 90
# The keys that release 0.4.0 lacks.
NEWER_KEYS = re.compile(r" (scope|ca|allow\..*)$")


class IsolatingInjector(Injector):
    """Each partition isolates one node, and is recorded only while it is complete."""

    def random_links(self) -> list[tuple[Node, Node]]:
        node = self.random.choice(self.nodes)
        return [(node, peer) for peer in self.nodes if peer is not node]

    @contextlib.contextmanager
    def partition(self, links: list[tuple[Node, Node]], table: str = "peers") -> Iterator[None]:
        node, peers = links[0][0], [peer for _, peer in links]
        node.block(peers, table)
        for peer in peers:
            peer.block([node], table)
        with self.recorded("partition", [node]):
            yield
        for member in self.nodes:
            member.block([], table)


class FleetRun:
    def __init__(self, plan: Plan, nodes: list[Node], history: History) -> None:
        self.plan, self.nodes, self.history = plan, nodes, history
        self.random, self.numbers = random.Random(plan.seed), itertools.count()
        self.violations: list[Violation] = []

    def run(self) -> None:
        for node in self.nodes:
            node.more_settings += ACCESS
            node.configure()
        if self.plan.previous:
            self.nodes[-1].program = self.plan.previous
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            wait_until_serving(node)
        image = content.image(IMAGE, "app", [b"layer"])
        with contextlib.closing(Client(History(len(self.nodes)), {})) as client:
            for node in self.nodes:
                wait_until(lambda node=node: client.upload(node, image) and client.put("push", node, image, "1").outcome == OK, "the push")
        for number, kinds in enumerate(self.plan.rounds):
            self.run_round(Round(number, self.numbers, bool(self.plan.previous)), kinds)

    def operator(self, node: Node, names: Round) -> FleetClient:
        return FleetClient(self.history, self.nodes, node, names, random.Random(self.random.random()))

    def run_round(self, names: Round, kinds: list[str]) -> None:
        first, auditor, stop = len(self.history.writes), self.operator(self.nodes[0], names), threading.Event()
        for shop in names.shops:
            assert auditor.add_site(shop), self.history.writes[-1].detail
        self.converged_state(auditor)

        def work(operator: FleetClient) -> None:
            with contextlib.closing(operator.client):
                while not stop.wait(operator.random.expovariate(1 / self.plan.delay)):
                    operator.step()

        operators = [self.operator(node, names) for node in self.nodes for _ in range(self.plan.clients)]
        with ThreadPoolExecutor(len(operators)) as pool:
            jobs = [pool.submit(work, operator) for operator in operators]
            try:
                time.sleep(self.plan.quiet_seconds)
                victims = self.random.sample(self.nodes, len(self.nodes))
                IsolatingInjector(self.nodes, self.history, self.random, None).run_faults(kinds, self.plan.fault_seconds, victims, {})
            finally:
                stop.set()
            for job in jobs:
                job.result()
        state = self.converged_state(auditor)
        # A node has at most 32 rollouts, so the next rounds need the room.
        for name in set(names.rollouts) & set(state):
            assert auditor.request(auditor.node, "DELETE", ROLLOUTS + name).status == 200, f"{name} cannot be removed"
        auditor.client.close()
        # The logs have the alarms that a node has dropped from its last twenty.
        alarms = [line for node in self.nodes for line in re.findall(r" error .*disconnected.*", node.file("log").read_text())]
        # Release 0.4.0 does not report every revision that it loses.
        writes = [write for write in self.history.writes[first:] if not (names.is_mixed and write.key.startswith(ROLLOUT))]
        model = FleetModel(self.history, state, alarms, self.nodes[-1].name if names.is_mixed else None)
        self.violations += names.violations + model.violations(writes)

    def converged_state(self, auditor: FleetClient) -> dict[str, str]:
        """Returns the state of the first node, once all nodes have had the same one twice in a row."""
        deadline, last = now() + CONVERGENCE_TIMEOUT, None
        while True:
            states = [(auditor.read_sites(node) or {"error": node.name}) | auditor.read_rollouts(node) for node in self.nodes]
            keys = {key for state in states for key in state if not (self.plan.previous and NEWER_KEYS.search(key))}
            different = sorted(key for key in keys if len({state.get(key) for state in states}) > 1)
            if not different and states == last:
                self.history.checkpoints.append(now())
                return states[0]
            assert now() < deadline, f"no convergence: { ({key: [state.get(key) for state in states] for key in different[:10]}) }"
            last = states
            time.sleep(1.5)
