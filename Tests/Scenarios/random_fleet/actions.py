"""Carries out the steps of a script on the fleet, and tells the model of their results."""

import json
import os
import random
import re
import time
from contextlib import ExitStack, suppress

from harness import wait_until
from rollouts import hours
from upstreams import digest_of
from wan_images import image_of, patched

from .checkpoints import Checkpoint
from .layout import (
    APP_TAG,
    COMPANY_TAGS,
    MACHINES,
    MAIN_TAGS,
    NODES,
    ROLLOUTS,
    RUN,
    RUNNERS,
    SHARED_TAG,
    TARGETS,
)
from .machines import BAD_BUILDS, STEP_FILE, PullFailure
from .model import Model, Revision

# A layer of this size has a file of its own in the store, and its next build arrives as a delta.
LAYER_SIZE = 150_000
# The window opens this many hours after the start, and lasts for twice as long.
WINDOW_START = 3
# The canary time with which only `rollout promote` releases a revision.
MANUAL_PROMOTION = 2**31 - 1
STOCK_TIMEOUT = 90


def in_registry(tag):
    """Returns the repository and the tag under which the company's registry knows an image."""
    return tag.partition("/")[2].split(":")


class Actions:
    def __init__(self, fleet, seed):
        self.fleet = fleet
        self.office = fleet.office
        self.seed = seed
        self.model = Model()
        self.window = hours(WINDOW_START, 3 * WINDOW_START)
        # The faults that have begun, by their name and target.
        self.faults = {}
        # All builds by digest, and the build that each tag has at its origin.
        self.images = {}
        self.tagged = {}
        self.bad_builds = set()
        # The site and the file of each layer that was damaged.
        self.damaged = []
        # The highest ID of a revision, which is a time in seconds.
        self.last_id = 0

    def run(self, number, step):
        """Returns a remark for the report, or None."""
        STEP_FILE.with_suffix(".new").write_text(str(number))
        STEP_FILE.with_suffix(".new").replace(STEP_FILE)
        self.model.begin_step(number)
        remark = getattr(self, step.action)(**step.arguments)
        self.model.spread()
        time.sleep(step.pause)
        return remark

    def checkpoint(self, is_brief=False, uses_skopeo=False):
        return Checkpoint(self, uses_skopeo).run(is_brief)

    # Faults

    def begin(self, fault, target):
        self.faults[fault, target] = ExitStack()
        self.faults[fault, target].enter_context(getattr(self.fleet, fault)(target))
        if fault == "power_off" and target in RUNNERS:
            self.model.interruptions[MACHINES[target]].add(self.model.step)

    def end(self, fault, target):
        self.faults.pop((fault, target)).close()

    def restart(self, machine):
        self.fleet.machines[machine].restart()

    def corrupt(self, node, layer=0):
        """Flips a bit in a layer that the node should keep. `edgenode verify` stands in for the scrub."""
        machine = self.fleet.machines[node]
        states = [self.model.states[NODES[node], newest.rollout] for newest in self.model.targeting(NODES[node])]
        revisions = {revision for state in states for revision in [*state.possible, *state.seen[-2:]] if revision}
        files = sorted({machine.layer_file(image) for revision in revisions for image in revision.images.values()} - {None})
        if not files:
            return "the node has no layer"
        file = files[layer % len(files)]
        self.damaged.append((NODES[node], file))
        with suppress(FileNotFoundError), file.open("r+b") as content:
            content.seek(LAYER_SIZE // 2)
            byte = content.read(1)[0]
            content.seek(LAYER_SIZE // 2)
            content.write(bytes([byte ^ 1]))
        # The node may be restarting for a setting.
        wait_until(lambda: machine.command("verify", check=False).returncode in (0, 1), f"{node} verifies its store")
        for rollout in ROLLOUTS:
            self.model.states[NODES[node], rollout].is_settled = False
        return f"layer {file.name[:12]}"

    def turn_window(self):
        self.fleet.clock.advance(24 - 2 * WINDOW_START if self.model.is_window_open else 2 * WINDOW_START)
        self.model.turn_window()
        # A program that has just been started must see this step's number.
        time.sleep(2)
        return "open" if self.model.is_window_open else "closed"

    # The company's registry

    def build(self, tag, is_bad=False):
        base = random.Random(f"{self.seed} {tag}").randbytes(LAYER_SIZE)
        image = image_of(f"{tag} {len(self.images)}", patched(base, len(self.images)))
        self.images[image.digest] = image
        self.tagged[tag] = image
        if is_bad:
            self.bad_builds.add(image.digest)
            with BAD_BUILDS.open("a") as file:
                print(image.digest, file=file)
        if tag == APP_TAG:
            self.office.publish(tag, image)
        else:
            self.fleet.registry.add(*in_registry(tag), image)

    def move_tag(self, tag):
        self.build(tag)

    def prune(self, tag=None):
        """Deletes the tag, and all images without one. The head office first gets the time to fetch its releases."""
        self.wait_for_stock()
        registry = self.fleet.registry
        if tag:
            self.tagged[tag] = None
            registry.manifests.pop(tuple(in_registry(tag)), None)
        kept = [image for image in map(self.tagged.get, COMPANY_TAGS) if image]
        digests = {digest for image in kept for digest in [image.digest, *image.blobs]}
        registry.manifests = {name: stored for name, stored in registry.manifests.items() if digest_of(stored[1]) in digests}
        registry.blobs = {name: blob for name, blob in registry.blobs.items() if name[1] in digests}

    def wait_for_stock(self):
        def is_complete():
            return all(rollout["stock"]["state"] == "complete" for rollout in self.office.require("GET", "fleet")["rollouts"])

        wait_until(is_complete, "the head office lacks nothing", STOCK_TIMEOUT)
        needed = set()
        for rollout in filter(self.model.newest, ROLLOUTS):
            needed |= {self.model.newest(rollout), self.model.released(rollout), self.model.rollback_target(rollout)} - {None}
        for revision in needed:
            assert all(map(self.office.layer_file, revision.images.values())), f"the head office lacks a layer of {revision}, and does not say so"

    # The head office

    def release(self, rollout, builds=(), is_bad=False, omits_shared=False, target=None, replicas=None, **delivery):
        last = self.model.newest(rollout)
        tags = [MAIN_TAGS[rollout]] if omits_shared else [MAIN_TAGS[rollout], SHARED_TAG]
        for tag, kind in zip(tags, ["main", "shared"], strict=False):
            # Only a rollout that has a pruned tag can still name it.
            is_known = self.tagged.get(tag) or last and tag in last.images
            if kind in builds or not is_known:
                self.build(tag, is_bad and kind == "main")
        images = {tag: self.tagged[tag] or last.images[tag] for tag in tags}
        revision = Revision(rollout, 0, self.model.step, images, target or (last.target if last else TARGETS[rollout]), **delivery)
        draft = {
            "images": [{"name": tag} for tag in tags],
            "files": [],
            "delivery": {
                "targets": [revision.target],
                "canaries": [revision.canary] if revision.canary else [],
                "window": self.window if revision.has_window else None,
                "replicas": replicas,
            },
            "canary_seconds": 0 if revision.promotes_itself else MANUAL_PROMOTION,
        }
        reply = self.office.call("POST", f"rollouts/{rollout}", draft)
        if reply.status != 200 and self.fleet.registry.down:
            return "refused while the registry is down"
        assert reply.status == 200, f"the release was refused: {reply.body.decode()}"
        change = json.loads(reply.body)
        resolved = {tag: self.images[image["digest"]] for image in change["details"]["images"] for tag in tags if is_named(image, tag)}
        assert resolved == images, f"the revision has other images than the registry: {change}"
        revision.images = resolved
        if not change["changed"]:
            last.promotes_itself |= revision.promotes_itself
            self.follow_promotion(rollout)
            return "unchanged"
        return self.add(revision, change)

    def add(self, revision, change):
        self.follow_promotion(revision.rollout)
        revision.number = change["revision"]
        revision.is_bad = not self.bad_builds.isdisjoint(revision.content)
        self.last_id = max(self.last_id, change["details"]["id"])
        self.model.add(revision)
        self.assert_names_rivals(revision, change["notes"])
        return f"revision {revision.number}"

    def assert_names_rivals(self, revision, notes):
        for site in self.model.rings:
            targeting = self.model.targeting(site)
            for rival in targeting if revision in targeting else ():
                if any(rival.images.get(tag, image) is not image for tag, image in revision.images.items()):
                    is_noted = any(re.search(rf"\b{rival.rollout}\b", note) for note in notes)
                    assert is_noted, f"{revision} and {rival} share a tag at {site}, but the head office says only {notes}"

    def follow_promotion(self, rollout):
        """Learns whether the canaries have promoted the model's newest revision."""
        candidate = self.model.newest(rollout)
        if not candidate or candidate.is_released:
            return
        history = self.office.require("GET", f"rollouts/{rollout}")["revisions"]
        [outcome] = [entry["outcome"] for entry in history if entry["revision"] == candidate.number]
        if outcome in ("candidate", "withdrawn"):
            return
        assert candidate.promotes_itself, f"{candidate} was released without `rollout promote`"
        has_runner = candidate.canary in map(MACHINES.get, RUNNERS)
        assert not (candidate.is_bad and has_runner), f"{candidate} was released, although its program fails at the canary"
        self.model.promote(candidate)

    def promote(self, rollout):
        if not self.model.newest(rollout):
            return "no such rollout"
        self.office.require("POST", f"rollouts/{rollout}/promote")
        self.model.promote(self.model.newest(rollout))
        return None

    def roll_back(self, rollout):
        newest = self.model.newest(rollout)
        if not newest:
            return "no such rollout"
        expected = self.model.rollback_target(rollout)
        reply = self.office.call("POST", f"rollouts/{rollout}/rollback")
        if reply.status == 400 and not expected:
            return "no earlier release"
        assert reply.status == 200, f"the rollback to {expected} was refused: {reply.body.decode()}"
        change = json.loads(reply.body)
        if newest.restores:
            assert not change["changed"], f"a repeated rollback has created revision {change['revision']}"
            return "unchanged"
        restored = self.model.revisions[rollout, change["details"]["restores"]]
        assert restored is expected, f"the rollback has restored {restored} instead of {expected}"
        return f"{self.add(Revision(rollout, 0, self.model.step, restored.images, newest.target, restores=restored), change)}, from {restored}"

    def remove(self, rollout):
        if not self.model.newest(rollout):
            return "no such rollout"
        self.office.require("DELETE", f"rollouts/{rollout}")
        self.model.remove(rollout)
        return None

    def retry(self):
        if self.model.newest(RUN):
            self.office.require("POST", f"rollouts/{RUN}/retry")
            self.model.retries.add(self.model.step)

    def relabel(self, site):
        ring = "late" if self.model.rings[site] == "early" else "early"
        self.office.require("POST", "sites", {"action": "set", "name": site, "labels": [f"ring={ring}"]})
        self.model.relabel(site, ring)
        return ring

    def configure(self, setting, site=None):
        scope = {"site": site} if site else {"all": True}
        self.office.require("POST", "sites/settings", scope | {"set": [setting]})

    # At a site

    def roll_back_site(self, node, rollout):
        site = NODES[node]
        state = self.model.states[site, rollout]
        oldest = self.model.last_good(site, rollout)
        # A rollback's place among the revisions of other rollouts is its time in seconds.
        self.fleet.clock.wait_beyond(self.last_id)
        result = self.fleet.machines[node].command("rollout", "rollback", rollout, "--json", check=False)
        self.fleet.clock.wait_beyond(int(self.fleet.clock.now))
        if result.returncode:
            assert not oldest, f"{node} must be able to return to {oldest}: {result.stderr}"
            is_refused = result.returncode == os.EX_USAGE or "nothing was changed" in result.stderr
            if not is_refused:
                self.model.roll_back_site(site, rollout)
            return result.stderr.strip()
        change = json.loads(result.stdout)
        restored = self.model.revisions[rollout, change["revision"]]
        assert restored in state.first_steps, f"{node} has returned to {restored}, which it was never given"
        if oldest:
            is_good = restored.is_released and not restored.is_abandoned and restored.step >= oldest.step
            assert is_good or restored.content == oldest.content, f"{node} has returned to {restored}, but {oldest} was good there"
        undo = re.search(r"--revision (\d+)", " ".join(change["notes"]))
        rejected = undo and self.model.revisions.get((rollout, int(undo[1])))
        self.model.roll_back_site(site, rollout, rejected and restored, rejected)
        return f"to {restored}, from {rejected}"

    def pull(self, machine):
        """A pull may fail during a fault, but must not get a build that the site was not given."""
        possible = self.model.states[MACHINES[machine], RUN].possible
        try:
            digest = self.fleet.machines[machine].pull(APP_TAG, timeout=2)
        except PullFailure as failure:
            return str(failure)
        allowed = None in possible or any(digest in revision.content for revision in possible)
        assert allowed, f"{machine} serves {digest}, which is in none of {possible}"
        return None


def is_named(image, tag):
    """Whether an image of a revision has this tag. The head office puts its own name before that of a hosted image."""
    return f"{image['repository']}:{image['tag']}".endswith(tag)
