"""An ingress without a backend answers 404, which must not silence a site (Sources/Fleet/rollouts.md)."""

import ssl

from harness import wait_until
from rollouts import FAST, site_of, wait_until_ok
from sites import SiteScenario
from upstreams import Image, Server


class EmptyIngress(Server):
    """Stands in for a stopped head office, on its port and with its certificate."""

    def __init__(self, office):
        self.port = office.port
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        certificate = next(office.folder.rglob("tls/node.crt"))
        self.tls.load_cert_chain(certificate, certificate.with_suffix(".key"))
        super().__init__()

    def answer(self, request):
        request.close_connection = True
        return 404, {"Content-Type": "text/plain", "Connection": "close"}, b"no route\n"

    def reports(self):
        return [path for _, path, _ in self.requests if "/fleet/sync?report=" in path]


class Ingress(SiteScenario):
    def test_a_release_arrives_promptly_after_a_404(self):
        office = self.head_office()
        shop = self.machine("shop-1")
        settings = shop.folder / "cluster.toml"
        shop.write(settings.name, settings.read_text().replace(FAST, '[fleet]\ninterval = "1h"\n'))
        shop.command("join", self.add_site("shop"))
        shop.start()
        wait_until(lambda: "last_seen_seconds" in site_of(office, "shop"), "the shop reports")

        office.stop()
        ingress = self.serve(EmptyIngress(office))
        wait_until(ingress.reports, "the shop reports to the ingress", 60)
        self.assertNotIn("refuses", shop.command("status", check=False).stdout)
        ingress.close()
        office.start()
        self.expect(office.push("site/till", "1", Image("a"), office.ci), 201)
        office.command("rollout", "create", "till", "--from", "site/till:1", "--to", "shop")
        office.command("rollout", "wait", "till", "--timeout", "60s")

    def test_a_lasting_404_is_a_problem_until_it_ends(self):
        office = self.head_office()
        shop = self.enrolled_shop("shop")

        def status():
            return shop.command("status", "--json", check=False).stdout

        office.stop()
        ingress = self.serve(EmptyIngress(office))
        wait_until(lambda: "reports_not_routed" in status(), "the shop has a problem", 60)
        self.assertIn("404: no route", status())
        ingress.close()
        office.start()
        wait_until(lambda: "reports_not_routed" not in status(), "the problem ends", 60)
        wait_until_ok(office, "shop", 60)
