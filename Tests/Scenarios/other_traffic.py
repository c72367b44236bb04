"""A site's other traffic: ordinary TCP transfers, and the small datagrams of a call."""

import socket
import statistics
import threading
import time
from contextlib import suppress


def rate_of(count, seconds):
    """Returns the rate in bit/s at which the byte count `count()` grows during the next seconds."""
    first, start = count(), time.monotonic()
    time.sleep(seconds)
    return 8 * (count() - first) / (time.monotonic() - start)


class Transfer:
    """An endless transfer from the machine `sender` to `receiver`. The one in `public` must be reachable from the other."""

    def __init__(self, sender, receiver, public):
        self.received = 0
        with public.inside(), socket.create_server((public.address, 0)) as server:
            with (receiver if public is sender else sender).inside():
                client = socket.create_connection(server.getsockname())
            accepted = server.accept()[0]
        self.sockets = (accepted, client) if public is sender else (client, accepted)
        for work in self._send, self._receive:
            threading.Thread(target=work, daemon=True).start()

    def rate(self, seconds):
        return rate_of(lambda: self.received, seconds)

    def close(self):
        for end in self.sockets:
            with suppress(OSError):
                # Discard what has not been sent, so that the link is free at once.
                end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
                end.shutdown(socket.SHUT_RDWR)
            end.close()

    def _send(self):
        with suppress(OSError):
            while True:
                self.sockets[0].sendall(bytes(16384))

    def _receive(self):
        with suppress(OSError):
            while data := self.sockets[1].recv(65536):
                self.received += len(data)


def start_pull(pool, node, reference, sent, count):
    """Returns the future of a pull from a peer once `sent()` has grown by `count`. Until gossip has told the node of the image, a pull fails."""
    first, deadline = sent(), time.monotonic() + 60
    pull = pool.submit(node.pull, reference)
    while sent() < first + count:
        assert time.monotonic() < deadline, f"the pull does not start: {pull.done() and pull.exception()}"
        time.sleep(0.1)
        if pull.done() and pull.exception():
            time.sleep(1)
            pull = pool.submit(node.pull, reference)
    return pull


def call_delay(sender, receiver, seconds):
    """Returns the median time in seconds that datagrams take from one machine to the other. A lost one counts as a second."""
    with sender.inside():
        source = socket.socket(type=socket.SOCK_DGRAM)
    with receiver.inside():
        sink = socket.socket(type=socket.SOCK_DGRAM)
    with source, sink:
        sink.bind((receiver.address, 0))
        sink.settimeout(1)
        delays, end = [], time.monotonic() + seconds
        while (sent := time.monotonic()) < end:
            source.sendto(bytes(160), sink.getsockname())
            with suppress(TimeoutError):
                sink.recv(256)
            delays.append(time.monotonic() - sent)
            time.sleep(0.05)
    return statistics.median(delays)
