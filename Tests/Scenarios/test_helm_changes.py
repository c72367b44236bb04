"""An installation of the Helm chart gains machines, joins a fleet, or comes from an earlier release."""

import json
import subprocess

from harness import ROOT
from kubernetes_cluster import poll
from kubernetes_images import application, layer_of, read_archive
from kubernetes_release import (
    NEXT_IMAGE,
    NODE_IMAGE,
    PRIVATE,
    PUBLIC,
    ChartScenario,
    HeadOffice,
    node_image,
)
from requirements import (
    OLDER,
    PREVIOUS,
    needs_kubelets,
    needs_older,
    needs_previous,
)


class Changes(ChartScenario):
    def add_machine(self):
        self.cluster.add_workers("sid")
        self.cluster.wait_for_rollout("edgenode", "edgenode")
        self.release.wait_for_peers()


@needs_kubelets
class Growth(Changes):
    def upgrade_offline(self):
        self.internet.push(NEXT_IMAGE, node_image().with_layer(layer_of({"next": b""})))
        self.release.command(self.workers[0], f"warm {NEXT_IMAGE}")
        self.release.wait_until_kept(NODE_IMAGE)
        self.cluster.cut_wan("reject with tcp reset")
        self.release.upgrade(NEXT_IMAGE)
        self.workers[0].remove_image(NODE_IMAGE)
        self.release.roll_back(1)
        self.cluster.restore_wan()

    def wait_for_enrollment(self):
        poll(lambda: all(worker.name in self.office.command("site show shop-oslo") for worker in self.workers), "all machines are enrolled")
        self.release.wait_for("status", lambda output: self.office.registry in output)
        self.release.wait_for_peers()

    def join_fleet(self):
        self.office = HeadOffice(self.cluster)
        self.office.create_join_secret()
        self.wait_for_enrollment()

    def pull_at_the_site(self):
        self.assert_shared("kiosk", "registry.corp.example/shop/kiosk:1")
        self.create_pull_secret()
        self.assert_shared("payments", PRIVATE, "corp")
        self.assert_refused("anonymous", PRIVATE)

    def deploy_a_rollout_offline(self):
        hosted = f"{self.office.registry}/site/scale:1"
        self.office.push(hosted, application("scale"))
        self.office.command(f"rollout create scale --from {hosted} --to shop-oslo")
        self.office.command("rollout wait scale --timeout 5m")
        [site] = [site for site in json.loads(self.office.command("fleet --json"))["sites"] if site["name"] == "shop-oslo"]
        self.assertEqual(len(site["nodes"]), len(self.workers))
        self.assert_healthy()
        self.cluster.cut_wan()
        self.cluster.deploy("scale", hosted)
        self.assert_runs("scale", "scale")

    def test_one_machine_grows_into_a_site_of_a_fleet(self):
        self.start_cluster("trixie")
        self.release.install()
        self.upgrade_offline()
        self.add_machine()
        self.assert_shared("till", PUBLIC)
        self.join_fleet()
        self.add_machine()
        self.wait_for_enrollment()
        self.pull_at_the_site()
        self.deploy_a_rollout_offline()


@needs_kubelets
class ReleasedChart(Changes):
    def check_out(self, commit, program):
        """Returns the image of that commit's program, which is built with the registries' CA."""
        self.release.checkout = self.cluster.directory
        chart = subprocess.check_output(["git", "-C", ROOT, "archive", commit, "packaging/kubernetes/chart"])
        subprocess.run(["tar", "-xC", self.release.checkout], input=chart, check=True)
        return read_archive(self.cluster.run(f'{ROOT}/packaging/build-image.py --fast --binary {program} --output "$PWD"').strip())

    def install_released_chart(self):
        """Includes the manual steps that the chart of 0.3.0 needs."""
        self.release.install(self.check_out("862ec42a", OLDER), configuration='[[registry.upstream]]\nname = "registry.corp.example"\n')
        self.release.command(self.workers[0], "cluster init --zone oslo")
        token = self.release.command(self.workers[0], "cluster invite --reusable --zone oslo")
        self.cluster.run("kubectl -n edgenode create secret generic edgenode-join --from-file=token=/dev/stdin", token)
        self.cluster.run("kubectl -n edgenode rollout restart ds/edgenode")
        self.cluster.wait_for_rollout("edgenode", "edgenode")
        self.release.wait_for_peers()
        for worker in self.workers:
            worker.run("curl -fsS http://127.0.0.1:4890/client-config/containerd | sh")

    def upgrade(self):
        self.release.checkout = ROOT
        self.internet.push(NEXT_IMAGE, node_image())
        self.release.upgrade(NEXT_IMAGE)
        self.release.wait_for_peers()
        self.release.wait_until_kept(PUBLIC, NEXT_IMAGE)
        self.assertEqual(self.internet.copies_sent(application(PUBLIC)), 1)
        self.assert_healthy()

    @needs_older
    def test_an_upgrade_keeps_the_cluster_and_its_content(self):
        self.start_cluster("trixie", "sid")
        settings = self.workers[0].containerd_settings()
        self.install_released_chart()
        self.assert_shared("till", PUBLIC)
        self.upgrade()
        self.cluster.run("kubectl -n edgenode delete secret edgenode-join")
        self.add_machine()
        self.assertIn("oslo", self.release.command(self.workers[2], "peers"))
        self.assert_shared("kiosk", "registry.corp.example/shop/kiosk:1")
        self.release.uninstall()
        for worker in self.workers:
            self.assertEqual(worker.containerd_settings(), settings)

    @needs_previous
    def test_one_machine_goes_from_the_chart_with_hooks_and_back_offline(self):
        self.start_cluster("trixie")
        [worker] = self.workers
        settings = worker.containerd_settings()
        self.release.install(self.check_out("243caf47", PREVIOUS))
        self.release.checkout = ROOT
        self.internet.push(NEXT_IMAGE, node_image())
        self.release.command(worker, f"warm {NEXT_IMAGE}")
        self.release.wait_until_kept(NODE_IMAGE)
        key = worker.run("sha256sum /var/lib/edgenode/cluster/root.key")
        self.cluster.cut_wan("reject with tcp reset")
        self.release.upgrade(NEXT_IMAGE)
        self.release.wait_until_kept(NEXT_IMAGE)
        worker.remove_image(NODE_IMAGE)
        self.release.roll_back(1)
        self.assertEqual(worker.run("sha256sum /var/lib/edgenode/cluster/root.key"), key)
        self.assertNotEqual(worker.containerd_settings(), settings)
        # The hooks of that chart must work with the new image.
        self.release.checkout = self.cluster.directory
        self.release.upgrade(NEXT_IMAGE)
        self.release.uninstall()
        self.assertEqual((worker.containerd_settings(), worker.run("find /var/lib/edgenode -name 'root.key*'")), (settings, ""))
