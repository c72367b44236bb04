"""The CA of an enrolled site, and its clients' record of it (docs/fleet/sites.md)."""

import ctypes
import json
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from dates import at_date_of
from harness import ROOT, wait_until
from ports import free_port
from requirements import needs_root
from rollouts import site_of
from sites import SiteScenario
from test_site_inventory import InventoryScenario, login
from test_site_join import (
    REGISTRY_NAME,
    authority,
    data,
    enrollment,
    findings,
    is_valid,
)
from test_tls import openssl

FIXTURE = ROOT / "Tests/Data/releases/site-authority"
SELF, SYSTEM = "/api/v1/sites/self", "usr/local/share/ca-certificates"
CLONE_NEWNET = 0x40000000
LOOPBACK = {"localhost", "127.0.0.1", "0:0:0:0:0:0:0:1"}


def describe(pem):
    return subprocess.run(["openssl", "x509", "-noout", "-text"], input=pem, capture_output=True, text=True, check=True).stdout


def names(pem):
    return set(re.findall(r"(?:DNS|IP Address):([^,\s]+)", describe(pem))) - LOOPBACK


def served_authority(node):
    return node.ask("GET", "/client-config/ca.crt").body.decode()


class Nodes(SiteScenario):
    def test_no_key_on_a_node_can_certify_a_name(self):
        hq = self.head_office(REGISTRY_NAME)
        oslo, bergen = self.enrolled_shop("oslo"), self.enrolled_shop("bergen")
        root, folder = served_authority(oslo), data(oslo) / "site/tls"
        hosts = "hq.corp.example", "127.0.0.1", "sso.hq.corp.example", "10.254.253.252"
        self.assertEqual([is_valid(oslo, host, root) for host in hosts], [True, True, False, False])
        self.assertFalse(is_valid(oslo, "hq.corp.example", served_authority(bergen)))
        self.assertEqual(findings(oslo, "site CA", "TLS certificate"), "")

        self.assertEqual({path.name for path in folder.glob("*.key")}, {"ca.key", "node.key"})
        for signer in "ca", "node":
            forge = f"openssl req -x509 -CA {signer}.crt -CAkey {signer}.key -key node.key -subj /O=x -out forged.pem"
            openssl(folder, f"{forge} -addext subjectAltName=DNS:hq.corp.example").check_returncode()
            self.assertNotEqual(openssl(folder, f"openssl verify -CAfile root.crt -untrusted {signer}.crt forged.pem").returncode, 0)
        lines = (data(hq) / "fleet/inventory.jsonl").read_text().splitlines()
        secrets = {entry["value"]["secret"] for line in lines for entry in json.loads(line).get("authorities", {}).values()}
        self.assertEqual(len(secrets), 2)
        disk = b"".join(path.read_bytes() for path in (data(oslo) / "site").rglob("*") if path.is_file())
        self.assertEqual([secret for secret in secrets if secret.encode() in disk or secret in hq.log], [])

        hq.stop()
        oslo.stop()
        for path in folder.iterdir():
            path.write_text("\0" * 300)
        oslo.start()
        self.assertTrue(is_valid(oslo, "hq.corp.example", root))
        self.assertEqual(served_authority(oslo), root)

    @needs_root
    def test_a_node_moves_within_its_network_offline_and_reports_another_network(self):
        def move(address):
            subprocess.run(["sh", "-ec", f"ip address flush dev lan; ip address add {address}/24 dev lan"], check=True)

        # Only this thread and its child processes enter the new network namespace.
        libc = ctypes.CDLL(None)
        self.addCleanup(libc.setns, self.enterContext(Path("/proc/thread-self/ns/net").open()).fileno(), CLONE_NEWNET)
        self.assertEqual(libc.unshare(CLONE_NEWNET), 0)
        subprocess.run(["sh", "-ec", "ip link set lo up; ip link add lan up type veth peer other"], check=True)
        move("10.1.1.5")
        hq, node = self.head_office(), self.machine("oslo-1")
        node.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{free_port()},0.0.0.0:4890"
        node.command("join", self.add_site("oslo"))
        root = authority(node)
        hq.stop()
        move("10.1.1.77")
        node.start()
        self.assertTrue(is_valid(node, "10.1.1.77", root))
        self.assertIn("https://10.1.1.77:", node.command("tls", "show").stdout)

        hq.start()
        move("192.168.7.5")
        wait_until(lambda: "--certificate-name 192.168.7.5" in hq.command("fleet").stdout, "the head office shows the problem", 60)
        self.assertFalse(is_valid(node, "192.168.7.5", root))
        self.site("set", "oslo", "--certificate-name", "192.168.7.5")
        wait_until(lambda: is_valid(node, "192.168.7.5", root) and site_of(hq, "oslo")["state"] == "ok", "the problem ends", 60)

    @at_date_of("site-authority")
    def test_a_released_enrollment_serves_its_certificate(self):
        node = self.machine("box")
        (data(node) / "site").mkdir(parents=True)
        for name in "site/enrollment.json", "node.key":
            shutil.copyfile(FIXTURE / name, data(node) / name).chmod(0o600)
        node.environment["EDGENODE_UPSTREAM_PARENT"] = f"https://127.0.0.1:{free_port()}"
        node.start()
        self.assertTrue(is_valid(node, "hq.corp.example", (FIXTURE / "root.crt").read_text()))


