"""The chart's mode head-office, and the commands of its pod (docs/fleet/kubernetes.md)."""

import base64
import json
import shutil
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

from api_server import APIServer
from dates import at_date_of
from harness import ROOT, basic, wait_until
from ports import free_port
from requirements import needs_tools
from sites import SiteScenario
from test_chart import helm_template, parse_yaml
from upstreams import Image

FIXTURE = ROOT / "Tests/Data/releases/head-office-chart"


def values(office=None, **others):
    return {"mode": "head-office", "secret": "tokens", "headOffice": {"host": "edge.corp.example", **(office or {})}, **others}


def data(node):
    return node.folder / ".local/share/edgenode"


def write_tokens(node, ci="c"):
    node.write("ci-token", "edgenode_" + ci * 32)
    node.write("admin-token", "edgenode_" + "a" * 32)


@needs_tools("checkers/bin/helm")
class Templates(unittest.TestCase):
    def render(self, office=None, options=(), **others):
        result = helm_template(values(office, **others), options=options)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertNotIn("helm.sh/hook", result.stdout)
        return {item["kind"]: item for item in parse_yaml(result.stdout) if item["metadata"]["name"] == "cache"}

    def test_a_change_of_the_sites_restarts_no_pod(self):
        plain = self.render()
        self.assertEqual(set(plain), {"ConfigMap", "Role", "RoleBinding", "Service", "ServiceAccount", "StatefulSet"})
        self.assertEqual(self.render({"sites": [{"name": "shop-oslo"}]})["StatefulSet"], plain["StatefulSet"])
        self.assertNotEqual(self.render(config={"store": {"capacity": "9 GiB"}})["StatefulSet"], plain["StatefulSet"])
        self.assertFalse({"tolerations", "priorityClassName", "affinity"} & set(plain["StatefulSet"]["spec"]["template"]["spec"]))

    def test_the_node_listens_on_the_port_that_clients_use(self):
        objects = self.render({"port": 30443, "service": {"type": "NodePort"}})
        self.assertEqual(objects["Service"]["spec"]["ports"], [{"name": "http", "port": 30443, "targetPort": "http", "nodePort": 30443}])
        self.assertIn('listen = ["[::]:30443"]', objects["ConfigMap"]["data"]["cluster.toml"])

    def test_only_a_new_installation_on_k3s_gets_a_route_through_traefik(self):
        k3s, traefik = "--kube-version=v1.34.3+k3s1", "--api-versions=traefik.io/v1alpha1"
        for office, options, service, has_route in (
            ({}, [k3s, traefik], "ClusterIP", True),
            ({"service": {"type": "Traefik"}}, ["--is-upgrade"], "ClusterIP", True),
            ({}, [k3s, traefik, "--is-upgrade"], "LoadBalancer", False),
            ({}, [k3s], "LoadBalancer", False),
            ({}, [traefik], "LoadBalancer", False),
            ({"port": 8443}, [k3s, traefik], "LoadBalancer", False),
            ({"host": "192.0.2.1"}, [k3s, traefik], "LoadBalancer", False),
            ({"service": {"type": "LoadBalancer"}}, [k3s, traefik], "LoadBalancer", False),
            ({"service": {"annotations": {"pool": "office"}}}, [k3s, traefik], "LoadBalancer", False),
            ({"ingress": {"enabled": True}}, [k3s, traefik], "ClusterIP", False),
        ):
            with self.subTest(office=office, options=options):
                objects = self.render(office, options)
                self.assertEqual((objects["Service"]["spec"]["type"], "IngressRouteTCP" in objects), (service, has_route))
        routes = self.render({"formerHosts": ["old.example"]}, [k3s, traefik])["IngressRouteTCP"]["spec"]["routes"]
        self.assertEqual([route["match"] for route in routes], ["HostSNI(`edge.corp.example`)", "HostSNI(`old.example`)"])

    def test_values_without_effect_are_refused(self):
        for given, message in (
            ({"mode": "head-office", "secret": "tokens"}, "needs headOffice.host"),
            (values(secret=""), "needs the value secret"),
            (values(mode="site"), "set mode=head-office"),
            (values(port=443), "the value port has no effect"),
            (values(distribution="k3s"), "the value distribution has no effect"),
            (values(pullSecrets=["corp"]), "the value pullSecrets has no effect"),
            (values(containerd={"caKey": "ca.crt"}), "the value containerd.caKey has no effect"),
            (values({"ingress": {"className": "nginx"}}), "without headOffice.ingress.enabled"),
            (values({"ingress": {"enabled": True}, "service": {"type": "LoadBalancer"}}), "of the type ClusterIP"),
            (values({"service": {"type": "NodePort"}}), "such as 30443"),
            (values({"service": {"type": "Traefik"}, "host": "192.0.2.1"}), "needs a DNS name"),
            (values(seLinuxOptions={"type": "spc_t"}), "the value seLinuxOptions.type has no effect"),
            (values({"replicas": 3}), "replicas"),
            (values({"replicas": 2, "restoreFrom": "/backups"}), "a backup belongs to one node"),
            (values({"sites": [{"name": "shop"}, {"name": "shop"}]}), "has shop twice"),
        ):
            with self.subTest(message):
                self.assertIn(message, helm_template(given).stderr)


