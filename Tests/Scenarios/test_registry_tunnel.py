"""An enrolled node as dockerd's HTTPS proxy (docs/fleet/client-nodes.md)."""

import ctypes
import http.client
import io
import json
import os
import re
import shutil
import socket
import ssl
import tarfile

from dates import at_date_of
from full_stores import data_directory
from harness import ROOT, Reply, basic, token, token_table, wait_until
from machines import Machine
from networks import CLONE_NEWNET
from ports import free_port
from requirements import needs_root, needs_tools
from sites import SiteScenario
from upstreams import Image, Registry, Server, descriptor, digest_of

FIXTURES = ROOT / "Tests/Data/releases"
# The head office on port 443, and another registry.
HEAD_OFFICE, OTHER = "hq.corp.example", "registry.corp.example:5000"
ADDRESS = "203.0.113.7:4890"


def unpackable_image(name):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as files:
        files.addfile(tarfile.TarInfo(name))
    layer = archive.getvalue()
    config = json.dumps({"architecture": "amd64", "os": "linux", "config": {}, "rootfs": {"type": "layers", "diff_ids": [digest_of(layer)]}}).encode()
    image = Image(name, layer, config=descriptor(config, "application/vnd.oci.image.config.v1+json"))
    image.blobs = {digest_of(blob): blob for blob in (config, layer)}
    return image


def settings_of(node):
    reply = node.ask("GET", "/client-config")
    return json.loads(reply.body) if reply.status == 200 else {}


def ask_through(node, authority, ca, method, path, login=None):
    host, _, port = authority.rpartition(":")
    connection = http.client.HTTPSConnection("127.0.0.1", node.port, timeout=60, context=ssl.create_default_context(cadata=ca))
    connection.set_tunnel(host, int(port))
    try:
        connection.request(method, path, headers={"Authorization": login} if login else {})
        response = connection.getresponse()
        return Reply(response.status, response.headers, response.read())
    finally:
        connection.close()


class TunnelScenario(SiteScenario):
    def open_shop(self, more=""):
        """Rolls out an image of each registry, and then stops the head office."""
        self.hosted, self.foreign = unpackable_image("hosted"), unpackable_image("foreign")
        registry = self.serve(Registry())
        registry.add("team/app", "1", self.foreign)
        self.head_office(f'[registry]\npublic = false\nhosts = ["{HEAD_OFFICE}", "{ADDRESS}"]\n{registry.table(OTHER)}')
        self.expect(self.hq.push("site/till", "1", self.hosted, self.hq.ci), 201)
        self.shop = self.enrolled_shop("oslo", more=more)
        images = self.hq.write("images.txt", f"site/till:1\n{OTHER}/team/app:1\n")
        self.hq.command("rollout", "create", "till", "--from", images, "--to", "oslo")
        self.hq.command("rollout", "wait", "till", "--timeout", "100s")
        wait_until(lambda: OTHER in str(settings_of(self.shop)), "the shop learns the names")
        self.hq.stop()


