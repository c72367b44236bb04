"""Commands send to and believe only the node's own listeners (Sources/Security/access.md)."""

import fcntl
import json
import os
import pwd
import signal
import stat
import subprocess
import time
from pathlib import Path

from full_stores import data_directory
from harness import PROGRAM, Node, Scenario, token_table, wait_until
from layer_updates import APP
from requirements import needs_root
from rollouts import RolloutScenario
from runners import start_runner
from upstreams import Image

OWNER, STRANGER = pwd.getpwnam("daemon"), pwd.getpwnam("nobody")
REFUSAL = "the listener belongs to the user nobody"
# Answers each connection at once, without waiting for a request, and prints what it receives.
LISTENER = r"""
import socket, sys
address, body = sys.argv[1], sys.argv[2].encode() + b"\n"
server = socket.create_server(("127.0.0.1", int(address))) if address.isdigit() else socket.create_server(address, family=socket.AF_UNIX)
print("listening", flush=True)
while True:
    with server.accept()[0] as connection:
        try:
            connection.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
            print(connection.recv(65536).decode(), end="", flush=True)
        except OSError:
            pass
"""


def control_port(node: Node) -> int:
    return int(json.loads((data_directory(node) / "run.json").read_text())["control"].rpartition(":")[2])


class Stranger:
    """Another user's program at a port or a socket path that the node has left."""

    def __init__(self, case: Scenario, address: int | Path, body: str = "{}") -> None:
        self.log = case.node().folder / "received"
        with self.log.open("w") as output:
            words = ["/usr/bin/python3", "-I", "-c", LISTENER, str(address), body]
            self.process = subprocess.Popen(words, user=STRANGER.pw_uid, cwd="/", stdout=output, stderr=output)
        case.addCleanup(self.process.wait)
        case.addCleanup(self.process.kill)
        wait_until(self.log.read_text, "the listener starts")

    @property
    def received(self) -> str:
        return self.log.read_text().removeprefix("listening\n")


class Socket(Scenario):
    def test_commands_use_a_private_socket_that_a_restart_replaces(self) -> None:
        for name in "Dätä 100%", "long" * 40:
            node = self.node()
            socket = node.folder / name / "control.sock"
            node.configure(f'[node]\ndata_dir = "{socket.parent}"\n')
            node.start()
            node.stop()
            self.assertIn(f"cannot reach the node at {socket} ", node.command("status", check=False).stderr)
            node.start()
            self.assertEqual(socket.stat().st_mode, stat.S_IFSOCK | 0o600)
            run_file = socket.with_name("run.json")
            run_file.write_text(json.dumps({**json.loads(run_file.read_text()), "control": "unused"}))
            node.command("pin", "example.com/m")
            self.assertIn("is running as process", node.command("doctor", "--offline", check=False).stdout)
            node.process.send_signal(signal.SIGTERM)
            self.assertEqual((node.process.wait(), socket.exists()), (0, False))

    def test_a_node_without_a_socket_is_reached_at_its_port(self) -> None:
        node = self.node()
        node.configure("")
        (data_directory(node) / "control.sock").mkdir(parents=True)
        node.start()
        self.assertIn("failed to create the socket", node.log)
        node.command("reload")
        self.assertIn("is running as process", node.command("doctor", "--offline", check=False).stdout)


@needs_root
class OtherUsers(Scenario):
    def assert_refused(self, node: Node, *words: str) -> None:
        result = node.command(*words, check=False)
        self.assertEqual(result.returncode, 69, result.stderr)
        self.assertIn(REFUSAL, result.stderr)

    def test_the_port_of_a_crashed_node_gets_nothing(self) -> None:
        node = self.node("")
        node.stop()
        stranger = Stranger(self, control_port(node))
        self.assertEqual(node.command("reload", check=False).returncode, 69)
        node.command("pin", "example.com/m")
        self.assertIn("no node is running", node.command("doctor", "--offline", check=False).stdout)
        # A node of release 0.5.0 holds the lock while it starts, and has not yet replaced the run file.
        with (data_directory(node) / "store/lock").open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.assert_refused(node, "reload")
            self.assert_refused(node, "status", "--quiet")
        self.assertEqual(stranger.received, "")

    def test_a_socket_of_another_user_gets_nothing(self) -> None:
        node = self.node("")
        node.stop()
        socket = data_directory(node) / "control.sock"
        socket.unlink()
        for directory in socket.parents[:4]:
            directory.chmod(0o1777)
        stranger = Stranger(self, socket)
        self.assert_refused(node, "reload")
        self.assertEqual(stranger.received, "")

    def test_the_client_port_is_used_only_while_the_node_has_it(self) -> None:
        node = self.node()
        data = node.folder / "data"
        data.mkdir(0o700)
        node.configure(f'[node]\ndata_dir = "{data}"\n{token_table("ops", "admin")}')
        node.folder.chmod(0o755)
        (node.folder / "cluster.toml").chmod(0o644)
        os.chown(data, OWNER.pw_uid, OWNER.pw_gid)
        node.start()
        node.environment |= {"EDGENODE_NODE_LISTEN": f"127.0.0.1:{node.port}", "EDGENODE_CONFIG": str(node.folder / "cluster.toml")}
        with open(PROGRAM, "rb") as program:
            # This user may be unable to reach the build directory.
            words = [f"/proc/self/fd/{program.fileno()}", "status", "--quiet"]
            subprocess.run(words, user=STRANGER.pw_uid, env=node.environment, pass_fds=[program.fileno()], check=True)
        node.write(".netrc", "machine 127.0.0.1 login any password edgenode_ops\n")
        node.command("pin", "example.com/m", "--url", node.url)

        node.process.send_signal(signal.SIGTERM)
        node.process.wait()
        stranger = Stranger(self, node.port)
        self.assert_refused(node, "status", "--quiet")
        self.assert_refused(node, "pins", "--url", node.url)
        words = [PROGRAM, "client-config", "go", "--url", node.url]
        result = subprocess.run(words, env={"HOME": str(node.folder)}, capture_output=True, text=True, check=False)
        self.assertIn(REFUSAL, result.stderr)
        self.assertEqual(stranger.received, "")

        node.environment["EDGENODE_TRUST_LOOPBACK"] = "1"
        node.command("status", "--quiet", "--url", node.url, check=False)
        wait_until(lambda: "Authorization: Basic" in stranger.received, "the login arrives", 10)


@needs_root
class Runner(RolloutScenario):
    def test_only_the_node_chooses_the_images_after_a_crash(self) -> None:
        image = Image("first")
        self.office(image)
        shop = self.shop("shop-a")
        start_runner(self, shop)
        shop.stop()
        images = [{"repository": "marker.invalid/never-released", "tag": "1", "digest": "sha256:" + "0" * 64, "private": False}]
        reply = {"runner": {"changed": False, "due": {"id": 7, "number": 7, "images": images}}}
        stranger = Stranger(self, control_port(shop), json.dumps(reply))
        # The runner polls at least once a second.
        time.sleep(2)
        shop.start()
        self.create()
        runs = shop.folder / "runs"
        wait_until(lambda: runs.exists() and image.digest in runs.read_text(), "the release runs")
        self.assertEqual((runs.read_text(), stranger.received), (f"till 1 {APP}:v1@{image.digest}\n", ""))
