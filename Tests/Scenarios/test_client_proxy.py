"""`edgenode clients proxy` with inherited sockets, as systemd starts it, in a network namespace of its own."""

import http.client
import json
import os
import random
import re
import signal
import socket
import ssl
import subprocess
import tempfile
import threading
from contextlib import suppress
from pathlib import Path

from full_stores import enter_mount_namespace
from harness import PROGRAM, ROOT, Scenario, basic, freeze, wait_until
from networks import isolate
from requirements import needs_root

NETWORK, REGISTRY, OTHER = "192.0.2.0/24", "192.0.2.1", "192.0.2.2"
NODE_USER, KIOSK_USER = 900, 1500
ESTABLISHED = b"HTTP/1.1 200 Connection established\r\n\r\n"


def read_head(connection):
    head = b""
    while not head.endswith(b"\r\n\r\n") and (byte := connection.recv(1)):
        head += byte
    return head


def read_all(connection):
    with connection.makefile("rb") as stream:
        return stream.read()


class Server:
    """Calls `handler` on a thread for each connection."""

    def __init__(self, handler, host="127.0.0.1", port=0):
        self.handler = handler
        self.listener = socket.create_server((host, port))
        self.address = f"{host}:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=[connection], daemon=True).start()

    def serve(self, connection):
        with connection:
            self.handler(connection)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


@needs_root
class ProxyScenario(Scenario):
    def setUp(self):
        isolate(self, NETWORK)
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        self.heads = []

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def configure(self, node="127.0.0.1:1", user=0, tunnels=(), insecure=()):
        settings = {"node": node, "nodeUser": user, "tunnels": tunnels, "insecureNetworks": insecure, "offlineHosts": []}
        self.write("etc/edgenode/proxy/settings.json", json.dumps(settings))

    def start(self, **variables):
        mirror, docker = (self.enterContext(socket.create_server(("127.0.0.1", 0), backlog=1024)) for _ in range(2))
        self.mirror_port, self.docker_port = mirror.getsockname()[1], docker.getsockname()[1]
        self.proxy = subprocess.Popen(
            ["sh", "-c", 'exec "$@" 3<&0 4<&1 </dev/null >&2', "sh", PROGRAM, "clients", "proxy", "--root", self.root],
            env={"LISTEN_FDS": "2", "TUNNEL_SECRET": "tunnel-secret", **variables},
            stdin=mirror,
            stdout=docker,
            stderr=self.enterContext(open(self.root / "log", "w")),
        )
        self.addCleanup(self.proxy.wait)
        self.addCleanup(self.proxy.kill)

    def connect(self, port, user=0):
        connection = self.enterContext(socket.socket())
        os.fchown(connection.fileno(), user, -1)
        connection.settimeout(120)
        connection.connect(("127.0.0.1", port))
        return connection

    def request_tunnel(self, target, user=0, early=b""):
        connection = self.connect(self.docker_port, user)
        connection.sendall(f"CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n\r\n".encode() + early)
        return connection, read_head(connection)

    def reached(self, target, user=0):
        """Returns the name of the server at the end of a tunnel, or the status of the refusal."""
        connection, head = self.request_tunnel(target, user)
        return read_all(connection).decode() if head == ESTABLISHED else int(head.split()[1])

    def named_server(self, name, host):
        return self.serve(Server(lambda connection: connection.sendall(name.encode()), host)).address

    def tunnel_server(self, name, response=ESTABLISHED, port=0):
        """A node or a proxy. It records the requests in `heads`."""

        def handle(connection):
            if head := read_head(connection):
                self.heads.append(head.decode())
                connection.sendall(response + name.encode())

        return self.serve(Server(handle, port=port)).address

    def ask_mirror(self, method, path):
        connection = http.client.HTTPConnection("127.0.0.1", self.mirror_port, timeout=120)
        self.addCleanup(connection.close)
        connection.request(method, path)
        response = connection.getresponse()
        return response.status, response.read()