class HeadOffice(InventoryScenario):
    def certificate(self, node, status=200, **fields):
        request = json.loads((FIXTURE / "request.json").read_text()) | fields
        reply = self.expect(self.hq.ask("POST", SELF, node and login(node), json.dumps(request).encode()), status)
        return names(json.loads(reply.body)["certificate"]) if status == 200 else None

    def test_a_node_gets_only_the_networks_of_its_first_request(self):
        token = self.add_site("oslo")
        cases = {
            ("10.1.2.3/8",): {f"10.1.2.{number}" for number in range(256)},
            ("192.168.7.70/30", "172.31.0.9", "fd00::9/64"): {*(f"192.168.7.{n}" for n in range(68, 72)), "172.31.0.9", "FD00:0:0:0:0:0:0:9"},
            ("203.0.113.5/24", "172.32.0.1", "2001:db8::1", "bank.example", "10.0.0.1/33", "10.0.0.1/-1", "/", ""): set(),
        }
        for number, (networks, expected) in enumerate(cases.items()):
            self.enroll(f"n{number}", token, acceptsCertificate=True, address="10.1.2.3:4891")
            self.assertEqual(self.certificate(f"n{number}", networks=networks), expected)
            self.assertEqual(self.certificate(f"n{number}", networks=["10.99.0.1/24"], extending=True), expected)
        self.assertRegex(self.hq.command("site", "list").stdout, r"no certificate for their address yet: n1 \(oslo\), n2 \(oslo\)\n")
        self.site("set", "oslo", "--certificate-name", "10.1.2.3")
        self.assertEqual(self.certificate("n2"), {"10.1.2.3"})
        self.assertEqual(self.site("show", "oslo")["sites"][0]["uncertified_nodes"], [])

        self.certificate(None, 401)
        self.certificate("n0", 400, networks=["10.0.0.1"] * 9)
        self.certificate("n0", 400, publicKey="AAAA")
        self.site("remove", "oslo", "--node", "n0")
        self.certificate("n0", 401)

    def test_an_existing_site_keeps_its_ca_until_the_operator_changes_it(self):
        token = self.add_site("oslo")
        self.enroll("released", token)
        node = self.join(token, "upgraded")
        shared = served_authority(node)
        self.assertEqual(shared, (data(node) / "site/tls/ca.crt").read_text())
        self.assertNotIn("certificate", enrollment(node))
        self.certificate("released", 403)
        self.assertIn("site set SITE --ca head-office", self.hq.command("site", "list").stdout)
        self.assertIn("site set oslo --ca head-office", findings(node, "site CA"))

        # A corrupt file does not change the CA, whose other copy follows the node's certificate.
        node.stop()
        (data(node) / "site/tls/ca.crt").write_text("")
        node.start()
        self.assertEqual(served_authority(node), shared)

        self.assertIn("tls show", self.hq.command("site", "set", "oslo", "--ca", "head-office").stdout)
        wait_until(lambda: served_authority(node) != shared and is_valid(node, "localhost", authority(node)), "the node switches")
        self.assertEqual((served_authority(node), findings(node, "site CA")), (authority(node), ""))
        self.assertEqual(self.site("show", "oslo")["sites"][0]["uncertified_nodes"], ["released"])
        self.site("set", "oslo", "--ca", "shared")
        wait_until(lambda: is_valid(node, "localhost", shared), "the node switches back")

    def test_a_node_keeps_its_certificate_if_the_head_office_has_lost_the_record(self):
        node = self.enrolled_shop("oslo")
        root = authority(node)
        lines = [json.loads(line) for line in self.journal.read_text().splitlines()]
        self.restart("".join(json.dumps(line | {"authorities": None, "networks": None}) + "\n" for line in lines).encode())
        self.hq.command("fleet", "recover")
        self.site("set", "oslo", "--label", "region=north")

        def has_arrived():
            self.hq.command("fleet", "approve", "--all", check=False)
            return enrollment(node)["profile"]["site"]["labels"]

        wait_until(has_arrived, "the profile arrives")
        node.stop()
        node.start()
        self.assertTrue(is_valid(node, "localhost", root))

    @at_date_of("site-authority")
    def test_the_released_inventory_yields_the_same_ca(self):
        self.restart((FIXTURE / "inventory.jsonl").read_bytes())
        bearer = "Bearer " + json.loads((FIXTURE / "site/enrollment.json").read_text())["login"]
        issued = json.loads(self.expect(self.hq.ask("POST", SELF, bearer, (FIXTURE / "request.json").read_bytes()), 200).body)
        self.assertEqual(issued["authority"], (FIXTURE / "root.crt").read_text())
        self.assertIn("10.70.0.10", names(issued["certificate"]))


