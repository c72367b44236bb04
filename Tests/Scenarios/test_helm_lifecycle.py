"""Failed installations, failed upgrades and each way to delete the chart, on a single machine."""

import time

from harness import ROOT
from kubernetes_cluster import is_ready, poll
from kubernetes_release import NODE_IMAGE, ChartScenario, node_image
from requirements import needs_kubelets

CHART = f"edgenode {ROOT}/packaging/kubernetes/chart -n edgenode"
MANIFESTS = f"helm template {CHART} --set image={NODE_IMAGE}"
TYPO = "--set config.store.capacty=1GiB"
KUBECTL = "kubectl -n edgenode"


@needs_kubelets
class Lifecycle(ChartScenario):
    def prepare(self):
        self.start_cluster("trixie")
        self.worker, self.run_commands = self.workers[0], self.cluster.run
        self.settings = self.worker.containerd_settings()
        self.internet.push(NODE_IMAGE, node_image())

    def root_key(self):
        return self.worker.attempt("sha256sum /var/lib/edgenode/cluster/root.key").stdout

    def serves(self):
        return self.worker.attempt("curl -fsS -m 20 http://127.0.0.1:4890/readyz").returncode == 0

    def wait_for_installation(self):
        self.release.wait_for_rollout()
        self.key = poll(self.root_key, "the node has a root key")
        self.installed = self.worker.containerd_settings()
        self.assertNotEqual(self.installed, self.settings)

    def assert_restored(self):
        poll(lambda: not self.cluster.pods("edgenode"), "the pods are gone")
        self.assertEqual((self.worker.containerd_settings(), self.root_key()), (self.settings, ""))

    def assert_unchanged_by(self, commands):
        """Checks the machine's files from before the commands until the pods have been replaced."""
        old = self.release.pod_names()
        self.run_commands(commands)

        def is_replaced():
            self.assertEqual((self.worker.containerd_settings(), self.root_key()), (self.installed, self.key), commands)
            return not old & self.release.pod_names()

        poll(is_replaced, "the old pods are gone")
        is_replaced()

    def uninstall_failed_installations(self):
        label = "kubectl label --overwrite namespace edgenode pod-security.kubernetes.io/enforce="
        for level, options, cause in ("baseline", "", "PodSecurity"), ("privileged", f"--set image={NODE_IMAGE}-typo", "Failed to pull"), ("privileged", TYPO, "Back-off restarting"):
            self.run_commands(f"{label}{level}; helm install {CHART} --set image={NODE_IMAGE} {options}")
            self.release.wait_for_event(cause)
            self.run_commands("helm uninstall edgenode -n edgenode --timeout 20s")
            self.assert_restored()

    def survive_failed_upgrades(self):
        self.release.install()
        self.wait_for_installation()
        [first] = self.release.pod_names()
        for options, cause in (f"--set image={NODE_IMAGE}-missing", f"{NODE_IMAGE}-missing"), (f"--set image={NODE_IMAGE} {TYPO}", "store.capacty"):
            self.release.fail_upgrade(options, cause)
            self.assertTrue(self.serves())
            self.assertNotIn("stopping", self.run_commands(f"{KUBECTL} logs {first} -c edgenode"))
        self.worker.power_off()
        self.run_commands(f"{KUBECTL} delete pod {first} --wait=false")
        self.worker.boot()
        poll(lambda: first not in self.release.pod_names() and self.serves(), "the new pod serves with the last good configuration")
        self.assertFalse(any(map(is_ready, self.cluster.pods("edgenode"))))
        self.release.roll_back(1)
        self.assertEqual(self.root_key(), self.key)

    def replace_pods(self):
        for commands in f"{KUBECTL} rollout restart ds/edgenode", f"{KUBECTL} delete pod --all --wait=false":
            self.assert_unchanged_by(commands)
            self.release.wait_for_rollout()

    def uninstall_with_helm(self):
        self.run_commands("helm uninstall edgenode -n edgenode")
        self.assert_restored()

    def apply(self):
        self.run_commands(f"{MANIFESTS} | kubectl apply -f -")
        self.wait_for_installation()

    def recreate_all_objects(self):
        self.apply()
        self.assert_unchanged_by(f"{MANIFESTS} | kubectl replace --force -f -")
        self.release.wait_for_rollout()
        poll(lambda: self.cluster.api("GET", "/api/v1/namespaces/edgenode/secrets/edgenode-cluster").get("data"), "the Secret is filled")
        self.assertEqual(self.root_key(), self.key)

    def orphan_the_pod(self):
        self.assert_unchanged_by(f"{KUBECTL} delete ds/edgenode --cascade=orphan; {KUBECTL} delete pod --all --wait=false")

    def stop_the_containers_without_the_api(self):
        self.apply()
        self.worker.run("nft 'add table ip cut; add chain ip cut out { type filter hook output priority 0; }; add rule ip cut out tcp dport 6443 drop'")
        containers = self.worker.run(f"ctr -n k8s.io containers list -q 'image=={NODE_IMAGE}'").split()
        running = set(containers) & set(self.worker.run("ctr -n k8s.io tasks list -q").split())
        self.assertEqual(len(running), 2)
        for container in running:
            self.worker.run(f"ctr -n k8s.io tasks kill {container}")

        def have_stopped():
            self.assertEqual((self.worker.containerd_settings(), self.root_key()), (self.installed, self.key))
            return not running & set(self.worker.run("ctr -n k8s.io tasks list -q").split())

        poll(have_stopped, "the containers have stopped")
        self.worker.run("nft delete table ip cut")
        poll(self.serves, "the node serves again")
        # The containers open their watches again within this time.
        time.sleep(20)

    def delete_with_kubectl(self):
        self.run_commands(f"{MANIFESTS} | kubectl delete -f -")
        self.assert_restored()

    def delete_in_the_foreground(self):
        """As Argo CD does."""
        self.apply()
        self.run_commands(f"{MANIFESTS} | kubectl delete --cascade=foreground -f -")
        self.assert_restored()

    def delete_the_namespace(self):
        self.apply()
        self.run_commands("kubectl delete namespace edgenode --wait=false")
        self.assert_restored()

    def test_failures_keep_the_node_and_only_an_uninstall_restores_the_machine(self):
        self.prepare()
        self.uninstall_failed_installations()
        self.survive_failed_upgrades()
        self.replace_pods()
        self.uninstall_with_helm()
        self.recreate_all_objects()
        self.orphan_the_pod()
        self.stop_the_containers_without_the_api()
        self.delete_with_kubectl()
        self.delete_in_the_foreground()
        self.delete_the_namespace()
