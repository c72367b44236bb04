"""Rollouts send a release to sites, keep it there and report on it (docs/fleet/rollouts.md)."""

import base64
import json
import random
import shutil
import time

from dates import at_date_of
from full_stores import FullStores
from harness import ROOT, Node, token, token_table, wait_until
from layer_updates import APP, below, builds, layers
from rollouts import (
    FAST,
    RolloutScenario,
    advised,
    first_traffic,
    fleet,
    hours,
    key_of,
    pins,
    progress,
    site_of,
)
from upstreams import INDEX, Image, Index, ModuleProxy, Server, descriptor, digest_of

RELEASED = ROOT / "Tests/Data/releases/rollout"


def large(seed, size):
    return Image(seed, random.Random(seed).randbytes(size))


class Delivery(FullStores, RolloutScenario):
    def test_a_release_arrives_as_a_delta_and_survives_a_dead_link(self):
        old, new = builds()
        self.office(old, new)
        self.source.add("app", "prod", old)
        shop, other = self.shop("shop-a"), self.shop("depot")
        self.assertEqual(self.create(source=f"{APP}:prod")["revision"], 1)
        self.assertIn("1 of 1 site complete", self.hq.command("rollout", "wait", "till", "--timeout", "100s").stdout)
        self.assertFalse(self.create(source=f"{APP}:prod")["changed"])
        self.assertEqual(pins(other), [])

        self.source.add("app", "prod", new)
        self.assertEqual(self.digest(shop, "prod"), old.digest)
        self.assertEqual(self.create(source=f"{APP}:prod")["revision"], 2)
        self.assertEqual(self.reaches("shop-a", "complete")["active_revision"], 2)
        self.assert_delta(shop)
        wait_until(lambda: site_of(self.hq, "shop-a")["nodes"][0]["health"]["delta_saved_bytes"] > 1e6, "savings")
        traffic = progress(self.hq, "shop-a")
        self.assertEqual(traffic["plain_bytes"], sum(len(blob) for digest, blob in new.blobs.items() if digest not in old.blobs))
        self.assertTrue(layers(shop)["delta_bytes"] <= traffic["wan_bytes"] < traffic["plain_bytes"] / 20, traffic)

        self.cut(shop)
        self.restart(shop)
        self.assert_runs(shop, "prod", new)
        wait_until(lambda: json.loads(shop.ask("GET", "/api/v1/status").body)["node"]["site"]["rollouts"]["till"] | {"clients": 0} == traffic | {"clients": 0},
                   "the same figures", 30)
        wait_until(lambda: site_of(self.hq, "shop-a")["state"] == "offline", "the site is offline")
        self.assertRegex(self.hq.command("rollout", "status", "till").stdout, r"shop-a +2 .*\(offline\) +complete")
        self.assertIn('edgenode_site_up{site="shop-a"} 0', self.hq.ask("GET", "/metrics").body.decode())
        self.assertRegex(shop.command("status").stdout, r"parent .* DOWN")

        self.assertIn("revision 1 is active", shop.command("rollout", "rollback", "till").stdout)
        self.assert_runs(shop, "prod", old)
        self.restore(shop)
        self.assertEqual(self.reaches("shop-a", "rolled_back")["active_revision"], 1)
        repeated = shop.command("rollout", "rollback", "till")
        self.assertIn("revision 1 is already active", repeated.stdout)
        self.assertIn("edgenode rollout rollback till --revision 2", repeated.stderr)
        self.assert_runs(shop, "prod", old)
        for is_changed in True, False:
            undone = shop.command("rollout", "rollback", "till", "--revision", "2", "--json")
            self.assertEqual(json.loads(undone.stdout)["changed"], is_changed)
            self.assert_runs(shop, "prod", new)

        self.hq.command("rollout", "rollback", "till")
        self.assertEqual(self.reaches("shop-a", "complete")["active_revision"], 3)
        self.assert_runs(shop, "prod", old)
        self.assertEqual(layers(shop)["whole"], {})

        shop.command("pin", f"{APP}@{old.digest}")
        self.hq.command("rollout", "remove", "till")
        wait_until(lambda: pins(shop) == [f"oci/{APP}@{old.digest}"], "only the operator's pin is left")
        self.assertEqual(pins(self.hq), [])

    def test_tags_switch_only_when_everything_has_arrived(self):
        first, second = [Image("a1"), Image("b1")], [Image("a2"), large("b2", 2_000_000)]
        self.office(*first)
        shop = self.shop("shop-a")
        self.create("--from", f"{APP}:v2")
        self.reaches("shop-a", "complete")
        for tag, image in zip(("v1", "v2"), second, strict=True):
            self.source.add("app", tag, image)
        self.source.hook = lambda request: (404, {}, b"") if second[1].layer_digest in request.path else None
        self.create("--from", f"{APP}:v2")
        self.assertEqual(self.reaches("shop-a", "failed", second[1].layer_digest)["active_revision"], 1)
        self.assertEqual([self.digest(shop, tag) for tag in ("v1", "v2")], [image.digest for image in first])
        failed = self.hq.command("rollout", "wait", "till", "--timeout", "1s", check=False)
        self.assertEqual(failed.returncode, 1, failed.stderr)
        self.assertNotIn(second[1].layer_digest, self.hq.ask("GET", "/api/v1/fleet").body.decode())
        self.assertNotIn(second[1].layer_digest, shop.ask("GET", "/api/v1/status").body.decode())

        shop.stop()
        self.source.hook = lambda request: None
        self.restart(self.hq)
        shop.start()
        self.reaches("shop-a", "complete")
        self.assertEqual([self.digest(shop, tag) for tag in ("v1", "v2")], [image.digest for image in second])

    def test_content_outlasts_a_full_store_and_a_small_site_says_so_first(self):
        self.fills_stores = False
        wanted = large("wanted", 20 << 20)
        others = [large(f"other{n}", 15 << 20) for n in range(4)]
        self.office(wanted, *others, large("huge", 50 << 20))
        shop = self.shop("shop-a", more='[store]\ncapacity = "64 MiB"\n')
        self.create()
        self.reaches("shop-a", "complete")
        for number in range(2, 6):
            shop.command("warm", f"{APP}:v{number}")
        wait_until(
            lambda: json.loads(shop.ask("GET", "/api/v1/status").body)["node"]["store"]["evicted_objects"] > 0,
            "the store evicts",
        )
        before = shop.link.count
        self.create(source=f"{APP}:v6")
        self.reaches("shop-a", "failed", "not enough space: needs 51 MiB")
        self.assertLess(shop.link.count - before, 1 << 20)
        self.cut(shop)
        self.assert_runs(shop, "v1", wanted)

    def test_window_canary_labels_and_platforms(self):
        intel, arm = large("intel", 300_000), large("arm", 300_000)
        index = Index()
        entries = [{**descriptor(i.manifest, i.type), "platform": {"os": "linux", "architecture": a}} for i, a in ((intel, "amd64"), (arm, "arm64"))]
        index.manifest = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode()
        index.digest = digest_of(index.manifest)
        self.office(index, intel, arm)
        north = 'labels = ["region=north"]\nplatforms = ["linux/arm64"]\n'
        canary, late = self.shop("shop-a", north), self.shop("shop-b", north)
        self.shop("shop-c", 'labels = ["region=south"]')
        self.shop("shop-d", 'labels = ["region=north"]\nplatforms = ["linux/s390x"]')
        wait_until(lambda: len(fleet(self.hq)["sites"]) == 4, "the sites have reported their platforms")
        self.create("--window", hours(3, 4), "--canary", "shop-a", to="shop-*,region=north")
        self.reaches("shop-a", "waiting", "for the window")
        self.reaches("shop-b", "waiting", "for the canary")
        self.assertEqual(progress(self.hq, "shop-a")["bytes"], 0)

        self.create("--window", hours(-1, 1), "--canary", "shop-a", "--canary-time", "1h", to="region=north")
        self.reaches("shop-a", "complete")
        self.reaches("shop-b", "waiting", "for the canary")
        self.assertEqual(pins(late), [])
        self.create("--window", hours(-1, 2), "--canary", "shop-a", to="region=north")
        self.reaches("shop-b", "complete")
        self.reaches("shop-d", "failed", "no image for linux/s390x")
        self.assertEqual(progress(self.hq, "shop-c"), {})
        self.assertNotIn(intel.layer_digest, str(self.source.requests))
        self.assertEqual(self.digest(canary, "v1"), index.digest)
        self.hq.command("rollout", "wait", "till", "--at-least", "66%", "--timeout", "60s")
        self.assertEqual(self.hq.command("rollout", "wait", "till", "--at-least", "3", "--timeout", "1s", check=False).returncode, 1)

    def test_files_modules_and_refresh(self):
        images = [Image(str(n)) for n in range(4)]
        proxy = self.serve(ModuleProxy())
        self.office(images[0], more=f'[go]\nupstreams = "{proxy.url}"\n')
        for tag, image in zip(("4.9", "4.10", "5.0"), images[1:], strict=True):
            self.source.add("app", tag, image)
        shop = self.shop("shop-a", more="[go]\n")
        (self.hq.folder / "k8s").mkdir()
        pod = f"kind: Pod\nspec:\n  containers:\n  - image: {APP}:v1\n"
        self.hq.write("k8s/pod.yaml", pod + f"  - image: {APP}:typo\n")
        module = self.hq.write("go.mod", "module till.test\ngo 1.22\nrequire lib.test/a v1.0.0\n")
        words = ["--from", self.hq.folder / "k8s", "--from", module, "--refresh", "1s"]
        failed = self.hq.command("rollout", "create", "till", "--to", "*", *words, check=False)
        self.assertRegex(failed.stderr, r"pod.yaml:5: .*typo: 404")
        self.assertEqual(fleet(self.hq)["rollouts"], [])

        self.hq.write("k8s/pod.yaml", pod)
        self.create(*words, source=f"{APP}:^4,newest=1")
        self.reaches("shop-a", "complete")
        self.assertIn(f"oci/{APP}:4.10", pins(shop))
        self.assertNotIn(f"oci/{APP}:4.9", pins(shop))
        newer = Image("newer")
        self.source.add("app", "4.11", newer)
        wait_until(lambda: progress(self.hq, "shop-a").get("active_revision") == 2, "the new tag is rolled out")
        self.cut(shop)
        self.assert_runs(shop, "4.11", newer)
        self.assert_runs(shop, "v1", images[0])
        self.expect(shop.ask("GET", "/lib.test/a/@v/v1.0.0.zip"), 200)

    def test_settings_are_distributed_unless_refused(self):
        self.office(Image("a"), Image("b"))
        shop, own = self.shop("shop-a"), self.shop("shop-b", "accept_settings = false")
        rules = '[[policy]]\ntag = "v2"\naction = "deny"\nreason = "recalled"\n[bandwidth]\nrate = "8 Mbit/s"\n'
        wrong = self.hq.write("wrong.toml", rules + '[store]\ncapacity = "1 GiB"\n')
        failed = self.hq.command("rollout", "create", "till", "--to", "*", "--settings", wrong, check=False)
        self.assertIn("can be distributed", failed.stderr)
        self.create("--settings", self.hq.write("settings.toml", rules))
        self.reaches("shop-a", "complete")
        self.reaches("shop-b", "complete", "settings are ignored")
        wait_until(lambda: shop.ask("GET", f"/v2/{APP}/manifests/v2").status == 403, "the rule applies")
        self.cut(shop)
        self.restart(shop)
        self.assertIn(b"recalled", self.expect(shop.ask("GET", f"/v2/{APP}/manifests/v2"), 403).body)
        self.assertIn("current limit 8 Mbit/s", shop.command("status").stdout)
        self.expect(own.ask("GET", f"/v2/{APP}/manifests/v2"), 200)
        self.restore(shop)
        self.hq.command("rollout", "remove", "till")
        wait_until(lambda: shop.ask("GET", f"/v2/{APP}/manifests/v2").status == 200, "the rule is gone")

    def test_a_limit_applies_to_the_download_that_carries_it(self):
        self.office(large("a", 2_000_000), Image("b"))
        shop = self.shop("shop-a")
        rules = '[[policy]]\ntag = "v2"\naction = "deny"\nreason = "recalled"\n[bandwidth]\nrate = "64 kbit/s"\n'
        self.create("--settings", self.hq.write("settings.toml", rules))
        self.reaches("shop-a", "fetching")
        self.assertIn("current limit 64 kbit/s", shop.command("status").stdout)
        # The rule waits for the activation.
        self.expect(shop.ask("GET", f"/v2/{APP}/manifests/v2"), 200)
        self.assertLess(first_traffic(shop), 1_000_000)
        self.create("--settings", self.hq.write("settings.toml", rules.replace("64 kbit", "800 Mbit")))
        self.reaches("shop-a", "complete")
        wait_until(lambda: shop.ask("GET", f"/v2/{APP}/manifests/v2").status == 403, "the rule applies")
        wait_until(lambda: 'reason = "recalled"  # the head office (rollouts)' in shop.command("config", "show").stdout, "the origin")

    def test_a_pinned_tag_is_not_moved(self):
        old, new = Image("old"), Image("new")
        self.office(old)
        shop = self.shop("shop-a")
        shop.command("warm", "--pin", f"{APP}:v1")
        self.source.add("app", "v1", new)
        self.create()
        self.reaches("shop-a", "failed", f"the pin oci/{APP}:v1")
        self.assertEqual(self.digest(shop, "v1"), old.digest)
        why = shop.command("why", f"{APP}:v1").stdout
        self.assertRegex(why, "pinned by +warm --pin")
        shop.command(*advised(why, "unpin"))
        self.reaches("shop-a", "complete")
        self.assert_runs(shop, "v1", new)

        for step in self.restart, Node.stop:
            step(shop)
            self.assertRegex(shop.command("why", f"{APP}:v1").stdout, "(?s)from +rollout till\n.*pinned by +rollout till")
            self.assertEqual(pins(shop), [f"oci/{APP}:v1", f"oci/{APP}@{new.digest}"])
            self.assertIn(f"rollout till\n  oci/{APP}:v1\n", shop.command("pins", "--owners").stdout)
            shop.command("pin", f"{APP}:v1")
            self.assertIn("still held by rollout till", shop.command("unpin", f"{APP}:v1").stderr)
            for command in "unpin", "rm":
                refusal = shop.command(command, f"{APP}:v1", check=False)
                self.assertEqual((refusal.returncode, refusal.stdout), (1, ""))
                self.assertIn("held by rollout till", refusal.stderr)
        shop.start()
        self.hq.command(*advised(refusal.stderr, "rollout"))
        wait_until(lambda: not pins(shop), "the rollout is released")
        shop.command("rm", f"{APP}:v1")

    def test_a_rollout_whose_list_is_lost_can_be_released(self):
        self.office(Image("a"))
        shop = self.shop("shop-a")
        self.create()
        self.reaches("shop-a", "complete")
        self.cut(shop)
        shop.stop()
        next(shop.folder.rglob("till.rollout")).unlink()
        shop.start()
        shop.command(*advised(shop.command("unpin", f"{APP}:v1", check=False).stderr, "rollout"))
        self.assertEqual(pins(shop), [])

    def test_through_a_regional_parent(self):
        image = Image("a")
        self.office(image)
        region = self.shop("region")
        shop = self.shop("shop-a", parent=region)
        self.create()
        self.reaches("shop-a", "complete")
        self.assertEqual(pins(region), [])
        shop.stop()
        wait_until(lambda: site_of(self.hq, "shop-a")["state"] == "offline", "the site is offline")
        self.hq.command("fleet", "forget", "shop-a")
        self.assertEqual([site["name"] for site in fleet(self.hq)["sites"]], ["region"])

    def test_a_revision_that_is_replaced_before_its_window_is_not_in_use(self):
        skipped, final = Image("skipped"), Image("final")
        self.office(skipped)
        region = self.shop("region")
        shop = self.shop("shop-a", parent=region)
        wait_until(lambda: site_of(self.hq, "shop-a"), "the site has reported")
        self.create("--window", hours(3, 4))
        self.reaches("shop-a", "waiting", "for the window")
        self.source.add("app", "v1", final)
        self.create("--window", hours(-1, 1))
        self.reaches("shop-a", "complete")
        for name, node in ("shop", shop), ("region", region):
            with self.subTest(name):
                contents = json.loads(node.command("ls", "--site", "--json").stdout)["contents"]
                lacking = {item["name"]: item["in_use"] for item in contents if item["state"] != "available"}
                self.assertEqual(lacking, {f"{APP}@{skipped.digest}": False})


