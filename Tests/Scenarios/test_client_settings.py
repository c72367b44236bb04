"""The client script keeps a machine's own settings working, and can be undone without a node (docs/clients.md)."""

import json
import re
import subprocess
import tempfile
import tomllib
from pathlib import Path

from harness import wait_until
from sites import SiteScenario

REGISTRIES = "a.test", "b.test:5000", "c.corp.test"
POLICY, SIGNATURES, COPIES = "etc/containers/policy.json", "etc/containers/registries.d/own.yaml", "etc/containers/registries.d/edgenode.yaml"
ACCEPT, GPG, COSIGN = ([{"type": kind}] for kind in ("insecureAcceptAnything", "signedBy", "sigstoreSigned"))
ATTACHED = "docker:\n  %s:\n    use-sigstore-attachments: true\n"


def policy(default=ACCEPT, **transports):
    return json.dumps({"default": default, "transports": transports}, indent=1)


# The machine's files, the registries that get no mirror, and the scopes that get a copy of use-sigstore-attachments.
SIGNATURE_CASES = [
    ({POLICY: policy(), SIGNATURES: "default-docker:\n  sigstore: file:///var/lib/containers/sigstore\n"}, [], {}),
    ({SIGNATURES: "docker:\n  a.test:\n    sigstore: https://a.test/s # note\n  c.corp.test:\n    lookaside-staging: file:///s\n"}, ["a.test"], {}),
    ({SIGNATURES: '{"docker":{"b.test:5000/team":{"lookaside":"https://b.test/s"},"a.test.other":{"lookaside":"https://b.test/s"}}}'}, ["b.test:5000"], {}),
    ({SIGNATURES: "docker:\r\n  '*.corp.test':\r\n    lookaside: https://b.test/s\r\n#  a.test:\n#    lookaside: https://a.test/s\n"}, ["c.corp.test"], {}),
    ({POLICY: policy(docker={"a.test/team/app": ACCEPT + GPG}, atomic={"c.corp.test": GPG})}, ["a.test"], {}),
    ({POLICY: policy(GPG, docker={"a.test": ACCEPT, "*.test": [{"type": "reject"}], "*.corp.test": GPG})}, ["c.corp.test"], {}),
    ({POLICY: policy(docker={"": GPG, "b.test:5000": ACCEPT})}, ["a.test", "c.corp.test"], {}),
    ({POLICY: policy(docker={"a.test": COSIGN})}, ["a.test"], {}),
    ({POLICY: policy(COSIGN), SIGNATURES: "default-docker:\n  use-sigstore-attachments: true\n"}, [], {}),
    ({POLICY: policy(docker={"b.test:5000/team": COSIGN}), SIGNATURES: ATTACHED % "b.test:5000/team"}, [], {"b.test_5000/team": True}),
    ({SIGNATURES: ATTACHED % '"*.corp.test"' + "  c.corp.test/old: {use-sigstore-attachments: false}\n"}, [], {"c.corp.test": True, "c.corp.test/old": False}),
    ({SIGNATURES: ATTACHED % "a.test" + "  edge:4890/a.test:\n    use-sigstore-attachments: true\n"}, [], {}),
    ({"home/ann/.config/containers/policy.json": policy(docker={"a.test": GPG})}, ["a.test"], {}),
    ({"home/ann/.config/containers/registries.d/own.yaml": ATTACHED % "a.test"}, ["a.test"], {}),
]


class Settings(SiteScenario):
    def prepare(self, files):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_bytes(text.encode())

    def files(self):
        return {str(path.relative_to(self.root)): path.read_bytes().decode() for path in self.root.rglob("*") if path.is_file()}

    def apply(self, node, target, status=0):
        script = self.expect(node.ask("GET", f"/client-config/{target}"), 200).body.decode()
        result = subprocess.run(["sh", "-s", self.root], input=script, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(result.returncode, status, result.stderr)
        return result.stdout + result.stderr

    def test_signature_settings_apply_to_the_mirror_or_prevent_it(self):
        node = self.node("".join(f'[[registry.upstream]]\nname = "{name}"\n' for name in REGISTRIES))
        for files, unmirrored, copies in SIGNATURE_CASES:
            with self.subTest(files):
                self.prepare(files)
                output = self.apply(node, "podman?url=http://edge:4890")
                written = self.files()
                tables = tomllib.loads(written["etc/containers/registries.conf.d/edgenode.conf"])["registry"]
                mirrored = {table["prefix"] for table in tables}
                self.assertEqual([name for name in REGISTRIES if name not in mirrored], unmirrored)
                self.assertEqual([name for name in REGISTRIES if f"note: {name} is not pulled through the node: its signature" in output], unmirrored)
                scopes = re.findall(r'"edge:4890/(.*)": \{use-sigstore-attachments: (\w+)\}', written.get(COPIES, ""))
                self.assertCountEqual([(scope, json.loads(value)) for scope, value in scopes], copies.items())

    def test_docker_at_a_site(self):
        self.head_office("".join(f'[[registry.upstream]]\nname = "{name}"\n' for name in REGISTRIES))
        shop = self.enrolled_shop("oslo")
        wait_until(lambda: b"registry https c.corp.test" in shop.ask("GET", "/client-config/refresh").body, "the shop learns the names")
        own = {"etc/docker/daemon.json": '{"insecure-registries": ["http://b.test:5000"]}\n'}

        with self.subTest("the refresh data lists the registries that the site may need offline"):
            lines = shop.ask("GET", "/client-config/refresh").body.decode().splitlines()
            self.assertLessEqual({f"offline {name}" for name in (*REGISTRIES, "docker.io")}, set(lines))
            self.assertNotIn("offline quay.io", lines)

        with self.subTest("registries with a client certificate, and insecure ones, bypass the node"):
            self.prepare(own)
            self.apply(shop, "docker")
            (self.root / "etc/docker/certs.d/a.test/client.cert").write_text("pem")
            output = self.apply(shop, "docker")
            files = self.files()
            bypassed = files["etc/docker/edgenode-proxy.env"].partition("NO_PROXY=")[2].strip().split(",")
            for name, is_direct in zip(REGISTRIES, (True, True, False), strict=True):
                self.assertEqual(f"docker pulls {name} without the nodes" in output, is_direct)
                self.assertEqual(name in bypassed, is_direct)
                self.assertEqual(f"etc/docker/certs.d/{name}/edgenode.crt" not in files, is_direct)
                self.assertEqual("edgenode.crt" not in files[f"etc/docker/certs.d/{name}/hosts.toml"], is_direct)
            self.assertIn("Run the uninstall script first", self.apply(shop, "docker?settings-only=yes", 73))

        with self.subTest("the package has configured the machine"):
            self.prepare({"etc/edgenode/proxy/settings.json": "{}"})
            self.assertIn("edgenode clients restore", self.apply(shop, "docker", 73))
            self.assertEqual(list(self.files()), ["etc/edgenode/proxy/settings.json"])

        with self.subTest("only settings, and the saved uninstall script"):
            self.prepare(own)
            output = self.apply(shop, "docker?settings-only=yes")
            self.assertIn("registry-mirrors", self.files()["etc/docker/daemon.json"])
            self.assertEqual([name for name in self.files() if "proxy" in name or "systemd" in name or name.endswith("edgenode.crt")], [])
            shop.stop()
            command = output.partition("to undo this, also without a node, run: sudo ")[2].splitlines()[0]
            subprocess.run(command.split(), capture_output=True, timeout=60, check=True)
            self.assertEqual(self.files(), own)
