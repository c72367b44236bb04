"""Signing keys, a stand-in for an OIDC provider, and checks for the scenarios of docs/access.md."""

import base64
import hashlib
import json
import re
import subprocess
import tempfile
import time
import uuid
from functools import cache
from types import SimpleNamespace
from urllib.parse import parse_qs, urlencode, urlsplit

from cluster import ClusterScenario
from harness import token, token_table, wait_until
from ports import free_port
from upstreams import Image, Server

IMAGE = Image("a")
ROOT_TOKEN = token("root")
# Only rules grant the images of this registry.
SITE = token_table("root", "admin") + '[[registry.hosted]]\nname = "site"\npush = ["token:root"]\npull = []\n'
CURVES = {"ES256": ("P-256", 32), "ES384": ("P-384", 48), "ES512": ("P-521", 66)}


def encode(data):
    data = json.dumps(data).encode() if isinstance(data, dict) else data
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def decode(text):
    return base64.urlsafe_b64decode(text + "==")


def openssl(*words, data=None):
    return subprocess.run(["openssl", *words], input=data, capture_output=True, check=True).stdout


def rule(content, who, grant="private"):
    return f'[[access.rule]]\ncontent = "{content}"\nwho = {json.dumps(who)}\ngrant = "{grant}"\n'


def bearer(text):
    return "Bearer " + text


class Key:
    def __init__(self, name, algorithm="RS256", bits=2048):
        self.name, self.algorithm = name, algorithm
        if algorithm in CURVES:
            curve, size = CURVES[algorithm]
            self.pem = openssl("genpkey", "-algorithm", "EC", "-pkeyopt", f"ec_paramgen_curve:{curve}")
            point = self.public("DER")[-2 * size :]
            fields = {"kty": "EC", "crv": curve, "x": encode(point[:size]), "y": encode(point[size:])}
        elif algorithm == "EdDSA":
            self.pem = openssl("genpkey", "-algorithm", "ed25519")
            fields = {"kty": "OKP", "crv": "Ed25519", "x": encode(self.public("DER")[-32:])}
        else:
            self.pem = openssl("genrsa", str(bits))
            modulus = openssl("rsa", "-noout", "-modulus", data=self.pem).decode().split("=")[1]
            fields = {"kty": "RSA", "n": encode(bytes.fromhex(modulus)), "e": "AQAB"}
        self.jwk = {"kid": name, "use": "sig", **fields}

    def public(self, form="PEM"):
        return openssl("pkey", "-pubout", "-outform", form, data=self.pem)

    def sign(self, claims, algorithm=None, **header):
        algorithm = algorithm or self.algorithm
        text = encode({"alg": algorithm, "kid": self.name, **header}) + "." + encode(claims)
        options = [] if algorithm == "EdDSA" else ["-digest", "sha" + algorithm[2:]]
        if algorithm.startswith("PS"):
            options += ["-pkeyopt", "rsa_padding_mode:pss", "-pkeyopt", "rsa_pss_saltlen:digest"]
        with tempfile.NamedTemporaryFile(buffering=0) as message:
            message.write(text.encode())
            signature = openssl("pkeyutl", "-sign", "-rawin", "-inkey", "/dev/stdin", "-in", message.name, *options, data=self.pem)
        if algorithm in CURVES:
            numbers = re.findall(r"INTEGER +:(\w+)", openssl("asn1parse", "-inform", "DER", data=signature).decode())
            signature = b"".join(int(number, 16).to_bytes(CURVES[algorithm][1], "big") for number in numbers)
        return text + "." + encode(signature)


@cache
def key(name, algorithm="RS256"):
    return Key(name, algorithm)


def key_set(*keys):
    return json.dumps({"keys": [entry.jwk for entry in keys]})


