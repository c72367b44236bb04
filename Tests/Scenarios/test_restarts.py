"""A node restarts itself by executing its program, and the nodes of a site take turns (docs/architecture.md, "Restarts")."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
from pathlib import Path

from harness import PROGRAM, wait_until
from machines import Machine
from ports import free_port
from requirements import LATEST, needs_latest, needs_root
from test_distributed_settings import SettingsScenario

RESTARTING = "restarting to apply"
APPLIED = "applied the head office's settings"


def process_file(node, name):
    return Path(f"/proc/{node.process.pid}/{name}")


def identity(node):
    return [process_file(node, name).read_bytes() for name in ("comm", "cmdline")], sorted(process_file(node, "environ").read_bytes().split(b"\0"))


def event_queues(node):
    """SwiftNIO opens them without close-on-exec."""
    listing = subprocess.run(["ls", "-l", process_file(node, "fd")], capture_output=True, text=True, check=False).stdout
    return listing.count("eventpoll") + listing.count("memfd:edgenode-restart")


def time_of(node, message):
    """Returns the timestamp of the last line with this message."""
    return re.findall(rf"^(\S+) .*{message}", node.log, re.MULTILINE)[-1]


class RestartScenario(SettingsScenario):
    # With the default interval, a trial has two minutes, which is enough on a busy machine.
    interval = "30s"

    def setUp(self):
        self.head_office()

    def machine(self, name, more=""):
        node = super().machine(name, more)
        node.environment["EDGENODE_FLEET_INTERVAL"] = self.interval
        node.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{free_port()}"
        return node

    def start_site(self, count):
        self.shop = self.enrolled_shop("shop")
        nodes = [self.shop] + [self.join(self.shop.token, f"shop-{number}") for number in range(2, count + 1)]
        self.await_neighbors(nodes)
        return nodes

    def await_neighbors(self, nodes):
        for node in nodes:
            wait_until(lambda node=node: node.command("peers").stdout.count("alive") >= len(nodes) - 1, "the nodes have met")

    def await_states(self, *states):
        try:
            wait_until(lambda: sorted(self.states()) == sorted(states), f"the settings are {states}")
        except AssertionError as error:
            raise AssertionError(f"{error}:\n{self.shown()}\n{self.shop.log}") from None

    def use_own_program(self, node):
        """Gives the node a copy of the program, which the test may change."""
        node.program = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-"))) / "edgenode"
        shutil.copy(PROGRAM, node.program)
        return node.program

    def delay_stop(self, node):
        """Returns a connection with a request in progress, which a stopping node waits for."""
        connection = self.enterContext(socket.create_connection(("127.0.0.1", node.port)))
        connection.sendall(b"GET /healthz HTTP/1.1\r\nHost: node\r\n\r\n")
        connection.recv(4096)
        connection.sendall(b"GET /healthz HTTP/1.1\r\n")
        return connection


class Site(RestartScenario):
    def test_the_nodes_execute_their_program_one_after_another(self):
        nodes = self.start_site(2)
        before = [(identity(node), process_file(node, "auxv").read_bytes(), event_queues(node)) for node in nodes]
        self.configure("limits.idle_timeout=70s")
        self.await_states("applied", "applied")
        first, second = sorted(nodes, key=lambda node: time_of(node, RESTARTING))
        self.assertLessEqual(time_of(first, APPLIED), time_of(second, RESTARTING))
        for node, (started_as, addresses, queues) in zip(nodes, before, strict=True):
            self.assertEqual(node.log.count("node identity"), 2)
            self.assertNotEqual(process_file(node, "auxv").read_bytes(), addresses)
            self.assertEqual(identity(node)[0], started_as[0])
            self.assertLessEqual(set(started_as[1]), set(identity(node)[1]))
            self.assertLessEqual(event_queues(node), queues)
            node.process.terminate()
            self.assertEqual(node.process.wait(60), 0)


class Turns(RestartScenario):
    def test_three_nodes(self):
        nodes = self.start_site(3)
        for count in 1, 2, 3:
            self.configure(f"limits.idle_timeout={70 + count}s")
            try:
                wait_until(lambda count=count: all(node.log.count(APPLIED) == count for node in nodes), "all have applied it", 300)
            except AssertionError as error:
                raise AssertionError("\n".join([str(error), *(node.log for node in nodes)])) from None
            turns = sorted((time_of(node, RESTARTING), time_of(node, APPLIED)) for node in nodes)
            times = [time for turn in turns for time in turn]
            self.assertEqual(times, sorted(times))

    def test_a_dead_neighbor_only_delays_the_restart(self):
        self.interval = "5s"
        _, dead = self.start_site(2)
        dead.stop()
        self.configure("limits.idle_timeout=70s")
        self.await_states("applied", "pending")
        self.shop.wait_for_log("waiting for shop-2 before restarting")

    def test_settings_that_fail_on_the_first_node_are_not_tried_on_the_second(self):
        self.interval = "3s"
        nodes = self.start_site(2)
        requests = [self.delay_stop(node) for node in nodes]
        self.configure("limits.idle_timeout=70s")
        second = wait_until(lambda: next((node for node in nodes if "before restarting" in node.log), None), "a node waits")
        self.hq.stop()
        for request in requests:
            request.close()
        wait_until(lambda: re.search("not tried, because they failed on shop-.: no report", second.log), "the node gives up")
        self.assertNotIn(RESTARTING, second.log)
        self.hq.start()
        self.await_states("applied", "applied")

    @needs_latest
    def test_a_neighbor_of_release_0_5_goes_first(self):
        self.shop = self.enrolled_shop("shop")
        old = self.machine("shop-2")
        old.program = LATEST
        old.command("join", self.shop.token)
        old.start()
        self.await_neighbors([self.shop, old])
        self.configure("limits.idle_timeout=70s")
        self.await_states("applied", "applied")
        self.assertLess(time_of(old, "serving url"), time_of(self.shop, RESTARTING))


class Process(RestartScenario):
    def start_shop(self):
        self.shop = self.machine("shop-1")
        program = self.use_own_program(self.shop)
        self.shop.command("join", self.add_site("shop"))
        self.shop.start()
        self.shop.program = PROGRAM
        return program

    def test_the_running_program_restarts_whatever_has_become_of_its_file(self):
        program = self.start_shop()
        program.chmod(0o644)
        self.configure("limits.idle_timeout=70s")
        self.reaches("reverted")
        self.assertIn("the node cannot restart itself", self.status())
        program.chmod(0o755)
        program.unlink()
        self.configure("limits.idle_timeout=71s")
        self.reaches("applied")
        program.write_text("#!/bin/sh\nexit 1\n")
        program.chmod(0o755)
        self.configure("limits.idle_timeout=72s")
        self.reaches("applied")
        self.assertEqual(self.shop.log.count("node identity"), 3)

    def test_a_configuration_file_that_is_being_edited_is_not_read(self):
        self.shop = self.enrolled_shop("shop")
        request = self.delay_stop(self.shop)
        self.configure("limits.idle_timeout=70s")
        wait_until(lambda: RESTARTING in self.shop.log, "the node restarts")
        self.shop.write("cluster.toml", "[node")
        request.close()
        self.reaches("applied")

    def test_a_failed_execution_ends_the_process_with_an_error(self):
        program = self.start_shop()
        request = self.delay_stop(self.shop)
        self.configure("limits.idle_timeout=70s")
        wait_until(lambda: RESTARTING in self.shop.log, "the node restarts")
        wait_until(lambda: not list(self.shop.folder.glob("**/run.json")), "the node stops")
        program.chmod(0o644)
        request.close()
        self.assertEqual(self.shop.process.wait(60), 69)
        self.shop.wait_for_log("the node cannot restart itself")

    def test_a_stop_signal_at_any_moment_of_a_restart_stops_the_node(self):
        node = self.node("")
        request = node.folder / ".local/share/edgenode/restart-request"
        addresses = lambda: process_file(node, "auxv").read_bytes()
        moments = [
            lambda _: "restarting" in node.log,
            lambda _: not request.with_name("run.json").exists(),
            lambda before: addresses() != before,
            lambda _: node.log.count("node identity") == 2,
        ]
        for has_come in moments:
            before = addresses()
            request.touch()
            while not has_come(before):
                self.assertIsNone(node.process.poll(), node.log)
            node.process.terminate()
            self.assertEqual(node.process.wait(60), 0, node.log)
            node.start()

    @needs_root
    def test_process_1_of_a_container(self):
        self.shop = shop = self.machine("shop-1")
        shop.command("join", self.add_site("shop"))
        shop.program = shop.write("container", f'#!/bin/sh\nexec unshare --pid --fork --kill-child --mount-proc {PROGRAM} "$@"\n')
        shop.program.chmod(0o700)
        shop.start()
        self.configure("limits.idle_timeout=70s")
        self.reaches("applied")
        shop.wait_for_log(RESTARTING)
        self.assertEqual(json.loads(next(shop.folder.glob("**/run.json")).read_text())["process"], 1)
        os.kill(int(process_file(shop, f"task/{shop.process.pid}/children").read_text()), signal.SIGTERM)
        self.assertEqual(shop.process.wait(60), 0)


@needs_root
class Service(SettingsScenario):
    def test_the_service_keeps_its_process_and_its_privileged_port(self):
        machine = Machine(self, "edge", shared=[Path(PROGRAM).resolve().parent])
        machine.install_program()
        machine.run("""
            printf '[node]\\nlisten = ["127.0.0.1:443"]\\n' >/etc/edgenode/cluster.toml
            systemctl start edgenode""")
        state = "systemctl show edgenode -p MainPID -p NRestarts -p ActiveState -p StatusText; pgrep -x edgenode"
        before = machine.run(state)
        for count in 2, 3:
            machine.run("sudo -u edgenode touch /var/lib/edgenode/restart-request")
            wait_until(lambda count=count: machine.run("journalctl -t edgenode").count("serving url") == count, "the node serves again")
            machine.run("curl -fsS http://127.0.0.1:443/healthz")
        wait_until(lambda: machine.run(state) == before, "the service is as before")
        self.assertRegex(machine.run("grep CapAmb /proc/$(pgrep -x edgenode)/status"), r"\s0+\n")
        self.assertIn("Result=success", machine.run("systemctl stop edgenode; systemctl show edgenode -p Result"))
