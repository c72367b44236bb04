"""The head office names the rollout that moves a shared tag (docs/fleet/rollouts.md#share-a-tag-between-rollouts)."""

import json

from harness import wait_until
from rollouts import progress
from sites import SiteScenario
from upstreams import Image


class Notes(SiteScenario):
    def conflicts(self, *words):
        notes = json.loads(self.hq.command(*words, "--json").stdout).get("notes", [])
        return [note for note in notes if "different builds" in note]

    def assert_winner(self, winner, *words):
        (note,) = self.conflicts(*words)
        self.assertRegex(note, f"site/proxy:stable; {winner} wins at shop-1, because")

    def test_each_command_that_causes_a_conflict_names_the_winner(self):
        hq = self.head_office()
        self.add_site("shop-1", "--label", "ring=late")
        self.add_site("shop-2", "--label", "ring=none")
        proxy = f"{hq.host}/site/proxy"

        def create(name, target, source=f"{proxy}:stable"):
            return "rollout", "create", name, "--from", source, "--to", target

        self.expect(hq.push(proxy, "stable", Image(1), hq.ci), 201)
        self.assertEqual(self.conflicts(*create("till", "ring=late")), [])
        self.assertEqual(self.conflicts(*create("kiosk", "shop-1")), [])
        self.expect(hq.push(proxy, "stable", Image(2), hq.ci), 201)
        self.assert_winner("kiosk", *create("kiosk", "shop-1", "site/proxy:stable"), "--dry-run")
        self.assert_winner("kiosk", *create("kiosk", "shop-1"))
        self.assertEqual(self.conflicts(*create("till", "ring=late")), [])

        self.assert_winner("till", "rollout", "rollback", "till")
        self.assert_winner("till", *create("kiosk", "shop-1"), "--window", "22:00-06:00")
        self.assertEqual(self.conflicts("site", "set", "shop-1", "--label", "ring=early"), [])
        self.assert_winner("till", "site", "set", "shop-1", "--label", "ring=late")

    def test_a_rollback_at_the_site_is_named_as_the_winner(self):
        hq = self.head_office()
        shop = self.enrolled_shop("shop-1")
        proxy = f"{hq.host}/site/proxy"
        create = "rollout", "create", "--from", f"{proxy}:stable", "--to", "shop-1"
        for build in 1, 2:
            self.expect(hq.push(proxy, "stable", Image(build), hq.ci), 201)
            hq.command(*create, "till")
            hq.command("rollout", "wait", "till")
        shop.command("rollout", "rollback", "till")
        wait_until(lambda: progress(hq, "shop-1").get("state") == "rolled_back", "the head office knows the rollback")
        self.assert_winner("till", *create, "kiosk")
