"""Two shops that nobody logs in to after their first boot, with the package, systemd, cloud-init and docker."""

import base64
import hashlib
import json
import re
import shutil
import subprocess
import tempfile
import time
import unittest
from pathlib import Path
from unittest import mock

import upgrades
from harness import ROOT, wait_until
from machines import Machine, build_package, recipe
from networks import Network, ShopNetwork
from requirements import needs_root, needs_tools

NAME = "hq.corp.example"
MEGABYTES = 10


def path_on(machine, path):
    return Path(f"/proc/{machine.pid}/root{path}")


@needs_root
@needs_tools("cloud-root/.stamp")
class Unattended(unittest.TestCase):
    def folder(self):
        return Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))

    def boot(self, name, network, files=None, image="systemd-root"):
        """CI's machine, which is attached first, is the DNS server."""
        folder = self.folder()
        for path, text in {"etc/resolv.conf": f"nameserver {self.wan.prefix}.10\n", **(files or {})}.items():
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_text(text)
        machine = Machine(self, name, image=image, files=folder)
        network.attach(machine)
        return machine

    def install_head_office(self):
        self.office = self.boot("hq", self.wan)
        upgrades.install(self.office, self.package.read_bytes())
        self.ci.run(f"systemctl stop dns || true; systemd-run --unit dns dnsmasq -k --no-resolv --no-hosts --local=/#/ --host-record={NAME},{self.office.address}")

    def ask(self, command):
        return json.loads(self.office.run(f"edgenode {command} --json 2>/dev/null"))

    def states(self):
        return {site["name"]: site["state"] for site in self.ask("fleet")["sites"]}

    def make_user_data(self):
        path_on(self.ci, "/srv/edgenode.deb").write_bytes(self.package.read_bytes())
        self.ci.run("systemd-run python3 -m http.server --directory /srv 80")
        text = (ROOT / "examples/cloud-init/user-data.yaml").read_text()
        for word, value in {
            "SITE_TOKEN": self.ask("site add 'shop-*' --imaging")["token"],
            "UPGRADE_KEY_IN_BASE64": base64.b64encode(upgrades.create_key(self.office)).decode(),
            "PACKAGE_URL": f"http://{self.ci.address}/edgenode.deb",
            "PACKAGE_SHA256": hashlib.sha256(self.package.read_bytes()).hexdigest(),
        }.items():
            text = text.replace(word, value)
        return text

    def open_shop(self, user_data):
        """Every node has the same image and host name. The till runs its command once."""
        known, shop = set(self.states()), ShopNetwork(self, self.wan)
        seed = {
            "var/lib/cloud/seed/nocloud/user-data": user_data,
            "var/lib/cloud/seed/nocloud/meta-data": "instance-id: image\n",
            "etc/cloud/cloud.cfg.d/network.cfg": "network: {config: disabled}\n",
        }
        node = self.boot("shop-pi", shop, seed, "cloud-root")
        # No step may run a command on the node. The cleanups read its journal.
        self.addCleanup(lambda: print(node.run("journalctl -u edgenode -n 40", check=False), flush=True))
        self.enterContext(mock.patch.object(node, "run", None))
        wait_until(lambda: path_on(node, "/etc/docker/edgenode-proxy.env").exists() and not path_on(node, "/etc/edgenode/join.token").exists(), "the node enrolls", 280)
        (name,) = set(self.states()) - known
        till = self.boot("till", shop)
        pin = self.ask(f"site show {name}")["sites"][0]["pin"]
        till.run(f"systemctl start docker && curl -fsSk --pinnedpubkey {pin} https://{node.address}:4890/client-config | sh")
        self.shops.append((shop, node, till))
        return name

    def push(self, tag, size=1000):
        self.image = f"{NAME}/site/till:{tag}"
        self.image_id = self.ci.run(f"head -c {size} /dev/urandom >release && tar -c release | docker import - {self.image} && docker push -q {self.image}")[:71]

    def roll_out(self):
        output = self.ci.run(f"edgenode rollout create till --from {self.image} --to 'shop-*' && edgenode rollout wait till --timeout 4m")
        self.assertIn(f"{len(self.shops)} of {len(self.shops)} site", output)

    def tills_pull(self, step):
        for _, _, till in self.shops:
            output = till.run(f"docker pull -q {self.image} && docker inspect -f '{{{{.Id}}}}' {self.image} && docker rmi {self.image}")
            self.assertIn(self.image_id, output)
        print(f"{time.monotonic() - self.start:4.0f} s: the tills pull after: {step}", flush=True)

    def next_version(self):
        tree = self.folder() / "tree"
        subprocess.run(["dpkg-deb", "--raw-extract", self.package, tree], check=True)
        control = tree / "DEBIAN/control"
        control.write_text(re.sub(r"(?m)^Version: .*", "Version: 99.0", control.read_text()))
        subprocess.run(["dpkg-deb", "--root-owner-group", "-Zgzip", "-z1", "--build", tree], check=True, stdout=subprocess.DEVNULL)
        return tree.with_suffix(".deb").read_bytes()

    def test_the_head_office_does_everything(self):
        self.package, self.wan, self.shops, self.start = build_package(self), Network(self, "198.51.100"), [], time.monotonic()
        self.ci = self.boot("ci", self.wan, {"etc/cloud/cloud-init.disabled": ""}, "cloud-root")
        upgrades.install(self.ci, self.package.read_bytes())
        self.install_head_office()
        setup = self.ask(f"setup --name {NAME} --port 443")
        self.ci.run(f"systemctl start docker && {setup['client_command']}")
        self.ci.run(f"docker login -u ci --password-stdin {NAME}", setup["token"])
        self.ci.run(f"edgenode login https://{NAME} --token-stdin", setup["token"])

        user_data = self.make_user_data()
        first = self.open_shop(user_data)
        self.push(1)
        self.roll_out()
        self.tills_pull("enrolling")
        self.office.run("edgenode backup /srv/backup")
        backup = shutil.copytree(path_on(self.office, "/srv/backup"), self.folder() / "backup")
        second = self.open_shop(user_data)
        self.assertRegex(second, "^shop-pi.")

        self.office.run("edgenode site config --all --set 'bandwidth.rate=4 Mbit/s'")
        self.push(2, MEGABYTES * 1_000_000)
        start = time.monotonic()
        self.roll_out()
        self.assertGreater(time.monotonic() - start, MEGABYTES * 8 / 4 * 0.8)
        self.tills_pull("limiting the bandwidth")
        self.office.run("edgenode site config --all --set 'bandwidth.rate=40 Mbit/s'")

        self.office.run(f"edgenode site config {first} --set upstream.proxy=http://{self.wan.prefix}.200:3128")
        self.tills_pull("sending a proxy that does not exist")
        wait_until(lambda: "reverted" in self.office.run(f"edgenode site show {first}"), "the node goes back", 400)
        self.assertEqual(self.states()[first], "problem")
        self.assertIn("upstream.proxy", self.office.run(f"edgenode site logs {first}"))
        self.office.run(f"edgenode site config {first} --unset upstream.proxy")
        wait_until(lambda: set(self.states().values()) == {"ok"}, "the problem ends", 200)
        self.assertIn(NAME, self.office.run(f"edgenode site doctor {first}", check=False))
        self.tills_pull("reading the log")

        upgrades.roll_out(self.office, self.next_version(), "99.0", "--to 'shop-*'")
        self.assertRegex(upgrades.wait_for_upgrade(self.office), "exit 0$")
        for _, node, _ in self.shops:
            self.assertRegex(path_on(node, "/var/lib/dpkg/status").read_text(), r"Package: edgenode\nStatus: install ok installed\n(.+\n)*Version: 99.0\n")
        self.tills_pull("upgrading edgenode")

        self.office.stop()
        self.tills_pull("losing the head office")
        self.install_head_office()
        shutil.copytree(backup, path_on(self.office, "/srv/backup/edgenode"))
        self.office.run("chown -R edgenode /srv/backup\n" + recipe("docs/hosting/backup.md", "Replace a machine"))
        # The head office has a new address, and the client script renews its entry in /etc/hosts every ten minutes.
        wait_until(lambda: second in self.states(), "the second shop returns", 600 + 280)
        self.tills_pull("restoring the old backup")
        wait_until(lambda: "40 Mbit/s" in self.office.run("edgenode fleet"), "the settings return", 280)
        wait_until(lambda: self.states()[first] != "offline", "the first shop returns", 600 + 280)
        self.office.run("edgenode fleet approve --all")
        self.push(3)
        self.roll_out()
        for shop, _, _ in self.shops:
            shop.cut_link()
        self.tills_pull("a new release, with the links down")
        self.assertIn("40 Mbit/s", self.office.run(f"edgenode site show {second}"))
