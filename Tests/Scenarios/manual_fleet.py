"""A head office with shops, for the examples of the chapters on rollouts and bandwidth."""

import re

from chapters import ChapterScenario
from harness import wait_until

OFFICE = "hq.corp.example:4890"


class FleetChapter(ChapterScenario):
    def setUp(self):
        super().setUp()
        self.hq = self.machine("hq")
        output = self.hq.run("edgenode setup --name hq.corp.example --site-scope rollouts")
        self.token = re.search(r"token +(edgenode_\S+)", output)[1]

    def shop(self, town, options=""):
        """Enrolls the site shop-TOWN, and returns its node."""
        node = self.machine(f"{town}-1", self.site())
        token = re.search(r"echo (\S+)", self.hq.run(f"edgenode site add shop-{town} {options}"))[1]
        node.run("edgenode join -", token)
        return node

    def push(self, tag, image):
        """Pushes site/till:TAG to the head office, and names it in compose.yaml there."""
        curl, url = f"curl -fsSk -u ci:{self.token} --data-binary @body", f"https://{OFFICE}/v2/site/till"
        for digest, blob in image.blobs.items():
            self.hq.put("body", blob)
            self.hq.run(f"{curl} -H 'Content-Type: application/octet-stream' '{url}/blobs/uploads/?digest={digest}'")
        self.hq.put("body", image.manifest)
        self.hq.run(f"{curl} -X PUT -H 'Content-Type: {image.type}' {url}/manifests/{tag}")
        self.hq.run("cat >compose.yaml", f"services:\n  till:\n    image: {OFFICE}/site/till:{tag}\n")

    def shows(self, machine, command, pattern):
        wait_until(lambda: re.search(pattern, machine.run(command, check=False)), f"{command} shows {pattern}")