class Revisions(FullStores, RolloutScenario):
    def release(self, image, *words, **options):
        self.source.add("app", "v1", image)
        return self.create(*words, **options)["revision"]

    def activates(self, revision, rollout="till"):
        wait_until(lambda: progress(self.hq, "shop-a", rollout).get("active_revision") == revision, f"revision {revision}")

    def test_a_rollback_skips_revisions_that_were_withdrawn(self):
        good = Image("good")
        self.office(good)
        shop = self.shop("shop-a")
        self.create()
        for words in [], [], ["--canary", "absent"]:
            for number in range(3 if words else 1):
                self.release(Image(f"bad{number}{time.time()}"), *words)
            self.activates(json.loads(self.hq.command("rollout", "rollback", "till", "--json").stdout)["revision"])
            self.assert_runs(shop, "v1", good)
        typo = self.hq.command("rollout", "create", "till", "--from", f"{APP}:v1", "--to", "shop-*", "--canary", "shpo-a")
        self.assertIn("--canary shpo-a matches no site", typo.stderr)

    def test_policy(self):
        self.office(Image("a"), Image("b"))
        shop = self.shop("shop-a")
        self.shop("shop-b", more='[[policy]]\ntag = "v1"\naction = "deny"\nreason = "not here"\n')
        other = Image("other")
        self.source.add("other", "v1", other)
        self.create("--settings", self.hq.write("s.toml", '[[policy]]\nrepository = "other"\naction = "deny"\nreason = "not yet"\n'))
        self.reaches("shop-b", "failed", "not here")
        wait_until(lambda: shop.ask("GET", "/v2/registry.test/other/manifests/v1").status == 403, "the rule applies")
        self.create("--from", "registry.test/other:v1")
        self.activates(2)
        self.assert_runs(shop, "v1", other, "registry.test/other")

    def test_a_site_that_opts_out_or_is_dropped(self):
        first, second, third = Image("1"), Image("2"), Image("3")
        self.office(first, second, third)
        shop = self.shop("shop-a")
        self.activates(self.release(first))
        self.activates(self.release(second))
        shop.command("warm", f"{APP}:v3")
        self.release(third, "--window", hours(3, 4))
        for state, words in ("waiting", []), ("rolled_back", []), ("rolled_back", ["--revision", "3"]), ("waiting", []):
            self.reaches("shop-a", state)
            self.assertEqual(self.digest(shop, "v1"), second.digest)
            shop.command("rollout", "rollback", "till", *words)
        self.assertTrue(self.create("--to", "depot")["changed"])
        self.reaches("shop-a", "rolled_back")
        self.assertIn("head office", shop.command("rollout", "remove", "till", check=False).stderr)
        self.create(to="depot")
        wait_until(lambda: "untargeted" in shop.command("rollout", "list").stdout, "the site shows what it keeps")
        self.assertEqual(self.digest(shop, "v1"), second.digest)
        shop.command("rollout", "remove", "till")
        self.assertEqual(pins(shop), [])

    def test_the_previous_revision_makes_room(self):
        self.fills_stores = False
        self.office(Image("a"))
        shop = self.shop("shop-a", more='[store]\ncapacity = "64 MiB"\n')
        for number in range(3):
            image = large(f"build{number}", 23 << 20)
            self.activates(self.release(image))
        self.cut(shop)
        self.assert_runs(shop, "v1", image)

    def test_a_parent_that_does_not_trust_the_signer_says_so(self):
        self.office(Image("a"))
        self.shop("shop-a", parent=self.shop("region", trusts=False))
        self.create()
        wait_until(lambda: "not passed on" in self.hq.command("fleet").stdout, "the reason shows")

    def test_backups_and_listings_leave_out_the_pins_of_private_rollouts(self):
        hosted = '[[registry.hosted]]\nname = "site"\npush = ["token:ci"]\npull = ["token:ci"]\n'
        self.office(more=hosted + token_table("ci") + token_table("op", "operator"))
        self.expect(self.hq.push("site/secret", "1", Image("private"), token("ci")), 201)
        self.create(source="site/secret:1")
        for path in "/api/v1/pins", "/api/v1/fleet":
            self.assertNotIn(b"secret", self.expect(self.hq.ask("GET", path, token("op")), 200).body)
        self.assertIn("site/secret", fleet(self.hq)["rollouts"][0]["images"][0])
        self.hq.command("backup", self.hq.folder / "backup")
        self.hq.command("rollout", "remove", "till")
        self.hq.command("restore", self.hq.folder / "backup")
        self.assertEqual(pins(self.hq), [])


