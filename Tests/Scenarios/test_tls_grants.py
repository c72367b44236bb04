"""The names that the built-in CA certifies for cluster members (docs/access.md)."""

import json
import re
import shutil

from cluster import ClusterScenario
from dates import at_date_of
from harness import ROOT, wait_until
from test_tls import authority, handshake, openssl

RELEASES = ROOT / "Tests/Data/releases"
LOOPBACK = {"localhost", "127.0.0.1", "0:0:0:0:0:0:0:1"}


def certified(node):
    """The names in the node's certificate apart from loopback, or None if it has no certificate."""
    path = next(node.folder.rglob("tls/node.crt"), None)
    if not path:
        return None
    text = openssl(path.parent, "openssl x509 -in node.crt -noout -ext subjectAltName").stdout
    return set(re.findall(r"(?:DNS|IP Address):([^,\s]+)", text)) - LOOPBACK


def wait_for_names(node, *names):
    wait_until(lambda: certified(node) == set(names), f"a certificate for exactly {names}", 60)


def grants(office):
    return {row["name"]: row for row in json.loads(office.command("tls", "grants", "--json").stdout)["members"]}


def key(node):
    return node.command("key").stdout.strip()


def batch(result):
    return re.search(r"tls grant --pending (\w+)", result.stdout)[1]


def request(node, *names):
    node.configure(f"{node.base}[tls]\nnames = {json.dumps(names)}\n")
    node.command("reload")


class Grants(ClusterScenario):
    def refused(self, node, text, *words):
        result = node.command("tls", *words, check=False)
        self.assertNotEqual(result.returncode, 0)
        self.assertIn(text, result.stderr)

    def test_a_member_gets_only_the_names_granted_to_its_key(self):
        office, shop, other = self.cluster(3, "")
        shared = "registry.corp.example"
        office.command("tls", "init", "--permit", "corp.example", "--shared", shared)
        for node in shop, other:
            wait_for_names(node, shared)
        reviewed = batch(office.command("tls", "init"))

        request(shop, "login.corp.example", "10.1.2.3", "n1.internal", "n3.internal")
        wait_until(lambda: "lacks login.corp.example" in shop.log, "the member reports the missing names")
        self.assertEqual(certified(shop), {shared})
        office.wait_for_log_match("not granted.*login.corp.example")
        self.assertRegex(shop.command("doctor", check=False).stdout, r"(?s)not valid for login.corp.example.*tls grant KEY")
        self.refused(office, "have changed", "grant", "--pending", reviewed)
        self.refused(office, "--permit bank.example", "grant", key(shop), "bank.example")
        self.refused(office, "tls.names", "grant", key(office), "a.internal")
        self.refused(office, "neither has nor requests", "withdraw", key(shop), "typo.internal")
        self.refused(office, "full key", "grant", "n2", "a.internal")
        self.refused(shop, "has no CA", "grant", key(shop), "login.corp.example")
        self.refused(shop, "another member", "init")

        office.command("tls", "withdraw", key(shop), "login.corp.example", "10.1.2.3")
        office.command("tls", "grant", "--pending", batch(office.command("tls", "grants")))
        office.command("tls", "grant", key(other), "till.corp.example")
        wait_for_names(shop, shared, "n2", "n2.internal")
        wait_for_names(other, shared, "n3", "till.corp.example")
        fingerprint = openssl(authority(shop).parent, "openssl x509 -in node.crt -outform DER | sha256sum").stdout[:64]
        (line,) = [line for line in office.log.splitlines() if fingerprint in line]
        for text in "issued a TLS certificate", key(shop), "n2.internal":
            self.assertIn(text, line)

        # Neither the name nor the TLS files of another member come with its grants.
        other.stop()
        shutil.copytree(authority(shop).parent, authority(other).parent, dirs_exist_ok=True)
        other.configure(other.base.replace("n3", "n2"))
        other.start()
        wait_for_names(other, shared, "n3", "till.corp.example")

        office.stop()
        shop.stop()
        shop.start()
        self.assertTrue(handshake(shop, "n2", authority(office)))
        self.assertEqual(list(shop.folder.rglob("ca.key")), [])
        self.assertIn("tls", [entry["name"] for entry in json.loads(shop.command("status", "--json").stdout)["node"]["certificates"]])

    def test_an_earlier_certificate_is_renewed_until_its_names_are_withdrawn(self):
        office, shop = self.cluster(2, "")
        office.command("tls", "init")
        wait_for_names(shop)
        issuer, folder = authority(office).parent, authority(shop).parent

        def restart_with(names, signer, is_first=True):
            """Installs a certificate with the subject that release 0.3.0 used."""
            shop.stop()
            if is_first:
                (issuer / "grants.json").unlink()
            command = f"openssl req -x509 {signer} -key node.key -subj '/CN=edgenode server' -addext subjectAltName={names} -days 3"
            openssl(folder, f"{command} -out old.pem && cat old.pem ca.crt >node.crt").check_returncode()
            shop.start()
            wait_until(lambda: "obtained a new TLS certificate" in shop.log, "the certificate is renewed")

        restart_with("DNS:self-signed.internal", "")
        self.assertEqual(certified(shop), set())
        restart_with("DNS:till.internal,DNS:vault.internal", f"-CA ca.crt -CAkey {issuer}/ca.key")
        self.assertEqual(certified(shop), {"till.internal", "vault.internal"})
        self.assertEqual(grants(office)["n2"]["inherited"], ["till.internal", "vault.internal"])
        office.command("tls", "withdraw", key(shop), "vault.internal")
        wait_for_names(shop, "till.internal")
        restart_with("DNS:held-back.internal", f"-CA ca.crt -CAkey {issuer}/ca.key", is_first=False)
        self.assertEqual(certified(shop), {"till.internal"})

        (issuer / "grants.json").write_text("{")
        request(shop, "a.internal")
        wait_until(lambda: "is corrupt" in shop.log, "the issuer refuses")
        self.refused(office, "is corrupt", "grant", key(shop), "a.internal")
        (issuer / "grants.json").unlink()
        request(shop, "b.internal")
        wait_until(lambda: "lacks b.internal" in shop.log, "the issuer responds")
        self.assertEqual(certified(shop), {"till.internal"})

    @at_date_of("tls-grants")
    def test_the_released_format_opens(self):
        node = self.node()
        node.configure("")
        node.command("tls", "init")
        shutil.copy(RELEASES / "tls-grants/grants.json", authority(node).parent)
        row = grants(node)["n2"]
        self.assertEqual(
            [row[state] for state in ("granted", "inherited", "pending", "withdrawn")],
            [["10.7.0.2"], ["n2", "n2.internal"], ["new.internal"], ["vault.internal"]],
        )
