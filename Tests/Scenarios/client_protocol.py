"""A client node that only speaks the protocol: "Client nodes" of Sources/Gossip/wire-formats.md, written a second time."""

import base64
import ctypes
import hashlib
import http.client
import io
import json
import os
import re
import socket
import ssl
import subprocess
import sys

from harness import ROOT, Reply

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_join import base64url
from bench.simulated_site import SODIUM, SYNC, number, text

JOIN, SELF = "/api/v1/clients/join", "/api/v1/clients/self"
CLIENT_REPORT, NODE_REPORT = b"edgenode-client-report-v1\n", b"edgenode-report-v1\n"


def unbase64url(encoded):
    return base64.urlsafe_b64decode(encoded + "==")


def server_name(tag):
    return f"{tag}.clients.edgenode.invalid"


def openssl(*words, data):
    return subprocess.run(["openssl", *words], input=data, capture_output=True, check=False, timeout=60).stdout


class Token:
    """The fields of the client token in a text. None of them is longer than 127 bytes."""

    def __init__(self, printed):
        self.text = re.search(r"edgenode-client-[\w-]+", printed)[0]
        raw = unbase64url(self.text.removeprefix("edgenode-client-"))
        assert raw[-4:] == hashlib.sha256(raw[:-4]).digest()[:4]
        fields = io.BytesIO(raw[1:-4])

        def next_text():
            return fields.read(fields.read(1)[0]).decode()

        self.site = next_text()
        self.tag = fields.read(8).hex()
        self.pin = fields.read(32)
        self.addresses = [next_text() for _ in range(fields.read(1)[0])]
        self.grant = next_text()
        self.id = unbase64url(self.grant)[:16].hex()

    def authority(self, member):
        """Returns the CA with the token's pin from a member's handshake, or None."""
        shown = openssl("s_client", "-showcerts", "-connect", f"127.0.0.1:{member.port}", "-servername", server_name(self.tag), data=b"")
        for pem in re.findall(rb"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----\n", shown, re.DOTALL):
            key = openssl("x509", "-pubkey", "-noout", data=pem)
            if hashlib.sha256(base64.b64decode(b"".join(key.splitlines()[1:-1]))).digest() == self.pin:
                return pem.decode()
        return None


class SimulatedTill:
    """After `join` or `refresh`, `profile` has the tag, the CA and the login with which it verifies and calls members."""

    def __init__(self, name, seed=None, profile=None):
        self.name, self.profile, self.sequence = name, profile, 1 << 50
        self.public, self.secret = ctypes.create_string_buffer(32), ctypes.create_string_buffer(64)
        SODIUM.crypto_sign_seed_keypair(self.public, self.secret, seed or os.urandom(32))
        self.key = "edgenode-ed25519:" + base64url(self.public.raw)

    @property
    def login(self):
        return "Bearer " + self.profile["login"]

    def sign(self, message):
        signature = ctypes.create_string_buffer(64)
        SODIUM.crypto_sign_detached(signature, None, message, ctypes.c_ulonglong(len(message)), self.secret)
        return signature.raw

    def connect(self, member, source="127.0.0.1"):
        context = ssl.create_default_context(cadata=self.profile["certificate"])
        plain = socket.create_connection(("127.0.0.1", member.port), 120, (source, 0))
        connection = http.client.HTTPConnection("127.0.0.1", member.port)
        connection.sock = context.wrap_socket(plain, server_hostname=server_name(self.profile["tag"]))
        return connection

    def trusts(self, member):
        try:
            self.connect(member).close()
        except (ssl.SSLError, ConnectionResetError):
            return False
        return True

    def ask(self, member, method, path, body=None, headers=None, source="127.0.0.1", connection=None):
        """Sends the login, if there is one, unless `headers` has another."""
        used = connection or self.connect(member, source)
        try:
            login = {"Authorization": self.login} if self.profile.get("login") else {}
            used.request(method, path, body, {**login, **(headers or {})})
            response = used.getresponse()
            return Reply(response.status, response.headers, response.read())
        finally:
            if not connection:
                used.close()

    def join_request(self, token, **fields):
        signature = self.sign(f"edgenode-client-join-v1\n{token.grant}\n{self.name}".encode())
        return json.dumps({"grant": token.grant, "key": self.key, "name": self.name, "signature": base64url(signature), **fields})

    def join(self, token, member, source="127.0.0.1", **fields):
        """A till that has a profile keeps its CA, and keeps its login unless it gets a new one."""
        self.profile = self.profile or {"tag": token.tag, "certificate": token.authority(member)}
        assert self.profile["certificate"], "the member does not have the token's CA"
        return self.take(self.ask(member, "POST", JOIN, self.join_request(token, **fields), source=source))

    def refresh(self, member):
        return self.take(self.ask(member, "GET", SELF))

    def take(self, reply):
        if reply.status == 200:
            self.profile = json.loads(reply.body)
        return reply

    def report_path(self, site, domain=CLIENT_REPORT):
        """Returns the path with the shortest valid report."""
        self.sequence += 1
        head = b"\x01" + self.public.raw + number(self.sequence) + number(60_000) + b"\0"
        body = head + text(self.name) + text(site) + text("0.6.0") + bytes(9)
        return f"{SYNC}?report={base64url(body + self.sign(domain + body))}"

    def report(self, member):
        return self.ask(member, "GET", self.report_path(self.profile["site"]))