class Trust(FullStores, RolloutScenario):
    def test_an_unknown_signer_is_refused_until_it_is_trusted(self):
        self.office(Image("a"))
        shop = self.shop("shop-a", trusts=False)
        self.create()
        self.reaches("shop-a", "failed", self.trust().strip())
        self.assertEqual(pins(shop), [])
        shop.configure(shop.text + self.trust())
        shop.command("reload")
        self.reaches("shop-a", "complete")

    def test_replayed_and_forged_lists_are_refused(self):
        self.office(Image("a"), Image("b"))
        self.create()
        first = self.hq.ask("GET", "/api/v1/fleet/sync?rollout=till").body
        self.create(source=f"{APP}:v2")
        shop = self.shop("shop-a")
        self.reaches("shop-a", "complete")
        before = pins(shop)
        forged = first.replace(b'"serial":1', b'"serial":2').replace(b'"revision":1', b'"revision":3')
        for body, reason in (first, "older than"), (forged, "signature is invalid"), (forged[:-64], "signature is invalid"):
            parent = self.serve(Server())
            offer = b"\x00\x01\x04till" + b"\xff" * 6 + b"\x01"
            parent.answer = lambda request, body=body, offer=offer: (200, {}, body if "rollout=" in request.path else offer)
            shop.configure(f'[node]\nname = "shop-a"\n{below(parent.url)}{FAST}{self.trust()}')
            self.restart(shop)
            wait_until(lambda reason=reason: reason in shop.command("rollout", "status", "till").stdout, reason)
            self.assertEqual(pins(shop), before)
        report = next(path for _, path, _ in parent.requests if "report=" in path)
        self.expect(self.hq.ask("GET", report), 200)
        wait_until(lambda: site_of(self.hq, "shop-a")["state"] == "offline", "the site is offline")
        self.expect(self.hq.ask("GET", report), 200)
        self.assertEqual(site_of(self.hq, "shop-a")["state"], "offline")
        changed = base64.urlsafe_b64decode(report.partition("=")[2].partition("&")[0] + "==").replace(b"shop-a", b"shop-b")
        self.expect(self.hq.ask("GET", "/api/v1/fleet/sync?report=" + base64.urlsafe_b64encode(changed).decode().rstrip("=")), 422)

    def test_logins_and_private_content(self):
        hosted = '[[registry.hosted]]\nname = "site"\npush = ["token:ci"]\npull = ["token:a"]\n'
        self.office(more=hosted + token_table("ci", "admin") + token_table("a") + token_table("b") + "[fleet]\nrequire_login = true\n")
        image = Image("private")
        self.expect(self.hq.push("site/till", "5", image, token("ci")), 201)
        shops = {}
        for name in "a", "b", "c":
            shop = shops[name] = self.node()
            login = f'parent_token_file = "{shop.write("token", f"edgenode_{name}")}"\n' if name != "c" else ""
            rule = '[[registry.upstream]]\nname = "site"\n[[access.rule]]\ncontent = "oci/site"\nwho = "anyone"\ngrant = "private"\n'
            shop.configure(f'[node]\nname = "shop-{name}"\n[upstream]\nparent = "{self.hq.url}"\n{login}{rule}{FAST}{self.trust()}')
            shop.start()
        ci = self.node()
        ci.configure("")
        create = ["rollout", "create", "till", "--from", "site/till:5", "--to", "shop-*", "--url", self.hq.url]
        self.assertEqual(ci.command(*create, check=False).returncode, 77)
        ci.write(".netrc", "machine 127.0.0.1 login ci password edgenode_ci\n")
        ci.command(*create)
        ci.command("rollout", "wait", "till", "--at-least", "1", "--timeout", "100s", "--url", self.hq.url)
        self.reaches("shop-b", "failed", "may not pull")
        wait_until(lambda: "refuses this node's reports: 401" in shops["c"].command("status").stdout, "c is refused")
        self.assertEqual(site_of(self.hq, "shop-c"), {})
        for path in "/api/v1/fleet", "/", "/?site=shop-b":
            self.assertNotIn(b"site/till", self.expect(self.hq.ask("GET", path), 200).body)
        self.hq.stop()
        self.assert_runs(shops["a"], "5", image, "site/till")


