"""The examples of client nodes: in a cluster in docs/client-nodes.md, and at an enrolled site in docs/fleet/client-nodes.md."""

import re

from chapters import ChapterScenario
from test_manual_clients import blocks_of_the_script

RUN, SEE = "Run releases on client nodes", "See the client nodes of a site"
TOKEN, REMOVE = "Create a client token", "End a machine's access"


def token_in(output):
    return {"CLIENT_TOKEN": re.search(r"edgenode-client-\S+", output)[0]}


class ClientNodes(ChapterScenario):
    def test_a_laptop_of_a_cluster(self):
        self.page, office = self.chapter("client-nodes"), self.site()
        self.node, self.laptop = self.machine("edge1", office), self.machine("laptop-1", office)
        self.internet.names |= dict.fromkeys(("docker.io", "registry.corp.example"), self.internet.address)
        self.configure(self.node, "registry", '[[registry.upstream]]\nname = "registry.corp.example"\n')
        self.node.run("edgenode cluster init --start --zone oslo")
        self.join()
        self.pull_without_dns(office)
        self.pull_without_the_site()
        self.page.run(self.node.run, REMOVE)
        self.page.run(self.laptop.run, "Remove a machine")

    def join(self):
        page, laptop = self.page, self.laptop
        laptop.run("systemctl start docker")
        page.run(laptop.run, "Join a machine", 0, token_in(page.run(self.node.run, TOKEN)))
        page.eventually(laptop.run, "Join a machine", 1)
        for heading in "What is configured", "go", "docker's proxy":
            page.run(laptop.run, heading)
        page.eventually(self.node.run, SEE)

    def pull_without_dns(self, office):
        """A single lookup would outlast the pull's limit."""
        self.laptop.run("docker pull nginx:1.27")
        self.laptop.run("echo 'options timeout:30 attempts:5' >>/etc/resolv.conf && docker rmi nginx:1.27 && systemctl restart docker")
        office.cut_link()
        self.laptop.run("timeout 28 docker pull nginx:1.27")
        self.page.eventually(self.laptop.run, "Pulls without DNS")
        office.restore_link()
        self.laptop.run("sed -i /^options/d /etc/resolv.conf")

    def pull_without_the_site(self):
        self.node.run("systemctl stop edgenode")
        self.page.eventually(self.laptop.run, "When the site is down")
        self.node.run("systemctl start edgenode")
        self.page.eventually(self.node.run, SEE)

    def test_a_till_of_an_enrolled_site(self):
        page, shop = self.chapter("fleet/client-nodes"), self.site()
        page.unused -= blocks_of_the_script(page)
        office, node, till = self.machine("hq"), self.machine("oslo-1", shop), self.machine("till-1", shop)
        office.run("edgenode setup --name hq.corp.example")
        node.run(re.search(r"echo \S+ \| sudo edgenode join -", office.run("edgenode site add shop-oslo"))[0])
        till.run("systemctl start docker")
        page.run(till.run, "Join a till", 0, token_in(page.run(office.run, TOKEN)))

        # The machines have no Docker Compose, so the program only pulls. test_run_rules.py runs the one of the chapter.
        till.run(re.sub(r"(?m)^exec docker compose .*", "exec docker pull nginx:1.27", page.blocks[RUN, 0][0]))
        office.run("edgenode rollout create till --from nginx:1.27 --to 'shop-*'")
        page.eventually(till.run, RUN, 1)
        office.run("edgenode rollout wait till --run --timeout 4m")
        page.eventually(office.run, RUN, 2)
        page.eventually(office.run, SEE, 0)
        page.eventually(node.run, SEE, 1)
        page.eventually(office.run, "Settings, logs and upgrades")
        page.run(office.run, REMOVE)
        page.run(till.run, "Remove a till")
