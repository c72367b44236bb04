"""Signing packages offline, weak keys, minimum versions and key rotation (docs/fleet/upgrade.md)."""

import base64
import json
import subprocess
import tarfile
from pathlib import Path

import test_upgrade_rollout as rollout
from harness import PROGRAM, ROOT
from machines import recipe
from upgrades import CRASHING, FLEET_PAGE, install

STORED = ROOT / "Tests/Data/releases/signed-directory"
MINIMUM = "/var/lib/edgenode-upgrade/minimum-version"
WEAK_KEYS = {
    "an RSA key of 2047 bits": "-algorithm RSA -pkeyopt rsa_keygen_bits:2047",
    "an ECDSA key of 224 bits": "-algorithm EC -pkeyopt ec_paramgen_curve:P-224",
}


class Offline(rollout.SigningScenario):
    def shell(self, line: str) -> str:
        return subprocess.check_output(line, shell=True, cwd=self.office.folder, text=True, stderr=subprocess.DEVNULL)

    def sign(self, output: str, *words: str) -> subprocess.CompletedProcess[str]:
        """Runs without the node's configuration and without a login."""
        command = [str(PROGRAM), "package", "sign", "--key", "upgrade.key", "--output", output, *words]
        environment = {"PATH": "/usr/bin:/bin", "HOME": "/nonexistent"}
        return subprocess.run(command, cwd=self.office.folder, env=environment, capture_output=True, text=True, check=False)

    def publish_signed(self, directory: str | Path, *options: str) -> subprocess.CompletedProcess[str]:
        words = ["package", "publish", "--as", "site/edgenode:9", self.office.folder / directory, *options]
        result: subprocess.CompletedProcess[str] = self.office.command(*words, check=False)
        return result

    def fetched_minimum(self, architecture: str) -> str:
        self.assertEqual(self.fetch("9", architecture, "--output", self.office.folder / "layer").stdout, "9.0+1\n")
        return self.shell("tar -xzf layer && rm layer && dpkg-deb --field edgenode.deb Edgenode-Minimum-Version").strip()

    def test_publishing_needs_no_private_key(self) -> None:
        packages = self.package("amd64"), self.package("armhf")
        for minimum, message in ("10", "must be 9.0\\+1 or an earlier one"), ("v8", "not v8"), ("", "needs a version"), ("8/x", "needs a version"):
            self.assertRegex(self.sign("signed", "--minimum-version", minimum, *packages).stderr, message)
        self.assertIn("return to release 0.5.0", self.sign("low", "--minimum-version", "0.5.0", *packages).stderr)
        self.assertIn("choose another --output", self.sign("low", *packages).stderr)
        self.assertIn("minimum version 8.1", self.sign("signed", "--minimum-version", "8.1", *packages).stdout)
        (self.office.folder / "upgrade.key").unlink()

        self.assertIn("sign the packages now with --key", self.publish_signed(packages[0]).stderr)
        self.assertIn("pass --minimum-version to edgenode package sign", self.publish_signed("signed", "--minimum-version", "9").stderr)
        self.assertEqual(self.publish_signed("signed").returncode, 0)
        self.assertEqual([self.fetched_minimum(architecture) for architecture in ("amd64", "armhf")], ["8.1", "8.1"])

        # Release 0.5.0 verifies this statement.
        blobs = self.office.folder / "signed/blobs/sha256"
        entry = json.loads((self.office.folder / "signed/index.json").read_text())["manifests"][0]
        manifest = json.loads((blobs / entry["digest"].removeprefix("sha256:")).read_text())
        [layer] = manifest["layers"]
        self.office.write("statement", f"edgenode-package-v1\n9.0+1\namd64\n{layer['digest']}\n{layer['size']}\n")
        (self.office.folder / "signature").write_bytes(base64.b64decode(manifest["annotations"]["edgenode.package.signature"]))
        self.assertEqual(self.shell("openssl dgst -sha256 -verify upgrade.pub -signature signature statement"), "Verified OK\n")

        (blobs / layer["digest"].removeprefix("sha256:")).write_text("truncated")
        self.assertRegex(self.publish_signed("signed").stderr, "does not match its digest.*copy it again")

    def test_a_weak_key_is_refused_at_each_step(self) -> None:
        package = self.package("amd64")
        for number, (weakness, options) in enumerate(WEAK_KEYS.items()):
            self.shell(f"openssl genpkey {options} -out upgrade.key && openssl pkey -in upgrade.key -pubout >>upgrade.pub")
            refusals = [self.sign(f"weak{number}", package), self.publish(package)]
            self.assertEqual(self.sign(f"weak{number}", "--allow-weak-key", package).returncode, 0)
            refusals.append(self.publish_signed(f"weak{number}"))
            self.assertEqual(self.publish_signed(f"weak{number}", "--allow-weak-key").returncode, 0)
            for result in *refusals, self.fetch("9", "amd64"):
                self.assertEqual(result.returncode, 65)
                self.assertIn(f"too weak: it is {weakness}", result.stderr)
            self.assertEqual(self.fetch("9", "amd64", "--allow-weak-key").stdout, "9.0+1\n")

        # The weak keys in the node's file do not affect a strong one.
        self.shell("openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out upgrade.key && openssl pkey -in upgrade.key -pubout >>upgrade.pub")
        self.assertEqual(self.publish("--minimum-version", "9.0", package).returncode, 0)
        self.assertEqual(self.fetched_minimum("amd64"), "9.0")

    def test_the_stored_directory_is_published(self) -> None:
        self.keys.write_text((STORED / "upgrade.pub").read_text())
        self.assertIn("with store format 1 and minimum version 8.1", self.publish_signed(STORED / "signed").stdout)
        self.assertEqual(self.fetched_minimum("amd64"), "8.1")


