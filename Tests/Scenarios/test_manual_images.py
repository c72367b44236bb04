"""The examples of docs/images.md."""

import base64
from functools import partial

from chapters import ChapterScenario
from company_hosts import add_hosts
from upstreams import Image, Registry

LOGIN = "Basic " + base64.b64encode(b"edge:secret").decode()


class Images(ChapterScenario):
    def test_the_chapter(self):
        page = self.chapter("images")
        vendor, company = Registry(), Registry([LOGIN])
        vendor.add("scanner", "2", Image("scanner"))
        company.add("team/app", "v1", Image("app"))
        add_hosts(self, self.internet, {"images.vendor.example": vendor, "registry.corp.example": company})
        for name in "postgres:16.3", "postgres:16.4", "postgres:17.0":
            self.internet.add_image(name)
        edge = self.machine("edge")
        may_fail = partial(edge.run, check=False)
        edge.run("systemctl start edgenode")

        page.run(edge.run, "Prefetch content")
        page.run(edge.run, "Prefetch content", 1)

        compose = page.file("Prefetch from your files", kind="yaml")
        edge.run("mkdir -p /srv/shop k8s && tee k8s/compose.yaml >/srv/shop/compose.yaml", compose)
        edge.run("echo 'docker run team/helper:1' >k8s/install.sh && echo redis:7 >/etc/edgenode/warm.list")
        page.run(edge.run, "Prefetch from your files")
        page.run(edge.run, "Prefetch from your files", 1)
        page.run(may_fail, "Prefetch from your files", 2)

        self.configure(edge, "warm", page.file("Prefetch on a schedule"))
        page.run(edge.run, "Prefetch on a schedule")
        self.configure(edge, "keep", page.file("Keep running images"))
        page.eventually(edge.run, "Keep running images")

        self.configure(edge, "vendor", page.file("Add a registry"))
        page.run(edge.run, "Add a registry")

        page.run(edge.run, "Private registries", values={"PASSWORD": "secret"})
        self.configure(edge, "company", page.file("Private registries"))
        page.eventually(may_fail, "Private registries", 1)
        pull = "curl -s --interface {} -o /dev/null -w '%{{http_code}}' http://127.0.0.1:4890/v2/registry.corp.example/team/app/manifests/v1"
        edge.run("ip address add 10.1.0.5/32 dev lo")
        self.assertEqual(edge.run(pull.format("10.1.0.5")), "200")
        self.assertNotEqual(edge.run(pull.format("127.0.0.1")), "200")

        # Last, because the outage does not end.
        self.internet.down = True
        page.eventually(edge.run, "Tags and outages")
        page.eventually(edge.run, "Tags and outages", 1)
        self.configure(edge, "fresh", page.file("Tags and outages"))
        self.assertIn("applied: registry", edge.run("edgenode reload"))
