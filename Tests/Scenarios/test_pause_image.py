"""`[keep]` with Node objects whose lists of images are truncated, and with imported images (docs/images.md)."""

import json
import ssl
import subprocess
import time
from http.server import BaseHTTPRequestHandler

from harness import Node, wait_until
from rollouts import RolloutScenario, pins
from upstreams import Image, Server

LARGE = [f"registry.test/app:{number}" for number in range(50)]


class PauseImage(RolloutScenario):
    def answer(self, request: BaseHTTPRequestHandler) -> tuple[int, dict[str, str], bytes]:
        """Ends each watch at once, so that the node lists again."""
        items = [{"metadata": {"uid": str(uid)}, "status": {"images": [{"names": [name]} for name in names]}} for uid, names in enumerate(self.machines)]
        for item in items:
            item["status"]["nodeInfo"] = {"containerRuntimeVersion": "containerd://1.7.27"}
        pods = [{"metadata": {"uid": str(uid)}, "spec": {"containers": [container]}} for uid, container in enumerate(self.containers)]
        page = {"metadata": {}, "items": items if "/nodes" in request.path else pods if "/pods" in request.path else []}
        return 200, {}, b"" if "watch=" in request.path else json.dumps(page).encode()

    def watching_node(self, settings: str = "") -> Node:
        self.source, api, node = self.registry(), self.serve(Server()), self.node()
        for tag in "12":
            self.source.add("pause", tag, Image(tag))
        self.machines, self.containers, api.hook = [LARGE], [], self.answer
        certificate, key = node.folder / "api.crt", node.folder / "api.key"
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=api -addext subjectAltName=IP:127.0.0.1"
        subprocess.run([*request.split(), "-keyout", key, "-out", certificate], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        api.listener.get_request = lambda: (context.wrap_socket(api.listener.socket.accept()[0], server_side=True), None)
        keep = f'[keep]\nkubernetes = true\napi_server = "{api.url.replace("http", "https")}"\nca_file = "{certificate}"\n'
        keep += f'token_file = "{node.write("token", "reader")}"\n'
        upstream = self.upstream(self.source)
        node.configure(upstream + upstream.replace("registry.test", "registry.k8s.io") + keep + settings)
        return node

    def test_containerd_names_it(self) -> None:
        for configured, repository in ("registry.test/sandbox:3.8", "registry.test/sandbox"), (None, "registry.k8s.io/pause"):
            node, image = self.watching_node(), Image(repository)
            self.source.add(repository.split("/")[1], "3.8", image)
            report = {"sandboxImage": configured, "problems": [], "hostsDirectory": str(node.folder)}
            node.environment["CONTAINERD_REPORT"] = str(node.write("report.json", json.dumps(report)))
            node.start()
            wait_until(lambda node=node: "1 of 1 images" in node.command("status").stdout, "the pause image is stored")
            self.assertEqual(pins(node), [f"oci/{repository}@{image.digest}"])
            self.assertEqual(json.loads(node.command("status", "--json").stdout)["node"]["keep"]["problems"], [])

    def test_every_failure_is_listed_except_for_imported_images(self) -> None:
        node = self.watching_node()
        self.machines = [["registry.test/pause:1"]]
        imported = [{"image": "localhost/edgenode:1"}] + [{"image": f"registry.test/{name}:1", "imagePullPolicy": "Never"} for name in ("dev", "till")]
        self.containers = imported + [{"image": f"registry.test/{name}:1"} for name in ("kiosk", "till")]
        node.start()
        wait_until(lambda: "1 of 3 images in use are stored; 2 imported" in node.command("status").stdout, "all images were tried")
        problems = [line.split()[1] for line in node.command("status").stdout.splitlines() if line.startswith("PROBLEM")]
        self.assertEqual(problems, ["registry.test/kiosk:1", "registry.test/till:1"])
        self.containers = imported
        wait_until(lambda: "1 of 1 images in use are stored; 3 imported" in node.command("status").stdout, "the pods are gone")
        self.assertNotIn("PROBLEM", node.command("status").stdout)

    def test_it_is_kept_until_another_replaces_it(self) -> None:
        node = self.watching_node('after_last_use = "1s"\ninterval = "1s"\n')
        old, new = (f"oci/registry.test/pause@{Image(tag).digest}" for tag in "12")
        node.start()
        wait_until(lambda: "add it to keep.images" in node.command("status").stdout, "the unknown pause image is reported")
        self.machines = [["registry.test/pause:1"]]
        wait_until(lambda: pins(node) == [old], "the pause image is pinned")
        self.machines = [LARGE, ["registry.test/pause:2"]]
        self.restart(node)
        wait_until(lambda: new in pins(node), "the second machine's image is pinned")
        time.sleep(4)
        self.assertEqual(set(pins(node)), {old, new})
        self.assertNotIn("keep.images", node.command("status").stdout)
        self.machines = [["registry.test/pause:2"]]
        wait_until(lambda: pins(node) == [new], "the replaced image is released")
