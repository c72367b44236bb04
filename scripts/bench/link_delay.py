"""python3 -m bench.link_delay NAMESPACE NAMESPACE SECONDS: joins two namespaces by devices `wan` that delay each packet.

Not every kernel has netem. Unlike a TCP relay, this keeps handshakes, slow start and congestion control end to end.
"""

# mypy: allow-untyped-calls

import fcntl
import os
import select
import struct
import sys
import time
from collections import deque
from contextlib import suppress

from .processes import run
from .update_network import inside

TUNSETIFF, TUNSETOFFLOAD = 0x400454CA, 0x400454D0
IFF_TUN, IFF_NO_PI, IFF_VNET_HDR = 0x1, 0x1000, 0x4000
TUN_F_CSUM, TUN_F_TSO4 = 0x1, 0x2


def open_tun(name: str, flags: int = 0) -> int:
    """Creates a device in the current namespace, and returns the descriptor of its IP packets."""
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI | flags))
    return device


def create_device(namespace: str) -> int:
    with inside(namespace):
        device = open_tun("wan", IFF_VNET_HDR)
        # With segmentation offload, 1 Gbit/s is about 2,000 packets a second. The token bucket splits any that exceed its burst.
        fcntl.ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
        run(["ip", "link", "set", "wan", "gso_max_size", "60000", "txqueuelen", "10000"])
    return device


def forward(first: int, second: int, delay: float) -> None:
    queue: deque[tuple[float, int, bytes]] = deque()
    while True:
        timeout = max(0, queue[0][0] - time.monotonic()) if queue else None
        for device in select.select([first, second], [], [], timeout)[0]:
            queue.append((time.monotonic() + delay, second if device == first else first, os.read(device, 1 << 16)))
        while queue and queue[0][0] <= time.monotonic():
            _, device, packet = queue.popleft()
            # A device that is not up yet drops the packet.
            with suppress(OSError):
                os.write(device, packet)


if __name__ == "__main__":
    devices = create_device(sys.argv[1]), create_device(sys.argv[2])
    print("ready", flush=True)
    forward(*devices, float(sys.argv[3]))
