"""Policy rules that require a signature, with real cosign 2 and 3 (docs/policy.md)."""

import json
import subprocess
import time

from harness import ROOT, basic, token, token_table, wait_until
from hosted_images import signature_tag
from layer_updates import APP
from requirements import (
    LEGACY,
    OLDER,
    needs_legacy,
    needs_older,
    needs_root,
    needs_tools,
)
from rollouts import RolloutScenario, key_of
from signing import (
    BUNDLE,
    ISSUER,
    SIMPLE,
    Artifact,
    Encoding,
    SigningRegistry,
    Sigstore,
    b64,
    client,
    cosign,
    isolate,
    key,
    reference,
    sign,
    signing_options,
)
from upstreams import INDEX, MANIFEST, Image, Index, descriptor, digest_of

setUpModule = isolate
TWO, THREE, UNSIGNED = Image("two"), Image("three"), Image("unsigned")
# The contents of signed registries, by whether they have the referrers API.
SIGNED = {}


def rule(more=""):
    return f'[[policy]]\nsigned_by_keys = ["{key()}"]\n{more}\n'


@needs_root
@needs_tools("checkers/bin/cosign2", "checkers/bin/cosign3")
class SignatureScenario(RolloutScenario):
    def registry(self, *images, has_referrers=True):
        registry = self.serve(SigningRegistry(has_referrers))
        for number, image in enumerate(images, 1):
            registry.add("app", f"v{number}", image)
        return registry

    def signed(self, has_referrers=True):
        """Returns a registry in which cosign 2 has signed v1, cosign 3 has signed v2, and nobody has signed v3."""
        registry = self.registry(TWO, THREE, UNSIGNED, has_referrers=has_referrers)
        if has_referrers not in SIGNED:
            sign(2, registry, TWO)
            sign(3, registry, THREE)
            SIGNED[has_referrers] = dict(registry.blobs), dict(registry.manifests)
        registry.blobs, registry.manifests = map(dict, SIGNED[has_referrers])
        return registry

    def assert_denied(self, node, name, reason="needs a trusted signature", kind="manifests", login=None, repository=APP):
        reply = self.expect(node.ask("GET", f"/v2/{repository}/{kind}/{name}", login), 403)
        self.assertIn(reason, reply.body.decode())

    def assert_signed_run(self, node, login=None):
        self.pull(node, "v1", TWO, login)
        self.pull(node, "v2", THREE, login)

    def require(self, node, text):
        node.configure(text + rule())
        node.command("reload")

    def behind(self, parent):
        site, link = self.site(parent, rule())
        self.assert_signed_run(site)
        self.assert_denied(site, "v3")
        link.budget = 0
        self.restart(site)
        self.assert_signed_run(site)
        # A parent with the rule has never sent this manifest.
        self.expect(site.ask("GET", f"/v2/{APP}/manifests/v3"), 403, 503)

    def verify(self, node):
        for version, image in (2, TWO), (3, THREE):
            cosign(version, "verify", "--key", key(), "--insecure-ignore-tlog", reference(node, image, APP))


