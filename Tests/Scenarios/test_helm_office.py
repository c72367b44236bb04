"""A head office from the chart under real kubelets (docs/fleet/kubernetes.md)."""

import base64
import contextlib
import json
import re
import shutil
import unittest

from buckets import PROGRAMS, SECRET
from harness import PROGRAM, ROOT, basic
from kubernetes_cluster import Cluster, is_ready, poll
from kubernetes_distributions import K3s
from kubernetes_images import (
    OFFICE,
    OFFICE_ADDRESS,
    PASSWORD,
    PRIVATE_REGISTRY,
    PUBLIC_ADDRESS,
    USER,
    application,
)
from kubernetes_office import NAMESPACE, PAGE, OfficeCluster
from kubernetes_release import PRIVATE, ChartScenario, Release
from machines import recipe
from requirements import needs_kubelets
from test_chart import parse_yaml
from upstreams import digest_of

KUBECTL = f"kubectl -n {NAMESPACE}"


def app(version):
    return f"{OFFICE}/site/app:{version}"


def bucket_settings(**changes):
    [values] = parse_yaml(recipe(PAGE, "Use a bucket, and back up"))
    values["config"]["bucket"].update(endpoint=f"http://{PUBLIC_ADDRESS}:9000", **changes)
    return values["config"]


