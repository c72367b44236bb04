"""A head office with sites, and checks for the scenarios of rollouts."""

import json
import re
import shlex
import time

from harness import wait_until
from layer_updates import APP, Link, UpdateScenario, below

FAST = '[fleet]\ninterval = "300ms"\n'


def hours(start, end):
    """A window that begins and ends this many hours from now. Nodes in tests have no TZ, so they use the system's."""
    return "-".join(time.strftime("%H:%M", time.localtime(time.time() + offset * 3600)) for offset in (start, end))


def key_of(node):
    return node.command("key").stdout.strip()


def fleet(node):
    return json.loads(node.command("fleet", "--json").stdout)


def site_of(office, name):
    return next((site for site in fleet(office)["sites"] if site["name"] == name), {})


def wait_until_ok(office, name, seconds=120):
    """Waits until the head office shows the site as "ok". A failure has the site's last report."""
    try:
        wait_until(lambda: site_of(office, name)["state"] == "ok", f"{name} is ok", seconds)
    except AssertionError as error:
        error.add_note(json.dumps(site_of(office, name)))
        raise


def progress(office, name, rollout="till"):
    return site_of(office, name).get("rollouts", {}).get(rollout, {})


def first_traffic(node, rollout="till"):
    """Waits until the node has begun to download a rollout's layers, and returns its WAN bytes so far."""

    def traffic():
        site = json.loads(node.command("status", "--json", check=False).stdout)["node"].get("site", {})
        count = site.get("rollouts", {}).get(rollout, {}).get("wan_bytes", 0)
        return count > 20_000 and count

    return wait_until(traffic, "the download has begun")


def pins(node):
    return node.command("pins").stdout.split()


def advised(message, command):
    """Returns the arguments of the `edgenode` command in a message that starts with these words."""
    found = re.search(f"`edgenode ({command}[^`]*)`", message)
    assert found, message
    return shlex.split(found[1])


class RolloutScenario(UpdateScenario):
    def office(self, *images, more=""):
        self.source = self.registry(*images)
        self.hq = self.node(self.upstream(self.source) + more)
        return self.hq

    def shop(self, name, keys="", more="", parent=None, trusts=True):
        """Starts a site that reaches its parent by URL through `node.link`."""
        link = self.serve(Link(parent or self.hq))
        node = self.node()
        node.link = link
        node.text = f'[node]\nname = "{name}"\n{below(link.url)}{more}{FAST}{keys}\n'
        node.configure(node.text + (self.trust() if trusts else ""))
        node.start()
        return node

    def trust(self):
        return f'trusted_keys = ["{key_of(self.hq)}"]\n'

    def create(self, *words, source=f"{APP}:v1", name="till", to="shop-*"):
        reply = self.hq.command("rollout", "create", name, "--from", source, "--to", to, *words, "--json")
        return json.loads(reply.stdout)

    def reaches(self, name, state, detail="", rollout="till"):
        """Waits until the head office shows a site in this state, and returns its progress."""

        def found():
            now = progress(self.hq, name, rollout)
            return now.get("state") == state and detail in now.get("detail", "") and now

        try:
            return wait_until(found, f"{name} is {state}")
        except AssertionError as error:
            raise AssertionError(f"{error}: {site_of(self.hq, name)}") from None

    def cut(self, shop):
        shop.link.budget = 0

    def restore(self, shop):
        shop.link.budget = None

    def restart(self, node):
        node.stop()
        node.start()

    def digest(self, node, tag, repository=APP):
        return self.expect(node.ask("GET", f"/v2/{repository}/manifests/{tag}"), 200).headers["Docker-Content-Digest"]

    def assert_runs(self, node, tag, image, repository=APP):
        self.assertEqual(self.digest(node, tag, repository), image.digest)
        self.pull(node, tag, image, repository=repository)