class Cluster(FullStores, RolloutScenario):
    def test_a_role_signs_and_a_site_stores_as_many_replicas_as_asked(self):
        image = large("a", 3_000_000)
        self.source = self.registry(image)
        upstream = self.upstream(self.source)
        # The head office is no parent, and the shop fetches from the registry itself.
        self.hq, *nodes = self.zones(("office", "", upstream), *[("shop-a", "", upstream + FAST)] * 3, ("shop-b", "", upstream + "[fleet]\nreport = false\n"))
        shop = nodes[:3]
        self.hq.command("cluster", "grant", key_of(self.hq), "rollout")
        self.create("--replicas", "2")
        wait_until(lambda: [node["state"] for node in site_of(self.hq, "shop-a")["nodes"]] == ["ok"] * 3, "all report")
        self.reaches("shop-a", "complete")
        self.reaches("shop-b", "pending", "never reported")
        self.assertEqual(site_of(self.hq, "shop-b")["state"], "unknown")

        def holders():
            return [node for node in shop if json.loads(node.command("why", f"{APP}:v1", "--json").stdout)["complete"]]

        self.assertEqual(len(holders()), 2)
        # The head office stocks the revision. The shop gets it once, from there or from the registry.
        self.assertIn(sum(method == "GET" and image.layer_digest in path for method, path, _ in self.source.requests), (1, 2))
        wait_until(lambda: len(json.loads(self.hq.command("why", f"{APP}:v1", "--json").stdout)["holders"]) == 2, "why names both")
        self.source.down = True
        lost = holders()[0]
        lost.stop()
        shop.remove(lost)
        wait_until(lambda: len(holders()) == 2, "the third node takes over")
        wait_until(lambda: site_of(self.hq, "shop-a")["state"] == "problem", "the dead node shows")

    def test_a_dead_parent_shows_without_a_request(self):
        self.source = self.registry(Image("a"))
        self.hq, shop = self.zones(("office", "parent = true", self.upstream(self.source)), ("shop-a", "", below("cluster") + FAST))
        self.create()
        self.reaches("shop-a", "failed", "role rollout")
        self.hq.command("cluster", "grant", key_of(self.hq), "rollout")
        self.reaches("shop-a", "complete")
        self.assertIn("cluster up", shop.command("status").stdout)
        self.hq.stop()
        wait_until(lambda: "cluster DOWN" in shop.command("status").stdout, "the parent is down")
        self.assertRegex(shop.ask("GET", "/metrics").body.decode(), r"edgenode_upstream_healthy\{.*cluster.*\} 0")
        self.assertIn(b'"banner bad"', shop.ask("GET", "/").body)


