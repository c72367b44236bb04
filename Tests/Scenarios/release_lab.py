"""A tagged copy of the checkout, and a docker-registry with TLS and a login, in a network namespace that has only loopback."""

import json
import os
import shutil
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness import ROOT, wait_until
from machines import recipe
from networks import isolate
from requirements import needs_root, needs_tools

RELEASE = "9.8.7"
TAG = f"v{RELEASE}"
REGISTRY = "127.0.0.1:5000"
# The name of a fork, with the capital letters that GitHub permits.
FORK = f"{REGISTRY}/Corp/Edge-Fork"
REPOSITORY = FORK.lower()
VARIANTS = "", "-git", "-ci"
PASSWORD = "secret of the registry"
CACHE = ROOT / ".cache"
TOOLS = {
    "cosign": "checkers/bin/cosign3",
    "docker-registry": "clients/usr/bin/docker-registry",
    "gh": "release-tools/usr/bin/gh",
    "helm": "checkers/bin/helm",
    "skopeo": "clients/usr/bin/skopeo",
    "trivy": "checkers/bin/trivy",
}
PINS = [("swift-nio", "2.101.2"), ("swift-crypto", "4.5.2")]
LIBRARIES = '.pushsection .edgenode.libraries; .asciz "libzstd 1.5.4+dfsg2-5 BSD-3-Clause"; .popsection'
# Both print the version for `edgenode version`, and 1 for other commands.
STAND_IN = f"""
int puts(const char *);
__asm__({json.dumps(LIBRARIES)});
int main(int count, char **words) {{ puts(words[1][0] == 'v' ? "edgenode VERSION" : "1"); }}
"""
ARM64_STAND_IN = f"""
{LIBRARIES}
.global _start
_start: ldr x1, [sp, 16]; ldrb w1, [x1]; cmp w1, 'v'
    adr x0, version; adr x2, other; csel x0, x0, x2, eq
    bl puts; mov x0, 0; bl exit
version: .asciz "edgenode VERSION"
other: .asciz "1"
"""


