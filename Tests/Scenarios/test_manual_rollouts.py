"""Runs the examples of docs/fleet/rollouts.md with a head office and two shops."""

import random
from functools import partial

from manual_fleet import FleetChapter
from upstreams import Image
from wan_images import image_of, patched

CONTENT = random.Random(1).randbytes(500_000)
CREATE = "edgenode rollout create till --from compose.yaml --to 'shop-*'"
WAIT = "edgenode rollout wait till --timeout 4m"
# Stands in for Docker Compose. test_compose_release runs the chapter's own program.
PROGRAM = "#!/bin/sh\n[ ! -e /run/broken ] || { echo 'container till-till-1 is unhealthy'; exit 1; }\n"


class Rollouts(FleetChapter):
    def test_the_examples(self):
        self.page = self.chapter("fleet/rollouts")
        self.oslo, self.bergen = self.shop("oslo"), self.shop("bergen")
        self.hq.run("edgenode site config shop-bergen --set store.capacity=64MiB")
        self.release_updates()
        self.repair()
        self.roll_back()
        self.run_releases()
        self.push("1.5", Image("rebuilt"))
        self.page.run(self.hq.run, "Share a tag between rollouts")
        self.page.run(self.hq.run, "Move a site to another rollout")

    def release_updates(self):
        page, hq = self.page, self.hq.run
        self.push("1.0", image_of("1.0", CONTENT))
        page.run(hq, "Create a rollout")
        hq(WAIT)
        page.eventually(hq, "Follow a rollout")

        self.push("1.1", image_of("1.1", patched(CONTENT, 1)))
        page.run(hq, "Preview the changes")
        page.run(hq, "Start with a canary", 0)
        page.eventually(hq, "Start with a canary", 1)
        page.run(hq, "Start with a canary", 2)
        hq(WAIT)

        self.push("1.2", Image("1.2"))
        closed = {"22:00-06:00": self.oslo.run("echo $(date -d +6hours +%H:00)-$(date -d +8hours +%H:00)").strip()}
        page.run(hq, "Release at night", 0, closed)
        page.eventually(hq, "Release at night", 1, closed)
        page.run(hq, "Release at night", 2, closed)
        hq(WAIT)

    def repair(self):
        page, hq = self.page, self.hq.run
        # A delta of the large layer would take most of the test's time.
        self.configure(self.hq, "deltas", "[bandwidth]\ndeltas = false\n")
        hq("edgenode reload")
        self.oslo.run("systemctl stop edgenode")
        self.push("1.3", Image("1.3", bytes(70 << 20)))
        hq(CREATE)
        page.eventually(hq, "Repair a stuck rollout")
        page.eventually(partial(hq, check=False), "A site has failed", 0)
        page.run(hq, "A site has failed", 1)
        page.run(self.oslo.run, "A site is pending", 0)
        page.run(self.oslo.run, "A site is pending", 1)
        hq(WAIT)
        page.eventually(hq, "A site is pending", 2)

        self.internet.blobs.clear()
        hq("edgenode rollout create proxy --from nginx:1.27 --to 'shop-*'")
        page.eventually(hq, "The head office lacks content")
        hq("edgenode rollout remove proxy")

    def roll_back(self):
        page, hq = self.page, self.hq.run
        page.run(hq, "Roll back a release", 0)
        page.run(hq, "Roll back a release", 1)
        hq(WAIT)
        self.push("1.4", Image("1.4"))
        hq(f"{CREATE} && {WAIT}")
        page.run(self.oslo.run, "Make a deployment wait for its rollout")
        page.run(self.oslo.run, "Roll back at a site")
        page.eventually(hq, "See the fleet")
        self.oslo.run("edgenode rollout rollback till --revision 7")

    def run_releases(self):
        page, hq = self.page, self.hq.run
        for node in self.oslo, self.bergen:
            node.run("install -D /dev/stdin /etc/edgenode/run/till && systemctl enable --now edgenode-run@till", PROGRAM)
        self.shows(self.hq, "edgenode rollout status till", r"(?s)(complete; the program succeeded.*){2}")
        self.oslo.run("touch /run/broken")
        self.push("1.5", Image("1.5"))
        hq(f"{CREATE} --canary shop-oslo")
        page.run(partial(hq, check=False), "Recover from a failure")
        self.oslo.run("rm /run/broken")
        page.run(hq, "Retry a failed run")
        page.run(self.oslo.run, "Retire the runner")
