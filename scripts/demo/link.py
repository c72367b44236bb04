"""A slow link that needs no privileges."""

import contextlib
import socket
import threading
import time

LINK_MBITS = 10


class Link:
    """A TCP relay to a local port. It limits the rate, counts the bytes of both directions, and can be cut."""

    def __init__(self, target: int, bits_per_second: int) -> None:
        self.target, self.rate, self.count = target, bits_per_second / 8, 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        self.sockets = [self.listener]
        self.lock = threading.Lock()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near = self.listener.accept()[0]
                far = socket.create_connection(("127.0.0.1", self.target))
                self.sockets += near, far
                for ends in (near, far), (far, near):
                    threading.Thread(target=self.forward, args=ends, daemon=True).start()

    def forward(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(32768):
                with self.lock:
                    self.count += len(data)
                    time.sleep(len(data) / self.rate)
                sink.sendall(data)
        for end in source, sink:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def cut(self) -> None:
        for end in self.sockets:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
            end.close()
