"""Nodes form a cluster through a Secret of a real kube-apiserver, with the chart's permissions (docs/reference/clusters.md)."""

import base64
import json
import re
import time
from concurrent.futures import ThreadPoolExecutor

from api_server import MERGE, APIServer, chart_object
from client_protocol import SimulatedTill, Token
from cluster import copy_data, trust
from dates import at_date_of
from harness import ROOT, Node, wait_until
from ports import free_network, free_port
from requirements import needs_tools
from sites import SiteScenario
from upstreams import Image

FIXTURE = ROOT / "Tests/Data/releases/kubernetes-secret"
TRUST = ROOT / "Tests/Data/releases/zone-trust"


def files(node):
    return node.folder / ".local/share/edgenode/cluster"


def report(node):
    return json.loads(node.command("peers", "--json", check=False).stdout or "{}")


def problems(node):
    return "\n".join(re.findall(r"^PROBLEM.*", node.command("status", check=False).stdout, re.MULTILINE))


def cluster_findings(node):
    found = json.loads(node.command("doctor", "--json", check=False).stdout)
    subjects = "cluster", "member", "members", "membership", "root key", "seed", "certificate"
    return [finding for finding in found if finding["verdict"] != "ok" and finding["subject"] in subjects]


def wait_for(condition, what):
    """Polls slowly, because the conditions start processes."""
    return wait_until(lambda: condition() or time.sleep(0.7), what)