class Offline(FullStores, RolloutScenario):
    def ship(self, key):
        return self.node(f'[node]\nname = "shop-ship"\n[[registry.upstream]]\nname = "registry.test"\nurl = "http://127.0.0.1:1"\n[import]\ntrusted_keys = ["{key}"]\n[fleet]\ntrusted_keys = ["{key}"]\n')

    def installs(self, ship, revision):
        wait_until(lambda: f"complete; revision {revision}" in ship.command("rollout", "status", "till").stdout, "installed")

    def test_a_rollout_travels_in_a_bundle(self):
        old, new = Image("old"), Image("new")
        self.office(old)
        ship = self.ship(key_of(self.hq))
        for revision, image in enumerate((old, new), 1):
            self.source.add("app", "v1", image)
            self.create()
            self.hq.command("warm", f"{APP}:v1")
            self.hq.command("export", "--rollout", "till", "-o", self.hq.folder / f"{revision}.bundle")
            ship.command("import", self.hq.folder / f"{revision}.bundle")
            self.assert_runs(ship, "v1", image)
            self.installs(ship, revision)
        replay = ship.command("import", self.hq.folder / "1.bundle", check=False)
        self.assertEqual((replay.returncode, "older than" in replay.stderr), (1, True), replay.stderr)
        self.assertEqual(self.digest(ship, "v1"), new.digest)
        # The ship misses a release, and then gets the bundle of a candidate.
        for seed, words in ("missed", []), ("untested", ["--canary", "shop-a"]):
            self.source.add("app", "v1", Image(seed))
            self.create(*words)
            self.hq.command("warm", f"{APP}:v1")
        self.hq.command("export", "--rollout", "till", "-o", self.hq.folder / "4.bundle")
        ship.command("import", self.hq.folder / "4.bundle")
        self.assert_runs(ship, "v1", Image("missed"))

    def test_an_import_reports_a_rollout_that_is_not_in_effect(self):
        self.office(Image("old"))
        ship, bundle = self.ship(key_of(self.hq)), self.hq.folder / "till.bundle"

        def carry(*words):
            self.create(*words)
            self.hq.command("warm", f"{APP}:v1")
            bundle.unlink(missing_ok=True)
            self.hq.command("export", "--rollout", "till", "-o", bundle)
            return ship.command("import", bundle, check=False)

        waiting = carry("--window", hours(2, 3))
        self.assertEqual((waiting.returncode, "for the window" in waiting.stderr), (0, True), waiting.stderr)
        settings = self.hq.write("settings.toml", '[[policy]]\nrepository = "other"\naction = "deny"\nreason = "retired"\n')
        self.assertIn("complete", carry("--window", hours(-1, 1), "--settings", settings).stderr)
        self.expect(ship.ask("GET", "/v2/registry.test/other/manifests/v1"), 403)
        ship.command("pin", f"{APP}:v1")
        self.source.add("app", "v1", Image("new"))
        failed = carry()
        self.assertEqual((failed.returncode, "not installed: the pin" in failed.stderr), (1, True), failed.stderr)

    @at_date_of("rollout")
    def test_the_released_formats_open(self):
        key = (RELEASED / "signer").read_text().strip()
        ship = self.ship(key)
        ship.command("import", RELEASED / "till.bundle")
        self.installs(ship, 1)
        self.assert_runs(ship, "v1", Image("old"))

        office = self.node()
        office.configure('[node]\ndata_dir = "' + str(office.folder / "data") + '"\n[[registry.upstream]]\nname = "registry.test"\nurl = "http://127.0.0.1:1"\n')
        shutil.copytree(RELEASED / "office", office.folder / "data")
        office.start()
        self.assertEqual(progress(office, "shop-a")["state"], "complete")
        self.assertNotRegex(office.log, "corrupt|failed to read")


