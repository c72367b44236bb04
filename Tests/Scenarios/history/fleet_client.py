"""An operator who changes the sites and rollouts of one round at a head office node."""

import itertools
import json
import math
import random
import sys
import zoneinfo
from collections.abc import Iterator
from typing import Any

from harness import ROOT, Reply, token_table
from harness import token as login_of

from .client import NOT_SENT, TIMED_OUT, Client, describe, now
from .fleet_model import PRESENT, ROLLOUT
from .nodes import HOST, REGISTRY, Node
from .records import OK, REFUSED, History, Violation, Write

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_join import JOIN, join_request
from bench.simulated_site import SimulatedSite

SITES, ROLLOUTS = "/api/v1/sites", "/api/v1/rollouts/"
IMAGE = f"{REGISTRY}/app"
# The nodes have no certificates, so the clients act as a TLS proxy, which the sites have as their parent.
ACCESS = f'[access]\ntrusted_proxies = ["{HOST}"]\n{token_table("operator", "admin")}'
PROXY = {"X-Forwarded-Proto": "https", "X-Forwarded-For": HOST}
PARENT = "https://hq.test:4890"
# Longer than any clock is wrong, so that no token expires.
TOKEN_SECONDS = 730 * 86_400
# Release 0.4.0 acknowledges and ignores these.
NEWER_KINDS = {"set scope", "set ca", "set allow", "unset allow"}
ZONES = sorted(zone for zone in zoneinfo.available_timezones() if "/" in zone and zone[0].isupper())


class Round:
    """The names of one round, and what its operators share. Each value is written only once."""

    def __init__(self, number: int, numbers: Iterator[int], is_mixed: bool) -> None:
        self.number, self.numbers, self.is_mixed = number, numbers, is_mixed
        self.shops = [f"shop-{number}-{index}" for index in range(3)]
        self.rollouts = [f"{ROLLOUT}{number}-{index}" for index in range(8)]
        self.unused = {shop: [("ca", "shared"), ("scope", "rollouts"), *[("certificate-name", ""), ("allow", "")] * 8] for shop in self.shops}
        # The keys and requests of the removals that are possible.
        self.removable: list[tuple[str, str, dict[str, Any]]] = []
        self.twins = itertools.count()
        self.violations: list[Violation] = []


