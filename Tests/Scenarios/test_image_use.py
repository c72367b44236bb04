"""Only client requests count as use of an image, and an image in use stays complete (Sources/Node/resources.md)."""

import json
import random
from typing import Any

from harness import Node, wait_until
from hosted_images import APP as HOSTED
from hosted_images import DeletionScenario, hosted, rule
from layer_updates import APP, below
from rollouts import RolloutScenario
from upstreams import Image

ALWAYS_REVALIDATE = '[registry]\npublic = false\nfresh_for = "0s"\n'
DELETED = "no longer exists upstream"


class KeptTags(RolloutScenario):
    def check_deletion(self, has_parent: bool) -> None:
        kept, other, moved = Image("kept"), Image("other"), Image("moved")
        registry = self.registry(kept, other)
        source = self.upstream(registry)
        if has_parent:
            source = below(self.node(ALWAYS_REVALIDATE + source).url)
        node = self.node(f'{ALWAYS_REVALIDATE}{source}[keep]\nimages = ["{APP}:v1"]\ninterval = "200ms"\n')

        def status() -> str:
            return str(node.command("status", check=False).stdout)

        wait_until(lambda: "1 of 1 images in use" in status(), "the image is stored")
        self.pull(node, "v2", other)
        registry.manifests.clear()
        registry.blobs.clear()
        self.expect(node.ask("GET", f"/v2/{APP}/manifests/v2"), 404)
        for restarts in (False, True):
            if restarts:
                self.restart(node)
            self.assert_runs(node, "v1", kept)
            self.assertIn(DELETED, node.ask("HEAD", f"/v2/{APP}/manifests/v1").headers["Warning"])
            wait_until(lambda: f"{APP}:v1 is in use but {DELETED}" in status(), "the status warns")
            self.assertIn("1 of 1 images in use", status())

        registry.add("app", "v1", moved)
        wait_until(lambda: self.digest(node, "v1") == moved.digest, "the tag follows the upstream")
        wait_until(lambda: DELETED not in status(), "the warning ends")

    def test_a_kept_tag_survives_its_deletion_and_follows_a_new_push(self) -> None:
        self.check_deletion(has_parent=False)

    def test_a_kept_tag_survives_its_deletion_behind_a_parent(self) -> None:
        self.check_deletion(has_parent=True)

    def test_each_missing_image_is_a_problem_until_a_reload_removes_it(self) -> None:
        source = self.upstream(self.registry(Image("kept")))
        node = self.node(f'{source}[keep]\nimages = ["{APP}:v1", "{APP}:v8", "{APP}:v9"]\n')

        def status() -> dict[str, Any]:
            return dict(json.loads(node.command("status", "--json", check=False).stdout)["node"])

        def expect(*tags: str) -> None:
            expected = [("keep_image_missing", f"{APP}:{tag}") for tag in tags]
            wait_until(lambda: [(one["code"], one["subject"]) for one in status()["active_problems"]] == expected, f"the status has {expected}")

        expect("v8", "v9")
        self.assertEqual([text.split()[0] for text in status()["keep"]["problems"]], [f"{APP}:v8", f"{APP}:v9"])
        for settings, tags in (f'[keep]\nimages = ["{APP}:v9"]\n', ["v9"]), ("", []):
            node.configure(source + settings)
            node.command("reload")
            expect(*tags)


class Eviction(RolloutScenario):
    def test_checking_a_tag_protects_its_layers_from_eviction(self) -> None:
        images = [Image(seed, random.Random(seed).randbytes(6 << 20)) for seed in range(13)]
        registry = self.registry(*images)
        node = self.node(self.upstream(registry) + '[store]\ncapacity = "64 MiB"\n')
        for number, image in enumerate(images, 1):
            self.pull(node, f"v{number}", image)
            self.expect(node.ask("HEAD", f"/v2/{APP}/manifests/v1"), 200)
        registry.blobs.clear()
        self.assert_runs(node, "v1", images[0])
        self.expect(node.ask("GET", f"/v2/{APP}/blobs/{images[1].layer_digest}"), 404)


def expired(node: Node) -> bool:
    plan = json.loads(node.command("retention", "--json", "--dry-run").stdout)
    return f"{HOSTED}:1" in {entry["name"] for entry in plan["deleted"]}


class OwnReads(DeletionScenario):
    def test_backup_export_and_verify_are_not_pulls(self) -> None:
        node = self.node(hosted(rule('keep_pulled_within = "3s"')))
        image = self.push(node, "1", Image("1"))
        wait_until(lambda: expired(node), "the tag expires")
        for words in (
            ("backup", node.folder / "backup"),
            ("export", "--include-private", "-o", node.folder / "bundle", f"{HOSTED}:1"),
            ("verify",),
        ):
            node.command(*words)
            self.assertTrue(expired(node), words[0])

        def a_pull_counts() -> bool:
            self.assert_pullable(node, image)
            return not expired(node)

        wait_until(a_pull_counts, "a pull keeps the tag")
