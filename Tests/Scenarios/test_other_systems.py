"""The release program runs with the libraries of other systems, and works together with release 0.5.0.

EDGENODE_RELEASE names the program, and defaults to the output of `make build`.
"""

import os
import platform
import unittest
from pathlib import Path

from harness import ROOT, Node
from other_programs import DeltasBetweenPrograms, run_scenarios, wrapper
from released_files import ReleasedFiles
from requirements import LATEST, needs_latest, needs_root
from token_registry import Certificate
from upstreams import Image, Registry

RELEASE = Path(os.environ.get("EDGENODE_RELEASE", ROOT / ".build/release/edgenode"))
SYSTEMS = ROOT / ".cache/system-libraries"
DEBIAN = f"usr/lib/{platform.machine()}-linux-gnu"

needs_release = unittest.skipUnless(RELEASE.exists(), "needs the release program; make build")


def needs_system(name: str):
    remedy = "install micromamba and run make soak on amd64" if name == "oldest" else "make soak"
    return unittest.skipUnless((SYSTEMS / name / ".stamp").exists(), f"needs .cache/system-libraries/{name}; {remedy}")


class OnSystem(ReleasedFiles):
    """The tests for one system. `libraries` are its directories, and the first one has the loader."""

    libraries: tuple[Path, ...]

    def setUp(self) -> None:
        super().setUp()
        [loader] = self.libraries[0].glob("ld-linux-*.so.*")
        path = ":".join(map(str, self.libraries))
        self.release = wrapper(self, "env", "LD_BIND_NOW=1", loader, "--inhibit-cache", "--library-path", path, RELEASE)

    def other_node(self, configuration: str | None = None) -> Node:
        self.programs = [self.release]
        return self.node(configuration)

    def test_it_serves_without_a_library_of_this_machine(self) -> None:
        image = Image("a")
        source = self.registry(image)
        node = self.other_node(self.upstream(source))
        self.pull(node, "v1", image)
        source.down = True
        self.pull(node, image.digest, image)
        mapped = {Path(line.split(maxsplit=5)[-1]) for line in Path(f"/proc/{node.process.pid}/maps").read_text().splitlines()}
        self.assertEqual({path.parent for path in mapped if ".so" in path.suffixes}, {path.resolve() for path in self.libraries})

    def test_tls(self) -> None:
        names = "test_https_starts_without_a_restart_and_http_can_be_ended", "test_a_site_trusts_its_parent_by_fingerprint"
        run_scenarios(self, self.release, [f"test_tls.OneNode.{name}" for name in names])

    def test_cluster_keys(self) -> None:
        run_scenarios(self, self.release, ["test_key_rotation.Rotation.test_members_stay_and_stolen_keys_are_useless"])

    def test_tokens_with_each_signature_algorithm(self) -> None:
        run_scenarios(self, self.release, ["test_identity.Tokens.test_a_token_is_a_bearer_token_or_a_password_with_any_algorithm"])

    def test_the_fleet_of_release_0_5_0(self) -> None:
        run_scenarios(self, self.release, ["test_released_fleet.From050"])

    def test_deltas(self) -> None:
        self.check(self.release, self.release)


@needs_release
@needs_system("oldest")
class Oldest(OnSystem, DeltasBetweenPrograms):
    libraries = SYSTEMS / "oldest/x86_64-conda-linux-gnu/sysroot/lib64", SYSTEMS / "oldest/lib"

    @needs_root
    def test_it_trusts_the_ca_bundle_of_rhel(self) -> None:
        certificate, image = Certificate("localhost"), Image("a")
        source = self.serve(type("SecureRegistry", (Registry,), {"tls": certificate.context})())
        source.add("app", "v1", image)
        source.url = source.url.replace(source.address, "localhost")
        # The node gets an /etc of its own, in which /etc/ssl/certs is a link, as on RHEL.
        script = """mount -t tmpfs etc /etc && mkdir -p /etc/pki/tls/certs /etc/ssl && ln -s ../pki/tls/certs /etc/ssl &&
            echo 127.0.0.1 localhost >/etc/hosts && printf %s "$0" >/etc/pki/tls/certs/ca-bundle.crt && exec "$@" """
        for bundle, is_trusted in (certificate.pem, True), (Certificate("other.test").pem, False):
            self.programs = [wrapper(self, "unshare", "--mount", "sh", "-c", script, bundle, self.release)]
            reply = self.node(self.upstream(source)).ask("GET", "/v2/registry.test/app/manifests/v1")
            self.assertEqual(reply.status == 200, is_trusted, reply.body)


@needs_release
@needs_system("trixie")
class Debian13(OnSystem, DeltasBetweenPrograms):
    libraries = (SYSTEMS / "trixie" / DEBIAN,)


@needs_release
@needs_system("sid")
class Unstable(OnSystem, DeltasBetweenPrograms):
    libraries = (SYSTEMS / "sid" / DEBIAN,)


@needs_release
@needs_latest
class BesideRelease050(DeltasBetweenPrograms):
    def test_deltas_to_it(self) -> None:
        self.check(str(RELEASE), LATEST)

    def test_deltas_from_it(self) -> None:
        self.check(LATEST, str(RELEASE))
