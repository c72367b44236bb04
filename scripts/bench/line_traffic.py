"""Counts the IP packets of a site's line."""

import struct
from dataclasses import astuple, dataclass, field

UP, DOWN = 0, 1
TCP, UDP = 6, 17
SYN, ACK = 0x02, 0x10
# UDP packets of this port stand for the site's other traffic, and are not counted.
ECHO_PORT = 7


@dataclass
class Traffic:
    """`up` and `down` are IP bytes from and to the site. A reply is data that answers the site's data, after the TLS handshake."""

    up: int = 0
    down: int = 0
    packets: int = 0
    replies: int = 0
    connections: int = 0
    # Packets for which the queue had no room. They are not part of the other counts.
    dropped: int = 0

    @property
    def total(self) -> int:
        return self.up + self.down

    def __sub__(self, earlier: "Traffic") -> "Traffic":
        return Traffic(*(now - before for now, before in zip(astuple(self), astuple(earlier), strict=True)))


@dataclass
class Connection:
    # For each direction, the sequence number after the newest byte.
    ends: dict[int, int] = field(default_factory=dict)
    last_sender: int = DOWN
    has_handshake: bool = False


class Meter:
    def __init__(self) -> None:
        self.traffic = Traffic()
        self.connections: dict[bytes, Connection] = {}

    def count(self, direction: int, packet: bytes) -> None:
        segment = packet[4 * (packet[0] & 0x0F) :]
        if packet[9] == UDP and ECHO_PORT in struct.unpack_from("!HH", segment):
            return
        self.traffic.packets += 1
        if direction == UP:
            self.traffic.up += len(packet)
        else:
            self.traffic.down += len(packet)
        if packet[9] == TCP:
            site_end = packet[12:16] + segment[0:2] if direction == UP else packet[16:20] + segment[2:4]
            self._follow(site_end, direction, segment)

    def _follow(self, site_end: bytes, direction: int, segment: bytes) -> None:
        sequence, _, offset, flags = struct.unpack_from("!IIBB", segment, 4)
        connection = self.connections.get(site_end)
        if flags & (SYN | ACK) == SYN and (not connection or connection.ends.get(direction) != sequence):
            self.connections[site_end] = Connection({direction: sequence})
            self.traffic.connections += 1
        size = len(segment) - 4 * (offset >> 4)
        if not connection or not size:
            return
        end = (sequence + size) % 2**32
        is_new = 0 < (end - connection.ends.get(direction, sequence)) % 2**32 < 2**31
        if not is_new:
            return
        connection.ends[direction] = end
        if (connection.last_sender, direction) == (UP, DOWN):
            self.traffic.replies += connection.has_handshake
            connection.has_handshake = True
        connection.last_sender = direction
