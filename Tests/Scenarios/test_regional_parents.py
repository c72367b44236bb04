"""An enrolled site behind a regional parent (docs/fleet/rollouts.md#regional-parents)."""

import json

import test_receipts
from client_nodes import OPEN_TO_CLIENTS, ClientNodeScenario, data_directory
from harness import PROGRAM, basic, token_table, wait_until
from layer_updates import Link
from networks import isolate
from ports import free_port
from requirements import LATEST, needs_latest, needs_root
from rollouts import FAST, progress, site_of
from runners import start_runner
from test_site_diagnostics import HOURLY, ask, messages
from upstreams import Image, Registry

APP = "registry.corp.test/pos"
BUILDS = [Image(f"build {number}") for number in range(3)]


class RecordingLink(Link):
    """Keeps the bytes that a parent sees."""

    def __init__(self, node):
        self.seen = bytearray()
        super().__init__(node)

    def forward(self, source, sink):
        seen = self.seen

        class Sink:
            shutdown = sink.shutdown

            def sendall(self, data):
                seen.extend(data)
                sink.sendall(data)

        super().forward(source, Sink())


class RegionScenario(ClientNodeScenario):
    def office(self, *options, **keywords):
        """Starts a head office that has the login for the company's registry."""
        self.source = self.serve(Registry([basic("hq", "secret")]))
        login = f'user = "hq"\npassword_file = "{self.node().write("password", "secret")}"'
        return self.head_office(self.source.table("registry.corp.test", login), options, **keywords)

    def enroll_region(self, more="", program=PROGRAM):
        region = self.member("region-1", more)
        region.program = program
        self.region_token = self.add_site("region")
        region.command("join", self.region_token)
        region.start()
        return region

    def behind(self, parent, *options, name="shop", count=1, more="", program=PROGRAM, is_cut=True):
        """Starts `self.members`. Their only route to the head office is `self.direct`, which is cut after the join."""
        self.direct, self.link = self.serve(Link(self.hq)), self.serve(RecordingLink(parent))
        token = self.add_site(name, "--parent", self.direct.url.replace("http", "https"), *options)
        text = f'[upstream]\nparent = "{self.link.url}"\n{more}'
        self.members = [self.member(f"{name}-{number}", text) for number in range(1, count + 1)]
        for node in self.members:
            node.program = program
            node.command("join", token)
        if is_cut:
            self.direct.budget = 0
        for node in self.members:
            node.start()
        wait_until(lambda: "last_seen_seconds" in site_of(self.hq, name), f"{name} reports")
        return self.members[0]

    def release(self, build, *options, to="shop"):
        self.source.add("pos", "stable", BUILDS[build])
        self.hq.command("rollout", "create", "till", "--from", f"{APP}:stable@{BUILDS[build].digest}", "--to", to, *options)

    def serves(self, node, build):
        self.hq.command("rollout", "wait", "till", "--timeout", "90s")
        self.assertEqual(self.expect(node.ask("GET", f"/v2/{APP}/manifests/stable"), 200).body, BUILDS[build].manifest)
        self.expect(node.ask("GET", f"/v2/{APP}/blobs/{BUILDS[build].layer_digest}"), 200)

    def settings(self):
        return self.site("show", "shop")["sites"][0]["settings"]["nodes"]

    def settings_are(self, state):
        wait_until(lambda: {node["state"] for node in self.settings()} == {state}, f"the settings are {state}", 90)

    def applies(self, setting):
        self.site("config", "shop", "--set", setting)
        self.settings_are("applied")

    def is_indirect(self):
        return "node_indirect" in json.dumps(site_of(self.hq, "shop"))

    def login(self, node):
        return "Bearer " + (data_directory(node) / "site/login.token").read_text().strip()

    def restart(self, node, program):
        node.stop()
        node.program = program
        node.start()


