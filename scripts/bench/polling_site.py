"""A simulated site that joins over TLS, reports and holds long polls, with the timing of a real node. It installs nothing."""

import asyncio
import asyncio.sslproto
import random
import ssl
import time
from contextlib import nullcontext

from .simulated_join import JOIN, base64url, bearer_token, join_request
from .simulated_site import SYNC, Progress, Reply, SimulatedSite

UNCHANGED = 1
POLL = "/api/v1/fleet/poll"
RESULT_LENGTH = 13
TIMING = "55000.2"
LONGEST_RETRY_SECONDS = 60

# The default of 256 KiB for each connection would take gigabytes.
asyncio.sslproto.SSLProtocol.max_size = 4096
CONTEXT = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
CONTEXT.check_hostname = False
CONTEXT.verify_mode = ssl.CERT_NONE
# One process runs all sites. It would take so long over thousands of simultaneous handshakes that they time out.
CONNECTING = asyncio.Semaphore(256)


class PollingSite:
    def __init__(self, name: str, address: str, port: int) -> None:
        self.node = SimulatedSite(name)
        self.address = address
        self.port = port
        self.login = f"Authorization: Bearer {bearer_token(self.node)}\r\n"
        self.connection: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None
        self.is_polling = False
        # The monotonic times of the last session's start, of the last poll that announced news, and of the last offer.
        self.connected = 0.0
        self.told = 0.0
        self.offered = 0.0

    async def join(self, token: str) -> None:
        await self._request(f"POST {JOIN}", body=join_request(self.node, token))

    async def run(self) -> None:
        """Runs until it is cancelled."""
        delay = 1.0
        try:
            while True:
                try:
                    async with nullcontext() if self.connection else CONNECTING:
                        ticket = await self._report()
                    delay = 1
                except (OSError, EOFError):
                    await asyncio.sleep(delay * random.uniform(0.75, 1))
                    delay = min(2 * delay, LONGEST_RETRY_SECONDS)
                    continue
                if ticket:
                    await self._poll(ticket)
                else:
                    await asyncio.sleep(self.node.interval_ms / 1000)
        finally:
            self._close()

    async def _report(self) -> bytes:
        """Reports until nothing is offered, and returns the ticket."""
        while True:
            reply = Reply(await self._request(f"GET {self.node.report()}&watch=1", self.login))
            if not reply.offers:
                self.connected = time.monotonic()
                return reply.ticket
            self.offered = time.monotonic()
            for name, serial in reply.offers.items():
                await self._request(f"GET {SYNC}?rollout={name}", self.login)
                self.node.rollouts[name] = Progress(serial)

    async def _poll(self, ticket: bytes) -> None:
        """Returns when the site has to report."""
        fields = f"&t={TIMING}"
        self.is_polling = True
        try:
            while (result := (await self._request(f"GET {POLL}?w={base64url(ticket)}{fields}"))[-RESULT_LENGTH:])[0] == UNCHANGED:
                ticket = result[1:]
                fields = ""
            self.told = time.monotonic()
        except (OSError, EOFError):
            return
        finally:
            self.is_polling = False

    async def _request(self, line: str, headers: str = "", body: bytes = b"") -> bytes:
        try:
            self.connection = reader, writer = self.connection or await asyncio.open_connection(self.address, self.port, ssl=CONTEXT)
            length = f"Content-Length: {len(body)}\r\n" if body else ""
            writer.write(f"{line} HTTP/1.1\r\nHost: {self.address}\r\n{headers}{length}\r\n".encode() + body)
            head = (await reader.readuntil(b"\r\n\r\n")).lower()
            content = await reader.readexactly(int(head.partition(b"content-length:")[2].split()[0]))
            if not head.startswith(b"http/1.1 200"):
                raise ConnectionError(f"{head[:12].decode()}: {content.decode()}")
        except (OSError, EOFError):
            self._close()
            raise
        if b"connection: close" in head:
            self._close()
        return content

    def _close(self) -> None:
        if self.connection:
            self.connection[1].transport.abort()
        self.connection = None
