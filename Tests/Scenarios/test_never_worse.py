"""Whatever a client can do without edgenode, it can do with it (docs/reference/tested-software.md).

Each till performs every operation before its setup, and again in each state of the site. TEST_CELLS selects cells by a regular
expression, which is searched in names such as "package, Debian 13, podman, signed pull, head office down".
"""

import re
import time
from collections import namedtuple
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from client_operations import BUILD, LOG_IN, OWN_LOGIN, PULL, PUSH, SIGNED
from comparisons import (
    DEBIAN_12,
    NEWEST,
    PACKAGE,
    SCRIPT,
    TOLERANCE,
    Comparison,
    System,
    clients_of,
    is_selected,
    rows_in_manual,
)
from harness import wait_until
from machines import build_package
from requirements import needs_tools
from test_client_table import CLASSIC, CONTAINERD_STORE

SETUPS = PACKAGE, SCRIPT
ALL_UP, OFFICE_DOWN, NODES_DOWN, SERVICE_STOPPED, REMOVED = STATES = "all up", "head office down", "site's nodes down", "local service stopped", "site removed"
LOCAL_SERVICES = {PACKAGE: ["edgenode.service"], SCRIPT: ["edgenode-refresh.timer", "edgenode-refresh.path", "edgenode-relay.socket", "edgenode-relay-proxy.socket"]}

Result = namedtuple("Result", "outcomes seconds transcript")


class Cell(namedtuple("Cell", "setup system client operation state")):
    def __str__(self):
        return ", ".join(self)


def differences_in_manual():
    """Returns a function that says whether the manual lists a cell."""
    rows = rows_in_manual("Differences from a machine without edgenode")

    def is_listed(cell):
        has_proxy = cell.client == CLASSIC or (cell.client == CONTAINERD_STORE and cell.system != NEWEST)
        values = cell.setup, "docker with the proxy" if has_proxy else cell.client, cell.operation, cell.state
        return any(all(text == "any" or value in text.split("; ") for text, value in zip(row, values, strict=True)) for row in rows)

    return is_listed


class Till:
    def __init__(self, machine, setup, system, world):
        self.machine, self.setup, self.system = machine, setup, system
        self.clients = clients_of(machine, system, world)
        self.cells = [Cell(setup, system.name, name, operation, state) for name, client in self.clients.items() for operation in client.operations for state in STATES]

    def perform(self, cell):
        client, start = self.clients[cell.client], time.monotonic()
        outcomes = client.perform(cell.operation)
        return Result(outcomes, time.monotonic() - start, "".join(client.transcript))


