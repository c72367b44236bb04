"""A head office and two sites, set up as the manual of 0.3.0 says, are upgraded with the commands of docs/fleet/upgrade.md."""

import json
import re
import unittest

from harness import wait_until
from machines import Machine, build_package, check_out, recipe
from networks import Network, ShopNetwork
from requirements import OLDER, needs_older, needs_root, needs_tools
from upgrades import (
    FLEET_OLDER_VERSIONS,
    FLEET_PAGE,
    OLDER_VERSIONS,
    back_up_and_upgrade,
    status,
    version_of,
)

OFFICE = "hq.corp.example:4890"
CONFIGURE = "cat >>/etc/edgenode/cluster.toml"
OFFICE_SETTINGS = """
[cluster]
parent = true
[access]
credentials_file = "/etc/edgenode/credentials"
[[access.rule]]
content = ["oci/site"]
who = "token:bergen"
grant = "private"
"""
SITE_RULE = """
[[access.rule]]
content = ["oci/site"]
who = "anyone"
grant = "private"
"""
URL_SITE_SETTINGS = f"""
[upstream]
parent = "https://{OFFICE}"
parent_token_file = "/etc/edgenode/hq.token"
[fleet]
trusted_keys = ["%s"]
"""


@needs_older
@needs_root
@needs_tools("systemd-root/.stamp")
class FleetUpgrade(unittest.TestCase):
    def setUp(self):
        self.old, self.new = build_package(self, check_out(self, "862ec42a"), OLDER), build_package(self)
        self.assertRegex(version_of(self.old), r"^0\.3\.0")
        self.wan, self.image_ids = Network(self, "198.51.100"), {}
        self.set_up_head_office()
        self.sites = [self.set_up_cluster_site(), self.set_up_url_site()]
        wait_until(lambda: len(self.fleet()) == 2, "both sites report")
        self.release()

    def machine(self, name, network):
        machine = Machine(self, name)
        machine.network = network
        network.attach(machine)
        machine.put(self.old.name, self.old.read_bytes())
        machine.run(f"echo '{self.wan.prefix}.10 hq.corp.example' >>/etc/hosts")
        machine.run("sudo apt install -y ./edgenode_*.deb; rm edgenode_*.deb; systemctl start docker")
        return machine

    def set_up_head_office(self):
        office = self.office = self.machine("hq", self.wan)
        output = office.run("sudo edgenode setup --name hq.corp.example")
        self.site_token = re.search(r"edgenode_\w+", office.run("edgenode token bergen >>/etc/edgenode/credentials"))[0]
        office.run(CONFIGURE, OFFICE_SETTINGS)
        office.run("""
            chgrp edgenode /etc/edgenode/credentials; chmod 640 /etc/edgenode/credentials
            sudo -u edgenode edgenode cluster init --zone hq --role private
            sudo systemctl enable --now edgenode
            sudo -u edgenode edgenode cluster grant "$(sudo -u edgenode edgenode key)" rollout""")
        self.trust_command = re.search(r"sudo edgenode tls trust .*", office.run("sudo edgenode tls init"))[0]
        office.run(re.search(r"curl .*", output)[0])
        office.run(f"docker login -u ci {OFFICE} --password-stdin", re.search(r"edgenode_\w+", output)[0])

    def set_up_cluster_site(self):
        site = self.machine("shop-oslo", ShopNetwork(self, self.wan))
        token = self.office.run("sudo -u edgenode edgenode cluster invite --zone shop-oslo --role private 2>/dev/null")
        site.run("sudo -u edgenode edgenode join -", token)
        site.run(CONFIGURE, '[upstream]\nparent = "cluster"\n' + SITE_RULE)
        site.run("sudo systemctl enable --now edgenode")
        wait_until(lambda: "shop-oslo.internal" in site.run("sudo edgenode tls show", check=False), "the member has a certificate")
        site.put("ca.crt", self.office.run(f"curl -fsS https://{OFFICE}/client-config/ca.crt").encode())
        return site

    def set_up_url_site(self):
        site = self.machine("shop-bergen", ShopNetwork(self, self.wan))
        site.run("install -m 640 -g edgenode /dev/stdin /etc/edgenode/hq.token", self.site_token)
        site.run(self.trust_command)
        site.run(CONFIGURE, URL_SITE_SETTINGS % self.office.run("sudo -u edgenode edgenode key").split()[0] + SITE_RULE)
        site.run("sudo systemctl enable --now edgenode")
        return site

    def fleet(self):
        sites = json.loads(self.office.run("sudo -u edgenode edgenode fleet --json"))["sites"]
        return [site for site in sites if site["name"].startswith("shop-")]

    def release(self):
        """Pushes the next version and rolls it out. Each version after the first must reach both sites as a delta."""
        version = len(self.image_ids) + 1
        image = f"{OFFICE}/site/till:{version}"
        before = [status(site)["traffic"]["layers"] for site in self.sites]
        self.office.run(f"""
            echo {version} >version
            tar -c version /usr/bin/bash /usr/bin/perl | docker import - {image}
            docker push {image}
            sudo -u edgenode edgenode rollout create till --from site/till:{version} --to 'shop-*'
            sudo -u edgenode edgenode rollout wait till --timeout 3m""")
        self.image_ids[version] = self.office.run(f"docker inspect -f '{{{{.Id}}}}' {image}").strip()
        if version > 1:
            for site, old in zip(self.sites, before, strict=True):
                new = status(site)["traffic"]["layers"]
                self.assertEqual(new["deltas"], old["deltas"] + 1, site.run("journalctl -u edgenode -o cat"))
                self.assertLess(new["delta_bytes"] - old["delta_bytes"], 0.05 * (new["layer_bytes"] - old["layer_bytes"]))

    def check_upgrade(self, first, second):
        for machine in first:
            back_up_and_upgrade(self, machine, self.new)
        self.release()
        for machine in second:
            back_up_and_upgrade(self, machine, self.new)

        def versions():
            return [node.get("health", {}).get("version") for site in self.fleet() for node in site["nodes"]]

        wait_until(lambda: versions() == [version_of(self.new)] * 2, "the sites report the new version")
        self.office.run(recipe(FLEET_PAGE, "Finish the upgrade"))
        self.office.run(recipe(OLDER_VERSIONS, "After an upgrade from 0.3.0"))
        self.assertIn("adopted 2 sites", self.office.run(recipe(FLEET_OLDER_VERSIONS, "Upgrade from 0.3.0 or earlier")))
        if self.office in second:
            self.sites[0].run(recipe(OLDER_VERSIONS, "After an upgrade from 0.3.0", 1))
        wait_until(lambda: "inherited  shop-oslo.internal" in self.office.run("sudo edgenode tls grants"), "the member keeps its name")
        self.release()
        self.assertEqual([site["state"] for site in self.fleet()], ["ok", "ok"], self.fleet())
        self.assertIn("401", self.office.run(f"curl -fsS https://{OFFICE}/v2/site/till/manifests/1", check=False))

        for site in self.sites:
            site.network.cut_link()
            site.run("sudo systemctl restart edgenode")
            # No client has pulled here yet, so only the rollouts can have brought these images.
            for version, image_id in self.image_ids.items():
                image = f"127.0.0.1:4890/site/till:{version}"
                self.assertIn(image_id, site.run(f"docker pull {image} && docker inspect {image}"))
        self.sites[0].run("curl -fsS --cacert ca.crt --connect-to ::127.0.0.1: https://shop-oslo.internal:4890/readyz")

    def test_head_office_first(self):
        self.check_upgrade([self.office], self.sites)

    def test_sites_first(self):
        self.check_upgrade(self.sites, [self.office])
