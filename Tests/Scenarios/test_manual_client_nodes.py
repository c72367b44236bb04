"""The examples of docs/client-nodes.md, with a head office, a shop's node and a till."""

import re

from chapters import ChapterScenario

RUN, SEE = "Run releases on client nodes", "See the client nodes of a site"


class ClientNodes(ChapterScenario):
    def test_the_examples(self):
        self.page, shop = self.chapter("client-nodes"), self.site()
        self.office, self.node, self.till = self.machine("hq"), self.machine("oslo-1", shop), self.machine("till-1", shop)
        self.internet.names["docker.io"] = self.internet.address
        self.office.run("edgenode setup --name hq.corp.example")
        self.node.run(re.search(r"echo \S+ \| sudo edgenode join -", self.office.run("edgenode site add shop-oslo"))[0])
        self.join()
        self.run_a_release()
        self.pull_without_dns(shop)
        self.pull_without_the_site()
        self.leave()

    def join(self):
        page, till = self.page, self.till
        till.run("useradd -m ann && systemctl start docker")
        token = re.search(r"edgenode-client-\S+", page.run(self.office.run, "Create a client token"))[0]
        page.run(till.run, "Join a machine", 0, {"CLIENT_TOKEN": token})
        page.eventually(till.run, "Join a machine", 1)
        for heading in "What is installed", "What is configured", "go", "docker's proxy":
            page.run(till.run, heading)

    def run_a_release(self):
        """The machines have no Docker Compose, so the program only pulls. test_run_rules.py runs the one of the chapter."""
        page, office, till = self.page, self.office, self.till
        till.run(re.sub(r"(?m)^exec docker compose .*", "exec docker pull nginx:1.27", page.blocks[RUN, 0][0]))
        office.run("edgenode rollout create till --from nginx:1.27 --to 'shop-*'")
        page.eventually(till.run, RUN, 1)
        office.run("edgenode rollout wait till --run --timeout 4m")
        page.eventually(office.run, RUN, 2)
        page.eventually(office.run, SEE, 0)
        page.eventually(self.node.run, SEE, 1)
        page.eventually(office.run, "Settings, logs and upgrades")

    def pull_without_dns(self, shop):
        """A single lookup would outlast the pull's limit."""
        self.till.run("echo 'options timeout:30 attempts:5' >>/etc/resolv.conf && docker rmi nginx:1.27 && systemctl restart docker")
        shop.cut_link()
        self.till.run("timeout 28 docker pull nginx:1.27")
        self.page.eventually(self.till.run, "Pulls without DNS")
        shop.restore_link()
        self.till.run("sed -i /^options/d /etc/resolv.conf")

    def pull_without_the_site(self):
        page, till = self.page, self.till
        self.node.run("systemctl stop edgenode")
        page.eventually(till.run, "When the site is down")
        till.run("cat >/etc/edgenode/cluster.toml", page.file("Disk and memory"))
        page.run(till.run, "Disk and memory")

    def leave(self):
        self.page.run(self.office.run, "End a machine's access")
        self.page.run(self.till.run, "Undo the settings")
        self.page.run(self.till.run, "Remove a machine")
