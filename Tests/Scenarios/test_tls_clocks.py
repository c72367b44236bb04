"""TLS between machines whose clocks are years off (docs/access.md)."""

import ssl
import subprocess
import time

from cluster import ClusterScenario
from harness import ROOT, wait_until
from test_head_office import OfficeScenario
from test_site_join import data
from test_tls import authority, openssl
from test_tls_grants import certified, key, wait_for_names

YEAR, NEVER = 365 * 86400, 253402300799


def restart_with_clock(node, offset):
    library = node.folder / "clock.so"
    if not library.exists():
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, ROOT / "scripts/cluster/clock.c"], check=True)
    node.stop()
    node.environment.update(LD_PRELOAD=str(library), CLOCK_OFFSET=str(int(offset)))
    node.start()


def expiry(folder):
    return ssl.cert_time_to_seconds(openssl(folder, "openssl x509 -in node.crt -noout -enddate").stdout.strip().partition("=")[2])


class Sites(OfficeScenario):
    def test_a_site_reaches_an_upgraded_head_office_whatever_its_clock_says(self):
        hq = self.head_office()
        folder = data(hq) / "tls"
        hq.stop()
        # Release 0.4.0 issued certificates for two years.
        released = "openssl req -x509 -CA ca.crt -CAkey ca.key -key node.key -subj /O=x -addext subjectAltName=DNS:localhost -days 730 -out released.pem"
        openssl(folder, f"{released} && cat released.pem ca.crt >node.crt").check_returncode()
        hq.start()
        wait_until(lambda: expiry(folder) == NEVER, "the head office renews its certificate", 30)
        shop = self.enrolled_shop("shop-a")
        for build, (kind, offset) in enumerate([("head-office", 10 * YEAR), ("shared", 60 - time.time())], 1):
            restart_with_clock(shop, offset)
            self.site("set", "shop-a", "--ca", kind)
            self.release(hq, build)
            hq.command("rollout", "wait", "till", "--timeout", "60s")
            wait_until(lambda kind=kind: (data(shop) / "site/tls/root.crt").exists() == (kind != "shared"), "the CA applies")
            self.assert_serves(shop, build)
            self.assertEqual(expiry(data(shop) / "site/tls"), NEVER)


class Members(ClusterScenario):
    def test_an_issuer_never_shortens_a_certificate_and_that_of_a_head_office_node_never_ends(self):
        issuer, member = self.cluster(2, "")
        restart_with_clock(issuer, YEAR / 2)
        issuer.command("tls", "init")
        wait_for_names(member)
        folder = authority(member).parent
        end = expiry(folder)
        self.assertAlmostEqual(end, time.time() + 2.5 * YEAR, delta=86400)

        restart_with_clock(issuer, 0)
        issuer.command("tls", "grant", key(member), "a.internal")
        wait_for_names(member, "a.internal")
        self.assertEqual(expiry(folder), end)

        issuer.command("cluster", "grant", key(member), "rollout")
        wait_until(lambda: "rollout" in issuer.command("cluster", "members").stdout, "the member has the role", 30)
        member.stop()
        member.start()
        wait_until(lambda: expiry(folder) == NEVER, "the certificate has no end", 60)
        self.assertEqual(certified(member), {"a.internal"})
