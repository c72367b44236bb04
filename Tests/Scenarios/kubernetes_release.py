"""The Helm chart in a real cluster, operated with the commands of the manual."""

import contextlib
import functools
import json
import re
import subprocess
import tempfile
import unittest

from harness import PROGRAM, ROOT, basic
from kubernetes_cluster import Cluster, poll
from kubernetes_images import (
    PASSWORD,
    PRIVATE_REGISTRY,
    USER,
    application,
    read_archive,
)
from machines import recipe

INSTALL = "docs/kubernetes.md", "Install from a checkout"
UPGRADE = "docs/upgrade.md", "Upgrade or roll back the chart"
JOIN = "docs/fleet/kubernetes.md", "Join a Kubernetes cluster to a fleet"
NODE_IMAGE, NEXT_IMAGE = "registry.corp.example/edgenode:0.7.0", "registry.corp.example/edgenode:next"
PUBLIC, PRIVATE = "docker.io/shop/till:1", f"{PRIVATE_REGISTRY}/shop/payments:1"


def build_image_archive(directory):
    """Built outside the cluster, so the image does not have the registries' CA."""
    return subprocess.check_output([ROOT / "packaging/build-image.py", "--fast", "--binary", PROGRAM, "--output", directory], text=True).strip()


@functools.cache
def node_image():
    with tempfile.TemporaryDirectory(prefix="edgenode-") as directory:
        return read_archive(build_image_archive(directory))


def documented(section, prefix):
    """Returns the manual's command that starts with `prefix`."""
    [line] = [line for line in recipe(*section).splitlines() if line.startswith(prefix)]
    return line


class Release:
    def __init__(self, cluster, creates_namespace=True):
        self.cluster, self.checkout = cluster, ROOT
        if creates_namespace:
            cluster.run(documented(INSTALL, "kubectl create") + "\n" + documented(INSTALL, "kubectl label"))

    def helm(self, command, values=None):
        self.cluster.run(f"cd {self.checkout}; {command}{' -f -' if values else ''}", json.dumps(values))
        self.wait_for_rollout()

    def wait_for_rollout(self):
        self.cluster.wait_for_rollout("edgenode", "edgenode")
        poll(lambda: len(self.pod_names()) == len(self.cluster.workers), "the previous pods are gone")

    def install(self, image=None, **values):
        self.cluster.internet.push(NODE_IMAGE, image or node_image())
        self.helm(re.sub(r"image=\S+", f"image={NODE_IMAGE}", documented(INSTALL, "helm install")), values)

    def upgrade(self, image=NODE_IMAGE, **values):
        self.helm(documented(UPGRADE, "helm upgrade").replace("IMAGE", image), values)

    def fail_upgrade(self, options, cause):
        """Runs an upgrade that must time out, with `cause` in the events."""
        result = self.cluster.control.attempt(f"cd {self.checkout}; helm upgrade edgenode packaging/kubernetes/chart -n edgenode --reuse-values --wait --timeout 30s {options}")
        assert "UPGRADE FAILED" in result.stderr, result.stdout + result.stderr
        self.wait_for_event(cause)

    def wait_for_event(self, text):
        poll(lambda: text in self.cluster.run(documented((UPGRADE[0], "If the upgrade fails"), "kubectl")), f"an event shows {text}")

    def roll_back(self, revision):
        self.helm(documented(UPGRADE, "helm rollback").replace("REVISION", str(revision)))

    def uninstall(self):
        self.cluster.run("helm uninstall edgenode -n edgenode")
        poll(lambda: not self.cluster.pods("edgenode"), "the namespace has no pods")

    def pod_names(self):
        return {pod["metadata"]["name"] for pod in self.cluster.pods("edgenode", "app.kubernetes.io/name=edgenode")}

    def pods(self):
        return {pod["spec"].get("nodeName"): pod for pod in self.cluster.pods("edgenode", "app.kubernetes.io/name=edgenode")}

    def command(self, worker, words):
        return self.cluster.run(f"kubectl -n edgenode exec {self.pods()[worker.name]['metadata']['name']} -c edgenode -- edgenode {words}")

    def wait_for(self, words, condition):
        """Waits until a command succeeds in every pod, with output that meets the condition."""
        output = ""

        def holds(worker):
            nonlocal output
            try:
                return condition(output := self.command(worker, words))
            except AssertionError as error:
                output = str(error)

        for worker in self.cluster.workers:
            try:
                poll(functools.partial(holds, worker), f"the expected output of `edgenode {words}` on {worker.name}")
            except AssertionError as error:
                raise AssertionError(f"{error}\n{output}") from None

    def wait_for_peers(self):
        self.wait_for("peers --json", lambda output: output.count('"alive"') == len(self.cluster.workers) - 1)

    def wait_until_kept(self, *references):
        self.wait_for("pins", lambda output: all(self.cluster.internet.digests[reference] in output for reference in references))
        self.wait_for("status", lambda output: re.search(r" (\d+) of \1 images in use are stored", output))


