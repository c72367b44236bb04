"""A client node that only speaks the protocol: "Client nodes" of Sources/Fleet/wire-formats.md, written a second time."""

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
PROOF_EXTENSION = "2.25.56179784470217153569846979689764597471"


def unbase64url(encoded):
    return base64.urlsafe_b64decode(encoded + "==")


def server_name(tag):
    return f"{tag}.clients.edgenode.invalid"


def openssl(*words, data):
    return subprocess.run(["openssl", *words], input=data, capture_output=True, check=False, timeout=60).stdout


def shown_certificates(member, tag):
    """The chain that a member presents for a tag, as PEM."""
    shown = openssl("s_client", "-showcerts", "-connect", f"127.0.0.1:{member.port}", "-servername", server_name(tag), data=b"")
    return [pem.decode() for pem in re.findall(rb"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----\n", shown, re.DOTALL)]


def pinned(certificates, pin):
    """Returns the certificate whose public key has the hash `pin`, or None."""
    for pem in certificates:
        key = openssl("x509", "-pubkey", "-noout", data=pem.encode())
        if hashlib.sha256(base64.b64decode(b"".join(key.splitlines()[1:-1]))).digest() == pin:
            return pem
    return None


def is_signed(envelope, key, purpose, tag):
    message = f"edgenode client {purpose} v2\n{tag}\n".encode() + envelope[:-64]
    return SODIUM.crypto_sign_verify_detached(envelope[-64:], message, ctypes.c_ulonglong(len(message)), key) == 0


class Fields(io.BytesIO):
    def number(self):
        [byte] = self.read(1)
        return byte if byte < 128 else byte - 128 + (self.number() << 7)

    def block(self):
        return self.read(self.number())

    def text(self):
        return self.block().decode()

    def each(self, read):
        return [read() for _ in range(self.number())]

    def member_key(self):
        """Returns the node's key without the serial of its invitation."""
        key = self.read(32)
        self.block()
        return key

    def certified_key(self):
        """Reads a node certificate, and returns the node's key."""
        self.read(2 + 16 + 32 + 16 + 2 + 3 * 8)
        self.block()
        self.read(64 + 2 + 16 + 16)
        return self.read(32 + 8 + 64)[:32]

    def rotation(self):
        self.read(2)
        generation = self.number()
        self.read(8 + 3 * 32 + 64)
        return generation

    def voucher(self):
        """Returns the issuer, the subject and the whole voucher."""
        start, issuer, subject = self.tell(), self.read(32), self.member_key()
        self.read(64)
        return issuer, subject, self.getvalue()[start : self.tell()]


class Proof:
    """The proof in a member's certificate chain. Only the signatures of the member and of its vouchers are verified."""

    def __init__(self, certificates, tag):
        parsed = openssl("asn1parse", data=certificates[0].encode()).decode()
        extension = bytes.fromhex(re.search(re.escape(PROOF_EXTENSION) + r"\s*\n.*\[HEX DUMP\]:(\w+)", parsed)[1])
        # The value is an OCTET STRING whose length has the long form.
        envelope = extension[2 + extension[1] - 128 :]
        fields = Fields(envelope[:-64])
        self.authority, self.member = pinned(certificates, fields.read(32)), fields.read(32)
        assert self.authority and is_signed(envelope, self.member, "server", tag)
        self.certified_keys, self.rotations = fields.each(fields.certified_key), fields.each(fields.rotation)
        vouchers = fields.each(fields.voucher)
        assert all(is_signed(voucher, issuer, "voucher", tag) for issuer, _, voucher in vouchers)
        self.vouchers = {(issuer, subject) for issuer, subject, _ in vouchers}

    def is_vouched_for_by(self, known):
        reached = set(known)
        for _ in self.vouchers:
            reached |= {subject for issuer, subject in self.vouchers if issuer in reached}
        return self.member in reached


def proof_of(member, tag):
    """Returns None if the member does not answer for the tag."""
    certificates = shown_certificates(member, tag)
    names = certificates and openssl("x509", "-noout", "-ext", "subjectAltName", data=certificates[0].encode())
    return Proof(certificates, tag) if names and server_name(tag).encode() in names else None