class States(Comparison):
    """In a thorough run, the site's node drops packets instead of refusing connections."""

    def includes(self, cell):
        return True

    def new_till(self, number, setup, system):
        machine = self.new_machine(f"till-{number}", system)
        self.start_docker(machine, system)
        till = Till(machine, setup, system, self.world)
        till.cells = [cell for cell in till.cells if self.includes(cell) and is_selected(cell)]
        return till

    def set_up_till(self, till):
        setup = self.set_up(till.machine, till.setup)
        print(f"{till.setup}, {till.system.name}:\n{setup.output}", flush=True)
        self.assertTrue(setup.has_succeeded)

    @contextmanager
    def state(self, state, tills):
        """The states must be entered in the order of STATES, because a removal is final."""
        units = []
        if state == OFFICE_DOWN:
            units = [(self.office, ["edgenode"])]
        elif state == NODES_DOWN:
            units = [(self.node, ["edgenode"])]
        elif state == SERVICE_STOPPED:
            units = [(till.machine, [unit for unit in LOCAL_SERVICES[till.setup] if self.is_active(till.machine, unit)]) for till in tills]
        elif state == REMOVED:
            self.office.run("edgenode site remove shop")
            wait_until(lambda: "removed" in self.node.run("edgenode status", check=False), "the node learns of its removal")
        for machine, names in units:
            machine.run(f"systemctl stop {' '.join(names)}")
        is_switched_off = state == NODES_DOWN and self.is_thorough
        if is_switched_off:
            self.shop.run("ip link set port10 nomaster")
        yield
        if is_switched_off:
            self.shop.run("ip link set port10 master lan")
        for machine, names in units:
            machine.run(f"systemctl start {' '.join(names)}")

    @staticmethod
    def is_active(machine, unit):
        return machine.run(f"systemctl is-active {unit}", check=False) == "active\n"

    def perform_before_setup(self, till):
        """Returns the results by client and operation."""
        cells = {(cell.client, cell.operation): cell for cell in till.cells}
        results = {key: till.perform(cell) for key, cell in cells.items()}
        for key, result in results.items():
            self.assertTrue(all(result.outcomes), f"{cells[key]} fails without edgenode:\n{result.transcript}")
        return results

    def perform_and_compare(self, till, state, before):
        """Returns the cells that differ, each with its transcript."""
        differing = {}
        for cell in (cell for cell in till.cells if cell.state == state):
            earlier, result = before[cell.client, cell.operation], till.perform(cell)
            is_slower = self.is_thorough and result.seconds > earlier.seconds + TOLERANCE
            verdict = "differs" if result.outcomes != earlier.outcomes else "slower" if is_slower else "same"
            print(f"{verdict:8}{earlier.seconds:5.1f} s before {result.seconds:5.1f} s after  {cell}", flush=True)
            if verdict != "same":
                differing[cell] = result.transcript
            elif (cell.operation, state) == (PULL, ALL_UP):
                self.assert_came_through_the_site(cell, till.clients[cell.client].public_names)
        return differing

    def assert_came_through_the_site(self, cell, names):
        """A client that ignores edgenode would never differ."""
        for name in names:
            addresses = {address for address, path in self.world.web.downloads if name in path and re.search(r"/blobs/|\.zip", path)}
            self.assertTrue(addresses and self.shop.address not in addresses, f"{cell}: {name} was fetched by {addresses}, not by the head office")

    def compare(self, *systems):
        self.open_world()
        self.open_site()
        tills = [self.new_till(number, *pair) for number, pair in enumerate((setup, system) for setup in SETUPS for system in systems)]
        tills = [till for till in tills if till.cells]
        differing = {}
        with ThreadPoolExecutor(2) as pool:
            before = dict(zip(tills, pool.map(self.perform_before_setup, tills), strict=True))
            list(pool.map(self.set_up_till, tills))
            for state in STATES:
                with self.state(state, tills):
                    for part in pool.map(lambda till, state=state: self.perform_and_compare(till, state, before[till]), tills):
                        differing |= part
        is_listed = differences_in_manual()
        listed = {cell for till in tills for cell in till.cells if is_listed(cell)}
        for cell in differing.keys() - listed:
            print(f"--- {cell}\n{differing[cell]}", flush=True)
        self.assertEqual(sorted(map(str, differing)), sorted(map(str, listed)))
        self.assertEqual([cell for cell in listed if cell.setup == PACKAGE and cell.state in (SERVICE_STOPPED, REMOVED)], [])


class Sample(States):
    """Every client, operation and state occurs for both setups, but not in every combination."""

    is_thorough = False
    CELLS = (
        (ALL_UP, None, (PULL,)),
        (ALL_UP, CLASSIC, (OWN_LOGIN, BUILD, LOG_IN, PUSH)),
        (ALL_UP, "podman", (SIGNED,)),
        (OFFICE_DOWN, CLASSIC, (OWN_LOGIN,)),
        (OFFICE_DOWN, "go", (PULL,)),
        (NODES_DOWN, CLASSIC, (OWN_LOGIN,)),
        (NODES_DOWN, "containerd", (PULL,)),
        (SERVICE_STOPPED, None, (PULL,)),
        (REMOVED, None, (PULL,)),
        (REMOVED, CLASSIC, (OWN_LOGIN,)),
    )

    def includes(self, cell):
        return any(cell.state == state and client in (None, cell.client) and cell.operation in operations for state, client, operations in self.CELLS)

    def test_debian_12(self):
        self.compare(DEBIAN_12)


@needs_tools("systemd-root-trixie/.stamp", "builders/sid/.stamp")
class Whole(States):
    def setUp(self):
        self.package = build_package(self)

    def test_debian_12(self):
        self.compare(DEBIAN_12)

    def test_debian_13(self):
        self.compare(
            System("Debian 13", "systemd-root-trixie", DEBIAN_12.clients),
            System("Debian 13", "systemd-root-trixie", [CONTAINERD_STORE]),
        )

    def test_the_newest_docker(self):
        self.compare(*(System(NEWEST, "systemd-root-trixie", [store], has_newest_docker=True) for store in (CLASSIC, CONTAINERD_STORE)))