class Provider(Server):
    """Logs in `person` without asking. `device_replies` are the errors that precede the token of a device flow."""

    def __init__(self):
        self.keys, self.codes, self.device_replies = [key("first")], {}, []
        self.person = {"sub": "alice", "groups": ["developers"]}
        super().__init__()
        self.issuer = self.url

    def claims(self, **more):
        claims = {"iss": self.issuer, "sub": "job", "aud": "edgenode", "exp": int(time.time()) + 600, **more}
        return {name: value for name, value in claims.items() if value is not None}

    def token(self, **more):
        return self.keys[0].sign(self.claims(**more))

    def id_token(self, **more):
        return self.token(**{"aud": "cli", **self.person, **more})

    def table(self, more="", name="corp"):
        return f'[[access.oidc]]\nname = "{name}"\nissuer = "{self.issuer}"\naudiences = ["edgenode"]\nclient_id = "cli"\n{more}\n'

    def cookie(self, node):
        """Signs `person` in to the pages, and returns the value of the cookie."""
        start = node.ask("GET", "/login").headers
        callback = urlsplit(self.answer(SimpleNamespace(path=start["Location"], body=b""))[1]["Location"])
        reply = node.ask("GET", f"/login?{callback.query}", headers={"Cookie": start["Set-Cookie"].split(";")[0]})
        assert reply.status == 303, reply.body
        return re.match(r"edgenode_login=([^;]+)", reply.headers["Set-Cookie"])[1]

    def answer(self, request):
        url = urlsplit(request.path)
        fields = {name: values[0] for name, values in parse_qs(request.body.decode() or url.query).items()}
        if url.path == "/keys":
            return 200, {}, key_set(*self.keys).encode()
        if url.path == "/authorize":
            code = uuid.uuid4().hex
            self.codes[code] = (fields["code_challenge"], fields["redirect_uri"])
            return 302, {"Location": fields["redirect_uri"] + "?" + urlencode({"code": code, "state": fields["state"]})}, b""
        if url.path == "/device":
            document = {"device_code": "device", "user_code": "WXYZ-1234", "verification_uri": self.url + "/enter", "interval": 1}
        elif url.path == "/token":
            document = self.grant(fields)
        else:
            paths = {"jwks_uri": "keys", "authorization_endpoint": "authorize", "token_endpoint": "token", "device_authorization_endpoint": "device"}
            document = {"issuer": self.issuer, **{name: f"{self.url}/{path}" for name, path in paths.items()}}
        return 400 if "error" in document else 200, {"Content-Type": "application/json"}, json.dumps(document).encode()

    def grant(self, fields):
        if fields.get("device_code") == "device":
            if self.device_replies:
                return {"error": self.device_replies.pop(0)}
        elif self.codes.pop(fields["code"], None) != (encode(hashlib.sha256(fields["code_verifier"].encode()).digest()), fields["redirect_uri"]):
            return {"error": "invalid_grant"}
        return {"id_token": self.id_token()}


class IdentityScenario(ClusterScenario):
    def site(self, configuration, repositories=("app",)):
        """The node keeps its port when it restarts, because saved logins name it."""
        node = self.node()
        node.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{free_port()}"
        node.configure(configuration + SITE)
        node.start()
        self.fill(node, repositories)
        return node

    def fill(self, node, repositories=("app",)):
        for name in repositories:
            self.expect(node.push(f"site/{name}", "1", IMAGE, ROOT_TOKEN), 201)

    def read(self, node, login, repository="app", **options):
        return node.ask("GET", f"/v2/site/{repository}/manifests/1", login, **options)

    def log_in(self, node, id_token):
        """Returns the Authorization header of a new login."""
        return bearer(json.loads(self.expect(node.ask("POST", "/api/v1/login", bearer(id_token)), 200).body)["token"])

    def assert_refused(self, node, login, reason):
        self.assertIn(reason, self.expect(node.ask("GET", "/v2/", login), 401).body.decode())

    def audit(self, node):
        lines = next(node.folder.rglob("audit.log")).read_text().splitlines(keepends=True)
        return [json.loads(line) for line in lines if line.endswith("\n")]

    def wait_for_audit(self, node, action, subject, reason=""):
        def is_recorded():
            return any((event["action"], event["subject"]) == (action, subject) and reason in event.get("reason", "") for event in self.audit(node))

        wait_until(is_recorded, f"the audit log has {action} {subject} {reason}", 20)

    def restart(self, node):
        node.stop()
        node.start()

    def reconfigure(self, node, configuration):
        node.configure(configuration)
        node.command("reload")
