"""From `helm install` through an outage to `helm uninstall`, under two real kubelets."""

from harness import ROOT
from kubernetes_cluster import PAUSE, poll
from kubernetes_images import application, layer_of
from kubernetes_release import (
    NEXT_IMAGE,
    NODE_IMAGE,
    PRIVATE,
    ChartScenario,
    build_image_archive,
    node_image,
)
from requirements import needs_kubelets
from tutorials import Tutorial

CLIENTS = ROOT / ".cache/clients/usr"
PUBLIC = "docker.io/library/nginx:1.27"
WORKLOADS = ("web", PUBLIC, None), ("payments", PRIVATE, "corp")
RESET = "reject with tcp reset"


class Journey(ChartScenario):
    def prepare(self):
        self.workers[0].write("/etc/containerd/certs.d/docker.io/hosts.toml", '# Written by the administrator.\nserver = "https://registry-1.docker.io"\n')
        self.settings = [worker.containerd_settings() for worker in self.workers]
        self.create_pull_secret()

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

    def assert_restored(self):
        poll(lambda: not self.cluster.pods("edgenode"), "the pods are gone")
        self.assertEqual([worker.containerd_settings() for worker in self.workers], self.settings)
        for worker in self.workers:
            self.assertEqual(worker.run("find /var/lib/edgenode -name 'root.key*'"), "")


@needs_kubelets
class Short(Journey):
    """Follows docs/tutorials/kubernetes.md, and adds a private image and a power cut."""

    def on_workers(self, commands):
        return "".join(worker.run('sudo() { "$@"; }\n' + commands) for worker in self.workers)

    def push_node_image(self, tutorial):
        build_image_archive(self.cluster.directory / "dist")
        (self.cluster.directory / "packaging").symlink_to(ROOT / "packaging")
        self.cluster.control.write("/etc/containers/policy.json", '{"default": [{"type": "insecureAcceptAnything"}]}')

        def with_skopeo(commands):
            return self.cluster.run(f"export PATH=$PATH:{CLIENTS}/bin LD_LIBRARY_PATH=$(echo {CLIENTS}/{{,../}}lib/*-linux-gnu | tr ' ' :)\n{commands}")

        tutorial.run(with_skopeo, "Push the edgenode image")
        self.internet.digests[NODE_IMAGE] = with_skopeo(f"skopeo inspect -f '{{{{.Digest}}}}' docker://{NODE_IMAGE}").strip()

    def test_pods_start_after_a_power_cut_during_an_outage(self):
        self.start_cluster("trixie", "trixie", creates_namespace=False)
        self.prepare()
        tutorial, shell = Tutorial("kubernetes"), self.cluster.run
        self.push_node_image(tutorial)
        tutorial.run(shell, "Install the chart")
        self.release.wait_for_peers()
        tutorial.run(shell, "Install the chart", 1)

        image = self.internet.push(PUBLIC, application(PUBLIC))
        tutorial.run(shell, "Deploy an application")
        self.assertEqual(self.internet.copies_sent(image), 1)
        self.assert_shared("payments", PRIVATE, "corp")
        self.release.wait_until_kept(PUBLIC, PRIVATE, NODE_IMAGE, PAUSE)
        tutorial.eventually(shell, "Check that the images are stored")
        self.assert_healthy()

        self.cluster.cut_wan(RESET)
        self.remove_images()
        self.power_cycle()
        self.assert_refused("anonymous", PRIVATE)

        # The tutorial's firewall rules would not survive the power cut, so they take over from the router here.
        tutorial.run(self.on_workers, "Restart the pods during an outage")
        self.cluster.restore_wan()
        for worker in self.workers:
            self.assertIn("refused", worker.attempt(": </dev/tcp/registry-1.docker.io/443").stderr)
        tutorial.run(shell, "Restart the pods during an outage", 1)

        tutorial.run(shell, "Clean up")
        self.assert_restored()
        tutorial.run(self.on_workers, "Clean up", 1)
        tutorial.assert_finished()


@needs_kubelets
class Full(Journey):
    def install(self):
        self.prepare()
        self.release.install(pullSecrets=["default/corp"])
        self.release.wait_for_peers()

    def deploy(self):
        for workload in WORKLOADS:
            self.assert_shared(*workload)
        self.release.wait_until_kept(PUBLIC, PRIVATE, NODE_IMAGE, PAUSE)
        self.assert_healthy()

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
        serving = self.release.pod_names()
        self.release.fail_upgrade("--set config.store.capacty=1GiB", "store.capacty")
        self.assertLess(serving, self.release.pod_names())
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
        self.release.uninstall()
        self.assert_restored()
