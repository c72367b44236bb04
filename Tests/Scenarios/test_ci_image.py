"""Runs the recipes of "Roll out from CI" in docs/fleet/rollouts.md, with the CI image, docker, podman and a head office."""

import json
import re
import shlex
import subprocess
import tempfile
import unittest
from pathlib import Path

from engines import engine_machine
from harness import PROGRAM, ROOT
from machines import Machine, recipe
from networks import Network
from requirements import needs_root, needs_tools

PAGE, OFFICE = "docs/fleet/rollouts.md", "edge.corp.example:4890"
# The machines have no bridge for containers.
HOST_NETWORK = 'docker() { command docker "$1" --network host "${@:2}"; }\n'


def pod(tag):
    return f'apiVersion: v1\nkind: Pod\nmetadata: {{name: till}}\nspec:\n  containers:\n  - {{name: till, image: "{OFFICE}/site/till:{tag}"}}\n'


SOURCES = {
    "chart/Chart.yaml": "apiVersion: v2\nname: till\nversion: 1.0.0\n",
    "chart/values.yaml": "build: 1\n",
    "chart/templates/pod.yaml": pod("v{{ .Values.build }}"),
    "overlay/kustomization.yaml": "helmGlobals: {chartHome: .}\nhelmCharts: [{name: till, valuesInline: {build: 2}}]\n",
    "stack/compose.yaml": "include: [../till.yaml]\n",
    "till.yaml": f"services:\n  till:\n    image: {OFFICE}/site/till:v3\n",
}


@needs_root
@needs_tools("systemd-root/.stamp", "ci-root")
class Recipes(unittest.TestCase):
    def set_up_office(self):
        """Starts a head office with three builds of an image. CI has a public address, so it gets little without a login."""
        self.office = Machine(self, "hq", shared=[Path(PROGRAM).resolve().parent])
        self.office.install_program()
        wan = Network(self, "198.51.100")
        for machine in self.office, self.ci:
            wan.attach(machine)
            machine.run(f"sed /edge.corp/d /etc/hosts >hosts && echo {self.office.address} edge.corp.example | cat hosts - >/etc/hosts")
        output = self.office.run("edgenode setup --name edge.corp.example --site-scope rollouts")
        self.token, self.pin = re.search(r"token +(edgenode_\S+)", output)[1], re.search(r"sha256//(\S+)", output)[1]
        self.assertIn(self.pin, self.office.run("edgenode tls show"))
        self.ci.run(re.search(r"curl .*\| sudo sh", output)[0])
        self.ci.run(f"docker login -u ci --password-stdin {OFFICE}", self.token)
        self.ci.run(f"for n in 1 2 3; do echo $n >build; tar -c build | docker import - {OFFICE}/site/till:v$n; docker push {OFFICE}/site/till:v$n; done")

    def setUp(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-"))
        words = [ROOT / "packaging/build-image.py", "--ci", "--fast", "--binary", PROGRAM, "--output", folder]
        self.archive = subprocess.check_output(words, text=True).strip()
        self.ci = engine_machine(self, "ci", shared=[folder])
        self.set_up_office()
        self.image = re.search(r"image: (\S+)", recipe(PAGE, "GitLab CI"))[1]
        self.load("docker")
        for name, text in SOURCES.items():
            self.ci.run(f"install -D -m 644 /dev/stdin repo/{name}", text)
        self.ci.run("cp -r repo/chart repo/overlay/till")

    def load(self, engine):
        self.ci.run(f"{engine} load -i {self.archive} && {engine} tag localhost/edgenode:{self.image.rpartition(':')[2]} {self.image}")

    def recipe(self, heading):
        return recipe(PAGE, heading).replace("//PIN", "//" + self.pin)

    def run_job(self, script, token=None, check=True):
        return self.ci.run(f"export HQ_TOKEN={self.token if token is None else token}\ncd repo\n{script}", check=check)

    def assert_rolled_out(self, tag):
        self.assertIn(f"site/till:{tag}", self.office.run("edgenode rollout show till"))
        self.office.run("edgenode rollout remove till")

    def gitlab(self):
        """The runner passes a command that looks for a shell, and sends the job to its standard input."""
        lines = re.findall(r"(?m)^    - (.*)", self.recipe("GitLab CI"))
        self.assertEqual(len(lines), 3)
        self.ci.put("job", "\n".join(["set -o | grep pipefail && set -eo pipefail", "hostname", "cd /builds/till", *lines, ""]).encode())
        # The Kubernetes executor may choose the user.
        for user in "", "-u 1234:0":
            self.run_job(f"docker run --rm -i --network host {user} -e HQ_TOKEN -v $PWD:/builds/till {self.image} sh -c 'exec /usr/bin/bash' </tmp/job")
            self.assert_rolled_out("v1")

    def github(self):
        """The runner keeps a container alive with tail, and runs the checkout and each step in it, in its own directories."""
        workflow = self.recipe("GitHub Actions")
        self.assertIn(f"container: {self.image}\n", workflow)
        self.ci.put("step.sh", re.search(r"(?s)run: \|\n(.*?)\n +env:", workflow)[1].encode())
        self.run_job(f"""
            git=(docker exec -w /__w/till job git)
            install -d -o 1001 /tmp/runner/{{home,till}} && cp /tmp/step.sh /tmp/runner
            docker run -d --name job --network host -e HOME=/github/home -v /tmp/runner:/__w -v /tmp/runner/home:/github/home \\
                -v $PWD:/source:ro --entrypoint tail {self.image} -f /dev/null
            docker exec job sh -c 'cat /etc/*release | grep ^ID'
            "${{git[@]}}" config --global --add safe.directory /__w/till
            "${{git[@]}}" init && "${{git[@]}}" submodule foreach --recursive true
            docker exec job cp -r /source/chart /__w/till
            docker exec -e HQ_TOKEN -w /__w/till job sh -e /__w/step.sh
            docker rm -f job""")
        self.assert_rolled_out("v1")

    def test_the_recipes_roll_out_a_chart(self):
        self.gitlab()
        self.github()

        command = self.recipe("Any machine with docker or podman")
        self.ci.run("chown -R 1000 repo")
        for source, tag in ("chart/", "v1"), ("overlay/", "v2"), ("stack/", "v3"):
            self.run_job(HOST_NETWORK + command.replace("chart/", source))
            self.assert_rolled_out(tag)
        self.load("podman")
        self.run_job(command.replace("docker", "podman"))
        self.assert_rolled_out("v1")

        faults = {
            "does not match pinned public key": (command.replace(self.pin, "A" * 43 + "="), None),
            "login failed": (command, "edgenode_" + "a" * 40),
            "must contain one token": (command, ""),
            "root does not run helm": (command.replace("-u nobody", ""), None),
        }
        for message, (script, token) in faults.items():
            self.assertRegex(self.run_job(f"{HOST_NETWORK}{script.strip()} || echo failed", token), f"(?s){message}.*failed\n$")
        self.assertEqual(json.loads(self.office.run("edgenode fleet --json"))["rollouts"], [])

        self.ci.run("chmod -R go= repo")
        self.run_job(HOST_NETWORK + command.replace("nobody", "1000"))
        self.assert_rolled_out("v1")
        licenses = "for tool in helm kustomize docker-compose; do grep -rq 'Apache License' /usr/share/doc/$tool; done"
        self.ci.run(f"docker run --rm --network none {self.image} sh -ec {shlex.quote(licenses)}")