class Keys(SignatureScenario):
    def test_both_formats_with_and_without_the_referrers_api(self):
        for has_referrers in True, False:
            registry = self.signed(has_referrers)
            node = self.node(self.upstream(registry) + rule())
            self.assert_signed_run(node)
            self.verify(node)
            for name in "v3", UNSIGNED.digest:
                self.assert_denied(node, name, "but it has none")
                self.expect(node.ask("HEAD", f"/v2/{APP}/manifests/{name}"), 403)
            self.assert_denied(node, UNSIGNED.layer_digest, "no image with a trusted signature", "blobs")
            self.assertFalse([path for _, path, _ in registry.requests if UNSIGNED.layer_digest in path])
            registry.down = True
            self.restart(node)
            self.assert_signed_run(node)
            self.assert_denied(node, "v3")

    def test_other_keys_other_images_and_attestations_do_not_count(self):
        registry = self.signed()
        node = self.node(self.upstream(registry) + f'[[policy]]\nsigned_by_keys = ["{key("other")}"]\n')
        for tag in "v1", "v2":
            self.assert_denied(node, tag, "no trusted key")

        copied, attested = Image("copied"), Image("attested")
        for image in copied, attested:
            registry.add("app", image.digest, image)
        registry.manifests["app", signature_tag(UNSIGNED)] = registry.manifests["app", signature_tag(TWO)]
        body = registry.referrers("app", THREE.digest)[0].replace(THREE.digest.encode(), copied.digest.encode())
        registry.manifests["app", digest_of(body)] = MANIFEST, body
        cosign(3, "attest", *signing_options(3), "--predicate", node.write("predicate", "{}"), reference(registry, attested))
        self.require(node, self.upstream(registry))
        self.assert_signed_run(node)
        self.assert_denied(node, "v3", "another digest")
        self.assert_denied(node, copied.digest, "another digest")
        self.assert_denied(node, attested.digest, "an attestation")

    def test_a_new_signature_counts_within_seconds_and_a_removed_key_at_once(self):
        registry = self.registry(TWO, THREE)
        node = self.node(self.upstream(registry) + rule())
        for version, tag, image in (2, "v1", TWO), (3, "v2", THREE):
            self.assert_denied(node, tag)
            sign(version, registry, image)
        wait_until(lambda: all(node.ask("GET", f"/v2/{APP}/manifests/{tag}").status == 200 for tag in ("v1", "v2")), "allowed", 20)
        for _ in range(10):
            self.assert_signed_run(node)
        node.configure(self.upstream(registry) + f'[[policy]]\nsigned_by_keys = ["{key("other")}"]\n')
        node.command("reload")
        self.assert_denied(node, TWO.digest)
        self.assert_denied(node, TWO.layer_digest, "no image", "blobs")

    def test_an_index_covers_its_platforms_and_layers(self):
        first, second = Image("amd64"), Image("arm64")
        index, other = Index(first, second), Index(first, UNSIGNED)
        sibling = Image("sibling", first.layer)
        registry = self.registry(index, other, first, second, UNSIGNED, sibling)
        sign(3, registry, index)
        node = self.node(self.upstream(registry) + rule())
        self.pull(node, "v1", index)
        for image in first, second:
            self.pull(node, image.digest, image)
        # These unsigned manifests are the last to list the platform and the layer.
        for name in "v2", "v6", UNSIGNED.digest:
            self.assert_denied(node, name)
        registry.down = True
        self.restart(node)
        self.expect(node.ask("GET", f"/v2/{APP}/blobs/{first.layer_digest}"), 200)
        self.pull(node, second.digest, second)
        self.assert_denied(node, UNSIGNED.digest)

    def test_unsigned_content_cannot_pose_as_an_attachment(self):
        registry = self.signed()
        node = self.node(self.upstream(registry) + rule())
        self.assert_signed_run(node)

        def add(tag, **fields):
            body = json.dumps({"schemaVersion": 2, **fields}).encode()
            registry.manifests["app", tag] = INDEX, body

        text, binary = Artifact(b"text", SIMPLE), Artifact(b"\x1f\x8b\0", SIMPLE)
        registry.add("app", signature_tag(text), text)
        self.pull(node, signature_tag(text), text)
        registry.add("app", "text", text)
        self.assert_denied(node, "text")
        registry.add("app", signature_tag(binary), binary)
        self.assert_denied(node, signature_tag(binary))
        self.assert_denied(node, binary.layer_digest, "no image", "blobs")

        entry, stem = {**descriptor(UNSIGNED.manifest, MANIFEST), "artifactType": BUNDLE}, signature_tag(UNSIGNED, "")
        for tag in "latest", stem:
            add(tag, manifests=[entry])
        self.expect(node.ask("GET", f"/v2/{APP}/manifests/{stem}"), 200)
        add(stem + ".data", manifests=[{**entry, "data": b64(UNSIGNED.manifest)}])
        add(stem + ".urls", manifests=[{**entry, "urls": [registry.url]}])
        add(stem + ".case", manifests=[], Layers=json.loads(TWO.manifest)["layers"])
        for name in "latest", UNSIGNED.digest, stem + ".data", stem + ".urls", stem + ".case":
            self.assert_denied(node, name)
        for path in f"/api/v1/fetch/v2/{APP}/blobs/{UNSIGNED.layer_digest}", f"/v2/app/manifests/v3?ns={APP.split('/')[0]}":
            self.expect(node.ask("GET", path), 403)

    def test_report_only_and_exemptions(self):
        registry = self.signed()
        registry.add("tools", "v3", UNSIGNED)
        node = self.node(self.upstream(registry) + rule("report_only = true"))
        self.assert_signed_run(node)
        for _ in range(3):
            self.pull(node, "v3", UNSIGNED)
        audit = next(node.folder.rglob("audit.log"))
        wait_until(lambda: "report only" in audit.read_text(), "the audit log has the report")
        (line,) = [line for line in audit.read_text().splitlines() if "report only" in line]
        self.assertIn(UNSIGNED.digest, line)
        self.assertIn("1 would have been denied", node.command("status").stdout)

        self.require(node, self.upstream(registry) + '[[policy]]\nrepository = "tools"\naction = "allow"\n')
        self.pull(node, "v3", UNSIGNED, repository="registry.test/tools")
        self.assert_denied(node, "v3")
        self.assert_denied(node, UNSIGNED.layer_digest, "no image", "blobs")

    def test_a_file(self):
        node = self.node()
        file, bundle = node.write("file", "content"), node.folder / "bundle"
        cosign(3, "sign-blob", *signing_options(3), "--bundle", bundle, file)
        for words, status in (
            ((file, "--key", key()), 0),
            ((file, "--key", key("other")), 65),
            ((bundle, "--key", key()), 65),
            ((file, "--key", key(), "--identity", "a"), 64),
        ):
            result = subprocess.run([node.program, "signature", "--bundle", bundle, *words], capture_output=True, check=False)
            self.assertEqual(result.returncode, status, result.stderr)