class FleetClient:
    def __init__(self, history: History, nodes: list[Node], node: Node, names: Round, generator: random.Random) -> None:
        self.history, self.nodes, self.node, self.round, self.random = history, nodes, node, names, generator
        self.client = Client(history, {})

    def request(self, node: Node, method: str, path: str, body: Any = None) -> Reply:
        login = {} if path == JOIN else {"Authorization": login_of("operator")}
        data = json.dumps(body).encode() if isinstance(body, dict) else body
        return self.client.request(node, method, path, data, PROXY | login)

    def write(self, kind: str, key: str, value: str | None, body: Any, path: str = SITES, method: str = "POST") -> tuple[Write, dict[str, Any]]:
        write = Write(kind, self.node.name, key, value, now())
        reply = self.request(self.node, method, path, body)
        write.end, write.detail = math.inf if reply.status == TIMED_OUT else now(), describe(reply)
        result = json.loads(reply.body) if reply.status == 200 else {}
        if reply.status == 200 and kind in NEWER_KINDS and "scope" not in result["sites"][0]:
            write.outcome = REFUSED
        elif reply.status == 200:
            write.outcome = OK
            write.replicas = 1 if any("not replicated" in note for note in result.get("notes", [])) else None
        elif reply.status == NOT_SENT or 400 <= reply.status < 500:
            write.outcome = REFUSED
        self.history.writes.append(write)
        return write, result

    def step(self) -> None:
        steps = [self.set_value, self.set_once, self.open_site, self.add_token, self.add_twin, self.remove, self.change_rollout]
        self.random.choices(steps, [8, 3, 1, 1, 1, 3, 4])[0]()

    def set_value(self) -> None:
        shop, number, label = self.random.choice(self.round.shops), next(self.round.numbers), self.random.choice("abc")
        zone, parent = ZONES[number % len(ZONES)], f"https://parent-{number}.test:4890"
        choices: list[tuple[str, str | None, dict[str, Any]]] = [
            ("time-zone", zone, {"time_zone": zone}),
            ("parent", parent, {"parent": parent}),
            (f"label.{label}", f"{label}={number}", {"labels": [f"{label}={number}"]}),
        ]
        # With release 0.4.0, a label that is added and removed again during a partition leaves no trace.
        if not self.round.is_mixed:
            choices.append((f"label.{label}", None, {"remove_labels": [label]}))
        field, value, body = self.random.choice(choices)
        self.write(f"set {field.partition('.')[0]}", f"{shop} {field}", value, {"action": "set", "name": shop, **body})

    def set_once(self) -> None:
        shop, number = self.random.choice(self.round.shops), next(self.round.numbers)
        try:
            field, value = self.round.unused[shop].pop(self.random.randrange(len(self.round.unused[shop])))
        except (IndexError, ValueError):
            return
        change = {"action": "set", "name": shop}
        if value:
            self.write(f"set {field}", f"{shop} {field}", value, change | {field: value})
            return
        member, option = (f"oci/{REGISTRY}/app-{number}", "allow") if field == "allow" else (f"n{number}.test", "certificate_names")
        write, _ = self.write(f"set {field}", f"{shop} {field}.{member}", PRESENT, change | {option: [member]})
        if write.outcome == OK:
            self.round.removable.append((f"unset {field}", write.key, change | {f"remove_{option}": [member]}))

    def add_site(self, name: str) -> str | None:
        """Returns the site's token."""
        return self.write("add site", name, PRESENT, {"action": "add", "name": name, "parent": PARENT})[1].get("token")

    def join(self, site: str, token: str) -> str | None:
        """Returns the node's name."""
        name = f"node-{next(self.round.numbers)}"
        write, _ = self.write("join", f"{site} node.{name}", PRESENT, join_request(SimulatedSite(name), token), JOIN)
        return name if write.outcome == OK else None

    def open_site(self) -> None:
        site = f"kiosk-{next(self.round.numbers)}"
        if (token := self.add_site(site)) and (node := self.join(site, token)):
            removal = {"action": "remove", "name": site}
            choices = [("remove site", site, removal), ("remove node", f"{site} node.{node}", removal | {"node": node})]
            self.round.removable.append(self.random.choice(choices))

    def add_token(self) -> None:
        shop = self.random.choice(self.round.shops)
        write, result = self.write("token", f"{shop} token", PRESENT, {"action": "token", "name": shop, "valid_seconds": TOKEN_SECONDS})
        for token in result.get("tokens", []):
            write.key += f".{token['id']}"
            self.round.removable.append(("revoke", write.key, {"action": "revoke", "name": token["id"]}))

    def add_twin(self) -> None:
        """Two operators get each name."""
        site = f"twin-{self.round.number}-{next(self.round.twins) // 2}"
        if (token := self.add_site(site)) and self.random.random() < 0.6:
            self.join(site, token)

    def remove(self) -> None:
        try:
            kind, key, body = self.round.removable.pop(self.random.randrange(len(self.round.removable)))
        except (IndexError, ValueError):
            return
        write, result = self.write(kind, key, None, body)
        if write.outcome != OK or self.round.is_mixed:
            return
        for node in self.nodes:
            if node.name not in result.get("not_replicated_to", []) and key in (self.read_sites(node) or {}):
                self.round.violations.append(Violation("unreported", key, f"{kind} at {write.node} does not say that {node.name} lacks it"))

    def change_rollout(self) -> None:
        name, target = self.random.choice(self.round.rollouts), f"target-{next(self.round.numbers)}"
        verb = self.random.choices(["create", "remove", "promote", "rollback", "retry"], [6, 2, 1, 1, 1])[0]
        if verb == "create":
            delivery = {"targets": [target], "canaries": [target] * self.random.randint(0, 1)}
            draft = {"images": [{"name": f"{IMAGE}:1"}], "files": [], "delivery": delivery, "canary_seconds": 0}
            self.write("create rollout", name, target, draft, ROLLOUTS + name)
        elif verb == "remove":
            self.write("remove rollout", name, None, None, ROLLOUTS + name, "DELETE")
        else:
            # These keep the target of their revision, so they are checked only for convergence.
            self.request(self.node, "POST", f"{ROLLOUTS}{name}/{verb}", b"")

    def read_sites(self, node: Node) -> dict[str, str] | None:
        reply = self.request(node, "GET", SITES)
        if reply.status != 200:
            return None
        listing = json.loads(reply.body)
        state = {f"{token['site']} token.{token['id']}": PRESENT for token in listing["tokens"]}
        for site in listing["sites"]:
            fields = {"time-zone": site.get("time_zone"), "parent": site.get("parent"), "scope": site.get("scope"), "ca": site.get("ca")}
            fields |= {f"label.{label.partition('=')[0]}": label for label in site["labels"]}
            sets = {"certificate-name": site["certificate_names"], "allow": site.get("allow", []), "node": [one["name"] for one in site["nodes"]]}
            fields |= {f"{field}.{member}": PRESENT for field, members in sets.items() for member in members}
            state |= {site["name"]: PRESENT} | {f"{site['name']} {field}": value for field, value in fields.items() if value}
        return state

    def read_rollouts(self, node: Node) -> dict[str, str]:
        state = {}
        for name in self.round.rollouts:
            reply = self.request(node, "GET", ROLLOUTS + name)
            if reply.status == 200:
                revisions = json.loads(reply.body)["revisions"]
                state[name] = str([revisions[-1][part] for part in ("revision", "id", "outcome")])
                state |= {f"{name} {revision['delivery']['targets'][0]}": PRESENT for revision in revisions}
        return state
