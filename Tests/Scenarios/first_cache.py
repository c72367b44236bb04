"""Follows docs/tutorials/first-cache.md as an ordinary user, with docker-registry in the place of Docker Hub."""

import json
import shlex

from harness import ROOT, wait_until
from tutorials import Tutorial

HUB, HUB_ADDRESS = "registry-1.docker.io", "203.0.113.1"
CHECKED = dict.fromkeys(("checked: docker pulls docker.io from the node", "checked: the node reaches the upstreams of docker.io..."), "")
WITHOUT_SERVICE = {
    "sudo edgenode clients configure": """
        edgenode run >log 2>&1 & echo $! >pid; curl -fsS --retry 6 --retry-connrefused http://127.0.0.1:4890/readyz
        curl -fsS http://127.0.0.1:4890/client-config | sudo sh; sudo systemctl reload docker""",
    "sudo edgenode clients restore": "curl -fsS http://127.0.0.1:4890/client-config/uninstall | sudo sh",
    "sudo systemctl disable --now edgenode": "kill $(cat pid)",
    "sudo edgenode": "edgenode",
}


def start_docker_hub(machine):
    machine.put("docker-registry", (ROOT / ".cache/clients/usr/bin/docker-registry").read_bytes())
    machine.put("hub.yaml", json.dumps({
        "version": "0.1",
        "storage": {"inmemory": {}},
        "http": {"addr": f"{HUB_ADDRESS}:443", "tls": {"certificate": "/tmp/hub.crt", "key": "/tmp/hub.key"}},
    }).encode())
    machine.run(f"""
        ip address add {HUB_ADDRESS} dev lo; echo {HUB_ADDRESS} {HUB} >>/etc/hosts
        openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=hub -addext subjectAltName=DNS:{HUB} -keyout hub.key -out hub.crt
        cat hub.crt >>/etc/ssl/certs/ca-certificates.crt
        chmod +x docker-registry; systemd-run --unit hub /tmp/docker-registry serve /tmp/hub.yaml
        systemctl start docker
        curl -fsS --retry 6 --retry-connrefused https://{HUB}/v2/
        for image in nginx:1.27 redis:7 alpine:3; do
            echo $image >name; tar -c name | docker import - $image; docker push $image; docker rmi $image
        done""")


def follow_first_cache(case, machine, package=None, has_service=True):
    """Without a package, edgenode must be installed on the machine."""
    start_docker_hub(machine)
    machine.run("useradd -m -s /bin/bash reader; echo 'reader ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/reader")
    tutorial, settings = Tutorial("first-cache"), machine.run("cat /etc/docker/daemon.json")

    def shell(commands):
        if not has_service:
            for command, replacement in WITHOUT_SERVICE.items():
                commands = commands.replace(command, replacement)
        return machine.run("su -l reader -c " + shlex.quote(f"set -eo pipefail\n{commands}"))

    if package:
        machine.put(package.name, package.read_bytes())
        machine.run("mv edgenode_*.deb /home/reader")
    tutorial.run_step(shell if package else lambda _: "", "Install the package")
    tutorial.run(shell, "Start the node and point docker at it", 0, None if has_service else CHECKED)
    tutorial.run(shell, "Pull an image", 0)
    # A pull does not wait for the node's disk, and `ls` shows the image as incomplete until the disk has it.
    wait_until(lambda: "\nedgenode_ingests_in_flight 0" in machine.run("curl -fsS http://127.0.0.1:4890/metrics"), "the image is stored")
    tutorial.run(shell, "Pull an image", 1)
    for heading in "Prefetch an image", "Pull during an outage":
        tutorial.run_step(shell, heading)
    case.assertIn("<html", machine.run("curl -fsSL -H 'Accept: text/html' http://127.0.0.1:4890/"))
    tutorial.run_step(shell, "Clean up")
    tutorial.assert_finished()
    case.assertEqual(machine.run("cat /etc/docker/daemon.json"), settings)
    case.assertNotIn("127.0.0.1:489", machine.run("docker info && docker pull alpine:3 >/dev/null").partition("Registry Mirrors")[2])
    if package:
        machine.run("mv /home/reader/edgenode_*.deb .")
    machine.run(f"systemctl stop hub docker; ip address delete {HUB_ADDRESS}/32 dev lo")
