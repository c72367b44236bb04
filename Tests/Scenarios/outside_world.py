"""The servers that a shop's machines use without edgenode: DNS, registries, signatures and Go modules."""

import gzip
import io
import itertools
import json
import ssl
import uuid
import zipfile
from contextlib import closing
from http.client import HTTPSConnection

from attested_images import ARCHITECTURE, AttestedImage
from checksum_database import ChecksumDatabase
from harness import Reply, basic, wait_until
from kubernetes_images import RunnableImage, layer_of
from registry_machine import PASSWORD, start_registry
from token_registry import TOKEN_HOST, Certificate, TokenRegistry
from upstreams import digest_of
from wan import inside

# docker-registry, which demands a password for everything. All other names lead to `Web`.
COMPANY = "registry.corp.example"
USER, LOGIN = "edge", basic("edge", PASSWORD)
SIGNING_REGISTRY, SIGNATURES = "registry.access.redhat.com", "signatures.example"
PRIVATE_MODULES = "vendor.example"
WEB_NAMES = "ghcr.io", "registry.gitlab.com", "quay.io", "registry-1.docker.io", SIGNING_REGISTRY, SIGNATURES, TOKEN_HOST, "proxy.golang.org", "sum.test", PRIVATE_MODULES


def unique():
    return uuid.uuid4().hex[:12]


def new_content():
    layer = layer_of({"content": unique().encode()})
    rootfs = {"type": "layers", "diff_ids": [digest_of(gzip.decompress(layer))]}
    # podman 4.3 cannot build on an image whose history lacks a layer.
    history = [{"created": "2026-01-01T00:00:00Z", "created_by": "COPY content /"}]
    return RunnableImage({"architecture": ARCHITECTURE, "os": "linux", "config": {}, "rootfs": rootfs, "history": history}, [layer])


def package_zip(module, source="package lib\n"):
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as archive:
        for name, text in ("go.mod", f"module {module}\n"), ("lib.go", source):
            archive.writestr(zipfile.ZipInfo(f"{module}@v1.0.0/{name}"), text)
    return output.getvalue()


def docker_archive(reference):
    """A new image in the format of `docker save`."""
    image = new_content()
    config = json.dumps(image.config).encode()
    name = digest_of(config).removeprefix("sha256:") + ".json"
    manifest = [{"Config": name, "RepoTags": [reference], "Layers": ["layer.tar"]}]
    return gzip.decompress(layer_of({name: config, "layer.tar": gzip.decompress(image.layers[0]), "manifest.json": json.dumps(manifest).encode()}))


class Web(TokenRegistry):
    """Answers for WEB_NAMES. `downloads` has the address of each client that has fetched a name."""

    port = 443

    def __init__(self, address, certificate, checksums):
        self.address, self.checksums = address, checksums
        self.signatures, self.downloads = {}, []
        super().__init__(certificate, LOGIN)

    def realm_for(self, request):
        host = request.headers["Host"]
        return self.realm if host == "registry.gitlab.com" else f"https://{host}/token"

    def answer(self, request):
        host, path = request.headers["Host"], request.path.partition("?")[0]
        if request.command == "GET":
            self.downloads.append((request.client_address[0], path))
        if host == SIGNATURES:
            return (200, {}, self.signatures[path]) if path in self.signatures else (404, {}, b"")
        if host == "sum.test":
            return self.checksums.answer(request)
        if host == "proxy.golang.org":
            return self.module_file(path[1:], "example.org/")
        if host != PRIVATE_MODULES:
            return super().answer(request)
        if request.headers["Authorization"] != LOGIN:
            return 401, {"WWW-Authenticate": 'Basic realm="modules"'}, b""
        if path.startswith("/proxy/"):
            return self.module_file(path.removeprefix("/proxy/"), f"{host}/")
        return 200, {"Content-Type": "text/html"}, f'<meta name="go-import" content="{host}{path} mod https://{host}/proxy">'.encode()

    @staticmethod
    def module_file(path, prefix, build=package_zip):
        module, _, file = path.partition("/@")
        info = b'{"Version":"v1.0.0","Time":"2020-01-01T00:00:00Z"}'
        files = {"latest": info, "v/list": b"v1.0.0\n", "v/v1.0.0.info": info, "v/v1.0.0.mod": f"module {module}\n".encode(), "v/v1.0.0.zip": build(module)}
        if not module.startswith(prefix) or file not in files:
            return 404, {"Content-Type": "text/plain"}, b"not found"
        return 200, {}, files[file]