class FullSite(RegionScenario):
    def machine(self, name, more=""):
        """With an hourly interval, a change arrives in time only if it ends the shop's poll."""
        node = super().machine(name, more)
        node.write("cluster.toml", (node.folder / "cluster.toml").read_text().replace(FAST, HOURLY))
        return node

    def test_a_shop_that_reaches_only_its_parent(self):
        hq = self.office()
        region = self.enroll_region()
        shop = self.behind(region, "--scope", "rollouts")
        self.site("set", "shop", "--label", "ring=early", "--time-zone", "Asia/Tokyo")
        self.release(0, to="ring=early")
        self.serves(shop, 0)
        self.assertEqual(site_of(hq, "shop")["nodes"][0]["time_zone"], "Asia/Tokyo")
        self.applies("bandwidth.rate=80 Mbit/s")
        self.assertIn("applied the head office's settings", " ".join(messages(ask(hq, "logs", "shop")["shop-1"])))

        # The parent has the scope `all`, and still gets only what was released to the shop.
        self.source.add("pos", "next", BUILDS[1])
        for reference in "next", BUILDS[1].digest:
            self.assertNotEqual(hq.ask("GET", f"/v2/{APP}/manifests/{reference}", self.login(region)).status, 200)
        enrollment = json.loads((data_directory(shop) / "site/enrollment.json").read_text())
        self.assertIn(b"POST /api/v1/fleet/relay", self.link.seen)
        for secret in enrollment["login"], enrollment["profile"]["secret"], "80 Mbit/s", "ring=early":
            self.assertNotIn(secret.encode(), self.link.seen)


class Routes(RegionScenario):
    def test_rollbacks_tills_and_removal(self):
        hq = self.office("--site-scope", "rollouts")
        region = self.enroll_region()
        shop = self.behind(region, count=2)
        self.wait_for_members()
        till = self.till(self.site("token", "shop", "--client")["token"])
        start_runner(self, till)
        for build in 0, 1:
            self.release(build)
            self.serves(shop, build)
            wait_until(lambda: progress(hq, "shop").get("client_runs", {}).get("succeeded"), "the till has run it")
        self.assertEqual(ask(hq, "logs", "shop", "--node", "till-1")["till-1"]["state"], "answered")
        self.assertEqual({node["state"] for node in ask(hq, "logs", "shop").values()}, {"answered"})
        self.source.down = True
        hq.stop()
        hq.start()
        hq.command("rollout", "rollback", "till")
        for node in self.members:
            self.serves(node, 0)

        layer = f"/v2/{APP}/blobs/{BUILDS[0].layer_digest}"
        other = self.enrolled_shop("other")
        self.expect(hq.ask("GET", layer, self.login(other)), 403)
        self.expect(hq.ask("GET", layer, self.login(region)), 200)
        self.site("remove", "shop")
        self.expect(hq.ask("GET", layer, self.login(region)), 403)
        wait_until(lambda: shop.ask("GET", "/client-config", headers={"Accept": "*/*"}).status == 410, "the shop knows of its removal")

    def test_a_candidate_does_not_move_the_parents_tag(self):
        hq = self.office("--site-scope", "rollouts")
        region = self.enroll_region()
        self.behind(region)
        self.add_site("absent")
        self.release(0)
        self.serves(self.members[0], 0)
        self.release(1, "--to", "absent", "--canary", "shop", "--canary", "absent")
        wait_until(lambda: progress(hq, "shop").get("active_revision") == 2, "the canary has the candidate")
        self.assertEqual(hq.ask("GET", f"/v2/{APP}/manifests/stable", self.login(region)).body, BUILDS[0].manifest)

    def test_the_direct_route_stands_in_for_a_parent_that_is_down(self):
        self.office()
        region = self.enroll_region()
        # The node's own sources give it a separate client for the head office.
        shop = self.behind(region, is_cut=False, more='[[registry.hosted]]\nname = "local"\n')
        self.applies("bandwidth.rate=80 Mbit/s")
        region.stop()
        self.applies("bandwidth.rate=90 Mbit/s")
        self.assertEqual(ask(self.hq, "logs", "shop")["shop-1"]["state"], "answered")
        self.direct.budget = 0
        region.start()
        self.release(0)
        wait_until(lambda: progress(self.hq, "shop").get("active_revision") == 1, "the release arrives")
        self.assertNotIn("refuses", shop.command("status", check=False).stdout)

    def test_two_parents_in_a_row_of_which_one_is_configured_by_hand(self):
        hq = self.office("--site-scope", "rollouts")
        top = self.enroll_region()
        text = f'[upstream]\nparent = "{top.url}"\n[access]\nrequire_login = true\n{token_table("shop")}'
        rule = OPEN_TO_CLIENTS.replace("network:127.0.0.0/8", "token:shop")
        middle = self.member("middle", text + rule)
        del middle.ask
        middle.start()
        shop = self.behind(middle, more=f'parent_token_file = "{middle.write("token", "edgenode_shop")}"\n')
        self.applies("bandwidth.rate=80 Mbit/s")
        self.release(0)
        wait_until(lambda: progress(hq, "shop").get("active_revision") == 1, f"the release arrives at {shop.name}")
        # The parent passes nothing on without its login. The request has the version 2, so no node opens it.
        self.expect(middle.ask("POST", "/api/v1/fleet/relay", body=b"\2"), 401)
        self.expect(top.ask("POST", "/api/v1/fleet/relay", body=b"\2"), 404)
        self.expect(top.ask("POST", "/api/v1/fleet/relay", body=b"\1"), 422)

    @needs_root
    def test_settings_that_cut_the_link_to_the_parent_are_reverted(self):
        # Requests to a loopback address never use a proxy.
        address = "10.9.0.10"
        isolate(self, f"{address}/32")
        self.office(address=address)
        region = self.member("region-1")
        del region.environment["HTTPS_PROXY"]
        region.environment["EDGENODE_NODE_LISTEN"] = f"0.0.0.0:{region.port}"
        region.command("join", self.add_site("region"))
        region.start()
        shop = self.machine("shop-1", f'[upstream]\nparent = "http://{address}:{region.port}"\n')
        del shop.environment["HTTPS_PROXY"]
        shop.command("join", self.add_site("shop"))
        shop.start()
        self.site("config", "shop", "--set", f"upstream.proxy=http://127.0.0.1:{free_port()}")
        self.settings_are("reverted")
        self.site("config", "shop", "--unset", "upstream.proxy")
        self.settings_are("applied")