@needs_kubelets
class Operations(unittest.TestCase):
    """The site is one node without Kubernetes. It must stay enrolled and get a new revision after each step."""

    def start(self, cleanup):
        self.office, self.version = OfficeCluster(cleanup), 0
        self.office.add_workers("trixie", "trixie")

    def install(self):
        self.office.install()
        self.office.push(app(1), application(1))
        self.version, self.pin = 1, self.pin_of("edgenode-0")
        self.office.internet.write("/var/lib/shop/cluster.toml", 'sumdb = []\n[node]\ndata_dir = "/var/lib/shop/data"\n[go]\nupstreams = "off"\n')
        self.office.internet.run(f"{PROGRAM} join - --config /var/lib/shop/cluster.toml", self.site_token())
        self.office.internet.start("shop", f"{PROGRAM} run --config /var/lib/shop/cluster.toml")
        self.office.follow("Connect CI", 1)
        self.assertEqual(self.status_of("/v2/site/app/manifests/1", None), 401)
        self.assert_healthy("edgenode-0")

    def site_token(self):
        return self.office.command("kubernetes join-secret shop-oslo --token")

    def pin_of(self, pod):
        shown = json.loads(self.office.command("tls show --json", pod))
        return shown["pin"], shown["ca_fingerprint"], shown["url"]

    def status_of(self, path, login):
        return self.office.internet.request(443, "GET", path, None, {"Authorization": login} if login else {}, OFFICE_ADDRESS).status

    def assert_healthy(self, *pods):
        for pod in pods:
            self.office.wait_for("status", lambda output: "PROBLEM" not in output and not re.search(r"\b[1-9]\d* under-replicated", output), pod)
            self.office.wait_for("doctor", lambda output: "PROBLEM" not in output, pod)
            self.assertEqual(self.pin_of(pod), self.pin)

    def roll_out(self, pod="edgenode-0"):
        self.version += 1
        self.office.wait_until_served()
        self.office.push(app(self.version), application(self.version))
        self.office.command(f"rollout create till --from {app(self.version)} --to region=north", pod)
        self.office.command("rollout wait till --timeout 10m", pod)

    def assert_serves_all_versions(self):
        for version in range(1, self.version + 1):
            layer = application(version).layers[-1]
            self.assertEqual(self.status_of(f"/v2/site/app/blobs/{digest_of(layer)}", self.office.login), 200, version)

    def change_secret(self, values):
        data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
        self.office.api("PATCH", f"/api/v1/namespaces/{NAMESPACE}/secrets/tokens", {"data": data})

    def change_sites_and_tokens(self):
        def pods():
            return [pod["metadata"]["uid"] for pod in self.office.pods(NAMESPACE)]

        before, old_login, old_token, new = pods(), self.office.login, self.site_token(), "edgenode_" + "c" * 40
        self.change_secret({"ci-token": new, "site-shop-oslo": "o" * 40, "site-shop-rome": "r" * 40})
        self.office.upgrade(headOffice={"sites": [{"name": "shop-oslo", "labels": {"region": "north"}}, {"name": "shop-rome"}]})
        self.office.wait_for("site list", lambda output: "shop-rome" in output)
        self.office.login = basic("ci", new)
        poll(lambda: self.status_of("/v2/site/app/manifests/1", old_login) == 401, "the previous token is refused")
        self.assertNotEqual(self.site_token(), old_token)
        self.office.wait_for("site show shop-oslo --json", lambda output: len(json.loads(output)["tokens"]) == 1)
        self.assertEqual(pods(), before)
        public = self.office.run(f"{KUBECTL} logs edgenode-0 --all-containers; {KUBECTL} get configmaps -o yaml")
        for secret in new, "o" * 40, old_token.strip(), self.site_token().strip(), "PRIVATE KEY":
            self.assertNotIn(secret, public)
        self.roll_out()

    def add_replica(self):
        self.office.add_volume(self.office.workers[1])
        self.office.upgrade(headOffice={"replicas": 2})
        self.assert_healthy("edgenode-0", "edgenode-1")
        self.roll_out("edgenode-1")

    def replace_volume(self):
        """The push is acknowledged just before the volume is lost."""
        key, self.version = self.office.command("key"), self.version + 1
        self.office.push(app(self.version), application(self.version))
        self.office.add_volume(self.office.workers[0])
        self.office.follow("Run two replicas")
        self.office.wait_until_served()
        self.assert_serves_all_versions()
        self.office.wait_for_pods(2)
        self.assertEqual(self.office.command("key"), key)
        self.assertEqual([site["state"] for site in json.loads(self.office.command("site list --json"))["sites"]], ["enrolled", "pending"])
        self.assert_healthy("edgenode-0", "edgenode-1")
        self.roll_out()

    def change_both_addresses(self):
        self.office.run(f"{KUBECTL} delete pod edgenode-0 edgenode-1")
        self.office.wait_for_pods(2)
        self.assert_healthy("edgenode-0", "edgenode-1")

    def remove_replica(self):
        self.office.upgrade(headOffice={"replicas": 1})
        self.assert_healthy("edgenode-0")
        self.roll_out()
        self.assert_serves_all_versions()

    def restore_backup(self):
        """Hosted content is not in the bucket yet, so it must come from the backup."""
        self.office.internet.run("mkdir -p /var/lib/minio/{releases,backups}")
        self.office.internet.start("minio", f"""
            env MINIO_ROOT_USER=edgenode MINIO_ROOT_PASSWORD={SECRET} MINIO_BROWSER=off MINIO_UPDATE=off MINIO_CI_CD=on
            {PROGRAMS}/minio server --quiet --address {PUBLIC_ADDRESS}:9000 /var/lib/minio""")
        self.change_secret({"bucket.secret": SECRET})
        self.office.upgrade(config=bucket_settings(url=None))
        self.office.follow("Use a bucket, and back up", 1)
        self.office.add_volume(self.office.workers[0])
        self.office.follow("Run two replicas")
        self.office.upgrade(headOffice={"restoreFrom": "s3://backups/office"})
        self.office.upgrade(headOffice={"restoreFrom": ""}, config=bucket_settings())
        self.office.wait_for("status", lambda output: re.search(r"bucket +available", output))
        self.office.wait_until_served()
        self.assert_serves_all_versions()
        self.roll_out()

    def move_behind_a_proxy(self):
        """The manual's nginx stands in for an ingress controller, and connects to the Service as the Ingress says."""
        self.office.upgrade(headOffice={"ingress": {"enabled": True}})
        service = self.office.api("GET", f"/api/v1/namespaces/{NAMESPACE}/services/edgenode")["spec"]
        server = recipe("docs/fleet/sites.md", "nginx")
        server = re.sub(r"proxy_pass .*", f"proxy_pass http://{service['clusterIP']}:{service['ports'][0]['port']};", server)
        server = re.sub(r"proxy_ssl_.*", "", server).replace("/etc/ssl/private/registry.pem", "/run/proxy.pem")
        paths = "".join(f"{kind}_temp_path /run/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        worker = self.office.workers[0]
        worker.write("/run/nginx.conf", f"daemon off; master_process off; user root; pid /run/nginx.pid; events {{}} http {{ access_log off; {paths} {server} }}")
        worker.run(f"cat server.crt server.key >/run/proxy.pem; ip address add {OFFICE_ADDRESS} dev lo; cp ca.crt edgenode-ca.crt")
        worker.start("nginx", f"{ROOT}/.cache/proxies/usr/sbin/nginx -e stderr -c /run/nginx.conf")
        self.roll_out()
        self.office.internet.write("/var/lib/rome/cluster.toml", '[node]\ndata_dir = "/var/lib/rome/data"\n')
        self.office.internet.run(f"{PROGRAM} join - --config /var/lib/rome/cluster.toml", self.office.command("kubernetes join-secret shop-rome --token"))

    def remove_site(self):
        self.office.upgrade(headOffice={"sites": [{"name": "shop-rome"}]})
        self.office.wait_for("status", lambda output: "1 no longer listed" in output)
        self.roll_out()
        self.office.follow("Change sites and tokens", 1)
        self.assertNotIn("shop-oslo", self.office.command("site list"))

    def test_sites_and_pushes_survive_every_change(self):
        self.start(self.enterContext(contextlib.ExitStack()))
        self.addCleanup(lambda: print(self.office.describe()))
        self.install()
        self.change_sites_and_tokens()
        self.add_replica()
        self.replace_volume()
        self.change_both_addresses()
        self.remove_replica()
        self.restore_backup()
        self.move_behind_a_proxy()
        self.remove_site()


@needs_kubelets
class Fleet(ChartScenario):
    """A cluster with the layout of K3s joins the head office, and runs a release while it is cut off."""

    def start(self, cleanup):
        self.cluster = Cluster(cleanup)
        self.cluster.add_workers("trixie", "trixie")
        self.internet, self.workers = self.cluster.internet, self.cluster.workers
        self.release = Release(self.cluster, creates_namespace=False)
        self.agents = [K3s(worker, logins={PRIVATE_REGISTRY: (USER, PASSWORD)}).install() for worker in self.workers]
        self.office = OfficeCluster(cleanup, site=self.cluster)
        self.office.add_workers("trixie")

    def install(self):
        self.office.install()
        self.cluster.run(f"cd {ROOT}\n" + recipe("docs/kubernetes.md", "Install on K3s, RKE2, k0s, MicroK8s or Talos"))
        self.office.follow("Join a site")
        shutil.move(self.office.directory / "join.yaml", self.cluster.directory)
        self.cluster.run(recipe(PAGE, "Join a site", 1))
        self.office.wait_for("site show shop-oslo --json", lambda output: len(json.loads(output)["sites"][0]["nodes"]) == 2)

    def deploy(self, version):
        manifest = recipe("docs/fleet/rollouts.md", "In an init container")
        manifest = manifest.replace("hq.corp.example:4890/site/till:1.4", app(version))
        # The cluster has no DNS.
        address = self.cluster.api("GET", "/api/v1/namespaces/edgenode/services/edgenode")["spec"]["clusterIP"]
        self.cluster.run("kubectl apply -f -", manifest.replace("edgenode.edgenode", address))

    def assert_till_runs(self, version):
        self.cluster.run("kubectl rollout status deployment/till --timeout 10m")
        poll(lambda: set(self.cluster.logs("till")) == {str(version)}, f"till logs the version {version}")

    def roll_out(self):
        self.office.push(app(1), application(1))
        self.deploy(1)
        poll(lambda: "waiting up to" in self.cluster.control.attempt("kubectl logs deployment/till -c rollout").stdout, "the deployment waits")
        self.assertFalse(any(map(is_ready, self.cluster.pods(labels="app=till"))))
        self.office.follow("Connect CI", 1)
        self.assert_till_runs(1)
        self.internet.push(PRIVATE, application(PRIVATE))
        self.cluster.deploy("payments", PRIVATE)
        self.assert_runs("payments", PRIVATE)

    def delete_head_office_pod(self):
        """The site has not run the next release when its link is cut."""
        self.office.run(f"{KUBECTL} delete pod edgenode-0")
        self.office.wait_for_pods(1)
        self.office.wait_until_served()
        self.office.push(app(2), application(2))
        self.office.run(recipe(PAGE, "Connect CI", 1).replace(app(1), app(2)))
        self.release.wait_until_kept(PRIVATE)
        self.assert_healthy()

    def run_offline(self):
        self.cluster.cut_wan()
        for agent in self.agents:
            agent.restart_agent()
        self.cluster.run("kubectl delete deployment/till ds/payments --cascade=foreground")
        for worker in self.workers:
            for image in {app(1), PRIVATE} & set(worker.run("ctr -n k8s.io images list -q").split()):
                worker.remove_image(image)
        self.deploy(2)
        self.cluster.deploy("payments", PRIVATE)
        self.assert_till_runs(2)
        self.assert_runs("payments", PRIVATE)
        self.assertTrue(all(map(is_ready, self.cluster.pods("edgenode"))))

    def test_every_pod_runs_during_an_outage(self):
        self.start(self.enterContext(contextlib.ExitStack()))
        self.addCleanup(lambda: print(self.cluster.describe(), self.office.describe()))
        self.install()
        self.roll_out()
        self.delete_head_office_pod()
        self.run_offline()
