"""Upgrades edgenode by a rollout of its package (docs/fleet/upgrade.md)."""

import json
import shutil
import subprocess
import tarfile
import unittest

from harness import PROGRAM, ROOT, Scenario, wait_until
from machines import Machine
from networks import Network, ShopNetwork
from requirements import needs_root, needs_tools
from rollouts import RolloutScenario, progress
from runners import start_runner
from upgrades import (
    BUILT,
    CRASHING,
    REAL,
    SILENT,
    Packages,
    create_key,
    install,
    installed_version,
    mount_program,
    opt_in,
    roll_out,
    wait_for_upgrade,
)
from upstreams import Image

RELEASED = ROOT / "Tests/Data/releases/signed-package"
RELEASED_STATE = ROOT / "Tests/Data/releases/package-upgrade/state.tar.gz"
RUNNER = "edgenode-run@edgenode"
# From version 1.22.7 on, dpkg names the program that holds its lock.
DPKG_OF_DEBIAN_13 = """#!/bin/bash
set -o pipefail
{ /usr/bin/dpkg "$@" 2>&1 >&3 | sed 's#locked by another process#locked by /usr/bin/apt-get process#' >&2; } 3>&1
"""
HANG_ONCE = "#!/bin/sh\n[ -e /var/lib/edgenode/{0} ] || {{ touch /var/lib/edgenode/{0}; sleep 600; }}\n"


class SigningScenario(Scenario):
    def setUp(self):
        self.office = self.node('[[registry.hosted]]\nname = "site"\npush = ["anyone"]\n')
        self.keys = self.office.folder / "upgrade.pub"
        subprocess.run(
            "openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out upgrade.key && openssl pkey -in upgrade.key -pubout -out upgrade.pub",
            shell=True, cwd=self.office.folder, check=True,
        )

    def fetch(self, tag, architecture, *options):
        digest = self.office.ask("GET", f"/v2/site/edgenode/manifests/{tag}", headers={"Accept": "*/*"}).headers["Docker-Content-Digest"]
        words = ["package", "fetch", f"site/edgenode:{tag}@{digest}", "--keys", self.keys, "--architecture", architecture]
        return self.office.command(*words, *options, check=False)

    def package(self, architecture, name="edgenode"):
        tree = self.office.folder / f"{name}-{architecture}"
        (tree / "DEBIAN").mkdir(parents=True)
        (tree / "program").write_text(architecture)
        (tree / "DEBIAN/control").write_text(
            f"Package: {name}\nVersion: 9.0+1\nArchitecture: {architecture}\nMaintainer: m\nEdgenode-Store-Format: 99\nDescription: d\n"
        )
        subprocess.run(["dpkg-deb", "--build", tree], check=True, capture_output=True)
        return f"{tree}.deb"

    def publish(self, *packages):
        return self.office.command("package", "publish", "--key", self.office.folder / "upgrade.key", "--as", "site/edgenode:9", *packages, check=False)


