"""A site whose machines have been in use: the client already has base images and modules, and the nodes' stores are full."""

import io
import itertools
import re
import shlex
import tarfile

from attested_images import ARCHITECTURE
from docker_model import Docker29
from full_stores import BALLAST_BLOB_SIZE, BALLAST_BLOBS, MIB, ballast_store
from harness import wait_until
from internet import FILE_SIZE
from site_cache import DOCKER_IMAGE, USE_GO, SiteCache, module, status
from site_tutorial import in_parallel
from wan import inside

# The smallest that a store may have.
CAPACITY = 64 * MIB
OLD_MODULE = "example.com/old@v1.0.0"
# Only commands with this variable can reach the stand-ins without a node.
DIRECT = "SSL_CERT_FILE=/tmp/internet.crt"


class Docker:
    empty = "docker builder prune -af && docker image prune -af"

    def fetch_directly(self, name):
        return f"docker pull {name}"

    def fetch(self, name):
        return f"docker pull {name} && docker inspect -f '{{{{.RootFS.Layers}}}}' {name}"

    def proof(self, image):
        """Text that the output of `fetch` has only if the client has the whole image."""
        return " ".join(image.diff_ids)


class DockerBuild(Docker):
    """BuildKit has its own registry client. It downloads the layers only for a step that needs their files."""

    def fetch(self, name):
        return f"""cd $(mktemp -d) && printf 'FROM {name}\\nCOPY Dockerfile /\\n' >Dockerfile
            DOCKER_BUILDKIT=1 docker build --iidfile id . && docker inspect -f '{{{{.RootFS.Layers}}}}' $(cat id)"""


class Containerd:
    empty = 'ctr image ls -q | xargs -r ctr image rm --sync && [ -z "$(ctr content ls -q)" ]'

    def fetch_directly(self, name):
        return f"{DIRECT} ctr image pull --snapshotter native docker.io/library/{name}"

    def fetch(self, name):
        return f"""ctr image pull --snapshotter native --hosts-dir /etc/containerd/certs.d docker.io/library/{name} >/dev/null
            ctr image check --snapshotter native | tr -s ' '"""

    def proof(self, image):
        return f"{image.digest} complete"


class Podman(Docker):
    program = "podman --storage-driver vfs"
    empty = f"{program} rmi -af"

    def fetch_directly(self, name):
        return f"{DIRECT} {self.program} pull docker.io/library/{name}"

    def fetch(self, name):
        name = f"docker.io/library/{name}"
        return f"{self.program} pull {name} && {self.program} inspect -f '{{{{.RootFS.Layers}}}}' {name}"


# Each client is the first to pull one image, and already has its base. With a shared base, one download would hide the others.
CLIENTS = Docker(), DockerBuild(), Containerd(), Podman()
IMAGES = DOCKER_IMAGE, "golang:1.27", "redis:7", "postgres:16"
BASES = "debian:12", "debian:13", "alpine:3", "ubuntu:24.04"