class Token:
    """The fields of the client token in a text. With `legacy`, it has only those that release 0.6.0 reads."""

    def __init__(self, printed, legacy=False):
        self.text = re.search(r"edgenode-client-[\w-]+", printed)[0]
        raw = unbase64url(self.text.removeprefix("edgenode-client-"))
        assert raw[-4:] == hashlib.sha256(raw[:-4]).digest()[:4]
        self.version, self.legacy, fields = raw[0], legacy, Fields(raw[1:-4])
        assert self.version == 1 or self.version == 2 and not legacy
        self.site = fields.text()
        if self.version == 1:
            self.tag, self.pin = fields.read(8).hex(), fields.read(32)
        self.addresses = fields.each(fields.text)
        if self.version == 1:
            self.grant = fields.text()
        if not legacy:
            self.tag, self.roots = fields.read(8).hex(), fields.each(lambda: fields.read(32))
            self.known, self.grant = fields.each(fields.member_key), fields.text()
        grant = unbase64url(self.grant)
        self.id, self.issued = grant[:16].hex(), int.from_bytes(grant[16:24], "little")


class SimulatedTill:
    """After `join` or `refresh`, `profile` has its login. It uses each member for which a key that it has known vouches.

    With `legacy`, it speaks as release 0.6.0 does, and verifies all members with the CA in its profile.
    """

    def __init__(self, name, seed=None, profile=None, legacy=False):
        self.name, self.profile, self.legacy, self.sequence = name, None, legacy, 1 << 50
        self.tag, self.known, self.authorities = None, set(), {}
        if profile:
            self.adopt(profile)
        self.public, self.secret = ctypes.create_string_buffer(32), ctypes.create_string_buffer(64)
        SODIUM.crypto_sign_seed_keypair(self.public, self.secret, seed or os.urandom(32))
        self.key = "edgenode-ed25519:" + base64url(self.public.raw)

    @property
    def login(self):
        return "Bearer " + self.profile["login" if self.legacy else "signedLogin"]

    def sign(self, message):
        signature = ctypes.create_string_buffer(64)
        SODIUM.crypto_sign_detached(signature, None, message, ctypes.c_ulonglong(len(message)), self.secret)
        return signature.raw

    def authority(self, member):
        if self.legacy:
            return self.profile["certificate"]
        if member not in self.authorities:
            proof = proof_of(member, self.tag)
            if not proof or not proof.is_vouched_for_by(self.known):
                raise ssl.SSLError(f"no known key vouches for the node at port {member.port}")
            self.authorities[member] = proof.authority
        return self.authorities[member]

    def connect(self, member, source="127.0.0.1"):
        context = ssl.create_default_context(cadata=self.authority(member))
        plain = socket.create_connection(("127.0.0.1", member.port), 120, (source, 0))
        connection = http.client.HTTPConnection("127.0.0.1", member.port)
        connection.sock = context.wrap_socket(plain, server_hostname=server_name(self.tag))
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
            login = {"Authorization": self.login} if self.profile and self.profile.get("login") else {}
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
        """A till that has a profile keeps its trust, and keeps its login unless it gets a new one."""
        if not self.tag and token.legacy:
            self.legacy = True
            self.adopt({"tag": token.tag, "certificate": pinned(shown_certificates(member, token.tag), token.pin)})
            assert self.profile["certificate"], "the member does not have the token's CA"
        elif not self.tag:
            self.tag, self.known = token.tag, set(token.known)
        return self.take(self.ask(member, "POST", JOIN, self.join_request(token, **fields), source=source))

    def refresh(self, member):
        return self.take(self.ask(member, "GET", SELF))

    def take(self, reply):
        if reply.status == 200:
            self.adopt(json.loads(reply.body))
        return reply

    def adopt(self, profile):
        self.profile, self.tag = profile, (profile if self.legacy else profile["roster"])["tag"]
        if not self.legacy:
            self.known |= {unbase64url(member)[:32] for member in profile["roster"]["members"]}

    def report_path(self, site, domain=CLIENT_REPORT):
        """Returns the path with the shortest valid report."""
        self.sequence += 1
        head = b"\x01" + self.public.raw + number(self.sequence) + number(60_000) + b"\0"
        body = head + text(self.name) + text(site) + text("0.6.0") + bytes(9)
        return f"{SYNC}?report={base64url(body + self.sign(domain + body))}"

    def report(self, member):
        return self.ask(member, "GET", self.report_path(self.profile["site"]))