class HeadOffice:
    """A node on the far side of the WAN link, with the site shop-oslo."""

    registry = "hq.corp.example:4890"

    def __init__(self, cluster):
        self.cluster, self.host = cluster, cluster.internet
        self.host.write("/var/lib/hq/cluster.toml", 'sumdb = []\n[node]\nlisten = ["0.0.0.0:4890"]\n[go]\nupstreams = "off"\n')
        output = self.command("setup --name hq.corp.example")
        self.login = basic("ci", re.search(r"(?m)^token\s+(\S+)", output)[1])
        self.host.start("edgenode", f"{PROGRAM} run --config /var/lib/hq/cluster.toml")
        poll(lambda: self.host.attempt("grep 'serving url' internet-edgenode.log").stdout, "the head office serves")

    def command(self, words):
        return self.host.run(f"{PROGRAM} {words} --config /var/lib/hq/cluster.toml")

    def push(self, reference, image):
        self.host.push(reference, image, 4890, self.login)

    def create_join_secret(self):
        (self.cluster.directory / "site.token").write_text(json.loads(self.command("site add shop-oslo --valid 730d --json"))["token"] + "\n")
        self.cluster.run(documented(JOIN, "kubectl"))


class ChartScenario(unittest.TestCase):
    def start_cluster(self, *suites, creates_namespace=True):
        self.cluster = Cluster(self.enterContext(contextlib.ExitStack()))
        # The test runner shows this only if the test fails.
        self.addCleanup(lambda: print(self.cluster.describe()))
        self.cluster.add_workers(*suites)
        self.internet, self.workers, self.release = self.cluster.internet, self.cluster.workers, Release(self.cluster, creates_namespace)

    def create_pull_secret(self, name="corp", password=PASSWORD):
        self.cluster.run(f"kubectl create secret docker-registry {name} --docker-server={PRIVATE_REGISTRY} --docker-username={USER} --docker-password={password}")

    def assert_runs(self, name, version):
        self.cluster.wait_for_rollout(name)
        poll(lambda: all(self.cluster.logs(name)), f"{name} logs its version")
        self.assertEqual(set(self.cluster.logs(name)), {version})

    def assert_shared(self, name, reference, secret=None):
        """Pushes and deploys a new image, which must cross the WAN once."""
        image = self.internet.push(reference, application(reference))
        self.cluster.deploy(name, reference, secret, "Always")
        self.assert_runs(name, reference)
        self.assertEqual(self.internet.copies_sent(image), 1, reference)

    def assert_refused(self, name, reference, secret=None):
        def states():
            return [json.dumps(status["state"]) for pod in self.cluster.pods(labels=f"app={name}") for status in pod["status"].get("containerStatuses", [])]

        self.cluster.deploy(name, reference, secret, "Always")
        poll(lambda: sum("ContainerCreating" not in state for state in states()) == len(self.workers), f"the pulls of {name} end")
        for state in states():
            self.assertRegex(state, "ErrImagePull|ImagePullBackOff")
        self.cluster.api("DELETE", f"/apis/apps/v1/namespaces/default/daemonsets/{name}")

    def assert_healthy(self):
        for worker in self.workers:
            self.assertNotIn("PROBLEM", self.release.command(worker, "status"))
            self.release.command(worker, "doctor")