class Mirror(ProxyScenario):
    def test_clients_reach_only_a_node_that_answers_and_belongs_to_its_user(self):
        self.start()
        self.assertEqual(self.ask_mirror("HEAD", "/v2/"), (404, b""), "without settings")
        node = self.node("")
        address = f"127.0.0.1:{node.port}"
        self.configure(address)
        wait_until(lambda: self.ask_mirror("GET", "/v2/")[0] == 200, "the node answers")

        self.configure(address, user=NODE_USER)
        self.assertEqual(self.ask_mirror("GET", "/v2/")[0], 404)
        self.configure(address)
        freeze(node.process)
        self.assertEqual(self.ask_mirror("GET", "/v2/")[0], 404)
        node.process.send_signal(signal.SIGCONT)
        wait_until(lambda: self.ask_mirror("GET", "/v2/")[0] == 200, "the node answers again")

        node.stop()
        status, body = self.ask_mirror("GET", "/example.com/m/@v/list")
        self.assertEqual(status, 404)
        self.assertIn(b"systemctl status edgenode", body)
        self.assertIn("another user's program listens", (self.root / "log").read_text())

    def test_tls_goes_to_the_nodes_of_a_replaced_relay(self):
        site = self.serve(Server(lambda connection: connection.sendall(connection.recv(4096)[:1] + b" from the site"), OTHER))
        self.write("run/edgenode-proxy.nodes", f"{REGISTRY}:1\n{site.address}\n")
        self.start()
        self.assertEqual(self.reply_to_hello("localhost"), b"\x16 from the site")
        self.assertEqual(self.reply_to_hello("127.0.0.1"), b"", "podman would bypass the local node")

    def reply_to_hello(self, server_name):
        hello = ssl.MemoryBIO()
        with suppress(ssl.SSLWantReadError):
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), hello, server_hostname=server_name).do_handshake()
        connection = self.connect(self.mirror_port, KIOSK_USER)
        connection.sendall(hello.read())
        with suppress(ConnectionResetError):
            return read_all(connection)
        return b""


class HungNode(ProxyScenario):
    def test_an_open_connection_ends_when_the_node_hangs(self):
        node = self.node("")
        self.configure(f"127.0.0.1:{node.port}")
        self.start()
        wait_until(lambda: self.ask_mirror("GET", "/v2/")[0] == 200, "the node answers")
        connection = self.connect(self.mirror_port)
        request = b"HEAD /v2/ HTTP/1.1\r\nHost: localhost\r\n\r\n"
        connection.sendall(request)
        self.assertIn(b" 200 ", read_head(connection))
        freeze(node.process)
        connection.sendall(request)
        self.assertEqual(read_all(connection), b"")


