"""Nodes on one switch find each other at new addresses, and forget members that have gone (docs/reference/clusters.md)."""

import ctypes
import hashlib
import json
import shutil
import socket
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import ClusterScenario, wait_for_states
from dates import at_date_of
from harness import ROOT, Scenario, wait_until
from networks import CLONE_NEWNET, Namespace, Network, isolate
from requirements import LATEST, needs_latest, needs_root
from test_tls_clocks import restart_with_clock

RELEASED = ROOT / "Tests/Data/releases/member-histories"
PORT = 4891


def together(action, nodes):
    with ThreadPoolExecutor(len(nodes)) as pool:
        list(pool.map(action, nodes))


def peers(node):
    return {peer["name"]: peer for peer in json.loads(node.command("peers", "--json").stdout)["peers"]}


def socket_in(namespace):
    def create():
        with open(namespace.path) as file:
            assert ctypes.CDLL(None).setns(file.fileno(), CLONE_NEWNET) == 0
        return socket.socket(type=socket.SOCK_DGRAM)

    with ThreadPoolExecutor(1) as pool:
        return pool.submit(create).result()


def received(listener, seconds):
    """Returns the datagrams that are waiting or arrive within that time, each with its source."""
    datagrams, end = [], time.monotonic() + seconds
    while True:
        listener.settimeout(max(0.001, end - time.monotonic()))
        try:
            datagrams.append(listener.recvfrom(2048))
        except TimeoutError:
            return datagrams


@needs_root
class Switch(Scenario):
    """The machines have no default route and no DNS server."""

    def setUp(self):
        isolate(self)
        self.lan = Network(self, "10.9.0")

    def machine(self, name, address, program=None):
        node = self.node()
        node.name, node.host = name, Namespace(self)
        self.lan.attach(node.host)
        node.host.run("ip link set lo up")
        wrapper = node.write("program", f'#!/bin/sh\nexec nsenter --net={node.host.path} {program or node.program} "$@"\n')
        wrapper.chmod(0o700)
        node.program = wrapper
        self.move(node, address)
        self.configure(node)
        return node

    def configure(self, node, cluster=""):
        node.configure(f'[node]\nname = "{node.name}"\n[cluster]\n{cluster}\n')

    def move(self, node, address):
        prefix = "64 nodad" if ":" in (address or "") else "24"
        node.host.run("ip address flush dev eth0 scope global" + (f"; ip address add {address}/{prefix} dev eth0" if address else ""))

    def join(self, first, others):
        first.command("cluster", "init")
        token = first.command("cluster", "invite", "--reusable").stdout
        together(lambda node: node.command("join", "-", stdin=token), others)

    def start(self, nodes):
        together(lambda node: node.start(), nodes)

    def meet(self, nodes):
        def have_met():
            return all(sum(peer["state"] == "alive" for peer in peers(node).values()) == len(nodes) - 1 for node in nodes)

        wait_until(have_met, "the nodes see each other", 30)

    def cluster(self, nodes):
        self.join(nodes[0], nodes[1:])
        self.start(nodes)
        self.meet(nodes)

    def listen(self):
        """Returns a stranger's socket on the switch."""
        listener = self.enterContext(socket_in(self.lan))
        listener.bind(("", PORT))
        return listener


