"""Runs the examples of docs/hosting/hosting.md."""

import re

from buckets import KEY, REGION, SECRET, S3Server
from chapters import ChapterScenario
from harness import wait_until
from requirements import needs_tools
from wan import Host

REGISTRY = "hq.corp.example:4890"
SETUP = "/etc/edgenode/conf.d/setup.toml"


@needs_tools("checkers/bin/minio")
class BucketChapter(ChapterScenario):
    def configure_bucket(self, settings, name, *machines):
        """Starts a server that has the bucket `name`, and gives the machines a chapter's settings for it."""
        host = Host(self, self.wan)
        with host.inside():
            server = S3Server(address=host.address, name=name)
        self.addCleanup(server.close)
        settings = settings.replace("https://minio.corp.example:9000", f"http://{host.address}:{server.port}")
        for machine in machines:
            machine.run("install -m 640 -g edgenode /dev/stdin /etc/edgenode/bucket.secret", SECRET)
            self.configure(machine, "bucket", settings.replace("us-east-1", REGION).replace('"edgenode"', f'"{KEY}"'))

    def wait_until_ready(self, machine):
        wait_until(lambda: re.search(r"(?m)^ready +yes", machine.run("edgenode status", check=False)), "the node is ready")

    def start_docker(self, office):
        office.run("edgenode tls show --ca >>/etc/ssl/certs/ca-certificates.crt && systemctl start docker")

    def build(self, machine, name):
        """Creates an image that differs from all others."""
        machine.run(f"head -c 1000000 /dev/urandom >program && tar -c program | docker import - {name}")

    def push(self, machine, name):
        self.build(machine, f"{REGISTRY}/{name}")
        machine.run(f"docker push {REGISTRY}/{name}")


class Hosting(BucketChapter):
    def replace_table(self, text):
        """Edits the hosted registry's table, which precedes that of the modules."""
        settings = re.sub(r"(?s)\[\[registry\.hosted\]\].*?(?=\[\[go\.hosted\]\])", text + "\n", self.hq.run(f"cat {SETUP}"))
        self.hq.run(f"cat >{SETUP}", settings)

    def host_images(self):
        page, hq = self.page, self.hq
        token = re.search(r"(?m)^token +(\S+)", page.run(hq.run, "Host images"))[1]
        self.start_docker(hq)
        self.build(hq, "app:1.4")
        page.run(hq.run, "Host images", 1, {"CI_TOKEN": token})
        page.run(hq.run, "Host images", 2)
        self.replace_table(page.file("Permissions"))
        page.run_step(hq.run, "Permissions")

    def delete_content(self):
        page, hq = self.page, self.hq
        for heading in "Delete content", "Undo a deletion":
            page.run_step(hq.run, heading)
        self.push(hq, "site/team/app:old")
        hq.run("edgenode rm --yes site/team/app:old")
        for heading in "Quota and disk space", "Protected content":
            page.run_step(hq.run, heading)
        for number in range(1, 6):
            self.push(hq, f"site/team/app:build-{number}")
        self.replace_table(page.file("Retention"))
        page.run_step(hq.run, "Retention")

    def replicate(self):
        page, hq, second = self.page, self.hq, self.machine("hq2")
        token = re.search(r"edgenode-office-\S+", page.run(hq.run, "Replication"))[0]
        page.run(second.run, "Replication", 1, {"OFFICE_TOKEN": token})
        page.eventually(second.run, "Replication", 2)
        page.eventually(hq.run, "Check hosted content")
        page.run(hq.run, "Check hosted content", 1)
        self.configure_bucket(page.file("Buckets"), "releases", hq, second)
        for machine in hq, second:
            page.run(machine.run, "Buckets")
        page.eventually(hq.run, "Buckets", 1)
        page.eventually(hq.run, "Share a bucket")

    def push_through(self):
        page, hq, heading = self.page, self.hq, "Push through to another registry"
        # No server listens on port 443 there.
        self.internet.names["registry.corp.example"] = hq.address
        self.configure(hq, "corp", page.file(heading))
        hq.run("edgenode reload")
        page.run(hq.run, heading)
        page.eventually(hq.run, "Queued pushes")

    def test_chapter(self):
        self.page, self.hq = self.chapter("hosting/hosting"), self.machine("hq")
        self.host_images()
        self.delete_content()
        self.replicate()
        self.push_through()
        self.page.run(self.hq.run, "Webhooks")
        self.configure(self.hq, "webhook", self.page.file("Webhooks").partition("\n\n")[2])
        self.hq.run("edgenode reload")