def fill_store(machine):
    """Fills the store of an installed node up to its high watermark, so that each download needs an eviction."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.add(ballast_store(), "store")
    machine.put("ballast.tar", archive.getvalue())
    full = BALLAST_BLOBS * BALLAST_BLOB_SIZE / CAPACITY
    machine.run(f"""
        install -d -m 700 /var/lib/edgenode && tar -xf ballast.tar -C /var/lib/edgenode && rm ballast.tar
        chown -R edgenode: /var/lib/edgenode
        printf '[store]\\ncapacity = {CAPACITY}\\nhigh_water = {full}\\nlow_water = {full - 0.001}\\n' >/etc/edgenode/conf.d/store.toml""")


class UsedSite(SiteCache):
    """The clients take turns: in four calls of `assert_serves`, each of them pulls each image."""

    more_modules = ((OLD_MODULE, module("example.com/old", {"old.go": "package old\n"})),)

    @property
    def module_count(self):
        """The modules that go downloads through the nodes: three for USE_GO, and `more_modules` except for the old one."""
        return 3 + len(self.more_modules) - 1

    def add_images(self):
        self.bases = {name: self.internet.add_image(name, layer_count=1) for name in BASES}
        return {name: self.internet.add_image(name, base, layer_count=1) for name, base in zip(IMAGES, self.bases.values(), strict=True)}

    def setUp(self):
        super().setUp()
        self.turns = itertools.count(1)
        self.client.put("internet.crt", self.internet.certificate.encode())
        self.client.run(f"systemctl set-environment {DIRECT} && systemctl restart docker")
        key = re.search(r'key = "(.*)"', self.internet.sums.table)[1]
        commands = [client.fetch_directly(base) for client, base in zip(CLIENTS, BASES, strict=True)]
        in_parallel(self.client.run, [*commands, f"{DIRECT} GOSUMDB={key} go mod download {OLD_MODULE}"])
        # systemd permits only three starts of docker in a minute, and the test needs more.
        self.client.run("systemctl unset-environment SSL_CERT_FILE && systemctl restart docker && systemctl reset-failed docker")
        self.internet.requests.clear()
        self.earlier_bytes = self.site.received_bytes()

    def configure_builder(self):
        """BuildKit in docker 20.10 uses a mirror without TLS only if `insecure-registries` has its scheme at docker's start."""
        self.client.run(r"""
            sed -i.generated '/insecure-registries/s,"\([0-9]\),"http://\1,g' /etc/docker/daemon.json
            systemctl restart docker && mv /etc/docker/daemon.json{.generated,}""")

    def install(self, machine):
        super().install(machine)
        fill_store(machine)

    def assert_fetches(self, client, name, is_empty=True):
        output = self.client.run(f"{client.empty if is_empty else ''}\n{client.fetch(name)}")
        self.assertIn(client.proof(self.images[name]), output, f"{type(client).__name__} with {name}")

    def run_clients(self, names, is_empty):
        """docker and its builder share their images, so only they run one after the other."""
        docker, builder, *others = zip(CLIENTS, names, strict=True)

        def fetch(pairs):
            for client, name in pairs:
                self.assert_fetches(client, name, is_empty)

        jobs = [lambda pairs=pairs: fetch(pairs) for pairs in ([docker, builder], *([pair] for pair in others))]
        in_parallel(lambda job: job(), [*jobs, self.assert_go_builds if is_empty else self.build_with_used_go])

    def build_with_used_go(self):
        """go also keeps parts of the checksum database, and does not ask for them again."""
        self.client.run(f"bash -lec {shlex.quote(USE_GO.replace('$(mktemp -d)', '$HOME/go'))}")

    def wait_until_safe(self, **counts):
        """`counts` has the numbers of `images` and `modules` that the clients have used."""

        def is_safe():
            offline = status(self.nodes[0]).get("offline", {})
            return all(offline.get(kind, {}).get(state) == count for kind, count in counts.items() for state in ("used", "safe"))

        try:
            wait_until(is_safe, f"status shows {counts} as safe", 90)
        finally:
            print(self.nodes[0].run("edgenode status || true; edgenode ls --site", check=False), flush=True)

    def fill_through_first_node(self):
        self.use_only(self.nodes[0])
        self.run_clients(IMAGES, is_empty=False)
        self.wait_until_safe(images=len(IMAGES), modules=self.module_count)
        self.assertRegex(self.nodes[0].run("edgenode status || true"), r"(?m)^evicted +[1-9]", "the store was not full")

    def assert_serves(self, node):
        """All clients start with empty caches, and can reach no other node."""
        self.use_only(node)
        turn = next(self.turns) % len(IMAGES)
        self.run_clients(IMAGES[turn:] + IMAGES[:turn], is_empty=True)
        with inside(f"/proc/{node.pid}/ns/net"):
            for name in IMAGES:
                Docker29.direct("http://127.0.0.1:4890").pull(*f"docker.io/library/{name}".split(":"), ARCHITECTURE)

    def assert_crossed_once(self):
        """Also checks that the site has fetched only what its clients need."""
        downloads = self.internet.downloads()
        self.assertEqual([path for path, count in downloads.items() if count > 1], [])
        needed = {image.digest for image in self.images.values()}
        for image in self.images.values():
            for part in image.images[ARCHITECTURE], image.attestations[ARCHITECTURE]:
                needed |= {part.digest, *part.blobs}
        self.assertEqual({path for path in downloads if "/sha256:" in path and path.rpartition("/")[2] not in needed}, set())
        self.assertEqual(sum(path.endswith(".zip") for path in downloads), self.module_count)
        pulled = (len(BASES) + len(IMAGES) + self.module_count) * FILE_SIZE
        self.assertIn(self.site.received_bytes() - self.earlier_bytes, range(pulled, pulled + FILE_SIZE))