class Signatures(SigningScenario):
    def test_each_architecture_gets_its_own_package(self):
        self.assertIn("is not a package of edgenode", self.publish(self.package("amd64", "other")).stderr)
        self.assertIn("cannot convert", self.publish(self.keys).stderr)
        published = self.publish(self.package("amd64"), self.package("armhf"))
        self.assertEqual(published.returncode, 0, published.stderr)
        self.assertIn("cannot return to it once 9.0+1 has migrated its store", published.stderr)
        layer = self.office.folder / "layer"
        self.assertEqual(self.fetch("9", "armhf", "--output", layer).stdout, "9.0+1\n")
        self.assertEqual(subprocess.getoutput(f"tar -xzOf {layer} | dpkg-deb --fsys-tarfile - | tar -xO ./program"), "armhf")
        self.assertIn("no package for riscv64", self.fetch("9", "riscv64").stderr)

    def test_a_released_signature_covers_the_version_the_architecture_and_the_layer(self):
        manifest = (RELEASED / "manifest.json").read_text()
        other = Image("other")
        for blob in (RELEASED / "layer.tar.gz").read_bytes(), (RELEASED / "config.json").read_bytes(), *other.blobs.values():
            self.expect(self.office.upload("site/edgenode", blob), 201)

        def fetch(text, architecture="amd64"):
            self.expect(self.office.ask("PUT", "/v2/site/edgenode/manifests/1", body=text, headers={"Content-Type": json.loads(text)["mediaType"]}), 201)
            result = self.fetch("1", architecture)
            return result.stdout + result.stderr

        self.assertIn("not signed by a key that this node trusts", fetch(manifest))
        self.keys.write_text(self.keys.read_text() + (RELEASED / "upgrade.pub").read_text())
        self.assertEqual(fetch(manifest), "1.0\n")
        swapped = {**json.loads(manifest), "layers": json.loads(other.manifest)["layers"]}
        for arguments in (manifest, "arm64"), (manifest.replace('"1.0"', '"2.0"'),), (json.dumps(swapped),):
            self.assertIn("not signed by a key that this node trusts", fetch(*arguments))
        self.assertIn("not a signed package", fetch(other.manifest))


class Runner(RolloutScenario):
    def test_a_program_postpones_and_the_runner_restarts_after_an_upgrade(self):
        self.office(Image("first"))
        shop = self.shop("shop-a")
        shop.program = shutil.copy(PROGRAM, shop.folder / "edgenode")
        shop.write("new-edgenode", '#!/bin/sh\necho "$@" >restarted\n').chmod(0o755)
        start_runner(self, shop, script="[ -e free ] || { echo the till is in use; exit 75; }; mv new-edgenode edgenode")
        shop.program = PROGRAM
        self.create()
        self.reaches("shop-a", "waiting", "the till is in use")
        (shop.folder / "free").touch()
        wait_until(lambda: progress(self.hq, "shop-a")["run"]["state"] == "succeeded", "the program succeeds")
        restarted = shop.folder / "restarted"
        wait_until(lambda: restarted.exists() and restarted.read_text().startswith("rollout run till"), "the runner starts the new file")


@needs_root
@needs_tools("systemd-root/.stamp")
class Fleet(unittest.TestCase):
    has_disks = False
    image = "systemd-root"

    def setUp(self):
        self.packages, self.wan = Packages(self), Network(self, "198.51.100")
        self.office = self.machine("hq", self.wan)
        self.office.run("edgenode setup --name hq.corp.example --site-scope rollouts")
        self.key = create_key(self.office)
        self.shop = ShopNetwork(self, self.wan)
        self.node = self.join("oslo", self.shop)
        opt_in(self.node, self.key, report_timeout=10)

    def machine(self, name, network):
        machine = Machine(self, name, shared=[BUILT.parent], image=self.image, has_disk=self.has_disks)
        mount_program(machine)
        network.attach(machine)
        machine.run(f"echo {self.wan.prefix}.10 hq.corp.example >>/etc/hosts")
        install(machine, self.packages.variant("1"))
        return machine

    def join(self, name, network):
        node = self.machine(name, network)
        node.run("edgenode join -", json.loads(self.office.run(f"edgenode site add shop-{name} --json"))["token"])
        return node

    def log(self):
        return self.node.run(f"journalctl -o cat -u {RUNNER}")

    def roll_out(self, version, options="--to '*'", key="upgrade.key", **changes):
        return roll_out(self.office, self.packages.variant(version, **changes), version, options, key)

    def assert_result(self, version, failure=None):
        output = wait_for_upgrade(self.office)
        self.assertRegex(output, rf"(?s){failure}.*exit 1$" if failure else "exit 0$", self.log())
        self.assertEqual(installed_version(self.node), version)
        self.node.run("edgenode status && ! ls -d /var/lib/edgenode-upgrade/* 2>/dev/null | grep -v minimum-version")


