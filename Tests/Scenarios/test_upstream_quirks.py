"""Registries and gateways that other clients cope with, and the export of a module's dependencies."""

import gzip
import io
import json
import random
import time
import zipfile

from harness import basic, wait_until
from layer_updates import UpdateScenario
from upstreams import Image, ModuleProxy, error


class Registries(UpdateScenario):
    def check(self, challenges_everywhere=True, anonymous=401, delay=0):
        image, issued = Image("a"), []
        registry = self.registry(image)

        def hook(request):
            login = request.headers.get("Authorization")
            if request.path.startswith("/token"):
                if login != basic("edge", "secret"):
                    return anonymous, {}, b"{}"
                issued.append(time.monotonic())
                return 200, {}, json.dumps({"token": f"t{len(issued)}"}).encode()
            if issued and login == f"Bearer t{len(issued)}" and time.monotonic() - issued[-1] >= delay:
                return None
            status, headers, body = error(401, "UNAUTHORIZED")
            del headers["WWW-Authenticate"]
            if challenges_everywhere or request.path == "/v2/":
                headers["WWW-Authenticate"] = f'Bearer realm="{registry.url}/token",service="s"'
            return status, headers, body

        registry.hook = hook
        node = self.node()
        login = f'user = "edge"\npassword_file = "{node.write("password", "secret")}"'
        node.configure(self.upstream(registry, login) + '[[access.rule]]\ncontent = "oci"\nwho = "anyone"\ngrant = "private"\n')
        node.start()
        self.pull(node, "v1", image)

    def test_a_challenge_only_at_the_root(self):
        self.check(challenges_everywhere=False)

    def test_status_400_for_an_anonymous_token(self):
        self.check(anonymous=400)

    def test_a_token_that_is_not_valid_yet(self):
        self.check(delay=1)


class Modules(UpdateScenario):
    def test_a_large_zip_that_a_gateway_compresses(self):
        output = io.BytesIO()
        with zipfile.ZipFile(output, "w") as archive:
            archive.writestr("lib.test/a@v1.0.0/go.mod", "module lib.test/a\n")
            archive.writestr("lib.test/a@v1.0.0/data", random.Random(1).randbytes(20 << 20))
        packed, proxy = gzip.compress(output.getvalue(), 1), self.serve(ModuleProxy())
        proxy.hook = lambda request: (200, {"Content-Encoding": "gzip"}, packed) if request.path.endswith(".zip") else None
        node = self.node(f'[go]\nupstreams = "{proxy.url}"\n')
        self.assertTrue(self.expect(node.ask("GET", "/lib.test/a/@v/v1.0.0.zip"), 200).body == output.getvalue())
        wait_until(lambda: "lib.test/a@v1.0.0" in node.command("ls").stdout, "the zip is cached")

    def test_export_takes_the_dependencies(self):
        proxy = self.serve(ModuleProxy())
        needs = {"a": "b", "b": "c"}

        def hook(request):
            name = request.path.split("/")[2]
            if request.path.endswith(".mod") and name in needs:
                return 200, {}, f"module lib.test/{name}\nrequire lib.test/{needs[name]} v1.0.0\n".encode()

        proxy.hook = hook
        node = self.node(f'[go]\nupstreams = "{proxy.url}"\n')
        export = "export", "lib.test/a@v1.0.0", "-o", node.folder / "bundle"
        for kind in "mod", "zip":
            self.expect(node.ask("GET", f"/lib.test/a/@v/v1.0.0.{kind}"), 200)
        wait_until(lambda: "lib.test/b@v1.0.0 is private or not cached" in node.command(*export, check=False).stderr, "the gap is named")
        node.command("warm", "lib.test/a@v1.0.0")
        wait_until(lambda: "lib.test/c@" in node.command("ls").stdout, "the dependencies are cached")
        self.assertNotIn("note", node.command(*export).stderr)
        island = self.node(f'[import]\ntrusted_keys = ["{node.command("key").stdout.strip()}"]\n')
        island.command("import", node.folder / "bundle")
        for name in "abc":
            self.expect(island.ask("GET", f"/lib.test/{name}/@v/v1.0.0.zip"), 200)
