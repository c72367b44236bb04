"""A head office from the chart behind a real Traefik, in a cluster that reports the version of K3s (docs/fleet/kubernetes.md#on-k3s)."""

import contextlib
import os
import unittest

from harness import PROGRAM, ROOT
from kubernetes_hosts import TOOLS
from kubernetes_images import OFFICE, OFFICE_ADDRESS, application
from kubernetes_office import NAMESPACE, PAGE, OfficeCluster
from machines import recipe
from requirements import needs_kubelets, needs_tools
from test_chart import parse_yaml
from upstreams import digest_of

# Traefik waits until it can list all of these.
KINDS = (
    "IngressRoute", "IngressRouteTCP", "IngressRouteUDP", "Middleware", "MiddlewareTCP", "ServersTransport", "ServersTransportTCP",
    "TLSOption", "TLSStore", "TraefikService",
)


class K3sOffice(OfficeCluster):
    api_options = "--version=v1.34.3+k3s1"

    def add_traefik(self):
        version = {"name": "v1alpha1", "served": True, "storage": True}
        version["schema"] = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        for kind in KINDS:
            names = {"kind": kind, "plural": kind.lower() + "s"}
            self.api("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
                "metadata": {"name": names["plural"] + ".traefik.io"},
                "spec": {"group": "traefik.io", "scope": "Namespaced", "names": names, "versions": [version]},
            })
        self.run("kubectl wait --for=condition=Established crd --all")
        self.workers[0].run(f"ip address add {OFFICE_ADDRESS} dev lo")
        self.start_traefik()

    def start_traefik(self, *options):
        self.workers[0].run("[ ! -e /run/traefik.pid ] || { pid=$(cat /run/traefik.pid); kill $pid; while [ -e /proc/$pid/exe ]; do sleep 0.1; done; }")
        self.workers[0].start("traefik", f"""
            sh -c 'echo $$ >/run/traefik.pid; exec {TOOLS}/traefik/bin/traefik --global.checkNewVersion=false --entryPoints.websecure.address=:443
            --entryPoints.websecure.http.tls=true --providers.kubernetesCRD --providers.kubernetesIngress {" ".join(options)}'""")

    def assign_address(self):
        """Traefik has the address."""


@needs_kubelets
@needs_tools("kubernetes/traefik/bin/traefik")
class Traefik(unittest.TestCase):
    def service_type(self, name="edgenode"):
        return self.office.api("GET", f"/api/v1/namespaces/{NAMESPACE}/services/{name}")["spec"]["type"]

    def push_slowly(self):
        """Returns the status of an upload that takes longer than Traefik's default read timeout."""
        layer = os.urandom(1_500_000)
        (self.office.directory / "layer").write_bytes(layer)
        url = f"https://{OFFICE}/v2/site/slow/blobs/uploads/?digest={digest_of(layer)}"
        headers = f"-H 'Authorization: {self.office.login}' -H 'Content-Type: application/octet-stream'"
        return self.office.curl(f"-m 200 --limit-rate 20k -o /dev/null -w %{{http_code}} {headers} --data-binary @{self.office.directory}/layer '{url}'")

    def check_defaults(self):
        office = self.office
        office.install()
        self.assertEqual(self.service_type(), "ClusterIP")
        office.internet.write("/var/lib/shop/cluster.toml", 'sumdb = []\n[node]\ndata_dir = "/var/lib/shop/data"\n[go]\nupstreams = "off"\n')
        office.internet.run(f"{PROGRAM} join - --config /var/lib/shop/cluster.toml", office.command("kubernetes join-secret shop-oslo --token"))
        office.internet.start("shop", f"{PROGRAM} run --config /var/lib/shop/cluster.toml")
        self.assertEqual(self.push_slowly(), "201")
        office.upgrade(podLabels={"revision": "2"})
        self.assertEqual(self.service_type(), "ClusterIP")
        office.wait_until_served()
        office.push(f"{OFFICE}/site/app:1", application(1))
        office.follow("Connect CI", 1)

    def check_existing_load_balancer(self):
        release = f"older {ROOT}/packaging/kubernetes/chart -n {NAMESPACE} --set mode=head-office,secret=tokens,headOffice.host=older.example"
        self.office.run(f"helm install {release} --set headOffice.service.type=LoadBalancer; helm upgrade {release}")
        self.assertEqual(self.service_type("older"), "LoadBalancer")
        self.assertNotIn("IngressRouteTCP", self.office.run(f"helm get manifest older -n {NAMESPACE}"))
        self.office.run(f"helm uninstall older -n {NAMESPACE}")

    def check_ingress(self):
        office = self.office
        office.run(f"kubectl -n {NAMESPACE} create secret tls edge-tls --cert=server.crt --key=server.key; cp ca.crt edgenode-ca.crt")
        office.upgrade(headOffice={"ingress": {"enabled": True, "tlsSecret": "edge-tls"}})
        office.wait_until_served()
        self.assertNotEqual(self.push_slowly(), "201")
        [settings] = parse_yaml(recipe(PAGE, "On K3s", 1))
        [values] = parse_yaml(settings["spec"]["valuesContent"])
        office.start_traefik(*values["additionalArguments"])
        office.wait_until_served()
        self.assertEqual(self.push_slowly(), "201")

    def test_slow_pushes_and_sites_pass_through_traefik(self):
        self.office = K3sOffice(self.enterContext(contextlib.ExitStack()))
        self.office.add_workers("trixie")
        self.addCleanup(lambda: print(self.office.describe()))
        self.office.add_traefik()
        self.check_defaults()
        self.check_existing_load_balancer()
        self.check_ingress()
