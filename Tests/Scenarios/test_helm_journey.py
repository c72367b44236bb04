"""From `helm install` through an outage to `helm uninstall`, under two real kubelets (docs/kubernetes.md)."""

from kubernetes_cluster import PAUSE, poll
from kubernetes_images import application, layer_of
from kubernetes_release import (
    NEXT_IMAGE,
    NODE_IMAGE,
    PRIVATE,
    PUBLIC,
    ChartScenario,
    node_image,
)
from requirements import needs_kubelets, soak_only

WORKLOADS = ("till", PUBLIC, None), ("payments", PRIVATE, "corp")
RESET = "reject with tcp reset"


class Journey(ChartScenario):
    def install(self):
        self.workers[0].write("/etc/containerd/certs.d/docker.io/hosts.toml", '# Written by the administrator.\nserver = "https://registry-1.docker.io"\n')
        self.settings = [worker.containerd_settings() for worker in self.workers]
        self.create_pull_secret()
        self.release.install(pullSecrets=["default/corp"])
        self.release.wait_for_peers()

    def deploy(self):
        for workload in WORKLOADS:
            self.assert_shared(*workload)
        self.release.wait_until_kept(PUBLIC, PRIVATE, NODE_IMAGE, PAUSE)
        self.assert_healthy()

    def remove_images(self):
        """containerd keeps the layers of existing containers, so the pods are stopped first."""
        for workload in WORKLOADS:
            self.cluster.deploy(*workload, is_stopped=True)
        poll(lambda: not self.cluster.pods(), "the pods are gone")
        for worker in self.workers:
            for _, image, _ in WORKLOADS:
                worker.remove_image(image)

    def power_cycle(self):
        for worker in self.workers:
            worker.power_off()
        for workload in WORKLOADS:
            self.cluster.deploy(*workload, policy="Always")
        for worker in self.workers:
            worker.boot()
        for name, image, _ in WORKLOADS:
            self.assert_runs(name, image)

    def uninstall(self):
        self.release.uninstall()
        self.assertEqual([worker.containerd_settings() for worker in self.workers], self.settings)
        for worker in self.workers:
            self.assertEqual(worker.run("find /var/lib/edgenode -name 'root.key*'"), "")


@needs_kubelets
class Short(Journey):
    def test_pods_start_after_a_power_cut_during_an_outage(self):
        self.start_cluster("trixie", "trixie")
        self.install()
        self.deploy()
        self.cluster.cut_wan(RESET)
        self.remove_images()
        self.power_cycle()
        self.assert_refused("anonymous", PRIVATE)
        self.uninstall()


@soak_only
@needs_kubelets
class Full(Journey):
    def push_the_same_tag_again(self):
        reference = "registry.corp.example/shop/kiosk:latest"
        self.assert_shared("kiosk", reference)
        self.internet.push(reference, application("second build"))
        self.cluster.run("kubectl rollout restart ds/kiosk")
        self.assert_runs("kiosk", "second build")
        self.cluster.run("kubectl delete ds/kiosk")

    def prepare_outage(self):
        """Brings two images to the site that containerd has never pulled."""
        self.internet.push(f"{PRIVATE}-nightly", application("nightly"))
        self.cluster.deploy("nightly", f"{PRIVATE}-nightly", "corp", is_stopped=True)
        self.internet.push(NEXT_IMAGE, node_image().with_layer(layer_of({"next": b""})))
        self.release.command(self.workers[0], f"warm {NEXT_IMAGE}")
        self.release.wait_until_kept(f"{PRIVATE}-nightly")

    def check_private_images(self):
        self.cluster.deploy("nightly", f"{PRIVATE}-nightly", "corp")
        self.assert_runs("nightly", "nightly")
        self.create_pull_secret("wrong", "guess")
        self.assert_refused("anonymous", PRIVATE)
        self.assert_refused("wrong", PRIVATE, "wrong")

    def node_images(self):
        return {pod["spec"]["containers"][0]["image"] for pod in self.release.pods().values()}

    def upgrade_and_roll_back(self):
        self.release.upgrade(NEXT_IMAGE)
        self.assertEqual(self.node_images(), {NEXT_IMAGE})
        with self.assertRaisesRegex(AssertionError, "capacty"):
            self.release.upgrade(NEXT_IMAGE, config={"store": {"capacty": "1 GiB"}})
        self.assertEqual(self.cluster.api("GET", "/apis/apps/v1/namespaces/edgenode/daemonsets/edgenode")["metadata"]["generation"], 2)
        for worker in self.workers:
            worker.remove_image(NODE_IMAGE)
        self.release.roll_back(1)
        self.assertEqual(self.node_images(), {NODE_IMAGE})
        self.release.wait_for_peers()

    def test_power_cut_upgrade_and_rollback_while_the_link_drops_packets(self):
        self.start_cluster("trixie", "sid")
        self.install()
        self.deploy()
        self.push_the_same_tag_again()
        self.prepare_outage()
        self.cluster.cut_wan()
        self.remove_images()
        self.power_cycle()
        self.check_private_images()
        self.upgrade_and_roll_back()
        self.uninstall()