class Sites(SiteScenario):
    def declare(self, **sites):
        listed = [{"name": name, "labels": {}, "secretKey": name, **fields} for name, fields in sites.items()]
        self.hq.write("values.json", json.dumps({"replicas": 1, "sites": listed}))

    def start_sidecar(self):
        hq = self.hq
        self.paths = "--values", hq.folder / "values.json", "--secret-dir", hq.folder
        words = [hq.program, "kubernetes", "sync-head-office", *self.paths, "--config", hq.folder / "cluster.toml"]
        log = self.enterContext((hq.folder / "sidecar.log").open("w"))
        self.addCleanup(self.enterContext(subprocess.Popen(words, env=hq.environment, stdout=log, stderr=log)).kill)

    def node(self, configuration=None):
        node = super().node(configuration)
        if not hasattr(self, "hq"):
            node.environment["HEAD_OFFICE_REPORT"] = str(node.folder / "report.json")
        return node

    def reports(self, *texts):
        report = self.hq.folder / "report.json"
        wait_until(lambda: report.exists() and all(text in report.read_text() for text in texts), f"the report has {texts}", 60)

    def test_the_inventory_follows_the_values_and_the_secret(self):
        hq = self.head_office()
        self.assertIn("not applied yet", hq.command("status", check=False).stdout)
        self.assertEqual(hq.command("kubernetes", "sync-head-office", "--probe", check=False).returncode, 69)
        # The sidecar of release 0.5.0 writes no codes.
        older = hq.write("report.json", '{"problems":["site bern: no key"],"sites":1,"unlisted":[]}')
        self.assertRegex(hq.command("status", check=False).stdout, "PROBLEM +the chart's values: site bern: no key")
        older.unlink()
        write_tokens(hq)
        hq.write("oslo", "1" * 32)
        self.declare(oslo={"labels": {"region": "north", "size": "small"}, "timeZone": "Europe/Oslo"}, rome={})
        self.start_sidecar()
        self.reports("site rome: cannot read the Secret's key rome")
        self.assertRegex(hq.command("status", check=False).stdout, "PROBLEM.*site rome")
        self.reports('"chart_site_failed"')
        hq.command("kubernetes", "sync-head-office", "--probe")
        self.expect(hq.push("site/app", "1", Image("app"), basic("ci", "edgenode_" + "c" * 32)), 201)
        [secret] = parse_yaml(hq.command("kubernetes", "join-secret", "oslo", *self.paths).stdout)
        first = base64.b64decode(secret["data"]["token"]).decode()
        self.machine("oslo-1").command("join", first)
        self.site("set", "oslo", "--label", "by=hand")
        by_hand = self.site("token", "oslo")["token"]

        hq.write("oslo", "2" * 32)
        hq.write("rome", "3" * 32)
        hq.write("ci-token", "too short")
        self.declare(oslo={"labels": {"region": "west"}}, rome={})
        wait_until(lambda: "west" in hq.command("site", "list").stdout, "the label changes", 60)
        self.reports("the previous tokens stay valid")
        [oslo] = self.site("show", "oslo")["sites"]
        self.assertEqual((oslo["labels"], oslo.get("time_zone"), oslo["state"]), (["by=hand", "region=west"], None, "enrolled"))
        self.assertIn("revoked", self.machine("oslo-2").command("join", first, check=False).stderr)
        self.machine("oslo-3").command("join", by_hand)

        write_tokens(hq, ci="d")
        self.declare(rome={})
        self.reports('"problems":[]', '"unlisted":["oslo"]')
        self.assertEqual([site["name"] for site in self.site("list")["sites"]], ["oslo", "rome"])
        self.expect(hq.push("site/app", "2", Image("app"), basic("ci", "edgenode_" + "c" * 32)), 401)
        self.expect(hq.push("site/app", "2", Image("app"), basic("ci", "edgenode_" + "d" * 32)), 201)
        log = (hq.folder / "sidecar.log").read_text()
        self.assertIn("edgenode site remove oslo", log)
        self.assertNotRegex(log, r"(.)\1{31}|edgenode-site-")

    @at_date_of("head-office-chart")
    def test_the_saved_state_revokes_the_token_of_an_earlier_secret(self):
        hq = self.head_office()
        write_tokens(hq)
        self.site("add", "oslo", "--label", "region=north", "--token-file", hq.write("oslo", "1" * 32))
        shutil.copy(FIXTURE / "chart-sites.json", data(hq))
        hq.write("oslo", "2" * 32)
        self.declare(oslo={})
        self.start_sidecar()
        self.reports('"problems":[]')
        listing = self.site("show", "oslo")
        self.assertEqual((listing["sites"][0]["labels"], len(listing["tokens"])), ([], 1))