class ManyAttachments(SignatureScenario):
    def attestation(self, night):
        fields = {"artifactType": BUNDLE, "subject": descriptor(THREE.manifest, MANIFEST)}
        layer = b'{"night":%d}' % night
        notes = {"dev.sigstore.bundle.predicateType": "https://scanner.test/report"}
        return Image("attestation", layer, layers=[descriptor(layer, BUNDLE)], annotations=notes, **fields)

    def attested(self, count, is_annotated):
        """Returns a registry that lists the signature of v2 in the middle of its attestations."""
        registry, entries = self.signed(), []
        (signature,) = registry.referrers("app", THREE.digest)
        for night in range(count):
            attestation = self.attestation(night)
            registry.add("app", attestation.digest, attestation)
            notes = json.loads(attestation.manifest)["annotations"] if is_annotated else {}
            entries.append({**descriptor(attestation.manifest, MANIFEST), "annotations": notes})
        entries.insert(count // 2, descriptor(signature, MANIFEST))
        listing = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode()
        registry.hook = lambda request: f"/referrers/{THREE.digest}" in request.path and (200, {"Content-Type": INDEX}, listing)
        return registry

    def test_declared_attestations_are_not_read(self):
        registry = self.attested(4200, is_annotated=True)
        self.pull(self.node(self.upstream(registry) + rule()), "v2", THREE)
        self.assertLess(len(registry.requests), 20)

    def test_a_list_without_annotations_and_then_the_store(self):
        registry = self.attested(140, is_annotated=False)
        node = self.node(self.upstream(registry) + rule())
        self.pull(node, "v2", THREE)
        registry.down = True
        self.restart(node)
        self.pull(node, "v2", THREE)

    def test_a_rollout_carries_an_old_signature(self):
        registry = self.attested(140, is_annotated=True)
        self.hq = self.node(self.upstream(registry))
        shop = self.shop("shop-a")
        self.create(source=f"{APP}:v2")
        self.reaches("shop-a", "complete")
        self.cut(shop)
        self.require(shop, shop.text + self.trust())
        self.pull(shop, "v2", THREE)

    def test_a_search_that_reaches_its_limit_says_so(self):
        registry = self.registry(UNSIGNED)
        registry.add("app", signature_tag(UNSIGNED), Artifact(b"{}", SIMPLE, layers=[descriptor(b"{}", SIMPLE)] * 2001))
        self.assert_denied(self.node(self.upstream(registry) + rule()), "v1", "too many attachments")

    def test_an_imported_signature_counts_at_once(self):
        office = self.node(self.upstream(self.signed()))
        office.command("warm", f"{APP}:v2")
        office.command("export", f"{APP}:v2", "-o", office.folder / "bundle")
        node, signer = self.node(self.upstream(self.registry(TWO, THREE)) + rule()), key_of(office)
        self.assert_denied(node, "v2")
        node.command("import", "--trust", signer, office.folder / "bundle")
        self.pull(node, "v2", THREE)


class Keyless(SignatureScenario):
    IDENTITY = "https://ci.test/shop/till/release.yml@refs/tags/v1"

    def test_the_source_repository(self):
        sigstore, registry = Sigstore(), self.registry()
        own, other = "https://ci.test/shop/kiosk", "https://ci.test/shopper/till"
        for setting, allowed in ("", (own, None)), ('source_repository = "https://ci.test/shopper/*"', (other,)):
            node = self.node()
            root = node.write("trusted_root.json", sigstore.trusted_root)
            signer = f'[[policy.signed_by]]\nissuer = "{ISSUER}"\nidentity = "https://ci.test/shop/*"\n{setting}\n'
            node.configure(self.upstream(registry) + f'[[policy]]\ntrusted_root_file = "{root}"\n{signer}')
            node.start()
            for source in own, other, None:
                image = Image(f"{setting} {source}")
                registry.add("app", image.digest, image)
                sigstore.sign(3, registry, image, self.IDENTITY, source=source)
                if source in allowed:
                    self.pull(node, image.digest, image)
                else:
                    self.assert_denied(node, image.digest, "source repository")

    def test_identity_issuer_authority_and_time(self):
        sigstore, registry, node = Sigstore(), self.registry(), self.node()
        forger = Sigstore()
        forger.log = sigstore.log
        root = node.write("trusted_root.json", sigstore.trusted_root)
        signers = f'signed_by = [{{ issuer = "{ISSUER}", identity = "https://ci.test/shop/*" }}]'
        node.configure(self.upstream(registry) + f'[[policy]]\n{signers}\ntrusted_root_file = "{root}"\n')
        node.start()
        cases = (
            (sigstore, {}, None),
            (sigstore, {"identity": "https://ci.test/other/till"}, "is not trusted"),
            (sigstore, {"issuer": "https://other.test"}, "is not trusted"),
            (sigstore, {"delay": 3600}, "not valid for signing at that time"),
            (Sigstore(), {}, "log is not in the trusted root"),
            (forger, {}, "not from an authority"),
        )
        for form in 2, 3, "rekor2":
            for number, (signer, options, reason) in enumerate(cases):
                with self.subTest(form=form, number=number):
                    image = Image(f"{form} {number}")
                    registry.add("app", image.digest, image)
                    signer.sign(form, registry, image, **{"identity": self.IDENTITY, **options})
                    if reason:
                        self.assert_denied(node, image.digest, reason)
                    else:
                        self.pull(node, image.digest, image)

        # Real cosign agrees that the test's signature has the right form.
        files = {
            "SIGSTORE_ROOT_FILE": node.write("root.pem", sigstore.root.public_bytes(Encoding.PEM).decode()),
            "SIGSTORE_REKOR_PUBLIC_KEY": node.write("log.pem", sigstore.log.pem.decode()),
            "SIGSTORE_CT_LOG_PUBLIC_KEY_FILE": node.write("ct.pem", sigstore.certificate_log.pem.decode()),
        }
        signer = "--certificate-identity", self.IDENTITY, "--certificate-oidc-issuer", ISSUER
        cosign(2, "verify", "--offline", *signer, reference(node, Image("2 0"), APP), **files)


class Pushes(SignatureScenario):
    def push_then_sign(self, table, repository):
        node = self.node(token_table("ci") + token_table("till") + table + rule())
        logins = {"auths": {node.url.removeprefix("http://"): {"auth": token("ci").split()[1]}}}
        node.write("config.json", json.dumps(logins))
        index = Index(THREE)
        for tag, image in ("v1", TWO), (THREE.digest, THREE), ("v2", index):
            self.expect(node.push(repository, tag, image, token("ci")), 201)
        self.assert_denied(node, "v1", login=token("till"), repository=repository)
        self.assert_denied(node, TWO.layer_digest, "no image", "blobs", token("ci"), repository)
        for version, image in (2, TWO), (3, index):
            sign(version, node, image, repository, DOCKER_CONFIG=node.folder)
        wait_until(lambda: node.ask("GET", f"/v2/{repository}/manifests/v1", token("till")).status == 200, "allowed", 20)
        self.restart(node)
        self.expect(node.ask("GET", f"/v2/{repository}/blobs/{THREE.layer_digest}", token("till")), 200)
        for tag, image in ("v1", TWO), ("v2", index), (THREE.digest, THREE):
            self.pull(node, tag, image, token("till"), repository)

    def test_hosted(self):
        self.push_then_sign('[[registry.hosted]]\nname = "site"\npush = ["token:ci"]\npull = ["token:till"]\n', "site/app")

    def test_push_through(self):
        self.push_then_sign(self.upstream(self.registry(), 'push = ["token:ci"]'), APP)


class Sites(SignatureScenario):
    def test_a_site_verifies_with_its_link_down(self):
        for more in "", rule():
            self.behind(self.node(self.upstream(self.signed()) + more))

    def test_signatures_come_from_peers(self):
        registry = self.signed()
        first, second = self.cluster(2, self.upstream(registry) + rule())
        self.assert_signed_run(first)
        self.assert_denied(first, "v3")
        registry.down = True
        for tag in "v1", "v2":
            wait_until(lambda tag=tag: second.ask("GET", f"/v2/{APP}/manifests/{tag}").status == 200, "the peer has it", 30)
        self.assert_signed_run(second)
        self.assert_denied(second, UNSIGNED.digest)

    def test_private_content(self):
        registry, node = self.signed(), self.node()
        registry.logins = {basic("robot", "secret")}
        login = f'user = "robot"\npassword_file = "{node.write("password", "secret")}"'
        grant = '[[access.rule]]\ncontent = "oci"\nwho = "token:till"\ngrant = "private"\n'
        node.configure(token_table("till") + grant + self.upstream(registry, login) + rule())
        node.start()
        self.assert_signed_run(node, token("till"))
        self.assert_denied(node, "v3", login=token("till"))
        for name in "manifests/v1", f"manifests/{signature_tag(TWO)}", f"manifests/{UNSIGNED.digest}":
            self.expect(node.ask("GET", f"/v2/{APP}/{name}"), 401)
        self.expect(node.ask("GET", f"/v2/{APP}/blobs/{TWO.layer_digest}"), 401)

        # The node does not look for signatures with a client's credentials.
        other = self.node(self.upstream(registry) + rule())
        self.assert_denied(other, "v1", "cannot be fetched", login=basic("robot", "secret"))


class OlderParent(SignatureScenario):
    @needs_older
    def test_signatures_pass_through(self):
        self.behind_release(OLDER)

    @needs_legacy
    def test_signatures_pass_through_a_parent_without_signature_support(self):
        self.behind_release(LEGACY)

    def behind_release(self, program):
        parent = self.node()
        parent.program = program
        parent.configure(self.upstream(self.signed()))
        parent.start()
        self.behind(parent)


class Delivery(SignatureScenario):
    def test_warm_and_bundle(self):
        registry = self.signed(has_referrers=False)
        office = self.node(self.upstream(registry))
        names = [f"{APP}:v{number}" for number in (1, 2)]
        office.command("warm", *names)
        registry.down = True
        office.command("export", "-o", office.folder / "bundle", *names)
        ship = self.node(self.upstream(registry) + f'[import]\ntrusted_keys = ["{key_of(office)}"]\n' + rule())
        ship.command("import", office.folder / "bundle")
        self.assert_signed_run(ship)
        self.require(office, self.upstream(registry))
        self.assert_signed_run(office)

    def test_a_rollout_refuses_unsigned_images_and_carries_signatures(self):
        registry = self.signed()
        self.hq = self.node(self.upstream(registry) + rule())
        refused = self.hq.command("rollout", "create", "till", "--from", f"{APP}:v3", "--to", "shop-*", check=False)
        self.assertEqual((refused.returncode, "needs a trusted signature" in refused.stderr), (1, True), refused.stderr)
        shop = self.shop("shop-a")
        self.create("--from", f"{APP}:v2")
        self.reaches("shop-a", "complete")
        self.cut(shop)
        self.require(shop, shop.text + self.trust())
        self.assert_signed_run(shop)

    def test_a_site_refuses_a_rollout_of_a_cached_unsigned_image(self):
        self.hq = self.node(self.upstream(self.signed()))
        shop = self.shop("shop-a")
        self.pull(shop, "v3", UNSIGNED)
        self.require(shop, shop.text + self.trust())
        self.create(source=f"{APP}:v3")
        self.reaches("shop-a", "failed", "needs a trusted signature")


class Pins(SignatureScenario):
    def test_signatures_of_pinned_images_do_not_expire(self):
        registry = self.signed()
        text = self.upstream(registry) + '[store]\nmax_unused = { "oci/*" = "1m" }\n'
        node = self.node(text)
        node.command("warm", "--pin", f"{APP}:v1", f"{APP}:v2")
        self.pull(node, "v3", UNSIGNED)
        self.assertIn(f"{APP}:v3", node.command("ls").stdout)
        # A client that has the layers of an unpinned image only checks its tag.
        polled = Image("polled")
        registry.add("app", "polled", polled)
        self.pull(node, "polled", polled)
        for _ in range(2):
            time.sleep(31)
            self.expect(node.ask("HEAD", f"/v2/{APP}/manifests/polled"), 200)
        node.command("gc")
        self.assertNotIn(f"{APP}:v3", node.command("ls").stdout)
        registry.down = True
        self.pull(node, "polled", polled)
        self.expect(node.ask("GET", f"/v2/{APP}/manifests/{signature_tag(TWO)}"), 200)
        self.require(node, text)
        self.assert_signed_run(node)


@needs_tools("clients/usr/bin/skopeo")
class Fallback(SignatureScenario):
    def test_skopeo_and_containerd(self):
        registry = self.signed()
        name = registry.url.removeprefix("http://")
        node = self.node(f'[[registry.upstream]]\nname = "{name}"\nurl = "{registry.url}"\n' + rule())
        root = node.folder / "root"
        root.mkdir()
        libraries = ":".join(map(str, ROOT.glob(".cache/clients/usr/lib/*-linux-gnu")))

        def install(program, query):
            script = self.expect(node.ask("GET", f"/client-config/{program}?url={node.url}{query}"), 200).body
            result = subprocess.run(["sh", "-s", root], input=script, capture_output=True, start_new_session=True, check=False)
            self.assertEqual(result.returncode, 0, result.stderr)
            return (result.stdout + result.stderr).decode()

        def inspect(tag):
            settings = root / "etc/containers/registries.conf.d/edgenode.conf"
            words = "--registries-conf", settings, "inspect", "--raw", f"docker://{name}/app:{tag}"
            return client("clients/usr/bin/skopeo", *words, LD_LIBRARY_PATH=libraries)

        install("podman", "")
        self.assertEqual(inspect("v3").stdout, UNSIGNED.manifest.decode())
        install("podman", "&fallback=no")
        self.assertIn("needs a trusted signature", inspect("v3").stderr)
        self.assertEqual(inspect("v1").stdout, TWO.manifest.decode())

        socket = node.folder / "containerd.sock"
        settings = f'version = 2\nroot = "{root}/lib"\nstate = "{root}/run"\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n'
        words = ROOT / ".cache/clients/usr/bin/containerd", "--config", node.write("containerd.toml", settings), "--address", socket
        daemon = subprocess.Popen(words, env={"PATH": "/nonexistent", "LD_LIBRARY_PATH": libraries}, stderr=subprocess.DEVNULL)
        self.addCleanup(daemon.wait)
        self.addCleanup(daemon.kill)
        wait_until(socket.exists, "containerd listens", 30)

        def fetch(tag):
            words = "content", "fetch", "--hosts-dir", root / "etc/containerd/certs.d", f"{name}/app:{tag}"
            return client("clients/usr/bin/ctr", "--address", socket, *words, LD_LIBRARY_PATH=libraries)

        install("containerd", "&fallback=no")
        self.assertIn("403 Forbidden", fetch("v3").stderr)
        self.assertEqual(fetch("v1").returncode, 0)
        install("containerd", "")
        self.assertEqual(fetch("v3").returncode, 0)

        self.assertIn("always falls back", install("docker", "&fallback=no"))
        self.assertIn("disable-default-registry-endpoint", install("k3s", "&fallback=no"))
        self.assertIn(f'server = "{node.url}/v2/', node.command("client-config", "containerd", "--no-fallback", "--url", node.url).stdout)
        self.expect(node.ask("GET", "/client-config/podman?fallback=false"), 400)
