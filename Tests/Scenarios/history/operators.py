"""A client that runs commands: it pins, applies retention, collects garbage and undoes deletions."""

import random
from collections.abc import Callable
from dataclasses import replace

from . import content
from .commands import Commands
from .nodes import Node
from .records import KEEP_LAST, OK, UNKNOWN, is_manifest, target_key
from .workload import REPOSITORIES, User, Workload

# The kinds of writes that `Operator.warm_up` makes.
COMMAND_KINDS = ["pin", "unpin", "retention", "remove module", "undelete"]
DELETIONS = {"delete tag", "delete manifest", "retention"}


class Operator(User):
    def __init__(self, workload: Workload, generator: random.Random, delay: float = 0) -> None:
        super().__init__(workload, generator)
        self.commands, self.delay = Commands(workload.history), delay
        self.pins: list[str] = []

    def weights(self) -> dict[Callable[[Node], object], int]:
        return {
            self.pin_any: 8,
            self.unpin: 4,
            self.commands.apply_retention: 2,
            self.remove_module: 4,
            self.undelete_any: 4,
            self.undo_image: 1,
            self.undo_module: 1,
            self.collect_garbage: 8 if self.shared.history.has_bucket else 3,
        }

    def warm_up(self) -> None:
        """Runs each command, which the random operations of a short run may not do. A stall can make one fail."""
        first, second, *_ = self.shared.nodes
        for _ in range(3):
            builds = [self.push_build(first, "b") for _ in range(KEEP_LAST + 3)]
            for name in builds[:2]:
                self.pin(first, name)
                self.client.delete(second, name)
            self.unpin(second)
            self.commands.apply_retention(second)
            self.undo_module(first)
            if {write.kind for write in self.shared.history.writes if write.outcome == OK} >= set(COMMAND_KINDS):
                return

    def suspended(self) -> str | None:
        """Under faults, a round has either pins or purges. A pin cannot bring back what another partition has purged."""
        history = self.shared.history
        if self.shared.suspends_purges:
            return "purge"
        if not history.faults or history.faults[-1].start < max(history.checkpoints, default=0):
            return None
        return "purge" if len(history.checkpoints) % 3 else "pin"

    def pin_any(self, node: Node) -> None:
        if self.suspended() == "pin":
            return
        shared = self.shared
        tags = [tag for tag in shared.tags[-30:] if tag in shared.targets]
        manifests, modules = [one.key for one in shared.images[-30:]], [one[0] for one in shared.modules[-10:]]
        if name := self.pick(self.random.choice([tags, manifests, modules, shared.builds[-2 * KEEP_LAST :]])):
            self.pin(node, name)

    def pin(self, node: Node, name: str) -> None:
        """Other clients begin to delete the name at once, so that some deletions race with the pin."""
        with self.shared.lock:
            if name in self.shared.protected:
                return
            self.shared.protected.append(name)
        self.pins.append(name)
        if self.commands.pin(node, name).outcome == OK:
            self.shared.history.reads.append(self.client.read(node, name, downloads=False))

    def unpin(self, node: Node) -> None:
        if (name := self.pick(self.pins)) and self.commands.unpin(node, name).outcome == OK:
            self.pins.remove(name)

    def remove_module(self, node: Node) -> None:
        pinned = [name for name in self.shared.protected[-30:] if "@v" in name]
        recent = [version for version, _ in self.shared.modules]
        if version := self.pick(pinned if pinned and self.random.random() < 0.3 else recent):
            self.verify(node, self.commands.remove_module(node, version))

    def collect_garbage(self, node: Node) -> None:
        self.commands.collect_garbage(node, purges=self.random.random() < 0.6 and self.suspended() != "purge")

    def undelete_any(self, node: Node) -> None:
        shared = self.shared
        deleted = [write.key for write in shared.history.writes[-300:] if write.kind in DELETIONS and write.outcome == OK]
        if name := self.pick([key for key in deleted if is_manifest(key) or key in shared.targets]):
            self.undelete("raced undelete", node, name, shared.targets.get(name) or shared.manifests[name].digest)

    def undelete(self, kind: str, node: Node, name: str, digest: str) -> None:
        write, restored = self.commands.undelete(kind, node, name, digest)
        if manifest := self.shared.manifests.get(name) or self.shared.manifests.get(target_key(name, digest)):
            signatures = [one for one in list(self.shared.manifests.values()) if manifest.key in one.subjects]
            parts = {one.key: one.digest for one in [manifest, *manifest.platforms, *signatures]}
            parts |= dict.fromkeys(manifest.tags if is_manifest(name) else [], digest)
            for key, value in parts.items():
                if key != name and (restored is None or key in restored):
                    self.shared.history.writes.append(replace(write, kind="restored part", key=key, value=value, outcome=UNKNOWN))
        self.verify(node, write)

    def undo(self, node: Node, name: str, digest: str) -> None:
        """Restores a deleted name at another node, after a garbage collection."""
        self.commands.collect_garbage(node, purges=False)
        with self.node(other_than=node) as other:
            self.undelete("undelete", other, name, digest)

    def undo_image(self, node: Node) -> None:
        image, tag = self.new_image(), f"u{next(self.shared.numbers)}"
        is_pushed = self.client.upload(node, image) and self.client.put("image", node, image, tag).outcome == OK
        if is_pushed and self.client.delete(node, image.key, "delete own image").outcome == OK:
            self.undo(node, f"{image.repository}:{tag}", image.digest)

    def undo_module(self, node: Node) -> None:
        version = self.new_version()
        write = self.client.publish("module", node, version, content.module_zip(version, self.data()))
        if write.outcome == OK and self.commands.remove_module(node, version).outcome == OK:
            self.undo(node, version, write.value)

    def leave_garbage(self, node: Node) -> None:
        image = self.new_image()
        self.push("image", node, image, self.new_tag())
        self.client.delete(node, image.key)

    def create_releases(self, node: Node) -> tuple[str, str]:
        """Returns a new immutable tag and a new module version, which no other client knows."""
        releases = f"{self.random.choice(REPOSITORIES)}:v{next(self.shared.numbers)}", self.new_version()
        self.write_releases(node, releases)
        return releases

    def write_releases(self, node: Node, releases: tuple[str, str]) -> None:
        """Pushes new contents under these names."""
        (repository, _, tag), version = releases[0].partition(":"), releases[1]
        if self.client.upload(node, image := self.new_image(repository)):
            self.client.put("immutable tag", node, image, tag)
        self.client.publish("module", node, version, content.module_zip(version, self.data()))
        self.client.close()
