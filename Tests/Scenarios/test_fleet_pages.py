"""The fleet's pages in Chromium. With the variable SCREENSHOTS, images of them are written to that directory."""

import html
import json
import os
import random
import re
import subprocess
import sys

from cluster import status
from harness import ROOT, token, token_table, wait_until
from layer_updates import APP
from requirements import needs_browser
from rollouts import RolloutScenario, site_of
from upstreams import Image, Server

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_site import Progress, SimulatedSite, offers

# This site stops reporting. For a screenshot it has the default interval, so that the page shows a realistic age.
SILENT, SILENT_INTERVAL_MS = 7, 30_000 if os.environ.get("SCREENSHOTS") else 100

# The pages allow neither scripts nor frames, so a stand-in server shows their HTML in a frame of the wanted width.
FRAME = """<body style="margin:0"><iframe src="/page" style="border:0;width:%dpx;height:2400px" onload="
const page = contentDocument, all = selector => [...page.querySelectorAll(selector)];
document.title = JSON.stringify({
  overflow: page.documentElement.scrollWidth - page.documentElement.clientWidth,
  rows: all('#sites tbody tr').map(row => row.cells[0].innerText),
  clipped: all('.wide').filter(e => e.scrollWidth > e.clientWidth + 1).map(e => e.id),
  height: page.documentElement.scrollHeight, tables: all('table').length, resources: contentWindow.performance.getEntriesByType('resource').length,
  banner: all('.banner').map(e => ({top: e.offsetTop, text: e.innerText, color: getComputedStyle(e).color}))[0]
})"></iframe>"""


@needs_browser
class Pages(RolloutScenario):
    def add_sites(self, numbers):
        for number in sorted(numbers, key=lambda number: number != SILENT):
            chance = random.Random(number)
            figures = [chance.randrange(low << 28, high << 28) for low, high in ((8, 40), (80, 81), (90, 300), (4, 20), (1, 9))]
            site = SimulatedSite(f"shop-{number:03}", SILENT_INTERVAL_MS if number == SILENT else 86_000_000, ["region=north" if number % 2 else "region=south"], figures=figures)
            site.version = self.version
            site.link, site.address = figures[3], f"10.{number // 250}.{number % 250}.2:4891"
            for name, serial in offers(self.expect(self.hq.ask("GET", site.report()), 200).body).items():
                site.rollouts[name] = Progress(serial, clients=chance.randrange(2, 9))
            till = site.rollouts["till"]
            till.active, till.run = 2, ("succeeded", None, "")
            if number % 6 in (2, 3):
                till.state, till.done, till.active = "fetching", chance.randrange(250 << 20), 1
            if detail := {12: "the disk is full", 50: "<script>no space</script>"}.get(number):
                till.state, till.detail, till.active = "failed", detail, 1
            elif number % 42 in (20, 27, 32):
                till.state, till.detail, till.active = "failed", "the program exited with status 1: container till is unhealthy", 2
                till.run = ("failed", 1, "Container till  Started\nContainer till  Waiting\ncontainer till is unhealthy")
            if number % 100 == 99:
                site.failed_pulls = [("quay.io/team/exporter:1", "the registry is unreachable", 2)]
            self.expect(self.hq.ask("GET", site.report()), 200)
            if number == SILENT:
                wait_until(lambda: site_of(self.hq, "shop-007")["state"] == "offline", "one is offline", 300)

    def view(self, name, path, width):
        page = self.expect(self.hq.ask("GET", path, token("operator")), 200).body
        self.frames.answer = lambda request: (
            200, {"Content-Type": "text/html; charset=utf-8"}, page if request.path == "/page" else (FRAME % width).encode()
        )
        words = [
            "/usr/bin/chromium", "--headless", "--no-sandbox", "--disable-gpu", f"--user-data-dir={self.hq.folder}/chromium",
            "--disable-background-networking", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--no-proxy-server",
            "--hide-scrollbars", f"--window-size={width},{1000 if name == 'status-40' else 2400}", "--dump-dom", self.frames.url,
        ]
        if folder := os.environ.get("SCREENSHOTS"):
            words.append(f"--screenshot={folder}/{name}-{width}.png")
        dom = subprocess.run(words, capture_output=True, text=True, timeout=200, check=True).stdout
        seen = json.loads(html.unescape(re.search("<title>(.*)</title>", dom)[1]))
        self.assertEqual((seen["overflow"], seen["resources"], seen["clipped"]), (0, 0, []), f"{name} at {width} pixels")
        return seen

    def test_pages(self):
        self.office(Image("a"), Image("b"), more='[node]\nname = "head-office"\n' + token_table("operator", "admin"))
        self.frames = self.serve(Server())
        self.version = status(self.hq)["version"].partition("+")[0]
        self.create()
        self.create("--canary", "shop-002", "--window", "22:00-06:00", source=f"{APP}:v2")
        self.hq.command("rollout", "promote", "till")
        self.create(source=f"{APP}:v2", name="base-images", to="*")
        self.pull(self.hq, "v1", Image("a"))
        before = 1
        for count in 3, 40, 1000:
            self.add_sites(range(before, count + 1))
            before = count + 1
            for width in (1280,) if count == 40 else (1280, 390):
                seen = self.view(f"status-{count}", "/", width)
                self.assertEqual(len(seen["rows"]), min(count, 20))
                self.assertLess(seen["banner"]["top"], 200)
                if count != 40:
                    self.assertEqual(len(self.view(f"rollout-{count}", "/?rollout=till", width)["rows"]), min(count, 20))
                if count > 3:
                    self.assertEqual(seen["rows"][:2], ["shop-007", "shop-012"])
                    self.assertIn("Offline: shop-007", seen["banner"]["text"])
                    self.assertEqual(seen["banner"]["color"], "rgb(160, 21, 21)")
        for width in 1280, 390:
            seen = self.view("fleet", "/?fleet&sort=sites.0r", width)
            self.assertEqual((len(seen["rows"]), seen["rows"][0]), (50, "shop-999"))
            self.assertLess(seen["height"], 15_000)
        for query, expected in {
            "fleet&state=offline": ["007"],
            "fleet&state=offline&label=region%3Dsouth": [],
            "fleet&label=region=south&name=P-00&sort=sites.0r": ["008", "006", "004", "002"],
            "rollout=till&state=failed&name=shop-02": ["020", "027"],
            "fleet&name=%22%3E%3Cscript%3E&label=%3Cscript%3E": [],
        }.items():
            page = self.expect(self.hq.ask("GET", f"/?{query}", token("operator")), 200).body.decode()
            self.assertEqual(re.findall(r'site=shop-(\d+)"', page), expected, query)
            self.assertNotIn("<script", page)
        self.assertIn("96 % less at 665 complete sites", self.hq.ask("GET", "/?rollout=till").body.decode())
        self.assertIn("&amp;state=offline&amp;sort=sites.0", self.hq.ask("GET", "/?fleet&state=offline").body.decode())
        self.assertEqual(self.view("site", "/?site=shop-020", 390)["tables"], 3)
        self.assertEqual(self.view("image", f"/?image={APP}", 390)["tables"], 1)
        page = self.hq.ask("GET", f"/?image={APP}").body.decode()
        for text in Image("a").digest, "linux/amd64", f"docker pull 127.0.0.1:{self.hq.port}/{APP}":
            self.assertIn(text, page)
