"""Follows docs/fleet/rollouts.md with systemd, docker and Docker Compose."""

import json
import re
import unittest
from pathlib import Path

from harness import PROGRAM, ROOT, wait_until
from machines import Machine, recipe
from registry_machine import PASSWORD, start_registry
from requirements import needs_root, needs_tools

PAGE = "docs/fleet/rollouts.md"
COMPOSE = (ROOT / ".cache/compose/bin").resolve()
HOST, REGISTRY = "edge.corp.example:4890", "registry.corp.example"
WORKING = ": >/ready; trap exit TERM; sleep 3600 & wait"
# Mounts the program, because a package of a debug build takes long to create.
INSTALL = f"""
touch /usr/bin/edgenode && mount --bind {PROGRAM} /usr/bin/edgenode
cp {ROOT}/packaging/*.service {ROOT}/packaging/*.socket {ROOT}/packaging/*.path /lib/systemd/system/
cp {ROOT}/packaging/edgenode.sysusers /usr/lib/sysusers.d/edgenode.conf
install -D -m 644 {ROOT}/packaging/cluster.toml /usr/share/edgenode/cluster.toml
{ROOT}/packaging/maintain.sh after-install
mkdir -p /usr/local/lib/docker/cli-plugins && ln -s {COMPOSE}/docker-compose /usr/local/lib/docker/cli-plugins/
systemctl start docker
"""


def step(heading, index=0, prefix=f"{HOST}/site"):
    return recipe(PAGE, heading, index).replace("hq.corp.example:4890/site", prefix)


@needs_root
@needs_tools("systemd-root/.stamp", "compose/.stamp")
class ComposeRelease(unittest.TestCase):
    def setUp(self):
        shared = [Path(PROGRAM).parent, ROOT / "packaging", COMPOSE]
        self.office, self.shop = Machine(self, "edge", shared), Machine(self, "client", shared)
        self.office.connect(self.shop)
        for machine in self.office, self.shop:
            machine.run(INSTALL)
        output = self.office.run("edgenode setup --name edge.corp.example")
        self.office.run(re.search(r"curl .*\| sudo sh", output)[0])
        self.office.run(f"docker login -u ci {HOST} --password-stdin", stdin=re.search(r"token +(edgenode_\S+)", output)[1])
        self.joined = self.shop.run(re.search(r"echo \S+ \| sudo edgenode join -", self.office.run("edgenode site add shop-oslo"))[0])

    def release(self, version, command, prefix=f"{HOST}/site"):
        """Builds an image with a shell, and returns the output of the manual's commands for CI."""
        self.office.run(f"""
            mkdir -p image && cp --parents /bin/sh /bin/sleep $(ldd /bin/sleep | grep -o '/lib[^ ]*') image
            printf '#!/bin/sh\\n[ -e /ready ]' >image/healthcheck && chmod +x image/healthcheck
            tar -C image -c . | docker import -c 'CMD ["/bin/sh", "-c", "{command}"]' - {prefix}/till:{version}
            docker push {prefix}/till:{version}""")
        compose = step("Publish the compose file", 0, prefix).replace("till:1", f"till:{version}")
        # The machines' docker has no bridge.
        self.office.put("compose.yaml", (compose + "    network_mode: none\n").encode())
        script = step("Publish the compose file", 1, prefix).replace("--run", "--run --timeout 2m")
        return self.office.run(f"{script}\necho released", check=False)

    def healthy_images(self):
        return self.shop.run("docker ps --filter health=healthy --format '{{.Image}}'").split()

    @needs_tools("clients/usr/bin/docker-registry")
    def test_a_stack_from_the_registry_of_the_company_runs(self):
        self.shop.run(re.search(r"curl .*\| sudo sh", self.joined)[0])
        self.office.run(f"echo {self.office.address} {REGISTRY} >>/etc/hosts")
        start_registry(self.office, self.office.address, [REGISTRY], [self.office], has_login=True)
        self.office.run(f"systemctl restart docker edgenode && docker login -u edge --password-stdin {REGISTRY}", PASSWORD)
        self.office.run(recipe("docs/fleet/sites.md", "Give the head office a login").replace("REGISTRY_PASSWORD", PASSWORD))
        self.shop.run(step("Install the runner").replace("site/stack", f"{REGISTRY}/retail/stack"))
        wait_until(lambda: "waiting for revisions" in self.shop.run("journalctl -u edgenode-run@till"), "the runner starts")
        self.assertRegex(self.release(1, WORKING, f"{REGISTRY}/retail"), "released\n$", self.shop.run("journalctl -u edgenode-run@till"))
        self.assertEqual(self.healthy_images(), [f"{REGISTRY}/retail/till:1"])

    def test_a_crashing_build_stops_at_the_canary(self):
        self.shop.run("edgenode clients configure")
        self.shop.run(step("Install the runner"))
        wait_until(lambda: "waiting for revisions" in self.shop.run("journalctl -u edgenode-run@till"), "the runner starts")
        self.assertRegex(self.release(1, WORKING), "released\n$", self.shop.run("journalctl -u edgenode-run@till"))
        self.assertEqual(self.healthy_images(), [f"{HOST}/site/till:1"])

        self.assertIn("has stopped at the canary shop-oslo: the program exited with status 1", self.release(2, "exit 1"))
        self.assertEqual(self.healthy_images(), [])
        self.assertFalse(json.loads(self.office.run("edgenode fleet --json"))["rollouts"][0]["promoted"])
        self.office.run(step("Recover from a failure", 1))
        self.assertEqual(self.healthy_images(), [f"{HOST}/site/till:1"])

        self.office.run("ip link set eth0 down")
        self.shop.run("docker rm -f till-till-1 && docker rmi -f $(docker images -q) && rm -rf /root/.cache")
        self.shop.run("systemctl restart edgenode && edgenode rollout run till --retry && edgenode rollout wait till --run --timeout 2m")
        self.shop.run("systemctl restart edgenode-run@till")
        self.assertEqual(self.healthy_images(), [f"{HOST}/site/till:1"])
        self.assertEqual(self.shop.run("find /var/lib/edgenode ! -user edgenode"), "")
        self.assertIn("retired", self.shop.run(step("Retire the runner")))