class Remote(FullStores, RolloutScenario):
    def test_commands_for_another_node(self):
        image = large("a", 4_000_000)
        self.office(image, more=token_table("op", "operator"))
        desk, link = self.site(self.hq)
        url = ["--url", link.url]
        self.assertIn("3.82 MiB", desk.command("warm", f"{APP}:v*", *url).stdout)
        self.assertLess(link.count, 50_000)
        self.assertRegex(desk.command("ls", *url).stdout, rf"{APP}:v1 .*3.82 MiB")
        for words in ["pin", f"{APP}:v1"], ["pins"], ["peers"], ["why", f"{APP}:v1"]:
            self.assertNotEqual(desk.command(*words, *url, check=False).returncode, 0, words)
        desk.write(".netrc", "machine 127.0.0.1 login op password edgenode_op\n")
        desk.command("warm", "--pin", f"{APP}:v1", *url)
        self.assertEqual(pins(self.hq), [f"oci/{APP}:v1"])
        self.assertIn("pinned by", desk.command("why", f"{APP}:v1", *url).stdout)
        desk.command("unpin", f"{APP}:v1", *url)
        self.assertEqual(desk.command("pins", *url).stdout, "")
        self.assertIn("not in a cluster", desk.command("peers", *url, check=False).stderr)
        self.assertEqual(desk.command("warm", f"{APP}:absent", *url, check=False).returncode, 1)

    def test_config_check_parses_sources(self):
        node = self.node()
        compose = node.write("compose.yaml", "services:\n  a:\n    image: registry.test/app:${TAG}\n")
        for what, complaint in ("https://hq/list.txt", "is a URL"), (compose, "compose.yaml:3: "), (f"{APP}:>x", "invalid tag selector"):
            node.configure(f'[[registry.upstream]]\nname = "registry.test"\n[[warm]]\nname = "a"\nat = ["22:00"]\nwhat = ["{what}"]\n')
            reply = node.command("config", "check", check=False)
            self.assertEqual((reply.returncode, complaint in reply.stderr), (78, True), reply.stderr)