class PowerCut(Switch):
    def test_nodes_meet_at_new_addresses_and_fall_silent(self):
        nodes = one, two, late = [self.machine(f"n{number}", f"10.9.0.{number}") for number in (1, 2, 3)]
        self.configure(two, 'listen = "10.9.0.2:4891"')
        self.configure(late, 'listen = "0.0.0.0:6001"\nseeds = ["n1.invalid:4891"]')
        self.cluster(nodes)
        stranger = self.listen()
        for node, address in zip(nodes, ["10.9.0.101", "10.9.0.102", None]):
            node.stop()
            self.move(node, address)
        self.configure(two, 'listen = "10.9.0.102:4891"')
        self.start(nodes)
        self.meet([one, two])
        self.move(late, "10.9.0.103")
        self.meet(nodes)
        wait_until(lambda: peers(one)["n3"]["address"] == "10.9.0.103:6001", "the late node advertises its address", 10)

        beacons = [data for data, _ in received(stranger, 0)]
        self.assertEqual({len(data) for data in beacons}, {50})
        self.assertEqual(len({data[start : start + 5] for data in beacons for start in range(0, 50, 5)}), 10 * len(beacons))
        # A replay from another address gets no datagram, and no connection.
        server = self.enterContext(socket_in(self.lan))
        for data in beacons:
            server.sendto(data, ("10.9.0.101", PORT))
        self.assertEqual(received(stranger, 4) + received(server, 0), [])

    @at_date_of("member-histories")
    def test_the_beacon_has_the_specified_format(self):
        node = self.machine("office", "10.9.0.1")
        restore(node, "office")
        self.configure(node, 'seeds = ["10.9.0.99:4891"]')
        stranger = self.listen()
        node.start()
        stranger.settimeout(30)
        data, (source, _) = stranger.recvfrom(2048)
        fixture = json.loads((RELEASED / "beacon.json").read_text())

        def keyed(size, text, *parts):
            return hashlib.blake2b(text.encode() + b"".join(parts), digest_size=size, key=bytes.fromhex(fixture["secret"])).digest()

        for beacon, address in (data, source), (bytes.fromhex(fixture["beacon"]), fixture["source"]):
            self.assertEqual(beacon[34:], keyed(16, "edgenode beacon mac v1", beacon[:34], socket.inet_aton(address)))
            body = bytes(a ^ b for a, b in zip(beacon[16:34], keyed(18, "edgenode beacon mask v1", beacon[:16])))
            self.assertEqual((body[:8].hex(), int.from_bytes(body[16:], "little")), (fixture["tag"], PORT))


class SeveralInterfaces(Switch):
    def test_a_node_moves_from_a_routed_network_to_the_lan_when_a_member_appears_there(self):
        node, neighbor, remote = (self.machine(f"n{number}", f"10.9.0.{number}") for number in (1, 2, 3))
        self.move(remote, "10.7.0.3")
        node.host.run("ip address add 10.8.0.1/32 dev eth0; ip route add 10.7.0.0/24 dev eth0 src 10.8.0.1")
        remote.host.run("ip route add 10.8.0.0/24 dev eth0")
        self.join(remote, [node])
        self.start([node, remote])
        self.meet([node, remote])
        wait_until(lambda: peers(remote)["n1"]["address"] == f"10.8.0.1:{PORT}", "the node advertises the routed address", 40)

        remote.host.run("ip route add 10.9.0.0/24 dev eth0")
        neighbor.host.run("ip route add default dev eth0")
        neighbor.command("join", "-", stdin=remote.command("cluster", "invite").stdout)
        neighbor.start()
        wait_until(lambda: peers(remote)["n1"]["address"] == f"10.9.0.1:{PORT}", "the node advertises its address on the LAN", 60)