class Protocol(TunnelScenario):
    def test_a_tunnel_leads_only_to_its_registry(self):
        self.open_shop("[tls]\nallow_http = false\n" + token_table("till"))
        ca = settings_of(self.shop)["registryAuthority"]

        def ask(authority, method, path, login=None):
            return ask_through(self.shop, authority, ca, method, path, login)

        for authority in f"{HEAD_OFFICE}:443", ADDRESS:
            self.assertEqual(self.expect(ask(authority, "GET", "/v2/site/till/manifests/1"), 200).body, self.hosted.manifest)
        for query in "", "?ns=docker.io":
            self.assertEqual(self.expect(ask(OTHER, "GET", f"/v2/team/app/manifests/1{query}"), 200).body, self.foreign.manifest)
        self.assertEqual(ask(OTHER, "GET", f"/v2/team/app/blobs/{self.foreign.layer_digest}").body, self.foreign.layer)
        self.expect(ask(ADDRESS, "GET", "/client-config"), 404)
        for method, path in ("GET", "/client-config"), ("POST", "/v2/team/app/blobs/uploads/"), ("GET", "/v2/"):
            self.assertIn(f"{OTHER} cannot be reached".encode(), self.expect(ask(OTHER, method, path, basic("robot", "secret")), 502).body)
        for path in "/v2/", "/v2/token":
            self.expect(ask(OTHER, "GET", path, token("till")), 200)

        bystander = self.serve(Server())
        for authority in bystander.url.removeprefix("http://"), f"{HEAD_OFFICE}:22":
            with self.assertRaisesRegex(OSError, "405 edgenode does not serve"):
                ask(authority, "GET", "/v2/")
        self.assertEqual(bystander.requests, [])
        for pieces, status in ((b"CONN", f"ECT {OTHER} HTTP/1.1\r".encode(), b"\n\r\n"), b"200"), ((b"CONNECT / HTTP/1.1\r\n\r\n",), b"400"):
            with socket.create_connection(("127.0.0.1", self.shop.port), 30) as connection:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                for piece in pieces:
                    connection.sendall(piece)
                    # Gives the node time to read the piece by itself.
                    self.shop.ask("GET", "/healthz")
                self.assertEqual(connection.recv(100).split()[1], status)

    def test_the_ca_is_valid_for_all_nodes_of_its_site_and_no_other(self):
        self.head_office(f'[registry]\npublic = false\nhosts = ["{HEAD_OFFICE}"]\n')
        first, stranger = self.enrolled_shop("oslo"), self.enrolled_shop("bergen")
        second = self.join(first.token, "oslo-2", more="[access]\nrequire_login = true\n" + token_table("till"))
        ca = wait_until(lambda: settings_of(first), "the shop learns the names")["registryAuthority"]
        for node in second, stranger:
            wait_until(lambda node=node: settings_of(node), "the shop learns the names")

        def ask(node, login=None):
            return ask_through(node, f"{HEAD_OFFICE}:443", ca, "GET", "/v2/site/till/manifests/1", login)

        self.expect(ask(second), 401)
        challenge = ask_through(second, f"{HEAD_OFFICE}:443", ca, "GET", "/v2/").headers["WWW-Authenticate"]
        self.assertIn(f'realm="https://{HEAD_OFFICE}/v2/token"', challenge)
        self.assertNotEqual(ask(second, token("till")).status, 401)
        with self.assertRaises(ssl.SSLCertVerificationError):
            ask(stranger)
        with self.assertRaisesRegex(OSError, "405"):
            ask(self.hq)
        first.stop()
        (data_directory(first) / "site/tls/registry-ca.pem").write_text("damaged")
        first.start()
        self.expect(ask(first), 404)

    @at_date_of("registry-authority")
    def test_a_stored_ca_is_kept(self):
        node, name = self.machine("box"), "site/tls/registry-ca.pem"
        (data_directory(node) / "site/tls").mkdir(parents=True)
        for fixture, path in ("site-enrollment", "site/enrollment.json"), ("site-enrollment", "node.key"), ("registry-authority", name):
            shutil.copyfile(FIXTURES / fixture / path, data_directory(node) / path).chmod(0o600)
        node.environment["EDGENODE_UPSTREAM_PARENT"] = f"https://127.0.0.1:{free_port()}"
        node.start()
        self.assertTrue((data_directory(node) / "site/tls/node.crt").exists())
        self.assertEqual((data_directory(node) / name).read_text(), (FIXTURES / "registry-authority" / name).read_text())