class Upgrade(Fleet):
    def test_a_good_package_stays_and_a_broken_one_is_undone(self):
        process = self.node.run("systemctl show -p MainPID edgenode")
        self.roll_out("2")
        self.assert_result("2")
        self.assertNotEqual(self.node.run("systemctl show -p MainPID edgenode"), process)
        self.roll_out("3", program=CRASHING)
        self.assert_result("2", "3 did not start .*illegal instruction.*returned to 2")


class ClientNode(Fleet):
    def test_a_till_with_a_small_store_is_upgraded_and_returns_from_a_silent_version(self):
        self.node.run(f"systemctl disable --now {RUNNER} && edgenode rollout run edgenode --retire")
        token = wait_until(
            lambda: self.office.run("edgenode site token shop-oslo --client --json 2>/dev/null || true"), "the head office knows the site"
        )
        self.node = self.machine("till", self.shop)
        self.node.run("""printf '[store]\\ncapacity = "64 MiB"\\n' >/etc/edgenode/conf.d/store.toml""")
        self.node.run("edgenode join - --no-configure", json.loads(token)["token"])
        opt_in(self.node, self.key, report_timeout=20)
        wait_until(lambda: "till" in self.office.run("edgenode site show shop-oslo"), "the head office knows the till")
        self.roll_out("2")
        self.assert_result("2")
        self.roll_out("3", program=SILENT)
        self.assert_result("2", "3 did not report .*returned to 2")


