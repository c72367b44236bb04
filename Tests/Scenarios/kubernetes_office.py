"""A cluster that runs a head office from the chart, operated with the commands of the manual.

    site's cluster --- WAN --- internet --- head office's cluster

Both clusters use the same addresses, so each side of the second link is behind NAT.
"""

import json
import shutil
import subprocess

from harness import ROOT, basic
from kubernetes_cluster import Cluster, is_ready, poll
from kubernetes_images import OFFICE, OFFICE_ADDRESS, PUBLIC_ADDRESS
from kubernetes_release import NODE_IMAGE, node_image
from machines import recipe
from test_chart import parse_yaml

PAGE, NAMESPACE = "docs/fleet/kubernetes.md", "head-office"


class OfficeCluster(Cluster):
    """The test stands in for the controllers that provision volumes and load balancers."""

    controllers = Cluster.controllers + ",statefulset,persistentvolume-binder,pvc-protection"

    def __init__(self, cleanup, site=None):
        self.site, self.volumes = site, 0
        super().__init__(cleanup)
        (self.directory / "packaging").symlink_to(ROOT / "packaging")

    def write_shared_files(self):
        super().write_shared_files()
        for name in ("ca.crt", "server.crt", "server.key") if self.site else ():
            shutil.copy(self.site.directory / name, self.directory)

    def connect_to_internet(self):
        if not self.site:
            return super().connect_to_internet()
        self.internet = self.site.internet
        words = ["nsenter", "-t", self.control.pid, "-n", "ip", "link", "add", "wan", "type", "veth", "peer", "office", "netns", self.internet.pid]
        subprocess.run(words, env=self.control.environment, check=True)
        for host, interface, address in (self.control, "wan", "10.59.0.1"), (self.internet, "office", "10.59.0.2"):
            host.run(f"""
                ip link set {interface} up; ip address add {address}/30 dev {interface}
                nft 'add table ip nat; add chain ip nat out {{ type nat hook postrouting priority 100; }}'
                nft add rule ip nat out oifname {interface} masquerade""")
        self.run("ip route add 10.57.0.0/24 via 10.59.0.2")
        self.internet.run(f"ip route add {OFFICE_ADDRESS} via 10.59.0.1")
        self.site.run(f"ip route add {OFFICE_ADDRESS} via {PUBLIC_ADDRESS}")

    def add_volume(self, worker):
        """The kubelet applies fsGroup to a local volume, as it does to a block device."""
        self.volumes += 1
        path = f"/var/lib/volume{self.volumes}"
        worker.run(f"mkdir -p {path}/lost+found; chmod 700 {path}/lost+found")
        machine = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [worker.name]}]}
        self.api("POST", "/api/v1/persistentvolumes", {"metadata": {"name": f"volume{self.volumes}"}, "spec": {
            "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "50Gi"}, "local": {"path": path},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [machine]}},
        }})

    def follow(self, heading, index=0):
        return self.run(recipe(PAGE, heading, index))

    def install(self):
        self.internet.push(NODE_IMAGE, node_image())
        self.add_volume(self.workers[0])
        self.follow("Run a head office on Kubernetes")
        self.assign_address()
        self.run(f"ip route add {OFFICE_ADDRESS} via {self.workers[0].address}")
        self.follow("Connect CI")
        self.login = basic("ci", (self.directory / "ci.token").read_text())
        self.wait_until_served()

    def assign_address(self):
        status = {"status": {"loadBalancer": {"ingress": [{"ip": OFFICE_ADDRESS}]}}}
        self.api("PATCH", f"/api/v1/namespaces/{NAMESPACE}/services/edgenode/status", status)

    def curl(self, arguments):
        """Verifies the head office with the CA that CI got at the installation."""
        return self.internet.attempt(f"curl -sS -m 20 --cacert {self.directory}/edgenode-ca.crt {arguments}").stdout

    def wait_until_served(self):
        poll(lambda: self.curl(f"-o /dev/null -w %{{http_code}} https://{OFFICE}/readyz") == "200", "the load balancer reaches a pod")

    def push(self, reference, image):
        return self.internet.push(reference, image, login=self.login)

    def command(self, words, pod="edgenode-0"):
        return self.run(f"kubectl -n {NAMESPACE} exec {pod} -- edgenode {words}")

    def wait_for(self, words, condition, pod="edgenode-0"):
        results = []

        def holds():
            results.append(self.control.attempt(f"kubectl -n {NAMESPACE} exec {pod} -- edgenode {words}"))
            return results[-1].returncode == 0 and condition(results[-1].stdout)

        try:
            poll(holds, f"the expected output of `edgenode {words}` in {pod}")
        except AssertionError as error:
            raise AssertionError(f"{error}\n{results[-1].stdout}{results[-1].stderr}") from None

    def wait_for_pods(self, count):
        def states():
            return [is_ready(pod) and "deletionTimestamp" not in pod["metadata"] for pod in self.pods(NAMESPACE)]

        poll(lambda: states() == [True] * count, f"the head office has {count} ready pods", 600)

    def upgrade(self, **values):
        """Changes the values file, and applies it."""
        file = self.directory / "head-office.yaml"
        [document] = parse_yaml(file.read_text())
        document["headOffice"].update(values.pop("headOffice", {}))
        file.write_text(json.dumps(document | values))
        self.follow("Change sites and tokens")
        self.wait_for_pods(document["headOffice"].get("replicas", 1))

    def describe(self):
        return super().describe() + self.control.attempt(f"""
            set +e; exec 2>&1
            kubectl -n {NAMESPACE} get pvc
            for pod in $(kubectl -n {NAMESPACE} get pods -o name); do kubectl -n {NAMESPACE} logs $pod --all-containers --prefix --tail=30; done""").stdout