@needs_tools("checkers/bin/kube-apiserver")
class PodCluster(SiteScenario):
    @classmethod
    def setUpClass(cls):
        cls.server = APIServer(cls.addClassCleanup)

    def setUp(self):
        self.api, self.network, self.port = self.server.request, free_network(), free_port()
        self.namespace = f"test-{self.port}"
        self.base = f"/api/v1/namespaces/{self.namespace}"
        self.secret, self.labels = f"{self.base}/secrets/edgenode-cluster", chart_object("Secret")["metadata"]["labels"]
        self.api("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace}})
        rbac, name = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{self.namespace}", {"name": "edgenode"}
        self.api("POST", f"{rbac}/roles", {"metadata": name, "rules": chart_object("Role")["rules"]})
        self.api("POST", f"{rbac}/rolebindings", {"metadata": name, "roleRef": {"kind": "Role", **name}, "subjects": [{"kind": "User", **name}]})
        self.create_secret()

    def create_secret(self):
        self.api("POST", f"{self.base}/secrets", {"metadata": {"name": "edgenode-cluster", "labels": self.labels}})

    def keys(self):
        return self.api("GET", self.secret).get("data")

    def set_keys(self, data):
        self.api("PATCH", self.secret, {"data": data}, MERGE)

    def pod(self, number, start=True):
        name, address = f"pod-{number}", f"{self.network}.{number}"
        spec = {"hostNetwork": True, "containers": [{"name": "edgenode", "image": "edgenode"}]}
        self.api("POST", f"{self.base}/pods", {"metadata": {"name": name, "labels": self.labels}, "spec": spec})
        self.api("PATCH", f"{self.base}/pods/{name}/status", {"status": {"podIP": address}}, MERGE)
        node = self.machine(name, '[cluster]\nkubernetes_secret = "edgenode-cluster"\n')
        node.write("namespace", self.namespace)
        node.environment |= self.server.environment | {
            "EDGENODE_NODE_LISTEN": f"127.0.0.1:{free_port()}",
            "EDGENODE_CLUSTER_LISTEN": f"{address}:{self.port}",
            "EDGENODE_CLUSTER_JOIN_TOKEN_FILE": str(node.folder / "join"),
            "EDGENODE_KEEP_TOKEN_FILE": str(node.write("token", "reader")),
            "EDGENODE_KEEP_CA_FILE": str(self.server.ca),
        }
        if start:
            node.start()
        return node

    def formed(self, *nodes):
        """Waits until the nodes are each other's live peers, and returns the cluster's ID."""
        for node in nodes:
            wait_for(lambda n=node: [p["state"] for p in report(n).get("peers", [])].count("alive") == len(nodes) - 1, "peers are alive")
        (cluster,) = {report(node)["cluster"] for node in nodes}
        return cluster

    def test_any_pod_admits_and_removes_client_nodes(self):
        one, two = self.pod(1), self.pod(2)
        self.formed(one, two)
        self.assertIn("node.listen", two.command("cluster", "invite", "--client", check=False).stderr)
        token = Token(two.command("cluster", "invite", "--client", "--address", f"127.0.0.1:{one.port}").stdout)
        till = SimulatedTill("runner-1")
        self.expect(till.join(token, one), 200)
        self.expect(till.report(one), 200)
        two.command("cluster", "revoke", "runner-1")
        wait_until(lambda: till.refresh(one).status == 410, "the other pod refuses the client node")

    def test_pods_form_one_cluster_that_outlives_the_secret_and_the_api(self):
        nodes = [self.pod(number, start=False) for number in (1, 2, 3)]
        with ThreadPoolExecutor() as pool:
            list(pool.map(Node.start, nodes))
        cluster, keys = self.formed(*nodes), self.keys()
        self.assertNotIn("another cluster", "".join(node.log for node in nodes))
        self.assertEqual(report(nodes[0])["roles"], ["private", "resolver"])
        self.assertEqual(trust(nodes[0]), ["trusted"] * 3)
        wait_for(lambda: json.loads(nodes[0].command("status", "--json").stdout)["node"]["survival"]["nodes"] == 3, "the pods are one site")
        self.assertEqual((problems(nodes[0]), cluster_findings(nodes[0])), ("", []))
        self.assertEqual({file.stat().st_mode & 0o077 for file in files(nodes[0]).iterdir()}, {0})
        self.set_keys(None)
        nodes.pop().stop()
        self.api("DELETE", f"{self.base}/pods/pod-3?gracePeriodSeconds=0")
        self.assertEqual(wait_for(self.keys, "a member fills the Secret"), keys)
        wait_for(lambda: len(report(nodes[0])["peers"]) == 1, "the removed machine is no longer listed")

        for node in nodes:
            node.stop()
            node.environment["KUBERNETES_SERVICE_PORT"] = str(free_port())
        for node in nodes:
            node.start()
        self.assertEqual(self.formed(*nodes), cluster)
        self.assertEqual(problems(nodes[0]), "")

    @at_date_of("kubernetes-secret")
    def test_a_new_pod_joins_with_a_released_secret(self):
        self.set_keys(json.loads((FIXTURE / "secret.json").read_text()))
        old = self.pod(1, start=False)
        copy_data(FIXTURE / "data", old)
        old.start()
        self.formed(old, self.pod(2))
        self.assertNotIn("joined the cluster", old.log)

    @at_date_of("zone-trust")
    def test_new_pods_are_trusted_once_an_existing_cluster_is(self):
        first = self.pod(1, start=False)
        copy_data(TRUST / "before/n1", first)
        first.start()
        second, third = self.pod(2), self.pod(3)
        self.formed(first, second, third)
        self.assertEqual(trust(first), ["untrusted"] * 3)
        first.command("cluster", "trust")
        wait_for(lambda: self.keys()["trusted"] == self.keys()["root"], "the Secret grants trust")
        fourth = self.pod(4)
        self.formed(first, second, third, fourth)
        wait_for(lambda: trust(fourth) == ["trusted"] * 4, "all pods are trusted")

    @at_date_of("zone-trust")
    def test_a_released_secret_grants_trust(self):
        self.set_keys(json.loads((TRUST / "secret.json").read_text()))
        nodes = [self.pod(number) for number in (1, 2, 3)]
        self.formed(*nodes)
        self.assertEqual((trust(nodes[0]), report(nodes[0])["roles"]), (["trusted"] * 3, ["private"]))

    def test_a_missing_or_invalid_secret_is_reported_until_it_is_fixed(self):
        self.set_keys({"root": base64.b64encode(b"invalid").decode()})
        node = self.pod(1)
        wait_for(lambda: "does not contain valid cluster keys" in problems(node), "the invalid Secret is reported")
        self.api("DELETE", self.secret)
        wait_for(lambda: "status 404; create it" in problems(node), "the missing Secret is reported")
        self.create_secret()
        wait_for((files(node) / "pods.json").exists, "the node joins")
        self.assertEqual((problems(node), cluster_findings(node)), ("", []))

    def test_rotation_revocation_and_reinstallation(self):
        first, second = self.pod(1), self.pod(2)
        cluster, retired = self.formed(first, second), self.keys()
        second.command("cluster", "rotate")
        # A pod reads the Secret before it has the new keys.
        for node in first, second:
            node.stop()
        self.set_keys(retired)
        third = self.pod(3)
        for node in first, second:
            node.start()
        self.assertEqual(self.formed(first, second, third), cluster)
        key = (files(second) / "root.key").read_bytes()
        wait_for(lambda: (files(first) / "root.key").read_bytes() == key, "the new root key spreads")
        first.command("cluster", "revoke", "pod-3")
        self.formed(first, second)

        for node in first, second, third:
            node.stop()
            (files(node) / "root.key").unlink()
        self.set_keys(None)
        for node in first, second:
            node.start()
            wait_for(lambda n=node: report(n).get("cluster", cluster) != cluster, "the node is in a new cluster")
        self.formed(first, second)

    def test_a_manual_cluster_is_kept_and_admits_new_machines(self):
        first, second, late = (self.pod(number, start=False) for number in (1, 2, 3))
        created = first.command("cluster", "init", "--zone", "oslo").stdout
        late.write("join", first.command("cluster", "invite", "--reusable", "--valid", "1ms").stdout)
        second.command("join", first.command("cluster", "invite", "--zone", "oslo").stdout.strip())
        second.start()
        late.start()
        wait_for(lambda: "the join token has expired" in problems(late), "the expired token is reported")
        self.assertIsNone(self.keys())
        first.start()
        self.assertIn(self.formed(first, second, late), created)
        self.assertEqual((report(late)["zone"], report(late)["roles"], problems(late)), ("oslo", ["private"], ""))
        self.assertEqual(trust(late), ["trusted"] * 3)
        self.assertFalse((files(late) / "root.key").exists())

    def test_running_pods_follow_the_token_of_another_cluster(self):
        nodes, outside = [self.pod(1), self.pod(2)], self.machine("outside")
        self.formed(*nodes)
        outside.command("cluster", "init")
        outside.start()
        token = outside.command("cluster", "invite", "--reusable").stdout
        for node in nodes:
            node.write("join", token)
        self.formed(outside, *nodes)
        self.assertEqual(problems(nodes[0]), "")

    def test_running_pods_join_a_site(self):
        hq, nodes = self.head_office(), [self.pod(1), self.pod(2)]
        self.expect(hq.push("site/till", "1", Image("till"), hq.ci), 201)
        cluster, revoked = self.formed(*nodes), self.add_site("shop-oslo")
        self.site("revoke", revoked)
        nodes[0].write("join", revoked)
        wait_for(lambda: "failed to join the site" in problems(nodes[0]), "the revoked token is reported")
        token = self.site("token", "shop-oslo")["token"]
        for node in nodes:
            node.write("join", token)
            wait_for(lambda n=node: report(n).get("cluster", cluster) != cluster, "the node is in the site's cluster")
        self.formed(*nodes)
        for node in nodes:
            # containerd uses plain HTTP and names the registry in `ns`.
            self.expect(Node.ask(node, "GET", f"/v2/site/till/manifests/1?ns={hq.host}"), 200)
            self.assertEqual(problems(node), "")
            self.assertFalse((files(node) / "root.key").exists())