class Keep(FullStores, RolloutScenario):
    def test_a_compose_file_keeps_its_images_until_after_their_last_use(self):
        old, new = Image("old"), Image("new")
        self.source = self.registry(old, new)
        node = self.node()
        compose = node.write("compose.yaml", f"services:\n  till:\n    image: {APP}:${{TAG:-v1}}\n")
        node.configure(self.upstream(self.source) + f'[keep]\nimages = ["{compose}"]\ninterval = "200ms"\nafter_last_use = "1s"\n')
        node.start()
        wait_until(lambda: "1 of 1 images in use" in node.command("status").stdout, "the image is stored")
        self.assertEqual(pins(node), [f"oci/{APP}@{old.digest}"])

        self.assertRegex(node.command("why", f"{APP}:v1").stdout, r"pinned by +\[keep\]")
        self.assertIn("keep.after_last_use", node.command("unpin", *pins(node), check=False).stderr)

        node.write("compose.yaml", "services: [")
        wait_until(lambda: "invalid YAML" in node.command("status").stdout, "the broken file shows")
        time.sleep(3)
        self.assertEqual(pins(node), [f"oci/{APP}@{old.digest}"])

        node.write(".env", "TAG=v2\n")
        node.write("compose.yaml", f"services:\n  till:\n    image: {APP}:${{TAG:-v1}}\n")
        wait_until(lambda: pins(node) == [f"oci/{APP}@{new.digest}"], "the old image is released")
        self.source.down = True
        self.restart(node)
        self.assert_runs(node, "v2", new)
