"""Runs the examples of docs/fleet/sites.md. The head office's machine also plays CI and the company's registry."""

import re
from functools import partial

from chapters import ChapterScenario
from harness import wait_until
from registry_machine import PASSWORD, start_registry
from requirements import needs_tools

REGISTRY = "registry.corp.example"
IMAGE = f"{REGISTRY}/retail/pos:1"


def token_in(output):
    return {"edgenode-site-...": re.search(r"edgenode-site-\S+", output)[0]}


@needs_tools("clients/usr/bin/docker-registry")
class Sites(ChapterScenario):
    def test_chapter(self):
        self.page = page = self.chapter("fleet/sites")
        self.office, self.shop = office, shop = self.machine("hq"), self.machine("oslo-1", self.site())
        self.internet.names.update({"edge.corp.example": office.address, REGISTRY: office.address})
        for machine in office, shop:
            machine.run("sed -i /corp.example/d /etc/hosts")
        start_registry(office, office.address, [REGISTRY], [office], has_login=True)
        run = partial(page.run, office.run)

        setup = run("Set up a head office", 0, {"sudo apt install -y ./edgenode_*.deb": ""})
        added = run("Add a site")
        self.join(added)
        run("Tokens")
        self.deliver_an_image()
        run("Scope")
        self.change_settings()
        run("Inspect a site")
        run("The site's CA")

        run("A site token", 0, {"b7cfbb3a28e2": re.search(r"\(ID (\w+)\)", added)[1]})
        self.join(run("Replace or remove a site's nodes"))
        self.rotate_token(re.search(r"edgenode_\w+", setup)[0])
        run("The head office's keys")
        self.join(run("A site's node"))

        office.run("openssl rand -hex 32 >secret")
        run("Supplied secrets")
        run("Enroll many sites")
        # The registry has port 443.
        office.run("systemctl stop 'run-*.service'")
        run("Change the head office")
        run("Add a node to the head office")

    def join(self, output):
        self.page.run(self.shop.run, "Add a site", 1, token_in(output))
        accepted = "the head office accepts this node"
        wait_until(lambda: accepted in self.shop.run("edgenode doctor", check=False), accepted)
        try:
            wait_until(lambda: re.search(r"(?m)^shop-oslo +ok", self.office.run("edgenode fleet", check=False)), "the shop is ok")
        finally:
            print(self.office.run("edgenode fleet", check=False), flush=True)

    def deliver_an_image(self):
        page, office = self.page, self.office
        page.eventually(office.run, "Add a site", 2)
        page.run(office.run, "Give the head office a login", 0, {"REGISTRY_PASSWORD": PASSWORD})
        page.eventually(partial(office.run, check=False), "Give the head office a login", 1)
        office.run(f"systemctl start docker && docker login -u edge --password-stdin {REGISTRY}", PASSWORD)
        office.run(f"echo 1 >release && tar -c release | docker import - {IMAGE}")
        office.put("compose.yaml", f"services:\n  pos:\n    image: {IMAGE}\n".encode())
        page.run(office.run, "Roll out its images")
        page.eventually(self.shop.run, "Pull at a site", 1)

    def change_settings(self):
        page, office = self.page, self.office
        for index in 0, 1:
            page.run(office.run, "Change the settings of sites", index)
        page.run(partial(office.run, check=False), "Which keys apply")
        office.put("south.toml", page.file("Keep the settings in a file").encode())
        page.run(office.run, "Keep the settings in a file")
        page.eventually(office.run, "Which value applies")

    def rotate_token(self, old):
        def status(token):
            return self.office.run(f"curl -sk -o /dev/null -w '%{{http_code}}' -u ci:{token} https://127.0.0.1:4890/api/v1/status")

        self.page.run(self.office.run, "CI's token or the admin token")
        self.assertEqual([status(old), status("$(cat ci.token)")], ["401", "200"])