@needs_root
@needs_tools(*TOOLS.values())
class ReleaseLab(unittest.TestCase):
    def setUp(self):
        isolate(self)
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        self.clone, self.files = self.folder / "clone", self.folder / "clone/dist/release"
        (self.folder / "bin").mkdir()
        for name, path in TOOLS.items():
            (self.folder / "bin" / name).symlink_to(CACHE / path)
        self.variables = {
            "PATH": f"{self.folder}/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "HOME": str(self.folder),
            "LD_LIBRARY_PATH": ":".join(map(str, [*CACHE.glob("clients/usr/lib/*-linux-gnu"), *CACHE.glob("clients/lib/*-linux-gnu")])),
            "SSL_CERT_FILE": f"{self.folder}/tls.crt",
            "COSIGN_PASSWORD": "",
        }

    def attempt(self, script, cwd=None, **variables):
        return subprocess.run(
            ["bash", "-eo", "pipefail", "-c", script], cwd=cwd or self.folder, env=self.variables | variables,
            stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=3600, check=False,
        )

    def shell(self, script, cwd=None, **variables):
        result = self.attempt(script, cwd, **variables)
        self.assertEqual(result.returncode, 0, f"{script}\n{result.stdout}{result.stderr}")
        return result.stdout

    def tag_copy(self, *paths):
        """Commits these paths of the checkout with the version RELEASE, and tags the commit."""
        self.clone.mkdir()
        for path in {".gitignore", "Sources/Base/CVersion", "packaging", "scripts", *paths}:
            (self.clone / path).parent.mkdir(parents=True, exist_ok=True)
            if (ROOT / path).is_dir():
                shutil.copytree(ROOT / path, self.clone / path, symlinks=True, ignore=shutil.ignore_patterns("__pycache__"), dirs_exist_ok=True)
            else:
                shutil.copy(ROOT / path, self.clone / path)
        pins = [{"identity": name, "location": f"https://github.com/apple/{name}.git", "state": {"version": version}} for name, version in PINS]
        (self.clone / "Package.resolved").write_text(json.dumps({"pins": pins}))
        # With a link for each directory, a script that finds one outdated removes only the link.
        for directory in *CACHE.glob("*/"), *CACHE.glob("arm64/sysroot"), *CACHE.glob("ci-root/amd64"):
            if directory.name not in ("arm64", "ci-root"):
                link = self.clone / directory.relative_to(ROOT)
                link.parent.mkdir(parents=True, exist_ok=True)
                link.symlink_to(directory)
        self.shell(f"""
            sed -i 's/^#define RELEASE .*/#define RELEASE "{RELEASE}"/' Sources/Base/CVersion/version.c
            git init -q && git config user.name test && git config user.email test@localhost
            git add Sources/Base/CVersion packaging/kubernetes && git commit -qm 'Set the version' && git tag {TAG}""", self.clone)

    def stand_in(self, version=RELEASE):
        program = self.folder / f"edgenode-{version}"
        (self.folder / "stand-in.c").write_text(STAND_IN.replace("VERSION", version))
        self.shell(f"gcc -o {program} stand-in.c")
        return program

    def arm64_stand_in(self):
        (self.folder / "stand-in.s").write_text(ARM64_STAND_IN.replace("VERSION", RELEASE))
        libraries = CACHE / "arm64/sysroot/usr/lib/aarch64-linux-gnu"
        self.shell(f"""aarch64-linux-gnu-as -o stand-in.o stand-in.s
            aarch64-linux-gnu-ld -z noexecstack -dynamic-linker /lib/ld-linux-aarch64.so.1 -rpath-link {libraries} \\
                -o edgenode-arm64 stand-in.o {libraries}/libc.so.6""")
        return self.folder / "edgenode-arm64"

    def start_registry(self):
        self.shell(f"""
            openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=registry \
                -addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.crt
            perl -e 'print "ci:", crypt("{PASSWORD}", q($2b$04$) . "." x 22), "\\n"' >htpasswd
            cosign generate-key-pair""")
        (self.folder / "registry.yml").write_text(json.dumps({
            "version": "0.1",
            "log": {"level": "error", "accesslog": {"disabled": True}},
            "storage": {"filesystem": {"rootdirectory": f"{self.folder}/storage"}},
            "auth": {"htpasswd": {"realm": "test", "path": f"{self.folder}/htpasswd"}},
            "http": {"addr": REGISTRY, "tls": {"certificate": f"{self.folder}/tls.crt", "key": f"{self.folder}/tls.key"}},
        }))
        words = [CACHE / TOOLS["docker-registry"], "serve", self.folder / "registry.yml"]
        registry = self.enterContext(subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(registry.kill)

        def listens():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", 5000)) == 0

        wait_until(listens, "the registry listens")

    def tags(self):
        """Maps the tags in the registry, except those of signatures, to their digests."""
        links = (self.folder / "storage").glob("**/_manifests/tags/[0-9]*/current/link")
        return {f"{link.parents[4].name}:{link.parents[1].name}": link.read_text() for link in links}

    def publish(self, repository=FORK, **variables):
        secrets = {"COSIGN_KEY": f"{self.folder}/cosign.key", "REGISTRY_USER": "ci", "REGISTRY_PASSWORD": PASSWORD}
        return self.attempt(f"packaging/release/publish.sh {TAG} {repository}", self.clone, **secrets | variables)

    def assert_published(self):
        result = self.publish()
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertNotIn(PASSWORD, result.stdout + result.stderr)
        self.assertEqual(set(self.tags()), {f"edgenode:{RELEASE}", *(f"edge-fork:{RELEASE}{variant}" for variant in VARIANTS)})

    def as_user(self, script, cwd=None):
        """Runs commands with the login that `docker login` would save."""
        login = self.folder / "user/config.json"
        if not login.exists():
            self.shell(f"skopeo login --authfile {login} -u ci -p '{PASSWORD}' {REGISTRY}")
        return self.attempt(script, cwd, DOCKER_CONFIG=str(login.parent), REGISTRY_AUTH_FILE=str(login), HELM_REGISTRY_CONFIG=str(login))

    def verify(self, index, cwd):
        """Runs a code block of the manual's section on verification, with the signer of a release that is signed with a key."""
        shutil.copy(self.folder / "cosign.pub", cwd)
        commands = "".join(recipe("docs/releases.md", "Verify a download", number) for number in (3, index))
        return self.as_user(commands.replace("ghcr.io/OWNER/REPO", REPOSITORY).replace("0.7.0", RELEASE), cwd)

    def assert_usable(self):
        """Verifies the release as the manual says, pulls both platforms, and renders the chart without values."""
        downloads = self.folder / "downloads"
        downloads.mkdir()
        package = downloads / f"edgenode_{RELEASE}_amd64.deb"
        for name in "SHA256SUMS", "SHA256SUMS.sigstore.json", package.name:
            shutil.copy(self.files / name, downloads)
        verified = self.verify(1, downloads)
        self.assertEqual((verified.returncode, verified.stdout), (0, f"{package.name}: OK\n"), verified.stderr)
        verified = self.verify(2, downloads)
        self.assertEqual(verified.returncode, 0, verified.stderr)

        package.write_text("another package")
        self.assertIn("FAILED", self.verify(1, downloads).stdout)
        self.shell(f"sha256sum {package.name} >SHA256SUMS", downloads)
        self.assertNotEqual(self.verify(1, downloads).returncode, 0)

        for architecture in "amd64", "arm64":
            pulled = self.as_user(f"skopeo --insecure-policy --override-arch {architecture} copy docker://{REPOSITORY}:{RELEASE} dir:{architecture}")
            self.assertEqual(pulled.returncode, 0, pulled.stderr)
            manifest = json.loads((self.folder / architecture / "manifest.json").read_text())
            [archive] = json.loads(self.shell(f"tar -xOf edgenode-image_{RELEASE}_{architecture}.tar manifest.json", self.files))
            self.assertEqual(manifest["config"]["digest"], "sha256:" + os.path.basename(archive["Config"]))

        rendered = self.as_user(f"helm template edgenode oci://{REPOSITORY}/charts/edgenode")
        self.assertEqual(rendered.returncode, 0, rendered.stderr)
        images = {line.split()[-1] for line in rendered.stdout.splitlines() if line.strip().startswith("image:")}
        self.assertEqual(images, {f"{REPOSITORY}:{RELEASE}"})

    def components(self, path):
        """Validates an SBOM against CycloneDX's schema, and returns the versions of its components by name."""
        validate = """if True:
            import sys
            from cyclonedx.schema import SchemaVersion
            from cyclonedx.validation.json import JsonStrictValidator
            sys.exit(JsonStrictValidator(SchemaVersion.V1_6).validate_str(open(sys.argv[1]).read()))"""
        self.shell(f"python3 -B -c '{validate}' {path}", PYTHONPATH=f"{CACHE}/release-tools/python")
        return {component["name"]: component["version"] for component in json.loads(path.read_text())["components"]}