class OutsideWorld:
    """Runs on `machine`, which must be the head office. Stopping edgenode there does not affect it."""

    def __init__(self, case, machine, wan):
        self.machine, self.prefix, self.host_numbers = machine, wan.prefix, itertools.count(102)
        self.company_address, web_address = f"{wan.prefix}.100", f"{wan.prefix}.101"
        self.records = {COMPANY: self.company_address, **dict.fromkeys(WEB_NAMES, web_address)}
        machine.run(f"""
            ip address add {self.company_address}/24 dev eth0 && ip address add {web_address}/24 dev eth0
            touch /run/names && systemd-run --unit dns -p Type=forking dnsmasq --no-resolv --no-hosts --local=/#/ --addn-hosts=/run/names
            gpg -q --batch --passphrase '' --quick-gen-key release@vendor.example ed25519 sign never && gpg --export >release.gpg""")
        start_registry(machine, self.company_address, [COMPANY], [], has_login=True)
        certificate = Certificate(*WEB_NAMES)
        self.authorities = {"company": machine.get(f"{COMPANY}.crt").decode(), "web": certificate.pem}
        self.modules = [f"example.org/m{number}" for number in range(200)]
        with inside(f"/proc/{machine.pid}/ns/net"):
            self.checksums = ChecksumDatabase([package_zip(module) for module in self.modules])
            self.web = Web(web_address, certificate, self.checksums)
        for server in self.checksums, self.web:
            case.addCleanup(server.close)
        self.signed = self.sign(f"{SIGNING_REGISTRY}/ubi/signed:1")
        self.connect(machine)
        self.set_record("hq.corp.example", machine.address)

    def set_record(self, name, address):
        """The DNS server's records have no lifetime, so a client may not cache them."""
        self.records[name] = address
        self.machine.run("cat >/run/names && systemctl kill --signal HUP dns", "".join(f"{address} {name}\n" for name, address in self.records.items()))
        wait_until(lambda: self.machine.run(f"getent -s dns hosts {name}", check=False).split()[:1] == [address], f"the DNS server has the address of {name}")

    def new_address(self):
        address = f"{self.prefix}.{next(self.host_numbers)}"
        self.machine.run(f"ip address add {address}/24 dev eth0")
        return address

    def connect(self, machine):
        """Makes a machine use the DNS server, with the resolver's default settings, and trust the servers."""
        machine.run(f"echo 'nameserver {self.machine.address}' >/etc/resolv.conf")
        for name, pem in self.authorities.items():
            machine.run(f"tee /usr/local/share/ca-certificates/{name}.crt >>/etc/ssl/certs/ca-certificates.crt", pem)

    def ask_company(self, requests):
        """Calls `requests` with a function that sends one request to the company's registry."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with inside(f"/proc/{self.machine.pid}/ns/net"), closing(HTTPSConnection(self.company_address, timeout=120, context=context)) as connection:

            def send(method, path, body=None, media_type="text/plain"):
                connection.request(method, path, body, {"Authorization": LOGIN, "Content-Type": media_type})
                response = connection.getresponse()
                return Reply(response.status, response.headers, response.read())

            return requests(send)

    def new_image(self, prefix):
        """Publishes an image with attestations in a new repository below `prefix`, and returns its name."""
        name = f"{prefix}/{unique()}:1"
        self.publish(name)
        return name

    def publish(self, name, server=None):
        """Publishes a new image under a name with a tag. `server` takes the place of the public registries."""
        registry, _, path = name.partition("/")
        repository, _, tag = path.partition(":")
        content = new_content()
        image = AttestedImage(content.config, content.layers)
        if registry == COMPANY:
            self.ask_company(lambda send: image.push(send, repository, tag))
        else:
            server = server or self.web
            for part in image.parts:
                server.add(repository, part.digest, part)
            server.add(repository, tag, image)
        return image

    def has_image(self, name):
        registry, _, repository = name.removesuffix(":1").partition("/")
        if registry != COMPANY:
            return self.web.digest(repository, "1") is not None
        return b'"1"' in self.ask_company(lambda send: send("GET", f"/v2/{repository}/tags/list")).body

    def sign(self, name):
        """Publishes an image with a signature in the lookaside store, and returns its name."""
        digest = self.publish(name).images[ARCHITECTURE].digest
        claim = {"identity": {"docker-reference": name}, "image": {"docker-manifest-digest": digest}, "type": "atomic container signature"}
        self.machine.run("gpg -q --batch --sign >claim.gpg", json.dumps({"critical": claim, "optional": {}}))
        repository = name.removesuffix(":1").partition("/")[2]
        self.web.signatures[f"/{repository}@{digest.replace(':', '=')}/signature-1"] = self.machine.get("claim.gpg")
        return name
