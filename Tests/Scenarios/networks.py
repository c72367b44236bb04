"""Switched networks and NAT routers for machines.py and wan.py, in namespaces with no route to any other host."""

import ctypes
import itertools
import os
import re
import subprocess

CLONE_NEWNET = 0x40000000


def isolate(case, *networks):
    """Moves this thread, and all that it starts, to a network namespace in which `networks` are local and nothing else is reachable."""
    # A run as root would not show that the test fails for an ordinary user.
    is_declared = any(getattr(part, "is_system_test", False) for part in (case, getattr(case, case._testMethodName)))
    case.assertTrue(is_declared, "a test that creates a namespace must have @needs_root")
    libc, original = ctypes.CDLL(None), os.open("/proc/thread-self/ns/net", os.O_RDONLY)
    case.addCleanup(os.close, original)
    case.assertEqual(libc.unshare(CLONE_NEWNET), 0)
    case.addCleanup(lambda: case.assertEqual(libc.setns(original, CLONE_NEWNET), 0))
    script = "ip link set lo up" + "".join(f"; ip route add local {network} dev lo" for network in networks)
    subprocess.run(["sh", "-ec", script], env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}, check=True)


class Namespace:
    """A network namespace that ends with the test, or with its process."""

    def __init__(self, case):
        holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        case.enterContext(holder)
        assert holder.stdout.readline(), "no network namespace was created"
        self.pid = str(holder.pid)
        self.path = f"/proc/{self.pid}/ns/net"

    def run(self, script):
        subprocess.run(["nsenter", "-t", self.pid, "-n", "sh", "-ec", script], env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}, check=True, timeout=60)

    def add_bridge(self, address):
        """Adds the bridge `lan`. Without a MAC address of its own, it would take that of a port, and a change of its ports
        would cut the other machines off from the router until their ARP entries expire."""
        self.run(f"ip link add lan address 02:{os.urandom(5).hex(':')} type bridge && ip address add {address} dev lan && ip link set lan up")


class Network(Namespace):
    """The network PREFIX.0/24, whose router has the address PREFIX.254."""

    def __init__(self, case, prefix):
        super().__init__(case)
        self.prefix, self.numbers = prefix, itertools.count(10)
        self.add_bridge(f"{prefix}.254/24")

    def attach(self, host):
        """Connects a machine, or another network's router, and gives it the next address."""
        number = next(self.numbers)
        host.address = f"{self.prefix}.{number}"
        self.run(f"ip link add port{number} type veth peer eth0 netns {host.pid} && ip link set port{number} master lan up")
        host.run(f"ip address add {host.address}/24 dev eth0 && ip link set eth0 up && ip route add default via {self.prefix}.254")

    def renumber(self, host):
        """Gives a connected machine the next address instead of its own."""
        host.address = f"{self.prefix}.{next(self.numbers)}"
        host.run(f"ip address flush dev eth0 && ip address add {host.address}/24 dev eth0 && ip route add default via {self.prefix}.254")


class ShopNetwork(Network):
    """A network behind NAT. All shops use the same addresses, and the WAN has no route to them."""

    def __init__(self, case, wan):
        super().__init__(case, "192.168.1")
        wan.attach(self)
        self.run("""
            echo 1 >/proc/sys/net/ipv4/ip_forward
            nft 'add table ip shop
                 add chain ip shop outgoing { type nat hook postrouting priority 100; }
                 add rule ip shop outgoing oifname eth0 masquerade
                 add chain ip shop link { type filter hook forward priority 0; }'""")

    def cut_link(self):
        """Drops all packets to the WAN without an error, as a dead line does."""
        self.run("nft add rule ip shop link oifname eth0 drop")

    def restore_link(self):
        self.run("nft flush chain ip shop link")

    def received_bytes(self):
        """The bytes that have come over the shop's link."""
        with open(f"/proc/{self.pid}/net/dev") as counters:
            return int(re.search(r"eth0: *(\d+)", counters.read())[1])
