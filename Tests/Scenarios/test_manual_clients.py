"""The examples of the client script: with a single node in docs/clients.md, and at an enrolled site in docs/fleet/client-nodes.md."""

import re

from chapters import ChapterScenario
from harness import wait_until
from site_tutorial import PIN

SETUP, SITE, UNDO = "Run the setup script", "Machines without the package", "Update or undo the settings"


def blocks_of_the_script(page):
    """Returns the second half of docs/fleet/client-nodes.md. test_manual_client_nodes.py runs the first."""
    keys = list(page.blocks)
    return set(keys[keys.index((SITE, 0)) :])


class Clients(ChapterScenario):
    def test_the_examples(self):
        self.page, self.shop = self.chapter("clients"), self.site()
        self.client = self.machine("till-1", self.shop)
        self.client.run("umount /usr/bin/edgenode && rm /usr/bin/edgenode /lib/systemd/system/edgenode* && systemctl daemon-reload")
        self.client.run("systemctl start docker")
        self.use_a_single_node()
        self.use_an_enrolled_site()

    def use_a_single_node(self):
        page, client, cache = self.page, self.client, self.machine("cache")
        self.configure(cache, "lan", '[node]\nlisten = ["0.0.0.0:4890"]\n')
        cache.run("systemctl start edgenode")
        page.run(client.run, SETUP, 0)
        # dockerd reloads in the background, and must have the mirror before the pull.
        client.run("systemctl reload docker")
        wait_until(lambda: "cache.corp.example" in client.run("docker info --format '{{.RegistryConfig.Mirrors}}'"), "dockerd reloads")
        page.run(client.run, SETUP, 1)
        page.eventually(cache.run, SETUP, 2)
        for heading in "Options", "go", "Build Go programs in a container", UNDO:
            page.run(client.run, heading)
        client.run("docker rmi nginx:1.27 && rm -f ~/.config/go/env")
        cache.stop()

    def use_an_enrolled_site(self):
        page, till = self.chapter("fleet/client-nodes"), self.client
        page.unused &= blocks_of_the_script(page)
        office, node = self.machine("hq"), self.machine("oslo-1", self.shop)
        office.run("edgenode setup --name hq.corp.example")
        self.configure(node, "reports", '[fleet]\ninterval = "2s"\n')
        node.run(re.search(r"echo \S+ \| sudo edgenode join -", office.run("edgenode site add shop-oslo"))[0])
        office.run("edgenode rollout create till --from nginx:1.27 --to 'shop-*' && edgenode rollout wait till --timeout 4m")
        values = {"SITE_PIN": re.search(PIN, page.run(node.run, SITE, 0))[1], "NODE_ADDRESS": node.address}
        page.run(till.run, SITE, 1, values)
        page.run(till.run, "What the script installs")
        page.eventually(till.run, "The relay and the refresh")
        page.run(till.run, "Docker's proxy", 0)
        page.eventually(till.run, "Docker's proxy", 1)
        till.run("docker pull nginx:1.27")
        wait_until(lambda: re.search(r"\(nginx:1.27\) +1 ", office.run("edgenode rollout status till")), "the head office counts the pull")
        page.eventually(office.run, "What the head office sees")
        till.run(self.page.blocks[UNDO, 0][0] + "systemctl restart docker")
        page.run(till.run, "Write only settings", 0, values)