class Faults(Fleet):
    def test_a_silent_canary_stops_the_rollout_and_a_rollback_works(self):
        other = self.join("bergen", self.wan)
        self.roll_out("1")
        self.assertIn("exit 0", wait_for_upgrade(self.office, "--at-least 1"))
        self.assertIn("1 is already installed", self.log())
        wait_until(lambda: "only stored: shop-bergen" in self.office.run("edgenode rollout status edgenode"), "the status names the site")
        opt_in(other, self.key, report_timeout=10)
        wait_until(lambda: "installed at 2 sites" in self.office.run("edgenode rollout status edgenode"), "the second runner reports")
        self.roll_out("2", "--to '*' --canary shop-oslo", program=SILENT)
        self.assert_result("1", "stopped at the canary shop-oslo: .*2 did not report .*returned to 1")
        self.assertNotIn("installing", other.run(f"journalctl -u {RUNNER}"))
        self.roll_out("3", "--to '*' --canary shop-oslo")
        self.assert_result("3")
        self.assertEqual(self.log().count("installing 2"), 1)
        self.office.run("edgenode rollout rollback edgenode --revision 1")
        self.assert_result("1")
        self.assertEqual(installed_version(other), "1")

    def test_packages_that_are_not_installed(self):
        self.office.run("openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out other.key")
        self.roll_out("2", key="other.key")
        self.assert_result("1", "not signed by a key that this node trusts")
        self.office.run("""
            systemctl start docker
            tar -c edgenode.deb | docker import - unsigned && docker save -o unsigned.tar unsigned
            edgenode import --as site/edgenode:unsigned unsigned.tar
            edgenode rollout create edgenode --from site/edgenode:unsigned --to '*'""")
        self.assert_result("1", "not a signed package")
        self.node.run("chown edgenode /etc/edgenode/upgrade.pub")
        self.roll_out("3")
        self.assert_result("1", "only root may be able to change")
        self.node.run("chown root /etc/edgenode/upgrade.pub")
        self.roll_out("4", fields={"Depends": "libmissing1"})
        self.assert_result("1", "depends on libmissing1.*returned to 1")
        self.node.run("mount -t tmpfs -o size=1m,mode=700 none /var/lib/edgenode-upgrade")
        self.roll_out("5")
        self.assert_result("1", "MiB of free space in /var/lib/edgenode-upgrade")

    def test_a_node_that_would_not_start_again_keeps_running(self):
        process = self.node.run("echo '[store]\ncapasity = 1' >/etc/edgenode/conf.d/typo.toml; systemctl show -p MainPID edgenode")
        self.roll_out("2")
        self.assertRegex(wait_for_upgrade(self.office), "(?s)would not start again.*exit 1$", self.log())
        self.assertEqual((installed_version(self.node), self.node.run("systemctl show -p MainPID edgenode")), ("1", process))

    def test_a_held_lock_and_a_dead_link_postpone_the_upgrade(self):
        self.node.run("systemd-run --unit apt sh -c 'sleep 600 | dpkg --set-selections'")
        self.node.run("install /dev/stdin /usr/sbin/dpkg", DPKG_OF_DEBIAN_13)
        self.roll_out("2")
        wait_until(lambda: "holds the lock of dpkg" in self.office.run("edgenode rollout status edgenode"), "the status has the reason")
        self.node.run(f"systemctl stop {RUNNER} apt")
        self.shop.cut_link()
        self.node.run(f"systemctl start {RUNNER}")
        wait_until(lambda: "the head office is unreachable" in self.log(), "the upgrade waits for the link")
        self.assertEqual(installed_version(self.node), "1")
        self.shop.restore_link()
        self.assert_result("2")

    def interrupt(self, marker):
        """Kills the runner and the node when a file appears in the data directory, and starts them as a boot does."""
        wait_until(lambda: "yes" in self.node.run(f"[ ! -e /var/lib/edgenode/{marker} ] || echo yes"), f"{marker} appears")
        self.node.run(f"""
            systemctl kill -s KILL {RUNNER} edgenode || true
            systemctl stop {RUNNER} edgenode && systemctl start --no-block edgenode {RUNNER}""")

    def test_an_interrupted_upgrade_is_finished_or_undone(self):
        self.roll_out("2", files={"DEBIAN/postinst": HANG_ONCE.format("configuring")})
        self.interrupt("configuring")
        self.assert_result("2")
        # Neither the program nor the script of this version works.
        self.roll_out("3", program=HANG_ONCE.format("starting") + "exit 1\n", files={"usr/lib/edgenode/upgrade": CRASHING})
        self.interrupt("starting")
        self.assert_result("2", "3 did not start .*returned to 2")
        self.assertEqual(self.log().count("installing 3"), 1)

    def test_the_released_script_resumes_an_upgrade_and_its_result_is_read(self):
        with tarfile.open(RELEASED_STATE) as archive:
            script, failure = (archive.extractfile(name).read() for name in ("trial/upgrade", "failure"))
        install(self.node, self.packages.variant("1", files={"usr/lib/edgenode/upgrade": script.decode()}))
        self.roll_out("2", files={"DEBIAN/postinst": HANG_ONCE.format("configuring")})
        self.interrupt("configuring")
        self.assert_result("2")
        image, result = failure.decode().splitlines()
        self.node.put("failure", failure)
        output = self.node.run(f"mv failure /var/lib/edgenode-upgrade && ! ROLLOUT_IMAGES={image} /usr/lib/edgenode/upgrade install")
        self.assertEqual(output.strip(), result)

    def test_a_version_that_has_migrated_the_store_stays(self):
        # The previous version refuses the store from the first start of the new one on, after which that one does not report.
        install(self.node, self.packages.variant("1", program=f'#!/bin/sh\n[ "$1" != run ] || [ ! -e /var/lib/edgenode/migrated ] || exit 79\nexec {REAL} "$@"\n'))
        migrating = f"""#!/bin/sh
            [ "$1" != run ] || [ -e /var/lib/edgenode/migrated ] || {{ touch /var/lib/edgenode/migrated; export EDGENODE_FLEET_REPORT=false; }}
            exec {REAL} "$@"
            """
        self.assertIn("cannot return to it", self.roll_out("2", program=migrating, fields={"Edgenode-Store-Format": "99"}))
        self.assert_result("2", "it stays installed, because 1 cannot open the migrated store")
        self.assertIn("warning: 1 cannot open the store once 2 has migrated it", self.log())


@needs_tools("systemd-root-trixie/.stamp")
class Debian13(Fleet):
    """Its dpkg words the message about a held lock differently."""

    image = "systemd-root-trixie"
    test_a_held_lock_and_a_dead_link_postpone_the_upgrade = Faults.test_a_held_lock_and_a_dead_link_postpone_the_upgrade
