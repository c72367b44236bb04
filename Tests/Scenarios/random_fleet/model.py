"""What the sites may serve and run, according to the commands that the test has given (docs/fleet/rollouts.md).

A fault hides which revisions a site has seen. Between two checkpoints, the model therefore collects all that may be
active. A checkpoint narrows them to the one that is.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from fnmatch import fnmatch

from .layout import RINGS, ROLLOUTS, SITES


@dataclass(eq=False)
class Revision:
    rollout: str
    number: int
    # The step that created it.
    step: int
    # By tag.
    images: dict
    target: str
    canary: str | None = None
    promotes_itself: bool = False
    has_window: bool = False
    is_bad: bool = False
    restores: "Revision | None" = None
    is_promoted: bool = False
    # Whether the head office has withdrawn it or rolled it back.
    is_abandoned: bool = False

    def __repr__(self):
        return f"{self.rollout} {self.number}"

    @property
    def content(self):
        return frozenset(image.digest for image in self.images.values())

    @property
    def is_released(self):
        return self.is_promoted or not self.canary

    def targets(self, site, ring):
        return self.target == f"ring={ring}" or fnmatch(site, self.target)

    def admits(self, site):
        return self.is_released or fnmatch(site, self.canary)


@dataclass
class SiteRollback:
    step: int
    # Both are None if the command has failed, and may still have had an effect.
    restored: Revision | None
    rejected: Revision | None


@dataclass
class SiteState:
    """One rollout at one site."""

    # The revisions that may be active. None stands for no revision.
    possible: set = field(default_factory=lambda: {None})
    # The first step in which each revision may have been active.
    first_steps: dict = field(default_factory=dict)
    # The revisions that were active at checkpoints, since the last event that lets the site drop the earlier ones.
    seen: list = field(default_factory=list)
    # The contents whose program had not succeeded at a checkpoint.
    unproven: set = field(default_factory=set)
    # The rollbacks at the site that may still be in effect.
    rollbacks: list = field(default_factory=list)
    # Whether the last of them must be.
    is_rolled_back: bool = False
    # Whether nothing has happened since the last checkpoint that could change the active revision.
    is_settled: bool = False


class Model:
    def __init__(self):
        self.step = 0
        self.is_window_open = False
        # The steps during which the window was open at some time.
        self.open_steps = set()
        self.rings = dict(RINGS)
        # The rings that a site's nodes may believe to be in, and the revisions that they may take for the newest.
        self.possible_rings = {site: {ring} for site, ring in RINGS.items()}
        self.offered = set()
        # The revisions of each rollout since it was last removed.
        self.histories = {name: [] for name in ROLLOUTS}
        # By rollout and number. The numbers continue after a removal.
        self.revisions = {}
        self.states = {(site, name): SiteState() for site in SITES for name in ROLLOUTS}
        # The steps after which a site's runners may repeat a run, by site.
        self.interruptions = defaultdict(set)
        self.retries = set()
        self.site_rollbacks = defaultdict(set)
        self.checkpoints = set()

    def newest(self, rollout):
        return next(reversed(self.histories[rollout]), None)

    def released(self, rollout):
        return next((revision for revision in reversed(self.histories[rollout]) if revision.is_released), None)

    def targeting(self, site):
        """Returns the newest revision of each rollout that targets the site."""
        return [newest for newest in map(self.newest, ROLLOUTS) if newest and newest.targets(site, self.rings[site])]

    def rollback_target(self, rollout):
        """Returns the revision to which the head office must return, or None."""
        newest = self.newest(rollout)
        good = [old for old in self.histories[rollout] if old.is_released and not old.is_abandoned and not old.restores]
        return next((old for old in reversed(good) if old.content != newest.content), None)

    def last_good(self, site, rollout):
        """Returns the oldest revision to which a rollback at the site may return, or None if it may be refused."""
        state = self.states[site, rollout]
        if not state.is_settled or not state.seen or state.seen[-1] is not self.newest(rollout):
            return None
        active = state.seen[-1]
        spoiled = state.unproven | {old.content for old in self.revisions.values() if old.is_bad or old.is_abandoned}
        for old in reversed(state.seen):
            if old.is_released and old.content != active.content and old.content not in spoiled:
                # A node keeps no third revision, so a return to earlier content can leave it without a good one.
                later = [one.content for one in self.histories[rollout] if one.step > old.step]
                is_return = set(later[later.index(active.content) :]) != {active.content}
                return None if is_return or active.restores else old
        return None

    # Events

    def begin_step(self, step):
        self.step = step
        self.spread()

    def spread(self):
        """Adds what the sites may activate now."""
        if self.is_window_open:
            self.open_steps.add(self.step)
        for revision in sorted(self.offered, key=lambda one: one.step):
            for site in SITES:
                state = self.states[site, revision.rollout]
                is_target = any(revision.targets(site, ring) for ring in self.possible_rings[site])
                is_unchanged = any(one and one.content == revision.content for one in state.possible)
                is_due = self.is_window_open or not revision.has_window or is_unchanged
                if is_target and is_due and (revision.admits(site) or revision.promotes_itself):
                    state.possible.add(revision)
                    state.first_steps.setdefault(revision, self.step)

    def add(self, revision):
        last = self.newest(revision.rollout)
        if last and not last.is_released:
            last.is_abandoned = True
        if revision.restores:
            for old in self.histories[revision.rollout]:
                old.is_abandoned |= (old.restores or old).step > revision.restores.step
        self.histories[revision.rollout].append(revision)
        self.revisions[revision.rollout, revision.number] = revision
        self.offered.add(revision)
        for site in SITES:
            state = self.states[site, revision.rollout]
            state.is_settled = False
            if last and last.content != revision.content:
                state.is_rolled_back = False
            if not revision.targets(site, self.rings[site]):
                self.release(site, revision.rollout)

    def promote(self, revision):
        revision.is_promoted = True
        for site in SITES:
            self.states[site, revision.rollout].is_settled = False

    def remove(self, rollout):
        self.histories[rollout] = []
        for site in SITES:
            self.release(site, rollout)

    def relabel(self, site, ring):
        self.rings[site] = ring
        self.possible_rings[site].add(ring)
        for rollout in "early", "late":
            self.release(site, rollout)

    def release(self, site, rollout):
        """The site may drop all that it has of the rollout."""
        state = self.states[site, rollout]
        state.possible.add(None)
        state.seen = []
        state.is_rolled_back = False
        state.is_settled = False
        if rollout not in ("early", "late"):
            self.interruptions[site].add(self.step)

    def turn_window(self):
        self.is_window_open = not self.is_window_open
        for state in self.states.values():
            state.is_settled = False

    def roll_back_site(self, site, rollout, restored=None, rejected=None):
        state = self.states[site, rollout]
        later = [one for one in self.revisions.values() if one.rollout == rollout and rejected and one.step >= rejected.step]
        is_current = rejected in self.histories[rollout] and all(one.content == rejected.content for one in later)
        state.is_rolled_back = is_current and not state.rollbacks and None not in state.possible
        state.rollbacks.append(SiteRollback(self.step, restored, rejected))
        state.possible |= {restored} if restored else set(state.first_steps)
        state.seen = []
        state.is_settled = False
        self.site_rollbacks[site].add(self.step)

    def settle(self, site, rollout, active, is_rolled_back):
        state = self.states[site, rollout]
        state.possible = {active}
        state.is_settled = True
        state.is_rolled_back = is_rolled_back and len(state.rollbacks) == 1 and state.rollbacks[0].restored is not None
        if active and not is_rolled_back:
            state.seen.append(active)
        if active is self.newest(rollout) and not is_rolled_back:
            state.rollbacks = []

    def settle_lists(self):
        """All nodes have the newest lists and labels."""
        self.checkpoints.add(self.step)
        self.possible_rings = {site: {ring} for site, ring in self.rings.items()}
        self.offered = {one for rollout in ROLLOUTS for one in (self.newest(rollout), self.released(rollout)) if one}

    # Expectations

    def progress_error(self, site, newest, state_name, active):
        """Returns why a site that has caught up must not have this state and active revision, or None."""
        state = self.states[site, newest.rollout]
        if active not in state.possible:
            return f"only {state.possible} may be active"

        def may_be_rejected(revision):
            return any(one.rejected is None or one.rejected.content == revision.content for one in state.rollbacks)

        def is_due(revision):
            is_unchanged = active is not None and active.content == revision.content
            return self.is_window_open or not revision.has_window or is_unchanged

        if state.is_rolled_back:
            restored = state.rollbacks[-1].restored
            is_kept = state_name == "rolled_back" and active is not None and active.content == restored.content
            return None if is_kept else f"the site was rolled back to {restored}"
        if state_name == "rolled_back":
            return None if may_be_rejected(newest) else "the site has not rolled back this content"
        if newest.admits(site) and is_due(newest):
            return None if active is newest else f"{newest} must be active"
        released = self.released(newest.rollout)
        if not newest.admits(site) and released and released.targets(site, self.rings[site]):
            is_behind = active is None or active.step < released.step
            if is_behind and is_due(released) and not may_be_rejected(released):
                return f"the released revision {released} must be active"
        return None if state_name == "waiting" else f"the site must wait for {newest}"

    def precedences(self, site, active, state_name):
        """Returns the precedences that an active revision may have for its tags."""
        rollbacks = self.states[site, active.rollout].rollbacks
        local = [(True, one.step) for one in rollbacks if one.restored is None or one.restored.content == active.content]
        if state_name == "rolled_back" and local:
            return local
        own = [(active.restores is not None, active.step)]
        if active is self.newest(active.rollout):
            return own
        # A newer revision is waiting, which may or may not end a rollback's priority.
        return [*own, *local, (False, active.step)]

    def tag_digests(self, site, progress):
        """Returns the digests that each claimed tag may have. `progress` has the state and the active revision of each rollout."""
        claims = defaultdict(list)
        for state_name, active in progress.values():
            for tag, image in active.images.items() if active else ():
                claims[tag].append((self.precedences(site, active, state_name), image.digest))
        digests = {}
        for tag, rivals in claims.items():
            threshold = max(min(precedences) for precedences, _ in rivals)
            digests[tag] = {digest for precedences, digest in rivals if max(precedences) >= threshold}
        return digests