class SignedFleet(rollout.Fleet):
    def sign_and_roll_out(self, file: str, tag: str, options: str = "--key upgrade.key") -> None:
        self.office.run(f"""
            edgenode package sign {options} --output signed {file}
            edgenode package publish --as site/edgenode:{tag} signed && rm -r signed
            edgenode rollout create edgenode --from site/edgenode:{tag} --to '*'""")


class MinimumVersion(SignedFleet):
    def with_minimum(self, version: str, minimum: str, program: str | None = None) -> None:
        self.office.put("edgenode.deb", self.packages.variant(version, program=program))
        self.sign_and_roll_out("edgenode.deb", version, f"--key upgrade.key --minimum-version {minimum}")

    def install_with_the_released_script(self, version: str, minimum: str) -> None:
        with tarfile.open(rollout.RELEASED_STATE) as archive:
            script = archive.extractfile("trial/upgrade")
            assert script is not None
            install(self.node, self.packages.variant("1", files={"usr/lib/edgenode/upgrade": script.read().decode()}))
        self.with_minimum(version, minimum)
        self.assert_result(version)

    def test_it_only_rises_and_a_failed_package_is_still_undone(self) -> None:
        self.install_with_the_released_script("3", "2")
        self.roll_out("1")
        self.assert_result("3", "1 is older than the minimum version 2")
        self.with_minimum("5", "5", program=CRASHING)
        self.assert_result("3", "5 did not start .*returned to 3")
        self.with_minimum("2", "1")
        self.assert_result("2")
        self.assertEqual(self.node.run(f"cat {MINIMUM} && ! runuser -u edgenode -- rm -f {MINIMUM} 2>/dev/null").strip(), "2")

        self.with_minimum("10", "3")
        self.assert_result("10")
        self.assertEqual(self.node.run(f"cat {MINIMUM}").strip(), "3")
        self.with_minimum("10", "8.1")
        self.assert_result("10")
        self.assertEqual(self.node.run(f"cat {MINIMUM}"), (STORED / "minimum-version").read_text())
        self.roll_out("8")
        self.assert_result("10", "8 is older than the minimum version 8.1")

    def test_it_outlasts_an_upgrade_by_hand(self) -> None:
        self.install_with_the_released_script("3", "2")
        install(self.node, self.packages.variant("4"))
        self.roll_out("1")
        self.assert_result("4", "1 is older than the minimum version 2")


class KeyRotation(SignedFleet):
    def roll_out_keys(self, keys: str, signer: str) -> str:
        self.office.run(f"cat {keys} >keys.pub\n" + recipe(FLEET_PAGE, "Replace the signing key"))
        version: str = self.office.run("dpkg-deb --field edgenode-keys.deb Version").strip()
        self.sign_and_roll_out("edgenode-keys.deb", signer, f"--key {signer}")
        self.assert_result(version)
        return version

    def test_packages_replace_the_key(self) -> None:
        self.office.run(recipe(FLEET_PAGE, "Create a signing key").replace("upgrade.", "new."))
        self.office.put("edgenode_2.deb", self.packages.variant("2"))
        self.roll_out_keys("upgrade.pub new.pub", "upgrade.key")
        version = self.roll_out_keys("new.pub", "new.key")
        self.office.run("edgenode rollout rollback edgenode")
        self.assert_result(version, "not signed by a key that this node trusts")

    def test_a_weak_key_needs_the_setting(self) -> None:
        self.office.run("openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:1024 -out weak.key")
        self.node.run("cat >>/etc/edgenode/upgrade.pub", self.office.run("openssl pkey -in weak.key -pubout"))
        self.roll_out("2", key="weak.key --allow-weak-key")
        self.assert_result("1", "too weak: it is an RSA key of 1024 bits")
        self.node.run(f"""
            echo Environment=ALLOW_WEAK_KEY=1 >>/etc/systemd/system/{rollout.RUNNER}.service.d/zz-timeout.conf
            systemctl daemon-reload && systemctl restart {rollout.RUNNER}""")
        self.roll_out("3", key="weak.key --allow-weak-key")
        self.assert_result("3")
