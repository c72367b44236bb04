"""The node keeps the images that a real kube-apiserver lists (docs/images.md), and accepts its tokens (docs/access.md)."""

import time

from api_server import APIServer, chart_object
from harness import basic, wait_until
from layer_updates import APP
from requirements import needs_tools
from rollouts import RolloutScenario, pins
from upstreams import Image


def pod_spec(image):
    return {"containers": [{"name": "app", "image": image}]}


@needs_tools("checkers/bin/kube-apiserver")
class Kubernetes(RolloutScenario):
    def check_service_account_tokens(self):
        accounts = "/api/v1/namespaces/default/serviceaccounts"
        for name in "edgenode", "till", "kiosk":
            self.api("POST", accounts, {"metadata": {"name": name}})

        def token(name, *audiences):
            return self.api("POST", f"{accounts}/{name}/token", {"spec": {"audiences": audiences}})["status"]["token"]

        node = self.node()
        node.environment |= self.server.environment
        node.configure(
            '[[access.oidc]]\nname = "k8s"\nissuer = "https://issuer.test"\naudiences = ["edgenode"]\n'
            f'keys_url = "https://kubernetes.default.svc/openid/v1/jwks"\nca_file = "{self.server.ca}"\n'
            f'token_file = "{node.write("token", token("edgenode"))}"\nclaims = {{ "kubernetes.io.namespace" = "default" }}\n'
            '[[registry.hosted]]\nname = "site"\npush = ["claim:k8s/sub=system:serviceaccount:default:till"]\n'
        )
        node.start()
        till, image = token("till", "edgenode"), Image("a")
        self.expect(node.push("site/app", "1", image, "Bearer " + till), 201)
        self.expect(node.push("site/app", "2", image, basic("till", till)), 201)
        self.expect(node.push("site/app", "3", image, "Bearer " + token("kiosk", "edgenode")), 403)
        self.assertIn(b"audience", self.expect(node.push("site/app", "3", image, "Bearer " + token("till")), 401).body)
        node.stop()

    def test_running_images_are_kept(self):
        running, moved, nightly, pause = (Image(name) for name in ("running", "moved", "nightly", "pause"))
        self.source = self.registry(running, nightly)
        self.source.add("app", "v1", moved)
        self.source.add("pause", "3.10", pause)
        node = self.node()
        self.server = APIServer(self.addCleanup)
        self.api = self.server.request
        node.configure(
            self.upstream(self.source) + f'[keep]\nkubernetes = true\napi_server = "https://127.0.0.1:{self.server.port}"\n'
            f'token_file = "{node.write("token", "reader")}"\nca_file = "{self.server.ca}"\nafter_last_use = "1s"\ninterval = "1s"\n'
        )
        node.start()
        wait_until(lambda: "status 403; allow the service account" in node.command("status").stdout, "the missing rights show")

        rbac = "/apis/rbac.authorization.k8s.io/v1"
        self.api("POST", f"{rbac}/clusterroles", {"metadata": {"name": "edgenode"}, "rules": chart_object("ClusterRole")["rules"]})
        binding = {"roleRef": {"kind": "ClusterRole", "name": "edgenode"}, "subjects": [{"kind": "User", "name": "edgenode"}]}
        self.api("POST", f"{rbac}/clusterrolebindings", {"metadata": {"name": "edgenode"}, **binding})
        wait_until(lambda: "0 of 0 images in use" in node.command("status").stdout, "the lists are read")
        self.check_service_account_tokens()

        pods, merge = "/api/v1/namespaces/default/pods", "application/merge-patch+json"
        self.api("POST", pods, {"metadata": {"name": "till"}, "spec": pod_spec(f"{APP}:v1")})
        state = {"name": "app", "image": f"{APP}:v1", "imageID": f"{APP}@{running.digest}", "ready": True, "restartCount": 0}
        self.api("PATCH", f"{pods}/till/status", {"status": {"containerStatuses": [state]}}, merge)
        template = {"spec": {**pod_spec(f"{APP}:v2"), "restartPolicy": "Never"}}
        job = {"metadata": {"name": "nightly"}, "spec": {"schedule": "0 3 * * *", "jobTemplate": {"spec": {"template": template}}}}
        self.api("POST", "/apis/batch/v1/namespaces/default/cronjobs", job)
        images = [{"names": ["registry.test/pause:3.10"]}, {"names": [f"{APP}:unused"]}]
        self.api("POST", "/api/v1/nodes", {"metadata": {"name": "host"}, "status": {"images": images}})
        lasting = {f"oci/{APP}@{nightly.digest}", f"oci/registry.test/pause@{pause.digest}"}
        everything = lasting | {f"oci/{APP}@{image.digest}" for image in (running, moved)}
        wait_until(lambda: set(pins(node)) == everything, "all images are pinned")
        wait_until(lambda: "4 of 4 images in use" in node.command("status").stdout, "all images are stored")

        self.source.down = True
        self.server.process.kill()
        self.restart(node)
        wait_until(lambda: "cannot read https://" in node.command("status").stdout, "the failed list shows")
        time.sleep(4)
        self.assertEqual(set(pins(node)), everything)
        self.pull(node, running.digest, running)
        self.assert_runs(node, "v2", nightly)

        self.source.down = False
        self.server.start()
        self.api("DELETE", f"{pods}/till?gracePeriodSeconds=0")
        wait_until(lambda: set(pins(node)) == lasting, "the pod's images are released")
