"""The built-in CA, and HTTP beside HTTPS (docs/access.md)."""

import re
import socket
import ssl
import subprocess
import time

from harness import wait_until
from layer_updates import UpdateScenario, below
from upstreams import Image


def authority(node):
    return next(node.folder.rglob("tls/ca.crt"))


def handshake(node, name, trusted, delay=0):
    """Returns the node's certificate if it is valid for `name` and serves a request."""
    try:
        with socket.create_connection(("127.0.0.1", node.port), 30) as plain:
            time.sleep(delay)
            with ssl.create_default_context(cafile=trusted).wrap_socket(plain, server_hostname=name) as secure:
                certificate = secure.getpeercert()
                secure.sendall(b"GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n")
                return certificate if b" 200 " in secure.recv(100) else None
    except OSError:
        return None


def openssl(folder, script):
    return subprocess.run(script, shell=True, cwd=folder, capture_output=True, text=True, check=False)


class OneNode(UpdateScenario):
    def test_https_starts_without_a_restart_and_http_can_be_ended(self):
        node = self.node('[tls]\nnames = ["edge.corp.example"]\n')
        node.command("tls", "init")
        trusted = authority(node)
        wait_until(lambda: handshake(node, "edge.corp.example", trusted), "HTTPS is served")
        self.assertTrue(handshake(node, "127.0.0.1", trusted, delay=1.5))
        self.assertIsNone(handshake(node, "other.corp.example", trusted))
        self.assertEqual({path.stat().st_mode & 0o777 for path in trusted.parent.glob("*.key")}, {0o600})

        self.expect(node.ask("GET", "/healthz", source="127.0.0.9"), 200)
        self.assertRegex(node.command("status").stdout, r"still on HTTP +127.0.0.9 \(")
        self.assertNotIn(b"127.0.0.9", node.ask("GET", "/api/v1/status").body)

        node.configure('[tls]\nallow_http = false\nnames = ["edge.internal", "bank.example"]\n')
        node.command("reload")
        self.assertIn(b"https://", self.expect(node.ask("GET", "/healthz"), 400).body)
        wait_until(lambda: handshake(node, "edge.internal", trusted), "the certificate has the new name")
        self.assertRegex(node.command("tls", "show").stdout, "not covered +bank.example")
        before = trusted.read_text()
        node.stop()
        node.start()
        self.assertTrue(handshake(node, "edge.internal", trusted))
        self.assertEqual(trusted.read_text(), before)

    def test_a_stolen_key_cannot_certify_other_names_and_clocks_may_be_wrong(self):
        node = self.node()
        node.configure('[node]\nname = "app"\n')
        node.command("tls", "init", "--permit", "corp.example", "--permit", "203.0.113.0/25")
        folder = authority(node).parent
        for time_of_day in 100, int(time.time()) + 700 * 86400:
            self.assertEqual(openssl(folder, f"openssl verify -x509_strict -attime {time_of_day} -CAfile ca.crt node.crt").returncode, 0)
        allowed = "DNS:a.corp.example", "DNS:app", "IP:203.0.113.127", "IP:10.1.2.3", "IP:fd00::1"
        for name in *allowed, "DNS:bank.example", "DNS:bank.app", "IP:203.0.113.128", "IP:2001:db8::1":
            forge = f"openssl req -x509 -CA ca.crt -CAkey ca.key -key node.key -subj /O=x -addext subjectAltName={name} -out forged.pem"
            result = openssl(folder, f"{forge} && openssl verify -CAfile ca.crt forged.pem")
            self.assertEqual("subtree violation" not in result.stderr, name in allowed, name + result.stderr)
            self.assertEqual(result.returncode == 0, name in allowed, name + result.stderr)

    def test_a_certificate_that_is_about_to_expire_is_renewed(self):
        node = self.node()
        node.configure("")
        node.command("tls", "init")
        folder = authority(node).parent
        names = openssl(folder, "openssl x509 -in node.crt -noout -ext subjectAltName").stdout.splitlines()[1].replace("IP Address", "IP").replace(" ", "")
        short = f"openssl req -x509 -CA ca.crt -CAkey ca.key -key node.key -subj /O=x -addext subjectAltName={names} -days 3 -out short.pem"
        openssl(folder, f"{short} && cat short.pem ca.crt >node.crt").check_returncode()
        node.start()

        def days():
            certificate = handshake(node, "localhost", folder / "ca.crt")
            return certificate and (ssl.cert_time_to_seconds(certificate["notAfter"]) - time.time()) / 86400

        wait_until(lambda: (days() or 0) > 700, "the certificate is renewed")

    def test_a_site_says_that_its_parent_accepts_only_https(self):
        image = Image("a")
        tables = self.upstream(self.registry(image))
        office = self.node(tables)
        settings = '[registry]\npublic = false\nfresh_for = "1s"\n[fleet]\ninterval = "1s"\n'
        shop = self.node(settings + below(office.url))
        self.pull(shop, "v1", image)
        fingerprint = re.search(r"--fingerprint (\S+)", office.command("tls", "init").stdout)[1]
        shop.stop()
        office.configure(tables + "[tls]\nallow_http = false\n")
        office.command("reload")
        shop.start()

        url = office.url.replace("http", "https")
        message = f"accepts only HTTPS.*{url}.*upstream.parent.*edgenode tls trust"
        wait_until(lambda: re.search(message, shop.log), "the log has the remedy")
        wait_until(lambda: re.search(message, shop.command("status", check=False).stdout), "the status has the remedy")
        self.assertRegex(shop.command("doctor", check=False).stdout, message)
        self.expect(shop.ask("HEAD", "/v2/registry.test/app/manifests/v2"), 502, 503)
        self.assertRegex(shop.ask("GET", "/v2/registry.test/app/manifests/v2").body.decode(), "accepts only HTTPS")
        self.pull(shop, "v1", image)

        shop.configure(settings + below(url))
        self.assertIn("has not applied the changes to upstream,", shop.command("doctor", check=False).stdout)
        shop.command("reload")
        self.assertRegex(shop.command("doctor", check=False).stdout, "(?s)trusted CA.*edgenode tls trust")
        shop.command("tls", "trust", url, "--fingerprint", fingerprint)
        shop.command("reload")
        self.expect(shop.ask("GET", "/v2/registry.test/app/manifests/v2"), 404)

    def test_a_site_trusts_its_parent_by_fingerprint(self):
        image = Image("a")
        office = self.node(self.upstream(self.registry(image)))
        fingerprint = re.search(r"--fingerprint (\S+)", office.command("tls", "init").stdout)[1]
        wait_until(lambda: handshake(office, "localhost", authority(office)), "HTTPS is served")
        url = office.url.replace("http", "https")
        shop = self.node(below(url))
        self.assertNotEqual(shop.ask("GET", "/v2/registry.test/app/manifests/v1").status, 200)
        self.assertEqual(shop.command("tls", "trust", url, "--fingerprint", "sha256:" + "0" * 64, check=False).returncode, 65)
        shop.command("tls", "trust", url, "--fingerprint", fingerprint)
        shop.command("reload")
        self.pull(shop, "v1", image)

    def test_a_trusted_proxy_names_the_client(self):
        node = self.node('[access]\ntrusted_proxies = ["127.0.0.2"]\n[log]\nrequests = true\n')
        for source, path in ("127.0.0.2", "/healthz"), ("127.0.0.3", "/readyz"):
            node.ask("GET", path, headers={"X-Forwarded-For": "203.0.113.1, 192.0.2.7, 127.0.0.2"}, source=source)
        wait_until(lambda: "/readyz" in node.log, "the requests are logged")
        clients = {"/healthz": "192.0.2.7", "/readyz": "127.0.0.3"}
        for path, client in clients.items():
            self.assertIn(client, next(line for line in node.log.splitlines() if path in line))
