"""Waits until `fleet`, the nodes, the runners and real pulls all agree with the model."""

import itertools
import time
from collections import defaultdict
from contextlib import ExitStack

from .layout import (
    MACHINES,
    NODES,
    ROLLOUTS,
    RUN,
    RUNNERS,
    SITES,
    nodes_of,
    runners_of,
)
from .machines import BROKEN, POSTPONED, SUCCEEDED, PullFailure

# In seconds. It exceeds the longest pause of a node after the failures of one round.
TIMEOUT = 240
# The problems of a site whose program has failed.
RUN_PROBLEMS = {"rollout_failed", "rollout_run_failed"}
# These describe what has happened to earlier pulls or to the transfer of a revision, and stay true.
PAST_PROBLEMS = ("pull_", "deltas_lack_space")


class Mismatch(Exception):
    """A difference from the model, which may still go away."""


def expect(condition, message):
    if not condition:
        raise Mismatch(message)


class Checkpoint:
    def __init__(self, actions, uses_skopeo):
        self.actions = actions
        self.fleet = actions.fleet
        self.model = actions.model
        self.uses_skopeo = uses_skopeo
        self.faults = {fault for fault, _ in actions.faults}
        self.is_online = "dead_link" not in self.faults
        # By site and rollout: the state, and the active revision.
        self.progress = {}
        # The same by node.
        self.node_progress = {}

    def run(self, is_brief):
        """A brief checkpoint only waits for the revisions and their runs."""
        start = time.monotonic()
        self.wait_for(self.compare_progress)
        if self.is_online and self.has_local_failure():
            self.actions.retry()
            self.wait_for(self.compare_retried)
        if not is_brief:
            if not self.faults:
                self.actions.wait_for_stock()
            self.wait_for(self.compare_all)
        self.settle()
        return f"after {time.monotonic() - start:.0f} s"

    def wait_for(self, check):
        deadline = time.monotonic() + TIMEOUT
        while True:
            for machine in self.fleet.machines.values():
                machine.assert_running()
            try:
                return check()
            except (Mismatch, PullFailure) as mismatch:
                assert time.monotonic() < deadline, f"after {TIMEOUT} s, {mismatch}"
                (self.fleet.folder / "mismatch").write_text(f"{mismatch}\n")
            time.sleep(1.5)

    def compare_all(self):
        """The cheapest comparisons come first."""
        sites = self.compare_progress()
        if not self.faults:
            self.compare_problems(sites)
            self.compare_settings()
        if self.is_online:
            self.compare_diagnostics()
        self.compare_pulls()

    def compare_retried(self):
        self.compare_progress()
        expect(not self.has_local_failure(), "the retry has not started a failed program")

    def compare_progress(self):
        """Returns the sites as `fleet` shows them, or none while the links are down."""
        if self.is_online:
            for rollout in ROLLOUTS:
                self.actions.follow_promotion(rollout)
            self.model.spread()
        for runner in RUNNERS:
            self.assert_runs_follow_changes(runner)
        sites = self.fleet.sites() if self.is_online else {}
        for name, site in sites.items():
            self.progress[name] = self.read_progress(name, nodes_of(name), f"fleet shows {name}", site["rollouts"])
        for node, site in NODES.items():
            rollouts = (self.fleet.machines[node].status().get("site") or {}).get("rollouts", {})
            self.node_progress[node] = self.read_progress(site, [node], node, rollouts)
            if not self.is_online:
                self.progress[site] = self.node_progress[node]
        for site in SITES:
            self.compare_nodes(site)
        for name, site in sites.items():
            self.compare_states(name, site)
        for runner in RUNNERS:
            self.last_run(runner)
        return sites

    def read_progress(self, site, nodes, source, rollouts):
        """`rollouts` is what `source` says about these nodes of the site."""
        progress = {}
        is_full = any(("full_disk", node) in self.actions.faults for node in nodes)
        for newest in self.model.targeting(site):
            entry = rollouts.get(newest.rollout, {})
            active = self.model.revisions.get((newest.rollout, entry.get("active_revision")))
            state = entry.get("state")
            # A failed program also shows in the state of a site that waits for a newer revision.
            if state == "failed" and active is not newest and entry.get("run", {}).get("state") == "failed":
                state = "waiting"
            # A node reports that a revision does not fit even before its window opens.
            is_closed = newest.has_window and not self.model.is_window_open
            if state == "failed" and active is not newest and is_closed and is_full:
                state = "waiting"
            error = self.model.progress_error(site, newest, state, active)
            expect(not error, f"{source} with {entry} for {newest}, but {error}")
            progress[newest.rollout] = state, active
        return progress

    def node_actives(self, site, rollout):
        return {actives(self.node_progress[node]).get(rollout) for node in nodes_of(site)}

    def is_divided(self, site, rollout):
        return len(self.node_actives(site, rollout)) > 1

    def compare_nodes(self, site):
        """A node may stay behind its neighbor only if that has an abandoned revision, and both wait for a newer one."""
        for rollout, (_, active) in self.progress[site].items():
            found = {node: self.node_progress[node][rollout] for node in nodes_of(site)}
            leading = max(self.node_actives(site, rollout) - {None}, key=lambda one: one.step, default=None)
            is_abandoned = leading and (leading.is_abandoned or leading not in self.model.histories[rollout])
            is_waiting = all(state == "waiting" for state, _ in found.values())
            is_agreed = not self.is_divided(site, rollout) or is_abandoned and is_waiting
            expect(is_agreed and active in self.node_actives(site, rollout), f"{site} has {active}, but its nodes have {found}")

    def compare_states(self, name, site):
        """Compares what `fleet` says about a site's rollouts with the results of its programs."""
        listed = {rollout for rollout, entry in site["rollouts"].items() if entry["state"] != "untargeted"}
        expect(listed == set(self.progress[name]), f"fleet lists {listed} for {name}")
        for rollout, (state, active) in self.progress[name].items():
            entry = site["rollouts"][rollout]
            runs = [self.last_run(runner) for runner in runners_of(name)] if rollout == RUN else []
            if None in runs:
                continue
            has_failed = any(run.status != SUCCEEDED for run in runs)
            if runs:
                expected = "failed" if has_failed else "succeeded"
                expect(entry.get("run", {}).get("state") == expected, f"fleet shows {name} with {entry}, but the program has {expected}")
            if active is self.model.newest(rollout) and state != "rolled_back":
                expect(state == ("failed" if has_failed else "complete"), f"fleet shows {name} with {entry} for {active}")
                is_passed = state == "complete" and active.promotes_itself and active.canary == name
                expect(active.is_released or not is_passed, f"{active} has passed its canary, but is not released")

    def compare_problems(self, sites):
        problems = self.fleet.office.require("GET", "status")["node"].get("active_problems") or []
        expect(not problems, f"the head office has the problems {problems}")
        for name, site in sites.items():
            has_failed_run = any(map(self.has_failed, runners_of(name)))
            states = {state for state, _ in self.progress[name].values()}
            found = [problem for node in site["nodes"] for problem in node.get("observed_problems") or []]
            found += [problem for node in site["nodes"] for problem in node.get("health", {}).get("active_problems") or []]
            found += [problem for till in site.get("client_nodes", {}).get("with_problems", []) for problem in till["active_problems"]]
            true = RUN_PROBLEMS if has_failed_run else set()
            if any(self.is_divided(name, rollout) for rollout in ROLLOUTS):
                true = true | {"nodes_disagree"}
            # Three turns of the window take three days.
            if any(run.status == POSTPONED for runner in runners_of(name) for run in self.fleet.machines[runner].runs()[-1:]):
                true = true | {"rollout_postponed"}
            # A damaged layer is not fetched again once its image has left the site's rollouts.
            if any(owner == name and not file.exists() for owner, file in self.actions.damaged):
                true = true | {"content_unavailable_offline"}
            false = [one for one in found if one["code"] not in true and not one["code"].startswith(PAST_PROBLEMS)]
            expect(not false, f"{name} has the problems {false}")
            if states & {"failed", "rolled_back"}:
                allowed = {"problem"}
            elif has_failed_run or any(one["code"] in {"deltas_lack_space", "rollout_postponed"} for one in found):
                allowed = {"ok", "problem"}
            else:
                allowed = {"ok"}
            expect(site["state"] in allowed, f"{name} has the state {site['state']}: {site}")

    def compare_settings(self):
        for site in SITES:
            [listed] = self.fleet.office.require("GET", f"sites?site={site}")["sites"]
            for node in listed["settings"]["nodes"]:
                expect(node["state"] == "applied", f"the settings of {node['name']} are {node['state']}: {node.get('detail')}")

    def compare_diagnostics(self):
        for site in SITES:
            answers = self.fleet.office.require("POST", "sites/diagnostics", {"site": site, "verb": "logs", "lines": 1})["nodes"]
            for answer in answers:
                expect(answer["state"] == "answered", f"`site logs {site}` gets {answer}")

    def compare_pulls(self):
        """Pulls with the links down, because a node would otherwise fetch what it lacks."""
        with ExitStack() as cuts:
            for site in SITES if self.is_online else ():
                cuts.enter_context(self.fleet.dead_link(site))
            try:
                for site in SITES:
                    self.compare_pulls_at(site)
                failure = None
            except (Mismatch, PullFailure) as error:
                failure = error
        if failure:
            # The nodes need their links for some time to repair the cause.
            time.sleep(3)
            raise failure

    def compare_pulls_at(self, site):
        is_divided = any(self.is_divided(site, rollout) for rollout in ROLLOUTS)
        # A client node may use either node of a divided site.
        names = nodes_of(site) if is_divided else [name for name in MACHINES if MACHINES[name] == site]
        served = defaultdict(dict)
        for name in names:
            machine = self.fleet.machines[name]
            progress = self.node_progress[name] if is_divided else self.progress[site]
            for tag, allowed in self.model.tag_digests(site, progress).items():
                served[tag][name] = self.pull(machine, tag)
                expect(served[tag][name] in allowed, f"{name} serves {tag} at {served[tag][name]}, but {progress} allows only {allowed}")
            for active in filter(None, actives(progress).values()):
                for tag, image in active.images.items():
                    if image.digest != served[tag][name]:
                        self.pull(machine, tag, image.digest)
        for tag, digests in served.items():
            expect(is_divided or len(set(digests.values())) == 1, f"the machines of {site} disagree on {tag}: {digests}")

    def pull(self, machine, tag, digest=None):
        try:
            return machine.pull_with_skopeo(tag) if self.uses_skopeo and not digest else machine.pull(tag, digest)
        except PullFailure as failure:
            raise Mismatch(f"{machine.name} cannot pull {tag} without the link: {failure}") from None

    # Runs

    def to_run(self, runner):
        """Returns the active revision, unless the site's nodes have different ones."""
        site = MACHINES[runner]
        return None if self.is_divided(site, RUN) else actives(self.progress[site]).get(RUN)

    def may_start(self, runner):
        active = self.to_run(runner)
        return active and (self.model.is_window_open or not active.has_window)

    def last_run(self, runner):
        """Returns the finished run of the active content, or None if a run may be waiting for the window."""
        active = self.to_run(runner)
        if not active:
            return None
        runs = self.fleet.machines[runner].runs()
        last = runs[-1] if runs and runs[-1].content == active.content and runs[-1].status != POSTPONED else None
        if self.may_start(runner):
            expect(last, f"{runner} has not run {active}")
            return last
        may_await_retry = last and last.status != SUCCEEDED and self.model.retries
        return None if may_await_retry else last

    def has_failed(self, runner):
        results = [run.status for run in self.fleet.machines[runner].runs() if run.status != POSTPONED]
        return bool(results) and results[-1] != SUCCEEDED

    def has_local_failure(self):
        """Whether a program has failed for a cause that has ended, and may start now."""
        return any(self.may_start(runner) and self.last_run(runner).status == BROKEN for runner in RUNNERS)

    def assert_runs_follow_changes(self, runner):
        site = MACHINES[runner]
        first_steps = self.model.states[site, RUN].first_steps
        runs = self.fleet.machines[runner].runs()
        for run in runs:
            revision = self.model.revisions[RUN, run.revision]
            assert run.content == revision.content, f"{runner} has run {revision} with other images"
            assert first_steps.get(revision, run.step + 1) <= run.step, f"{runner} has run {revision} in step {run.step}, before its site was given it"
            # A rollback at the site does not wait for a window.
            is_restored = any(revision.step < step <= run.step for step in self.model.site_rollbacks[site])
            is_open = run.step in self.model.open_steps or not revision.has_window
            assert is_open or is_restored, f"{runner} has run {revision} in step {run.step}, outside its window"
        for earlier, run in itertools.pairwise(runs):
            if earlier.content != run.content or earlier.status == POSTPONED:
                continue
            is_interrupted = any(earlier.step <= step <= run.step for step in self.model.interruptions[site])
            # A retry can take until the next checkpoint to arrive.
            since = max((step for step in self.model.checkpoints if step < earlier.step), default=0)
            is_retried = earlier.status != SUCCEEDED and any(since < step <= run.step for step in self.model.retries)
            assert is_interrupted or is_retried, f"{runner} has run the content of step {earlier.step} again in step {run.step}"

    def settle(self):
        for site, progress in self.progress.items():
            for rollout, (state, active) in progress.items():
                if not self.is_divided(site, rollout):
                    self.model.settle(site, rollout, active, state == "rolled_back")
        for runner in RUNNERS:
            active = self.to_run(runner)
            run = self.last_run(runner)
            if active and (not run or run.status != SUCCEEDED):
                self.model.states[MACHINES[runner], RUN].unproven.add(active.content)
        if not self.faults:
            self.model.settle_lists()


def actives(progress):
    return {rollout: active for rollout, (_, active) in progress.items()}
