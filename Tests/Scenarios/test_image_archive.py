"""An image archive in docker, as a release publishes it. TEST_IMAGE names an archive to test instead of the current sources."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from first_cache import start_docker_hub
from harness import PROGRAM, ROOT, wait_until
from machines import Machine
from requirements import needs_root, needs_tools

AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt"


@needs_root
@needs_tools("systemd-root/.stamp", "clients/usr/bin/docker-registry")
class Docker(unittest.TestCase):
    def archive(self):
        if "TEST_IMAGE" in os.environ:
            return Path(os.environ["TEST_IMAGE"])
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-"))
        words = [ROOT / "packaging/build-image.py", "--fast", "--binary", PROGRAM, "--output", folder]
        return Path(subprocess.check_output(words, text=True).strip())

    def test_the_image_does_its_job(self):
        machine = Machine(self, "edge")
        start_docker_hub(machine)
        machine.put("image.tar", self.archive().read_bytes())
        image = re.search(r"Loaded image: (\S+)", machine.run("docker load -i image.tar && rm image.tar"))[1]
        run = "docker run --network host"
        version = subprocess.check_output([PROGRAM, "version"], text=True)
        self.assertEqual(machine.run(f"{run} --rm --entrypoint edgenode {image} version"), version)

        if image.endswith(("-git", "-ci")):
            self.assertIn("git version", machine.run(f"{run} --rm --entrypoint /bin/sh {image} -c 'git --version && ssh -V'"))
        if image.endswith("-ci"):
            machine.run(f"{run} --rm {image} sh -ec 'helm version; kustomize version; docker-compose version'")
        else:
            self.serve_offline(machine, f"{run} -d --name node -v {AUTHORITIES}:{AUTHORITIES}:ro {image}")

    def serve_offline(self, machine, start):
        pull = "docker pull 127.0.0.1:4890/library/alpine:3 && docker rmi 127.0.0.1:4890/library/alpine:3"
        machine.run(start)
        wait_until(lambda: machine.run("curl -fsS http://127.0.0.1:4890/readyz", check=False).startswith("ready"), "the node is ready")
        machine.run(f"docker exec node edgenode status --quiet && {pull}")
        wait_until(lambda: "\nedgenode_ingests_in_flight 0" in machine.run("curl -fsS http://127.0.0.1:4890/metrics"), "the image is stored")
        machine.run(f"systemctl stop hub && {pull}")
        self.assertEqual(machine.run("docker stop node >/dev/null && docker wait node"), "0\n")
