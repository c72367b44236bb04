"""Runs the examples of docs/monitoring.md, docs/offline.md and docs/fleet/monitoring.md."""

import json
import re
from functools import partial

from chapters import ChapterScenario
from harness import wait_until
from site_cache import DOCKER_IMAGE


class Monitoring(ChapterScenario):
    def pull(self, machine):
        image = self.images[DOCKER_IMAGE].images["amd64"]
        for path in "manifests/1.27", f"manifests/{image.digest}", *(f"blobs/{digest}" for digest in image.blobs):
            machine.run(f"curl -fsS -o /dev/null -H 'Accept: */*' http://127.0.0.1:4890/v2/library/nginx/{path}")

    def test_one_node(self):
        chapter = self.chapter("monitoring")
        machine = self.machine("cache")
        may_fail = partial(machine.run, check=False)
        self.configure(machine, "store", '[store]\ncapacity = "20 GiB"\n')
        machine.run("systemctl start edgenode")
        self.pull(machine)
        # The node fetches the image's attestation in the background. A pull before the layers are stored would not be a hit.
        wait_until(lambda: "1 can be pulled offline" in machine.run("edgenode status"), "the image is complete")
        for _ in range(3):
            self.pull(machine)
        chapter.eventually(machine.run, "Monitor a node")
        chapter.run(machine.run, "Collect metrics and logs")
        chapter.eventually(machine.run, "Collect metrics and logs", 1)

        machine.run("layers=(/var/lib/edgenode/store/blobs/sha256/*/*) && printf XXXX | dd of=${layers[0]} conv=notrunc")
        chapter.run(may_fail, "Disk trouble")
        chapter.eventually(may_fail, "Problems and alarms", 2)

        self.configure(machine, "store", '[store]\nreserved_free = "1000 TiB"\n')
        machine.run("edgenode reload && ! edgenode warm redis:7")
        chapter.eventually(machine.run, "Problems and alarms")
        chapter.eventually(machine.run, "Problems and alarms", 1)
        chapter.run(may_fail, "Troubleshoot")

        machine.run("iptables -I OUTPUT -p tcp --dport 443 -j REJECT")

        def pull_and_ask(commands):
            may_fail("edgenode warm alpine:3")
            return machine.run(commands)

        chapter.eventually(pull_and_ask, "Find out why a pull failed")

    def test_the_offline_checks_of_a_cluster(self):
        chapter, site = self.chapter("offline"), self.site()
        first, second = self.machine("edge1", site), self.machine("edge2", site)
        token = re.search(r"edgenode-join-v1:\S+", first.run("edgenode cluster init --start --zone oslo"))[0]
        second.run("edgenode join - --start", token)
        self.pull(first)
        chapter.eventually(first.run, "Check the site")

        def in_any_order(commands):
            return first.run(commands).replace("edge2 (oslo), edge1 (oslo)", "edge1 (oslo), edge2 (oslo)")

        first.run("curl -fsSI http://127.0.0.1:4890/v2/library/redis/manifests/7")
        for index in 1, 2:
            chapter.eventually(in_any_order, "Check the site", index)
        chapter.run(partial(first.run, check=False), "Check a project")
        chapter.run(first.run, "Make sure of images and modules")
        chapter.eventually(first.run, "Make sure of images and modules", 1)

    def test_a_site_from_the_head_office(self):
        chapter = self.chapter("fleet/monitoring")
        office, site = self.machine("hq"), self.site()
        office.run("edgenode setup --name hq.corp.example")
        token = json.loads(office.run("edgenode site add shop-oslo --json"))["token"]
        first, second = self.machine("oslo-1", site), self.machine("oslo-2", site)
        for machine in first, second:
            machine.run("edgenode join - --start", token)
        self.pull(first)
        chapter.eventually(office.run, "Watch the sites")
        wait_until(lambda: "1 also after losing any one node" in first.run("edgenode status"), "both nodes of the site have the image")
        for index in 0, 1:
            chapter.eventually(partial(office.run, check=False), "Diagnose a site from the head office", index)
