"""Runs the examples of docs/kubernetes.md and docs/fleet/kubernetes.md under real kubelets.

One cluster is both the head office and its site.
"""

import contextlib
import unittest
from unittest import mock

import kubernetes_cluster
from chapters import Chapter
from harness import basic
from kubernetes_cluster import CONTAINERD, PAUSE, poll
from kubernetes_images import (
    OFFICE,
    OFFICE_ADDRESS,
    PASSWORD,
    PRIVATE_REGISTRY,
    USER,
    application,
)
from kubernetes_office import OfficeCluster
from kubernetes_release import NODE_IMAGE, Release, node_image
from requirements import needs_kubelets

CHART = {"oci://ghcr.io/OWNER/REPO/charts/edgenode": f"packaging/kubernetes/chart --set image={NODE_IMAGE}"}


@needs_kubelets
class Kubernetes(unittest.TestCase):
    def install(self):
        page, shell = self.page, self.cluster.run
        self.cluster.internet.push(NODE_IMAGE, node_image())
        page.run(shell, "Install on Kubernetes", 0, CHART)
        self.release.wait_until_kept(NODE_IMAGE, PAUSE)
        page.eventually(shell, "Install on Kubernetes", 1)

    def add_machine_without_config_path(self):
        page, shell, heading = self.page, self.cluster.run, "If a pod does not become ready"
        with mock.patch.object(kubernetes_cluster, "CONTAINERD", CONTAINERD.replace('config_path = "/etc/containerd/certs.d"', "")):
            self.cluster.add_workers("trixie")
        poll(lambda: "config_path" in shell("kubectl -n edgenode describe pods"), "an event names the cause")
        page.eventually(shell, heading)
        page.run(shell, heading, 1)
        worker = self.cluster.workers[-1]
        worker.write("/etc/containerd/config.toml", CONTAINERD)
        worker.stop_containerd()
        worker.start_containerd()
        page.run(shell, heading, 2)

    def configure(self):
        page, shell = self.page, self.cluster.run
        (self.cluster.directory / "values.yaml").write_text(page.file("Configure the chart", kind="yaml"))
        page.run(shell, "Configure the chart")
        self.release.wait_for_rollout()
        page.run(shell, "Configure the chart", 1)
        login = f"--docker-server={PRIVATE_REGISTRY} --docker-username={USER} --docker-password={PASSWORD}"
        shell(f"kubectl create namespace shop && kubectl -n shop create secret docker-registry corp {login}")
        page.run(shell, "Pull secrets")

    def run_head_office(self):
        page, cluster, shell = Chapter("fleet/kubernetes"), self.cluster, self.cluster.run
        cluster.add_volume(cluster.workers[0])
        page.run(shell, "Run a head office on Kubernetes")
        cluster.assign_address()
        shell(f"ip route add {OFFICE_ADDRESS} via {cluster.workers[0].address}")
        cluster.wait_for("site list", lambda output: "shop-oslo" in output)
        for index in 0, 1:
            page.run(shell, "Join a site", index)
        cluster.wait_for("site list", lambda output: "enrolled" in output)
        page.run(shell, "Join a site", 2)
        page.run(shell, "Connect CI")
        cluster.login = basic("ci", (cluster.directory / "ci.token").read_text())
        cluster.wait_until_served()
        cluster.push(f"{OFFICE}/site/app:1", application("1"))
        page.run(shell, "Connect CI", 1)
        page.run_step(shell, "Change sites and tokens")
        page.assert_finished()

    def test_chapter(self):
        self.page, self.cluster = Chapter("kubernetes"), OfficeCluster(self.enterContext(contextlib.ExitStack()))
        # The test runner shows this only if the test fails.
        self.addCleanup(lambda: print(self.cluster.describe()))
        self.cluster.add_workers("trixie", "trixie")
        self.release = Release(self.cluster, creates_namespace=False)
        self.install()
        self.add_machine_without_config_path()
        self.configure()
        self.run_head_office()
        self.page.run(self.cluster.run, "Uninstall")
        self.page.assert_finished()