class Restore(RegionScenario, test_receipts.RestoreScenario):
    def test_a_shop_that_joined_after_the_backup_returns_through_its_parent(self):
        self.office()
        region = self.enroll_region()
        self.back_up()
        self.behind(region)
        self.applies("bandwidth.rate=80 Mbit/s")
        self.lose_and_restore()
        wait_until(lambda: "last_seen_seconds" in site_of(self.hq, "shop"), "the shop has returned", 90)


@needs_latest
class LastRelease(RegionScenario):
    def start_pair(self, region_program, shop_program, **options):
        self.office("--site-scope", "rollouts")
        region = self.enroll_region(token_table("shop"), region_program)
        login = f'parent_token_file = "{region.write("token", "edgenode_shop")}"\n'
        return region, self.behind(region, more=login, program=shop_program, **options)

    def check_until_upgraded(self, older):
        self.release(0)
        wait_until(lambda: progress(self.hq, "shop").get("active_revision") == 1, "the release arrives")
        wait_until(self.is_indirect, "the fleet shows the limit")
        result = self.hq.command("site", "config", "shop", "--set", "bandwidth.rate=80 Mbit/s")
        self.assertIn("upgrade the parent and the node", result.stdout + result.stderr)
        self.assertEqual(self.settings()[0]["state"], "pending")
        self.assertIn("reports only through other nodes", self.settings()[0]["detail"])
        self.restart(older, PROGRAM)
        self.settings_are("applied")
        wait_until(lambda: not self.is_indirect(), "the warning is gone")

    def test_an_older_parent(self):
        region, _ = self.start_pair(LATEST, PROGRAM)
        self.check_until_upgraded(region)
        self.restart(region, LATEST)
        wait_until(self.is_indirect, "the shop reports to the parent again")

    def test_an_older_shop(self):
        _, shop = self.start_pair(PROGRAM, LATEST)
        self.check_until_upgraded(shop)

    def test_a_shop_reaches_the_head_office_past_an_older_parent(self):
        self.start_pair(LATEST, PROGRAM, is_cut=False)
        self.applies("bandwidth.rate=80 Mbit/s")
        wait_until(lambda: not self.is_indirect(), "the fleet shows no limit")
        self.release(0)
        wait_until(lambda: progress(self.hq, "shop").get("active_revision") == 1, "the release arrives")