class Docker(ProxyScenario):
    def test_only_listed_registries_go_to_the_node(self):
        registry, other = self.named_server("registry", REGISTRY), self.named_server("other", OTHER)
        node = self.tunnel_server("node")
        self.configure(node, tunnels=[registry, "quay.example"])
        self.start()
        wait_until(lambda: self.reached(registry) == "node", "the node takes the tunnel")
        self.assertIn("Proxy-Authorization: Bearer tunnel-secret\r\n", self.heads[-1])
        wait_until(lambda: self.reached("Quay.Example:443") == "node", "the default port is understood")
        self.assertEqual(self.reached(other), "other")

        self.configure(node, tunnels=[registry], insecure=[NETWORK])
        self.assertEqual(self.reached(registry), "registry", "an insecure network")
        self.configure(node, tunnels=[registry])
        self.write(f"etc/docker/certs.d/{registry}/client.cert", "")
        self.assertEqual(self.reached(registry), "registry", "a client certificate")

    def test_the_first_format_of_the_settings_is_read(self):
        self.write("etc/edgenode/proxy/settings.json", (ROOT / "Tests/Data/releases/client-proxy/settings.json").read_text())
        self.tunnel_server("node", port=4890)
        self.start()
        wait_until(lambda: self.reached(f"{REGISTRY}:5000") == "node", "the node takes the tunnel")

    def test_a_later_registry_passes_through_until_dockerd_has_restarted(self):
        self.serve(Server(lambda connection: connection.sendall(b"registry"), REGISTRY, 5000))
        settings = json.loads((ROOT / "Tests/Data/releases/store-owner/proxy-settings.json").read_text())
        settings["restart"]["pidFile"] = str(self.root / "docker.pid")
        self.write("etc/edgenode/proxy/settings.json", json.dumps(settings))
        self.tunnel_server("node", port=4890)
        self.start()
        wait_until(lambda: self.reached("quay.example:443") == "node", "the node takes a tunnel")
        self.assertEqual(self.reached(f"{REGISTRY}:5000"), "registry")
        self.write("docker.pid", "7")
        wait_until(lambda: self.reached(f"{REGISTRY}:5000") == "node", "the node takes the later registry")

    def test_docker_reaches_the_registry_whatever_is_wrong_with_the_node(self):
        registry = self.named_server("registry", REGISTRY)
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.start()
        self.assertEqual(self.reached(registry), "registry", "no settings")
        self.configure(self.tunnel_server("stranger"), user=NODE_USER, tunnels=[registry])
        self.assertEqual(self.reached(registry), "registry", "another user listens")
        self.assertEqual(self.heads, [], "another user has received the secret")
        nodes = {
            "stopped": "127.0.0.1:1",
            "refusing": self.tunnel_server("node", b"HTTP/1.1 405 Method Not Allowed\r\n\r\n"),
            "closing": self.serve(Server(lambda connection: None)).address,
            "hung": f"127.0.0.1:{silent.getsockname()[1]}",
        }
        for state, address in nodes.items():
            self.configure(address, tunnels=[registry])
            self.assertEqual(self.reached(registry), "registry", state)
        self.write("etc/edgenode/proxy/settings.json", "{")
        self.assertEqual(self.reached(registry), "registry", "corrupt settings")
        self.assertIn(f"502 Cannot connect to {OTHER}:1: Connection refused".encode(), self.request_tunnel(f"{OTHER}:1")[1])

    def test_a_closed_https_port_lets_docker_try_plain_http(self):
        self.start()
        self.assertRegex(self.request_tunnel(f"{OTHER}:443")[1].decode(), "^HTTP/1.1 502 .*refused.*TLS handshake timeout")
        # docker keeps a port that the image's name has, and gives up if there is no route.
        for target in f"{OTHER}:5000", "198.51.100.1:443":
            self.assertRegex(self.request_tunnel(target)[1].decode(), "^HTTP/1.1 502 (?!.*TLS)")

    def test_dead_ipv6_addresses_do_not_delay_ipv4(self):
        """Trying the IPv6 addresses first would take longer than the proxy's timeout."""
        script = "ip link add v6 type veth peer void; ip link set void up; ip link set v6 up; ip address add 2001:db8::1/64 dev v6 nodad"
        script += "; ip neighbor add 2001:db8::2 lladdr 02:00:00:00:00:02 dev v6; ip route add default via 2001:db8::2"
        subprocess.run(["sh", "-ec", script], env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}, check=True)
        addresses = [f"2001:db8:1::{number}" for number in range(1, 140)] + [REGISTRY]
        self.write("hosts", "".join(f"{address} registry.test\n" for address in addresses))
        enter_mount_namespace()
        subprocess.run(["mount", "--bind", self.root / "hosts", "/etc/hosts"], check=True)
        self.addCleanup(subprocess.run, ["umount", "/etc/hosts"], check=True)
        self.assertEqual(socket.getaddrinfo("registry.test", 443)[0][0], socket.AF_INET6)
        port = self.named_server("registry", REGISTRY).partition(":")[2]
        self.start()
        self.assertEqual(self.reached(f"registry.test:{port}"), "registry")

    def test_other_users_reach_nothing_and_the_node_is_not_sent_to_itself(self):
        registry, other = self.named_server("registry", REGISTRY), self.named_server("other", OTHER)
        self.configure(self.tunnel_server("node"), user=NODE_USER, tunnels=[registry])
        self.start()
        self.assertEqual([self.reached(target, KIOSK_USER) for target in (registry, other)], [403, 403])
        self.assertEqual([self.reached(target, NODE_USER) for target in (registry, other)], ["registry", "other"])

        waiting = [self.connect(self.mirror_port, KIOSK_USER) for _ in range(513)]
        self.assertEqual(read_all(waiting[-1]), b"", "the mirror's connections are limited")
        self.assertEqual(self.reached(other), "other")

    def test_the_earlier_proxy_and_its_exceptions_apply(self):
        other = self.named_server("other", OTHER)
        self.start(EARLIER_PROXY=f"http://shop:p%40ss@{self.tunnel_server('proxy')}", EARLIER_NO_PROXY=f".corp.example,{OTHER}/32")
        self.assertEqual(self.reached("registry.example:443"), "proxy")
        self.assertRegex(self.heads[0], "^CONNECT registry.example:443 HTTP/1.1\r\n")
        self.assertIn(f"Proxy-Authorization: {basic('shop', 'p@ss')}\r\n", self.heads[0])
        self.assertEqual(self.reached(other), "other")

    def test_a_slow_receiver_slows_the_sender_and_half_closes_pass(self):
        block, is_reading = os.urandom(1 << 20), threading.Event()

        def count(connection):
            is_reading.wait()
            data = read_all(connection)
            expected = b"early" + block * (len(data) // len(block) + 1)
            connection.sendall(f"{len(data)} {expected.startswith(data)}".encode())

        self.start()
        connection, _ = self.request_tunnel(self.serve(Server(count, OTHER)).address, early=b"early")
        memory = self.memory()
        connection.settimeout(0.5)
        sent = 0
        with self.assertRaises(TimeoutError):
            while sent < 200 << 20:
                sent += connection.send(block[sent % len(block) :])
        self.assertLess(self.memory() - memory, 2 << 10)
        is_reading.set()
        connection.settimeout(120)
        connection.shutdown(socket.SHUT_WR)
        self.assertEqual(read_all(connection).decode(), f"{sent + len('early')} True")
        wait_until(lambda: self.sockets() == 2, "only the listeners are left")

    def test_mutated_requests_get_an_answer(self):
        other = self.named_server("other", OTHER)
        valid = f"CONNECT {other} HTTP/1.1\r\nHost: {other}\r\n\r\n".encode()
        # With a proxy, no name is looked up.
        self.start(EARLIER_PROXY=self.tunnel_server("proxy"), EARLIER_NO_PROXY=OTHER)
        pieces = [b"", b"\0", b"\r", b"\n", b" ", b":", b"[", b"]", b"@", b"\xff", b"99999999999999999999", b"a" * 5000]
        generator = random.Random(96)
        for _ in range(150):
            start = generator.randrange(len(valid))
            request = valid[:start] + generator.choice(pieces) + valid[start + generator.randrange(4) :]
            with self.connect(self.docker_port) as connection:
                connection.sendall(request)
                connection.shutdown(socket.SHUT_WR)
                self.assertRegex(read_head(connection), rb"^HTTP/1.1 (200|400|405|502) [ -~]+\r\n", request[:80])
        self.assertEqual(self.reached(other), "other")

    def memory(self):
        """The proxy's own memory in KiB."""
        return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{self.proxy.pid}/status").read_text())[1])

    def sockets(self):
        listing = subprocess.run(["ls", "-l", f"/proc/{self.proxy.pid}/fd"], capture_output=True, text=True, check=False)
        return listing.stdout.count("socket:")
