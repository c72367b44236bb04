"""The metrics reference, from the metrics of an example node that uses every feature (`Metrics.example`)."""

import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

from .markdown import link, prose, table
from .parts import Part, part_of

INTRODUCTION = """\
A node serves these metrics at `/metrics`, in the Prometheus text format. `metrics.enabled = false` turns the route off, and
`access.status` can require a login for it (see [Configuration](/docs/reference/configuration.md)). For alerts and a dashboard, see
[monitoring](/docs/monitoring.md#collect-metrics-and-logs).

Counters start at 0 when the node starts. A histogram has the series `_bucket` (with the label `le`), `_sum` and `_count`."""

# The title of each section, the prefixes of its metrics' names, and its introduction.
SECTIONS = [
    ("Node", "uptime|ready|problem|build|certificate", ""),
    ("Clients", "http|served", """\
The `source` of a response is `local` if the content was in the store, `in_flight` if the request joined a download that
another request had started, and otherwise the `peer` or `upstream` from which it was fetched. A request is rejected as
`proxying` if the client uses the node as a forward proxy."""),
    ("Store", "store(?!_full_of_hosted)|disk|image|evict", ""),
    ("Downloads", "received|link|read|ingests|unverified|stale|early|mismatches", """\
In the label `from`, `neighbour` is a peer in the same zone. All other sources count as
[WAN traffic](/docs/bandwidth.md#measure-wan-traffic)."""),
    ("Layer deltas", "layer|chunk", """\
[Layer deltas](/docs/bandwidth.md#find-out-why-a-layer-crossed-whole) explains the values of `reason`."""),
    ("Upstreams", "upstream", """\
The first 63 upstreams have their own series, and the rest share the name `other`. The `kind` of an error is `connect` (no
connection), `timeout`, `cut` (the connection broke during a response), `status` (5xx), `mismatch` (a wrong digest or
checksum) or `refused` (not sent, because the circuit breaker is open)."""),
    ("Upstream registries", "registry", """\
The `ratelimit` metrics appear once a registry has reported a limit, and the `pushes` metrics once an image has been pushed
to it through this node."""),
    ("Prefetching", "warming|keep", "These metrics appear if `[[warm]]` or `[keep]` is configured."),
    ("Sites and rollouts", "site|rollout", """\
These metrics appear at the head office. A series whose value is unknown is omitted."""),
    ("Hosted content", "hosted|store_full_of_hosted", """\
These metrics appear on a node that hosts images or modules. A count that is unknown is omitted."""),
    ("Webhooks", "webhook", "These metrics appear for each `[[webhook]]` table."),
    ("Cluster", "cluster|peer|gossip|other_zones", """\
Except for `edgenode_cluster_alone`, these metrics appear only in a cluster. The label `peer` is the peer's public key. At most
64 peers have series."""),
    ("Copies in a zone", "copies|copy|survival", """\
[The survival figure](/docs/reference/copies.md#the-survival-figure) explains the `survival` metrics."""),
]
SECTION_PARTS = {Part.HOSTING: "Hosted content|Webhooks", Part.FLEET: "Sites and rollouts"}

# String literals that look like the names of metrics, but name cookies.
NOT_METRICS = {"edgenode_login", "edgenode_login_flow"}


@dataclass
class Metric:
    help: str
    type: str = ""
    labels: dict[str, list[str]] = field(default_factory=dict)

    def label_text(self) -> str:
        return ", ".join(
            f"`{label}`" + ("" if values == ["*"] else f" ({', '.join(values)})")
            for label, values in self.labels.items() if label != "le")


def parse(text: str) -> dict[str, Metric]:
    metrics: dict[str, Metric] = {}
    for family in text.split("# HELP ")[1:]:
        head, type_line, series = family.split("\n", 2)
        name, description = head.split(" ", 1)
        metrics[name] = Metric(description, type_line.split()[-1])
        for label, value in dict.fromkeys(re.findall(r'(\w+)="([^"]*)"', series)):
            metrics[name].labels.setdefault(label, []).append(value)
    return metrics


def check_complete(metrics: dict[str, Metric], sources: Path) -> None:
    """Compares the example with the names in the sources, which finds a metric whatever its condition for appearing."""
    named = {
        name for file in sources.rglob("*.swift")
        for name in re.findall(r'"(edgenode_\w*[a-z0-9](?=")|edgenode_\w*\\\()', file.read_text("utf-8"))
    }
    if computed := {name for name in named if name.endswith("(")} | (metrics.keys() - named):
        sys.exit(f"write the name of each metric as one string literal, and rebuild: {', '.join(sorted(computed))}")
    if missing := named - metrics.keys() - NOT_METRICS:
        sys.exit(f"add these metrics to Metrics.example or exampleMetrics, and rebuild: {', '.join(sorted(missing))}")


def pages(text: str, sources: Path) -> dict[Part, list[str]]:
    metrics = parse(text)
    check_complete(metrics, sources)
    blocks = {part: part.opening("metrics", "the metrics' help texts and scripts/reference/metrics.py") for part in Part}
    headings = [heading for heading, _, _ in SECTIONS if part_of(heading, SECTION_PARTS) is Part.CACHE]
    blocks[Part.CACHE] += [INTRODUCTION, "Sections: " + ", ".join(map(link, headings)) + "."]
    for heading, prefixes, introduction in SECTIONS:
        members = {name: metrics.pop(name) for name in list(metrics) if re.match(f"edgenode_({prefixes})", name)}
        rows = ([f"`{name}`", metric.type, metric.label_text(), prose(metric.help)] for name, metric in members.items())
        blocks[part_of(heading, SECTION_PARTS)] += [f"## {heading}", introduction, table(["metric", "type", "labels", "description"], rows)]
    if metrics:
        sys.exit(f"add these metrics to SECTIONS in scripts/reference/metrics.py: {', '.join(metrics)}")
    return blocks
