"""Registry logins of K3s under real kubelets, with containerd 1 and 2 (docs/kubernetes.md)."""

import tomllib

from kubernetes_cluster import PAUSE, poll
from kubernetes_distributions import K3s
from kubernetes_images import PASSWORD, PRIVATE_REGISTRY, USER, application
from kubernetes_release import NODE_IMAGE, PRIVATE, ChartScenario
from requirements import needs_kubelets

MANIFEST = f"/v2/shop/payments/manifests/1?ns={PRIVATE_REGISTRY}"
HOSTS_FILE = f"{PRIVATE_REGISTRY}/hosts.toml"


@needs_kubelets
class Logins(ChartScenario):
    def assert_needs_proof(self, agent):
        def status(url, options=""):
            return agent.worker.attempt(f"curl -sS -m 20 -o /dev/null -w %{{http_code}} {options} '{url}{MANIFEST}'").stdout

        mirrors = tomllib.loads(agent.files()[HOSTS_FILE])["host"]
        self.assertEqual(len(mirrors), 2)
        for url, mirror in mirrors.items():
            [(name, proof)] = mirror["header"].items()
            poll(lambda url=url, header=f"{name}: {proof}": status(url, f"-H '{header}'") == "200", f"{url} serves the image")
            self.assertEqual(status(url), "401")

    def test_every_machine_starts_a_private_image_after_a_power_cut_during_an_outage(self):
        self.start_cluster("trixie", "sid")
        agents = [K3s(worker, logins={PRIVATE_REGISTRY: (USER, PASSWORD)}).install() for worker in self.workers]
        original = [agent.files() for agent in agents]
        self.release.install(distribution="k3s")
        self.release.wait_for_peers()

        # The image is in use, but no machine has pulled it.
        image = self.internet.push(PRIVATE, application(PRIVATE))
        self.cluster.deploy("payments", PRIVATE, policy="Always", is_stopped=True)
        self.release.wait_until_kept(PRIVATE, NODE_IMAGE, PAUSE)
        self.assertEqual(self.internet.copies_sent(image), 1)

        self.cluster.cut_wan("reject with tcp reset")
        for worker in self.workers:
            worker.power_off()
        self.cluster.deploy("payments", PRIVATE, policy="Always")
        for worker in self.workers:
            worker.boot()
        self.assert_runs("payments", PRIVATE)

        for agent in agents:
            self.assert_needs_proof(agent)

        self.release.uninstall()
        self.assertEqual([agent.files() for agent in agents], original)