class Clients(SiteScenario):
    def script(self, node, target):
        return self.expect(node.ask("GET", f"/client-config/{target}"), 200).body.decode()

    def apply(self, node, target):
        return self.run_script(self.script(node, target))

    def run_script(self, script, status=0):
        result = subprocess.run(["sh", "-s", self.till], input=script, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(result.returncode, status, result.stderr)
        return result.stderr

    def copies(self, pem):
        """The till's files that contain a certificate."""
        return [str(path) for path in self.till.rglob("*") if path.is_file() and pem.splitlines()[1] in path.read_text()]

    def test_the_script_replaces_the_ca_of_any_earlier_site_and_no_other(self):
        def as_released(script):
            """Release 0.4.0 kept a record for each URL."""
            record = re.search(r"CERTIFICATE-----' (system-\w+)", script)[1]
            return script.replace("\ninstall_site_ca /", "\ninstall_ca /").replace("remove_earlier_cas system-site", f"remove_earlier_cas {record}")

        hq = self.head_office(REGISTRY_NAME)
        stolen = self.enrolled_shop("oslo")
        # A node that has learned of its removal serves no script.
        scripts = {target: self.script(stolen, target) for target in ("podman", "podman?url=https://10.0.0.1:4890")}
        self.site("remove", "oslo")
        kept = self.enrolled_shop("oslo")
        old, new, office = map(served_authority, (stolen, kept, hq))
        for edit in str, as_released:
            self.till = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
            (self.till / "etc/pki/ca-trust/source/anchors").mkdir(parents=True)
            self.apply(hq, "buildkit")
            self.run_script(edit(scripts["podman?url=https://10.0.0.1:4890"]))
            (self.till / SYSTEM / "edgenode-byhand.crt").write_text((data(stolen) / "site/tls/ca.crt").read_text())
            others = self.copies(office)
            self.assertIn("earlier CA was replaced", self.apply(kept, "podman?url=https://10.0.0.2:4890"))
            self.assertEqual((self.copies(old), self.copies(office)), ([], others))
            self.assertEqual({path.read_text() for path in (self.till / SYSTEM).iterdir()}, {new, office})
            self.assertEqual(len(list(self.till.glob("var/lib/edgenode-client/clients/system-*"))), 2)
            self.assertNotIn("earlier CA", self.apply(kept, "podman?url=https://10.0.0.2:4890"))

        # The earlier CA goes even if a client that this run does not set up refers to it.
        self.apply(kept, "k3s")
        self.assertIn("was kept", self.run_script(scripts["podman"], 73))
        self.assertEqual(self.copies(new), [])
        self.apply(kept, "uninstall")
        self.assertEqual(list(self.till.rglob("*.crt")), [])
