"""Runs the examples of docs/access.md on one machine, which is also the client."""

import re
from functools import partial

from chapters import ChapterScenario
from company_hosts import add_hosts
from harness import basic, wait_until
from upstreams import Image, Registry

HOST, PASSWORD = "cache.corp.example:4890", "correct-horse-battery"
REGISTRY, REGISTRY_PASSWORD = "registry.corp.example", "registry-password"
STORAGE = '[storage]\ndriver = "vfs"\nrunroot = "/run/containers/storage"\ngraphroot = "/var/lib/containers/storage"\n'


class Access(ChapterScenario):
    def test_chapter(self):
        registry = Registry(logins=[basic("edge", REGISTRY_PASSWORD)])
        for name in "till", "vault":
            registry.add(name, "1", Image(name))
        add_hosts(self, self.internet, {REGISTRY: registry})
        page, node = self.chapter("access"), self.machine("cache")
        run = partial(page.run, node.run)
        self.configure(node, "listen", '[node]\nlisten = ["0.0.0.0:4890"]\n')
        node.run("cat >/etc/containers/storage.conf", STORAGE)
        node.run("systemctl start edgenode")
        run("Enable TLS")
        run("The built-in CA")
        node.run("cat /var/lib/edgenode/tls/ca.crt >>/etc/ssl/certs/ca-certificates.crt")
        wait_until(lambda: "ready" in node.run(f"curl -fs https://{HOST}/readyz", check=False), "the node has its new certificate")

        # The page shows a token of its own.
        shown = re.search(r"edgenode_\w+", page.blocks["Add users and tokens", 0][1])[0]
        token = {"CI_TOKEN": re.search(r"edgenode_\w+", run("Add users and tokens", 0, {shown: "edgenode_..."}))[0]}
        page.run(partial(node.run, stdin=PASSWORD), "Add users and tokens", 1)
        self.configure(node, "access", page.file("Add users and tokens"))
        run("Add users and tokens", 2)
        run("Log in from a client", 0, token)

        rules = "Restrict who may pull"
        node.run("install -m 640 -g edgenode /dev/stdin /etc/edgenode/registry.password", REGISTRY_PASSWORD)
        self.configure(node, "access", page.file(rules))
        run(rules)
        run(rules, 1, token)
        self.assertIn('"1"', node.run(f"curl -fs -u alice:{PASSWORD} https://{HOST}/v2/{REGISTRY}/vault/tags/list"))

        self.configure(node, "login", page.file("Require credentials for everything"))
        node.run("edgenode reload")
        run("Require credentials for everything")

        node.run(f"curl -fs -u ci:{token['CI_TOKEN']} https://{HOST}/v2/")
        run("Revoke a user or token")
        page.eventually(node.run, "Revoke a user or token", 1, token)
