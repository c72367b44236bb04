"""Enrollment of a simulated site: the site token and the join request of Sources/Gossip/wire-formats.md, written a second time."""

import base64
import ctypes
import hashlib
import json

from .simulated_site import SODIUM, SimulatedSite

JOIN = "/api/v1/sites/join"


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def secret_of(token: str) -> str:
    """The secret has 32 characters and precedes the checksum."""
    return base64.urlsafe_b64decode(token.removeprefix("edgenode-site-") + "==")[-36:-4].decode()


def bearer_token(node: SimulatedSite) -> str:
    return "edgenode_site_" + base64url(hashlib.sha256(node.secret.raw).digest())


def join_request(node: SimulatedSite, token: str, **fields: str) -> bytes:
    secret, credential = secret_of(token), hashlib.sha256(bearer_token(node).encode()).hexdigest()
    message, signature = f"edgenode-site-join-v1\n{secret}\n{credential}".encode(), ctypes.create_string_buffer(64)
    SODIUM.crypto_sign_detached(signature, None, message, ctypes.c_ulonglong(len(message)), node.secret)
    request = {"token": secret, "key": "edgenode-ed25519:" + base64url(node.public.raw), "name": node.name}
    return json.dumps({**request, "credentialHash": credential, "signature": base64url(signature.raw), **fields}).encode()