@needs_tools("checkers/bin/kube-apiserver")
class Keys(SiteScenario):
    @classmethod
    def setUpClass(cls):
        cls.server = APIServer(cls.addClassCleanup)

    def create_secret(self, content=None):
        self.namespace, api = f"test-{free_port()}", self.server.request
        api("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace}})
        rbac, name = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{self.namespace}", {"name": "edgenode"}
        api("POST", f"{rbac}/roles", {"metadata": name, "rules": [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["get", "patch"]}]})
        api("POST", f"{rbac}/rolebindings", {"metadata": name, "roleRef": {"kind": "Role", **name}, "subjects": [{"kind": "User", **name}]})
        api("POST", f"/api/v1/namespaces/{self.namespace}/secrets", {"metadata": {"name": "keys"}, "data": content})

    def pod(self, number):
        node = self.machine(f"edgenode-{number}", '[cluster]\nkubernetes_secret = "cluster"\n')
        write_tokens(node)
        node.environment |= self.server.environment | {
            "EDGENODE_NODE_LISTEN": "0.0.0.0:4890",
            "EDGENODE_KEEP_TOKEN_FILE": str(node.write("token", "reader")),
            "EDGENODE_KEEP_CA_FILE": str(self.server.ca),
        }
        return node

    def prepare(self, node, *hosts, check=True):
        node.write("namespace", self.namespace)
        names = [f"--name={host}" for host in hosts or ["edge.corp.example"]]
        return node.command("kubernetes", "prepare-head-office", "--keys-secret=keys", "--registry=site", "--secret-dir", node.folder, *names, check=check)

    def identity(self, node):
        return json.loads(node.command("tls", "show", "--json").stdout)["pin"], node.command("tls", "show", "--ca").stdout

    def test_pods_that_start_at_once_share_one_ca(self):
        self.create_secret()
        pods, identities = [self.pod(0), self.pod(1)], []
        for hosts in ["edge.corp.example"], ["new.corp.example", "edge.corp.example"]:
            with ThreadPoolExecutor() as pool:
                list(pool.map(lambda pod, hosts=hosts: self.prepare(pod, *hosts), pods))
            identities.append(self.identity(pods[0]))
            self.assertEqual(self.identity(pods[1]), identities[-1])
        self.assertEqual([a == b for a, b in zip(*identities)], [True, False])
        self.assertNotEqual(pods[0].command("key").stdout, pods[1].command("key").stdout)

        self.create_secret()
        self.prepare(pods[0])
        self.prepare(replaced := self.pod(1))
        self.assertEqual(self.identity(replaced), identities[-1])
        self.create_secret()
        self.prepare(self.pod(0))
        self.assertIn("the volume has other TLS keys", self.prepare(pods[1], check=False).stderr)
        self.assertEqual(self.identity(pods[1]), identities[-1])

    def test_a_hosted_table_in_the_values_replaces_the_default(self):
        self.create_secret()
        self.prepare(pod := self.pod(0))
        self.assertIn('delete = ["role:admin"]', (pod.folder / "conf.d/setup.toml").read_text())
        (pod.folder / "conf.d/setup.toml").unlink()
        pod.write("conf.d/values.toml", '[[registry.hosted]]\nname = "site"\npush = ["token:ci"]\nexpire_untagged = "7d"\n')
        self.prepare(pod)
        self.assertNotIn("registry.hosted", (pod.folder / "conf.d/setup.toml").read_text())

    @at_date_of("head-office-chart")
    def test_a_new_volume_gets_the_keys_of_a_saved_secret(self):
        saved = json.loads((FIXTURE / "keys.json").read_text())
        self.create_secret(saved)
        self.prepare(pod := self.pod(0))
        self.assertEqual(self.identity(pod)[1].encode(), base64.b64decode(saved["ca.crt"]))
        self.assertEqual((data(pod) / "node.key").read_bytes(), base64.b64decode(saved["node.edgenode-0.key"]))
