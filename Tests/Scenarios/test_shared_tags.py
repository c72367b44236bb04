"""Rollouts that share a tag at a site (docs/fleet/rollouts.md#share-a-tag-between-rollouts)."""

from harness import wait_until
from layer_updates import APP
from rollouts import RolloutScenario, pins, progress, site_of
from upstreams import Image


class SharedTags(RolloutScenario):
    def release(self, name, image, *words, **options):
        """Rolls the image out as `v1`, and waits until it is complete."""
        self.source.add("app", "v1", image)
        self.completes(name, self.create(*words, name=name, **options)["revision"])
        return image

    def completes(self, name, revision):
        def is_complete():
            now = progress(self.hq, "shop-a", name)
            return (now.get("state"), now.get("active_revision")) == ("complete", revision)

        wait_until(is_complete, f"revision {revision} of {name} is complete")

    def serves(self, shop, image):
        wait_until(lambda: self.digest(shop, "v1") == image.digest, "the tag moves")

    def test_a_rollback_wins_and_the_tag_returns_when_the_winner_goes(self):
        self.office()
        shop = self.shop("shop-a")
        good = self.release("till", Image("good"))
        self.release("till", Image("bad"))
        self.hq.command("rollout", "rollback", "till")
        self.completes("till", 3)
        kiosk = self.release("kiosk", Image("kiosk"))
        self.assert_runs(shop, "v1", good)
        self.assertIn("rollout till moves a shared tag", progress(self.hq, "shop-a", "kiosk")["detail"])
        self.assertEqual(site_of(self.hq, "shop-a")["state"], "ok")
        self.assertIn(f"oci/{APP}@{kiosk.digest}", pins(shop))
        self.assertRegex(shop.command("why", f"{APP}:v1").stdout, "from +rollout till")
        shop.command("rollout", "wait", "kiosk", "--image", f"{APP}:v1", "--timeout", "60s")

        self.hq.command("rollout", "remove", "till")
        self.serves(shop, kiosk)
        wait_until(lambda: "detail" not in progress(self.hq, "shop-a", "kiosk"), "the note ends")

    def test_a_rollout_that_no_longer_targets_the_site_gives_way(self):
        self.office(Image("unused"), Image("denied"))
        shop = self.shop("shop-a")
        settings = self.hq.write("settings.toml", '[[policy]]\ntag = "v2"\naction = "deny"\nreason = "recalled"\n')
        late = self.release("late", Image("late"), "--settings", settings)
        wait_until(lambda: shop.ask("GET", f"/v2/{APP}/manifests/v2").status == 403, "the rule applies")
        self.source.add("app", "v1", Image("unreleased"))
        self.create("--settings", settings, name="late", to="depot")
        wait_until(lambda: shop.ask("GET", f"/v2/{APP}/manifests/v2").status == 200, "the rule ends")
        self.assert_runs(shop, "v1", late)

        early = self.release("early", Image("early"))
        self.assert_runs(shop, "v1", early)
        wait_until(lambda: pins(shop) == [f"oci/{APP}:v1", f"oci/{APP}@{early.digest}"], "the other rollout is released")

    def test_a_rollback_wins_over_a_pin(self):
        self.office()
        shop = self.shop("shop-a")
        good = self.release("till", Image("good"))
        self.release("till", Image("bad"))
        shop.command("pin", f"{APP}:v1")
        self.hq.command("rollout", "rollback", "till")
        self.completes("till", 3)
        self.assert_runs(shop, "v1", good)
