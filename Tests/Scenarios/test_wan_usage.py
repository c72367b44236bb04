"""The figures for WAN traffic agree with each other and with the line (docs/bandwidth.md)."""

import json
import random
import re
import shutil
from typing import Any

from dates import at_date_of
from full_stores import data_directory
from harness import ROOT, Node, Scenario, wait_until
from rollouts import progress, site_of
from upstreams import Image
from wan import WanScenario

RELEASED = ROOT / "Tests/Data/releases"


def traffic(node: Node) -> dict[str, Any]:
    figures: dict[str, Any] = json.loads(node.command("status", "--json").stdout)["traffic"]
    return figures


def site_metric(office: Node, name: str) -> int | None:
    text = office.ask("GET", "/metrics", getattr(office, "admin", None)).body.decode()
    found = re.search(rf"^edgenode_site_{name}\{{.*\}} (\d+)$", text, re.MULTILINE)
    return int(found[1]) if found else None


class Bill(WanScenario):
    def test_the_figures_are_those_of_the_line(self) -> None:
        wan = self.wan()
        site = wan.site(nodes=0)
        node = site.add_node(more='[fleet]\ninterval = "2s"\n', start=False)
        joined = site.line.traffic()
        node.start()

        def matches_the_line() -> bool:
            return bool(abs(traffic(node)["link_bytes"] / (site.line.traffic() - joined).total - 1) < 0.05)

        # Without content, all traffic is overhead.
        wait_until(lambda: site_metric(wan.office, "link_bytes") is not None, "the site reports its traffic", 30)
        wait_until(matches_the_line, "the figure of an idle node is the line's", 20)

        image = Image("app", random.Random(1).randbytes(500_000))
        wan.office.publish("site/app:1", image)
        before = site.line.traffic()
        wan.office.roll_out("till", "site/app:1")
        self.assertTrue(len(image.layer) * 1.02 < progress(wan.office, site.name)["wan_bytes"] <= (site.line.traffic() - before).total)
        wait_until(matches_the_line, "the figure after a rollout is the line's", 20)

        def pull() -> dict[str, Any]:
            self.assertTrue(node.serves("site/app:1", image))
            served = sum(share["bytes"] for share in traffic(node)["by_source"])
            wait_until(lambda: site.status()["nodes"][0]["health"]["served_bytes"] == served, "the pull is reported", 30)
            health: dict[str, Any] = site.status()["nodes"][0]["health"]
            return health

        # One pull serves less than the site has spent.
        health = pull()
        self.assertAlmostEqual(health["link_bytes"] / (site.line.traffic() - joined).total, 1, delta=0.05)
        self.assertEqual((site_metric(wan.office, "saved_bytes"), traffic(node)["bytes_saved"]), (0, 0))
        self.assertRegex(wan.office.command("fleet").stdout, r"5\d\d KiB in \S+ +0 B")

        health = pull()
        saved = health["served_bytes"] - health["link_bytes"]
        self.assertAlmostEqual(site_metric(wan.office, "saved_bytes") or 0, saved, delta=10_000)
        self.assertAlmostEqual(traffic(node)["bytes_saved"], saved, delta=10_000)


class StoredReports(Scenario):
    def office(self, fixture: str) -> Node:
        office = self.node()
        shutil.copytree(RELEASED / fixture / "office", data_directory(office))
        signer = RELEASED / "whole-layers/signer.txt"
        office.configure(f'[node]\nname = "hq"\n[fleet]\ntrusted_keys = ["{signer.read_text().strip()}"]\n')
        office.start()
        return office

    @at_date_of("link-bytes")
    def test_a_report_has_the_traffic_and_its_period(self) -> None:
        office = self.office("link-bytes")
        expected = json.loads((RELEASED / "link-bytes/health.json").read_text())
        self.assertEqual(site_of(office, "shop-a")["nodes"][0]["health"], expected)
        self.assertEqual(site_metric(office, "link_bytes"), expected["link_bytes"])

    @at_date_of("other-zone-bytes")
    def test_a_report_has_the_content_for_other_zones(self) -> None:
        health = site_of(self.office("other-zone-bytes"), "depot")["nodes"][0]["health"]
        self.assertEqual(health, json.loads((RELEASED / "other-zone-bytes/health.json").read_text()))

    @at_date_of("whole-layers")
    def test_an_earlier_report_is_not_shown_as_all_traffic(self) -> None:
        office = self.office("whole-layers")
        self.assertRegex(office.command("fleet").stdout, r"at least [\d.]+ \w+ +unknown")
        self.assertRegex(office.command("rollout", "status", "till").stdout, r"at least [\d.]+ \w+ crossed the WAN")
        self.assertIsNone(site_metric(office, "link_bytes"))
        self.assertIsNotNone(site_metric(office, "saved_bytes"))
        self.assertGreater(site_metric(office, "wan_bytes") or 0, 0)
