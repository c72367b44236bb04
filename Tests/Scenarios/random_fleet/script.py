"""Turns a seed into a list of steps. The list depends on nothing else, so a seed always repeats its steps."""

import random
from dataclasses import dataclass, field

from .layout import (
    COMPANY_TAGS,
    MACHINES,
    NEIGHBORS,
    NODES,
    OFFICE,
    ROLLOUTS,
    RUN,
    RUNNERS,
    SITES,
    nodes_of,
)

ROUNDS = 2
STEPS_PER_ROUND = 15
FAULTS_AT_ONCE = 3
# In seconds. A short pause lets the next step interrupt this one.
PAUSES = [0, 0, 0.2, 0.5, 1, 2.5]
# Each fault is a method of `Fleet`. A target that is listed twice is chosen twice as often.
FAULTS = {
    "power_off": [*MACHINES, OFFICE],
    "dead_link": SITES * 2,
    "no_wan": NEIGHBORS,
    "split_lan": ["shop-oslo"],
    "full_disk": [*MACHINES, OFFICE],
    "registry_down": [OFFICE],
    "broken_program": RUNNERS,
    "busy_program": RUNNERS,
}


@dataclass
class Step:
    """A call of a method of `Actions`."""

    action: str
    arguments: dict = field(default_factory=dict)
    pause: float = 0

    def __str__(self):
        return " ".join([self.action, *(f"{name}={value}" for name, value in self.arguments.items())])