@needs_root
@needs_tools("systemd-root/.stamp")
class Docker(TunnelScenario):
    """The nodes run in the network namespace of a machine that has no DNS server."""

    def setUp(self):
        self.till = Machine(self, "client")
        libc = ctypes.CDLL(None)
        original, inside = (os.open(f"/proc/{process}/ns/net", os.O_RDONLY) for process in ("thread-self", self.till.pid))
        for descriptor_ in original, inside:
            self.addCleanup(os.close, descriptor_)
        self.assertEqual(libc.setns(inside, CLONE_NEWNET), 0)
        self.addCleanup(libc.setns, original, CLONE_NEWNET)
        self.open_shop()

    def apply(self, target="docker", status=0):
        script = self.expect(self.shop.ask("GET", f"/client-config/{target}"), 200).body.decode()
        output = self.till.run("sh && echo 0 || echo $?", script)
        self.assertEqual(int(output.split()[-1]), status, output)
        return output

    def assert_pulls(self):
        for name in f"{HEAD_OFFICE}/site/till:1", f"{ADDRESS}/site/till:1", f"{OTHER}/team/app:1":
            self.till.run(f"docker pull {name}")

    def test_a_pending_restart_ends_at_the_first_refresh_after_it(self):
        def codes():
            self.till.run("systemctl start edgenode-refresh", check=False)
            status = json.loads(self.shop.command("status", "--json", check=False).stdout)
            return re.findall(r'"code": "((?:restart|client)_\w+)"', json.dumps(status))

        self.till.run("""
            systemctl start docker && tar -c -T /dev/null | docker import - empty
            docker run -d --name app --network none -v /usr:/usr -v /usr/lib:/lib -v /usr/lib64:/lib64 empty /usr/bin/sleep 600""")
        self.assertNotIn("does not pull", self.apply(status=73))
        self.assertEqual(codes(), ["restart_pending"])
        self.till.run("touch -d '10 minutes ago' /etc/edgenode-relay/failed-check")
        self.assertEqual(codes(), ["restart_pending"])
        self.till.run("docker kill app && systemctl restart docker")
        self.assertEqual(codes(), [])
        self.assert_pulls()

    def test_docker_keeps_its_proxy_and_its_containers(self):
        proxy = self.serve(Server())
        proxy.hook = lambda request: (403, {}, b"")
        self.till.run(f"""
            printf 'HTTPS_PROXY={proxy.url}\\nNO_PROXY=.corp.example,203.0.113.0/24,own.example\\n' >>/etc/default/docker
            echo '192.0.2.1 old.corp.example # edgenode' >>/etc/hosts
            systemctl start docker && tar -c -T /dev/null | docker import - empty
            docker run -d --name app --network none -v /usr:/usr -v /usr/lib:/lib -v /usr/lib64:/lib64 empty /usr/bin/sleep 600""")
        self.assertIn("?restart=yes", self.apply(status=73))
        self.till.run("docker top app && grep old.corp /etc/hosts")
        proxy.requests.clear()
        self.assertIn("restarted docker", self.apply("docker?restart=yes"))
        self.assertNotIn("restarted", self.apply())
        self.assertNotIn("edgenode", self.till.run("cat /etc/hosts"))
        self.assert_pulls()
        self.assertEqual(proxy.requests, [])
        self.assertIn("earlier proxy", self.till.run("docker pull unknown.example/app", check=False))
        self.assertIn(("CONNECT", "unknown.example:443", None), proxy.requests)
        ca = settings_of(self.shop)["registryAuthority"].splitlines()[1]
        trusting = self.till.run(f"grep -RlsF -e {ca} /etc/ssl /etc/docker /usr/local/share || true").split()
        self.assertEqual({"/".join(path.split("/")[:4]) for path in trusting}, {"/etc/docker/certs.d", "/etc/docker/edgenode-ca"})
        self.apply("uninstall")
        self.assertEqual(self.till.run("docker info --format '{{.HTTPSProxy}}'").strip(), proxy.url)

    def test_an_init_script_passes_the_proxy_to_dockerd(self):
        # The machine may not raise its limits.
        self.till.run("sed -i 's/ulimit/:/' /etc/init.d/docker")
        self.till.run("rm -r /run/systemd/system && /etc/init.d/docker start && until docker ps; do sleep 1; done")
        self.assertIn("restarted docker", self.apply())
        self.assert_pulls()
        self.assertIn("edgenode does not serve", self.till.run("docker pull unknown.example/app", check=False))
