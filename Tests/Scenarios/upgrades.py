"""Small packages of edgenode for machines.py, and the commands of docs/upgrade.md and docs/fleet/upgrade.md."""

import json
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from harness import PROGRAM, ROOT
from machines import recipe

PAGE, FLEET_PAGE = "docs/upgrade.md", "docs/fleet/upgrade.md"
REFERENCE, OLDER_VERSIONS = "docs/reference/upgrades.md", "docs/reference/older-versions.md"
FLEET_OLDER_VERSIONS = "docs/fleet/reference/older-versions.md"
BUILT = Path(PROGRAM).resolve()
# Where `mount_program` puts it, because the service sees neither /tmp nor /home.
REAL = "/opt/edgenode"
LAUNCHER = f'int execv(const char *, char **); int main(int n, char **words) {{ execv("{REAL}", words); return execv("{BUILT}", words); }}'
# Programs for `Packages.variant`.
CRASHING = "#!/bin/sh\necho 'illegal instruction' >&2\nexit 1\n"
SILENT = f'#!/bin/sh\nEDGENODE_FLEET_REPORT=false exec {REAL} "$@"\n'


class Packages:
    """Builds the package once, around a launcher of the program under test, and derives versions from it."""

    def __init__(self, case):
        self.folder = Path(case.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        launcher, self.tree = self.folder / "launcher", self.folder / "tree"
        subprocess.run([shutil.which("clang") or "cc", "-x", "c", "-o", launcher, "-"], input=LAUNCHER, text=True, check=True)
        words = [ROOT / "packaging/build-deb.sh", "--binary", launcher, "--output", self.folder, "--fast"]
        built = subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
        subprocess.run(["dpkg-deb", "--raw-extract", built, self.tree], check=True)
        shutil.rmtree(self.tree / "usr/share/doc")

    def variant(self, version, program=None, files=None, fields=None):
        """Returns a package's bytes. `program` is a script for /usr/bin/edgenode, `files` has other scripts by path."""
        tree, package = self.folder / "variant", self.folder / "variant.deb"
        shutil.copytree(self.tree, tree, symlinks=True)
        for path, text in {**({"usr/bin/edgenode": program} if program else {}), **(files or {})}.items():
            (tree / path).write_text(text)
        control = (tree / "DEBIAN/control").read_text()
        for name, value in {"Version": version, **(fields or {})}.items():
            control = re.sub(rf"(?m)^{name}: .*", f"{name}: {value}", control)
        (tree / "DEBIAN/control").write_text(control)
        subprocess.run(["dpkg-deb", "--root-owner-group", "-Zgzip", "-z1", "--build", tree, package], check=True, stdout=subprocess.DEVNULL)
        shutil.rmtree(tree)
        return package.read_bytes()


def mount_program(machine):
    """Prepares a machine for `Packages`. It must share the directory of `BUILT`."""
    machine.run(f"touch {REAL} && mount --bind {BUILT} {REAL}")


def install(machine, package):
    """Installs by hand, and deletes the file."""
    machine.put("edgenode.deb", package)
    machine.run("dpkg -i edgenode.deb && rm edgenode.deb")


def version_of(package):
    return package.name.split("_")[1]


def status(machine):
    return json.loads(machine.run("sudo -u edgenode edgenode status --json"))


def change_package(case, machine, package, page, heading):
    """Runs the commands of a section, which must start the package's version and keep the node's key and configuration."""
    # The package maintains the files of the clients' proxy.
    facts = "sudo -u edgenode edgenode key; find /etc/edgenode -type f ! -path '/etc/edgenode/proxy/*' | sort | xargs sha256sum"
    before = machine.run(facts)
    machine.run("rm -f edgenode_*.deb")
    machine.put(package.name, package.read_bytes())
    print(machine.run(recipe(page, heading)), flush=True)
    case.assertEqual(status(machine)["node"]["version"], version_of(package))
    case.assertEqual(machine.run(facts), before)
    case.assertEqual(machine.run("find /var/lib/edgenode ! -user edgenode"), "")


def upgrade(case, machine, package):
    change_package(case, machine, package, PAGE, "Upgrade a node by hand")


def back_up_and_upgrade(case, machine, package):
    machine.run(recipe(REFERENCE, "Back up before a migration"))
    upgrade(case, machine, package)


def create_key(office):
    """Leaves upgrade.key in /tmp, and returns the public key."""
    office.run(recipe(FLEET_PAGE, "Create a signing key"))
    return office.get("upgrade.pub")


def opt_in(node, public_key, report_timeout=20):
    node.put("upgrade.pub", public_key)
    node.run(f"""
        mkdir -p /etc/systemd/system/edgenode-run@edgenode.service.d && cd "$_"
        printf '[Service]\\nEnvironment=REPORT_TIMEOUT={report_timeout}\\n' >zz-timeout.conf && systemctl daemon-reload""")
    node.run(recipe(FLEET_PAGE, "Opt in on each node"))


def roll_out(office, package, tag, options="--to '*'", key="upgrade.key"):
    """Publishes a package at the head office, and creates a revision. Returns the output."""
    office.put("edgenode.deb", package)
    return office.run(f"""
        edgenode package publish --key {key} --as site/edgenode:{tag} edgenode.deb
        edgenode rollout create edgenode --from site/edgenode:{tag} {options}""")


def wait_for_upgrade(office, options=""):
    """Returns the output of `rollout wait`, which ends with "exit" and its status."""
    return office.run(f"edgenode rollout wait edgenode --run --timeout 280s {options} && echo exit 0 || echo exit $?").strip()


def installed_version(node):
    return node.run("dpkg-query --show --showformat '${Version} ${db:Status-Status}' edgenode").removesuffix(" installed")


def asks_to_secure_clients(node):
    findings = json.loads(node.run("edgenode doctor --json 2>/dev/null", check=False))
    return any("secure-clients" in (finding.get("remedy") or "") for finding in findings)


def assert_only_a_new_token_joins(case, client_node, old_token, new_token):
    """Makes a client node leave its site, and join again after `secure-clients`. `old_token` is from 0.6.0."""
    client_node.run("edgenode leave")
    case.assertIn("create a new client token", client_node.run("! edgenode join -", old_token))
    case.assertIn("the node is running", client_node.run("edgenode join -", new_token))