class Script:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.scope = self.random.choice(["all", "rollouts"])
        self.steps = []
        self.faults = []
        for rollout in ROLLOUTS:
            self.add("release", rollout=rollout, builds=["main"])
        self.add("checkpoint", is_brief=True)
        rounds = [self.mixed_round] * ROUNDS + [self.round_without_wan]
        self.random.shuffle(rounds)
        for add_round in rounds:
            add_round()
        self.offline_rollback()

    def add(self, action, **arguments):
        """Leaves out the arguments that are false, which are the defaults."""
        self.steps.append(Step(action, {name: value for name, value in arguments.items() if value}))

    def chance(self, probability):
        return self.random.random() < probability

    def any_rollout(self):
        return self.random.choice([RUN, *ROLLOUTS])

    def running(self, names):
        return [name for name in names if ("power_off", name) not in self.faults]

    # Rounds

    def mixed_round(self):
        # The model knows best what a rollback must do right after a checkpoint.
        if self.chance(0.3):
            self.roll_back_site()
        for _ in range(STEPS_PER_ROUND):
            weights = self.weights()
            [add_step] = self.random.choices(list(weights), list(weights.values()))
            add_step()
            self.steps[-1].pause = self.random.choice(PAUSES)
        self.end_faults()
        self.add("checkpoint")

    def round_without_wan(self):
        """One node of a site can learn of the changes only from its neighbor."""
        self.begin("no_wan", self.random.choice(NEIGHBORS))
        for _ in range(2):
            self.random.choice([self.release, self.release, self.roll_back])()
        self.add("checkpoint")
        self.end_faults()

    def offline_rollback(self):
        """Bad builds follow a good one. Two sites then roll back without their links, and the head office rolls back the third."""
        self.add("release", rollout=RUN, builds=["main", "shared"], target="*")
        self.add("checkpoint", is_brief=True)
        for _ in range(self.random.randint(1, 2)):
            self.add("release", rollout=RUN, builds=["main", "shared"], is_bad=True, canary="*")
            self.add("checkpoint", is_brief=True)
        if self.chance(0.5):
            self.add("promote", rollout=RUN)
        self.add("release", rollout=self.random.choice(["early", "late"]), builds=["shared"])
        self.add("prune")
        self.add("checkpoint", is_brief=True)

        for site in SITES:
            self.begin("dead_link", site)
        for name in self.random.sample([*MACHINES, OFFICE], 4):
            self.begin("full_disk", name)
        restarted = self.random.choice(list(MACHINES))
        self.begin("power_off", restarted)
        self.end("power_off", restarted)
        for site in self.random.sample(SITES, 2):
            self.add("roll_back_site", node=self.random.choice(nodes_of(site)), rollout=RUN)
        self.add("checkpoint", uses_skopeo=True)

        for site in SITES:
            self.end("dead_link", site)
        self.add("roll_back", rollout=RUN)
        self.add("checkpoint")
        self.end_faults()
        self.add("checkpoint")

    def weights(self):
        weights = {self.roll_back_site: 2, self.move_tag: 1, self.turn_window: 2, self.corrupt: 2, self.restart: 1, self.pull: 2}
        if len(self.faults) < FAULTS_AT_ONCE:
            weights[self.begin_any] = 9
        if self.faults:
            weights[self.end_any] = 2 * len(self.faults)
        if self.running([OFFICE]):
            weights |= {self.roll_back: 4, self.configure: 3}
        if self.running([OFFICE]) and ("full_disk", OFFICE) not in self.faults:
            weights |= {self.release: 14, self.promote: 2, self.remove: 2, self.relabel: 3, self.retry: 1}
            if ("registry_down", OFFICE) not in self.faults:
                weights[self.prune] = 2
        return weights

    # Faults

    def begin(self, fault, target):
        self.faults.append((fault, target))
        self.add("begin", fault=fault, target=target)

    def end(self, fault, target):
        self.faults.remove((fault, target))
        self.add("end", fault=fault, target=target)

    def begin_any(self):
        possible = [(fault, target) for fault, targets in FAULTS.items() for target in targets]
        self.begin(*self.random.choice([fault for fault in possible if fault not in self.faults]))

    def end_any(self):
        self.end(*self.random.choice(self.faults))

    def end_faults(self):
        while self.faults:
            self.end_any()

    def corrupt(self):
        self.add("corrupt", node=self.random.choice(self.running(NODES)), layer=self.random.randrange(100))

    def restart(self):
        self.add("restart", machine=self.random.choice(self.running([*MACHINES, OFFICE])))

    # Commands

    def release(self, rollout=None):
        rollout = rollout or self.any_rollout()
        builds = self.random.choice([["main"], ["main"], ["main", "shared"], ["main", "shared"], ["shared"], []])
        canary = self.chance(0.35) and self.random.choice(SITES)
        may_retarget = rollout == RUN and not canary
        self.add(
            "release",
            rollout=rollout,
            builds=builds,
            is_bad=rollout == RUN and "main" in builds and self.chance(0.3),
            omits_shared=self.chance(0.15),
            target=may_retarget and self.random.choice([None, "*", "shop-*"]),
            canary=canary,
            promotes_itself=canary and self.chance(0.4),
            has_window=self.chance(0.3),
            replicas=self.chance(0.2) and 1,
        )

    def promote(self):
        self.add("promote", rollout=self.any_rollout())

    def roll_back(self):
        self.add("roll_back", rollout=self.any_rollout())

    def roll_back_site(self):
        self.add("roll_back_site", node=self.random.choice(self.running(NODES)), rollout=self.any_rollout())

    def remove(self):
        rollout = self.any_rollout()
        self.add("remove", rollout=rollout)
        if self.chance(0.7):
            self.steps[-1].pause = self.random.choice(PAUSES)
            self.release(rollout)

    def retry(self):
        self.add("retry")

    def relabel(self):
        self.add("relabel", site=self.random.choice(SITES))

    def configure(self):
        restarting = f"limits.idle_timeout={self.random.randrange(61, 200)}s"
        reloading = f"bandwidth.rate={self.random.randrange(20, 200)} Mbit/s"
        self.add("configure", setting=self.random.choice([restarting, restarting, reloading]), site=self.random.choice([None, *SITES]))

    def move_tag(self):
        self.add("move_tag", tag=self.random.choice(COMPANY_TAGS))

    def prune(self):
        self.add("prune", tag=self.chance(0.3) and self.random.choice(COMPANY_TAGS))

    def turn_window(self):
        self.add("turn_window")

    def pull(self):
        self.add("pull", machine=self.random.choice(self.running(MACHINES)))