class OtherNetworks(Switch):
    def test_ipv6_only_with_one_listen_address_each(self):
        nodes = [self.machine(f"n{number}", f"fd00::{number}") for number in (1, 2)]
        for number, node in enumerate(nodes, 1):
            self.configure(node, f'listen = "[fd00::{number}]:4891"')
        self.cluster(nodes)
        for listen in ("[fd00::{}]:4891", "[::]:4891"):
            for number, node in enumerate(nodes, len(listen) * 10):
                node.stop()
                self.move(node, f"fd00::{number}")
                self.configure(node, f'listen = "{listen.format(number)}"')
            self.start(nodes)
            self.meet(nodes)

    def test_a_new_node_finds_its_seed_at_another_address_beside_another_cluster(self):
        first, new, other, lost = (self.machine(f"n{number}", f"10.9.0.{number}") for number in (1, 2, 3, 4))
        self.join(first, [new])
        self.join(other, [lost])
        self.move(first, "10.9.0.101")
        self.start([first, new, lost])
        self.meet([first, new])
        self.assertEqual(peers(lost), {})
        self.assertNotIn("rejected", first.log + lost.log)

    def test_stale_advertised_addresses_are_bypassed_after_a_missed_rotation(self):
        nodes = [self.machine(f"n{number}", f"10.9.0.{number}") for number in (1, 2)]
        for number, node in enumerate(nodes, 1):
            self.configure(node, f'advertise = "10.9.0.{number}:4891"')
        self.cluster(nodes)
        nodes[1].stop()
        for _ in range(2):
            nodes[0].command("cluster", "rotate", "--force")
        for number, node in enumerate(nodes, 101):
            node.stop()
            self.move(node, f"10.9.0.{number}")
        self.start(nodes)
        self.meet(nodes)
        for node in nodes:
            wait_until(lambda node=node: "but not at its advertised address" in node.log, "the stale address is reported", 60)
        self.assertEqual(peers(nodes[0])["n2"]["address"], "10.9.0.102:4891")

    def test_listed_members_meet_on_their_second_interface_while_dns_hangs(self):
        self.enterContext(socket_in(self.lan)).bind(("", 53))
        nodes = [self.machine(f"n{number}", f"172.16.{number}.1") for number in (1, 2)]
        members = "".join(f'[[cluster.member]]\nkey = "{node.command("key").stdout.strip()}"\naddress = "{node.name}.test:4891"\n' for node in nodes)
        for node in nodes:
            self.configure(node, f'secret_file = "{node.write("secret", "A" * 43)}"\n{members}')
            resolver = node.write("resolv.conf", "nameserver 10.9.0.254\noptions timeout:30\n")
            script = node.program.read_text().replace("exec ", f"mount --bind {resolver} /etc/resolv.conf; exec ")
            node.program.write_text(script.replace("#!/bin/sh", "#!/usr/bin/env -S unshare --mount sh -e"))
            self.lan.run(f"ip link add to-{node.name} type veth peer eth1 netns {node.host.pid}; ip link set to-{node.name} master lan up")
            node.host.run(f"ip address add 10.9.0.{node.name[1]}/24 dev eth1; ip link set eth1 up")
        self.start(nodes)
        self.meet(nodes)
        wait_until(lambda: [peers(nodes[0])["n2"]["address"], peers(nodes[1])["n1"]["address"]] == ["10.9.0.2:4891", "10.9.0.1:4891"], "both use the LAN", 60)

    @needs_latest
    def test_the_previous_release_drops_beacons_without_an_alarm(self):
        nodes = new, old, gone = [self.machine("new", "10.9.0.1"), self.machine("old", "10.9.0.2", LATEST), self.machine("gone", "10.9.0.3")]
        self.cluster(nodes)
        gone.stop()

        def drops():
            script = f"import urllib.request as u; print(u.urlopen('{old.url}/metrics').read().decode())"
            old.host.run(f'python3 -c "{script}" >{old.folder}/metrics')
            lines = (old.folder / "metrics").read_text().splitlines()
            return {line.split('"')[1]: int(line.split()[-1]) for line in lines if line.startswith("edgenode_gossip_dropped_datagrams_total{")}

        before = drops()
        wait_until(lambda: drops()["malformed"] > before["malformed"] + 2, "beacons arrive", 60)
        self.assertEqual((drops()["strange"], drops()["forged"]), (before["strange"], before["forged"]))
        self.assertEqual(peers(new)["old"]["state"], "alive")
        new.stop()
        new.program.write_text(old.program.read_text().replace(old.host.path, new.host.path))
        new.start()
        self.assertEqual(set(peers(new)), {"old", "gone"}, "the previous release reads the state")
        self.assertNotIn("corrupt", new.log)


def restore(node, name):
    node.environment["EDGENODE_NODE_DATA_DIR"] = str(node.folder / "data")
    shutil.copytree(RELEASED / name, node.folder / "data")
    for path in (node.folder / "data").rglob("*"):
        path.chmod(0o700 if path.is_dir() else 0o600)


@needs_root
class Departed(ClusterScenario):
    def setUp(self):
        isolate(self, "10.9.0.0/24")

    @at_date_of("member-histories")
    def test_the_stored_histories_apply(self):
        office, runner = self.node(), self.node()
        for node, name, host in (office, "office", 1), (runner, "runner", 3):
            node.configure(f'[node]\nname = "{name}"\n[cluster]\nlisten = "10.9.0.{host}:{PORT}"\n')
            restore(node, name)
        office.start()
        wait_for_states(office, seed="dead")
        self.assertEqual(list(peers(office)), ["seed"])
        office.command("cluster", "rotate")
        runner.start()
        wait_for_states(office, runner="alive")

    def test_a_destroyed_runner_is_forgotten_after_a_day(self):
        first, second, runner = self.cluster(3, "")
        runner.stop()
        for node in first, second:
            wait_for_states(node, n3="dead")
        # A death is saved within five seconds.
        time.sleep(6)
        restart_with_clock(first, 2 * 86400)
        wait_until(lambda: list(peers(first)) == ["n2"], "the runner is forgotten", 60)
        self.assertNotIn('"n3"', first.ask("GET", "/metrics").body.decode())
        restart_with_clock(first, 0)
        wait_for_states(first, n2="alive")
        self.assertEqual((list(peers(first)), peers(second)["n3"]["state"]), (["n2"], "dead"))
