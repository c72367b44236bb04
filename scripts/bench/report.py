"""Writes docs/benchmarks.md from page.md and the recorded results.

These fenced blocks in page.md are replaced. Rows and columns without results are omitted.

    table SECTION[: COLUMN; ...]     lines: LABEL | QUANTITY | CASE [| BASELINE, if it is not the best competitor]
    updates SECTION                  lines: LABEL [| CASE]; the bytes, time and memory of each update
    goals SECTION                    lines: LABEL | QUANTITY | CASE [| GOAL]; lists the missed goals below the table
    headlines                        lines: LABEL | SECTION | QUANTITY | CASE | COMPETITOR ...; a bar chart
    summary                          lines: LABEL | SECTION | QUANTITY | CASE | UNIT | COMPETITOR ...; a table across sections
    chart SECTION                    the chart of link_chart.py
    losses                           lines: SECTION | PATTERN of labels | REASON; lists all losses, with or without a reason
    build                            the build, the machine and the programs

The first block of a section is followed by its notes, and by a warning if it measures another build.
"""

# mypy: allow-untyped-calls

import re
from collections import Counter
from dataclasses import replace
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from . import headline_chart, link_chart
from .peers_run import BASELINE
from .report_rows import (
    Results,
    Row,
    combine_cases,
    markdown_table,
    number,
    printed,
    ratio,
)
from .results import OURS
from .rounds import ROUNDS

BLOCK = re.compile(r"^```(\w+) *(.*)\n((?:.*\n)*?)```$", re.MULTILINE)
UPDATE_QUANTITIES = ("Bytes over the link, by the layer", "Time, by that of the whole layer", "Peak resident memory")
BY_URL, WITH_HEAD_OFFICE = "edgenode, parent by URL", "edgenode with a head office"
FULL_STORES = "edgenode, full stores"
PATCH_TOOLS = ("xdelta3", "zstd")
# By section, the pattern of "QUANTITY: CASE" for the rows that a normal run measures ROUNDS times.
REPEATED_ROWS = {
    "clients": "", "rush": "", "far": "", "zone": "", "gossip": "", "lan": "", "aged": "",
    "bucket": "(Time|CPU time):", "scale": "CPU per request:",
}
# The sections for which the page shows the CPU time of servers that store content.
STORING_SECTIONS = {"bucket", "clients", "ingest", "journey", "updates"}
Lines = list[list[str]]


class Build(NamedTuple):
    version: str
    binary: str | None
    processor: str

    @staticmethod
    def of(section: Any) -> "Build":
        machine = section["machine"]
        return Build(machine["versions"].get(OURS, "unknown"), machine.get("binary"), re.sub(r"\(R\)|\(TM\)| Processor| CPU", "", machine["cpu"]))


class Loss(NamedTuple):
    section: str
    heading: str
    text: str


def write(results: Results, docs: str) -> None:
    Path(docs, "benchmarks").mkdir(parents=True, exist_ok=True)
    Path(docs, "benchmarks.md").write_text(Page(combine_cases(results), Path(docs)).render(Path(__file__).with_name("page.md").read_text()))


class Page:
    def __init__(self, results: Results, docs: Path) -> None:
        self.results, self.docs = results, docs
        builds = Counter(map(Build.of, results.values()))
        self.build = max(builds, key=builds.__getitem__, default=None)
        self.losses: list[Loss] = []
        self.captioned: set[str] = set()
        self.section = self.heading = ""
        self.columns: list[str] = []

    def render(self, template: str) -> str:
        makers = {
            "table": self.table, "updates": self.updates, "goals": self.goals, "headlines": self.headlines, "chart": self.chart,
            "build": self.describe_build, "summary": self.summary,
        }

        def expand(block: re.Match[str]) -> str:
            if block[1] not in makers:
                return block[0]
            self.heading = re.findall(r"^#+ (.*)", block.string[: block.start()], re.MULTILINE)[-1]
            self.section, *self.columns = re.split(r"[:;] ", block[2])
            return f"{makers[block[1]]([line.split(' | ') for line in block[3].splitlines()])}\n\n{self.caption()}".strip()

        page = BLOCK.sub(expand, template)
        # The losses are known only after all tables.
        makers = {"losses": self.list_losses}
        return BLOCK.sub(expand, page)

    def caption(self) -> str:
        if self.section not in self.results or self.section in self.captioned:
            return ""
        self.captioned.add(self.section)
        data = self.results[self.section]
        sentences = [f"Section `{self.section}`.", *data["notes"], *(f"Not measured: {reason}." for reason in data["missing"])]
        if (build := Build.of(data)) != self.build:
            sentences.insert(1, f"**From another build or machine:** edgenode {build.version}, {build.processor}, {data['date'][:10]}.")
        if self.omits_deferred_work(self.section):
            sentences.append("**CPU times end with the transfer and omit later work, such as indexing, so they can show only losses.**")
        if data["quick"]:
            sentences.append("**This was a quick run, too short for comparisons.**")
        elif counts := self.short_sample_counts():
            sentences.append(f"Rounds recorded: {' or '.join(map(str, counts))} instead of {ROUNDS}.")
        return " ".join(sentences)

    def omits_deferred_work(self, section: str) -> bool:
        """Whether the section's recorded CPU times are only lower bounds."""
        return section in STORING_SECTIONS and not self.results[section].get("cpu_until_idle")

    def short_sample_counts(self) -> list[int]:
        """Returns the numbers of samples in this section's rows that have fewer than the method states."""
        if self.section not in REPEATED_ROWS:
            return []
        counts = {
            len(samples[OURS])
            for table in self.results[self.section]["tables"]
            for case, samples in table["cases"].items()
            if OURS in samples and re.match(REPEATED_ROWS[self.section], f"{table['title']}: {case}")
        }
        return sorted(count for count in counts if count < ROUNDS)

    def note_loss(self, label: str, advantage: str) -> None:
        if advantage and float(advantage) < 1:
            self.losses.append(Loss(self.section, self.heading, f"{label} ({advantage})"))

    def table(self, lines: Lines) -> str:
        rows = [(Row.find(self.results, label, self.section, quantity, case), against) for label, quantity, case, *against in lines]
        columns = self.columns or list(dict.fromkeys([OURS, *(name for row, _ in rows for name in row.samples)]))
        cells = []
        for (row, against), line in zip(rows, lines, strict=True):
            baseline = row.baseline(against or columns)
            advantage = row.advantage(baseline) if baseline else ""
            if advantage and float(advantage) >= 1 and "CPU" in " ".join(line[1:3]) and self.omits_deferred_work(self.section):
                advantage = ""
            for name, suffix in (OURS, ""), (WITH_HEAD_OFFICE, " with a head office"), (FULL_STORES, " with full stores"):
                if baseline and name in row.samples:
                    self.note_loss(row.label + suffix, row.advantage(baseline, name))
            if row.samples:
                values = [f"**{row.cell(name)}**" if name == baseline else row.cell(name) for name in columns]
                label = f"{row.label} ({row.unit}{'' if row.lower_is_better else ' ↑'})"
                cells.append([label, *values, advantage])
        return markdown_table(["case", *map(printed, columns), "advantage"], cells)

    def updates(self, lines: Lines) -> str:
        cells, shares = [], []
        for line in lines:
            size, time, memory = (Row.find(self.results, line[0], self.section, quantity, line[-1]) for quantity in UPDATE_QUANTITIES)
            if not size.samples:
                continue
            way = OURS if OURS in size.samples else BY_URL
            if tool := size.baseline(PATCH_TOOLS):
                self.note_loss(f"{size.label}: bytes against {tool}", size.advantage(tool))
                shares.append(size.value(way))
            self.note_loss(f"{size.label}: bytes", ratio("1", size.cell(way)))
            # The length of the outage decides the time of these cases.
            duration = "" if re.search("cut|restarted", size.label) else time.cell(way)
            self.note_loss(f"{size.label}: time", duration and ratio("1", duration))
            cells.append([size.label, size.cell(way), *map(size.cell, PATCH_TOOLS), duration, memory.cell(way)])
        table = markdown_table(["case", "bytes", *PATCH_TOOLS, "time", "memory (MB)"], cells)
        return table + (f"\n\nThe median of these {len(shares)} updates is {median(shares):.0%} of the layer." if len(shares) > 1 else "")

    def goals(self, lines: Lines) -> str:
        cells, missed = [], []
        for label, quantity, case, *rest in lines:
            row, goal = Row.find(self.results, label, self.section, quantity, case), "".join(rest)
            if OURS not in row.samples:
                cells.append([label, "", "not measured", "", "", goal, ""])
                continue
            samples = row.samples[OURS]
            worst = (max if row.lower_is_better else min)(samples)
            verdict = row.verdict(float(goal)) if goal else ""
            if verdict == "missed":
                missed.append(label)
            label += " ↑" * (not row.lower_is_better)
            cells.append([label, row.cell(BASELINE), row.cell(OURS), number(worst) * (len(samples) > 1), str(len(samples)), goal, verdict])
        table = markdown_table(["case", BASELINE, OURS, "worst round", "rounds", "goal", "result"], cells)
        return table + (f"\n\n**Missed goals:** {'; '.join(missed)}." if missed else "")

    def summary(self, lines: Lines) -> str:
        cells = []
        for label, section, quantity, case, unit, *others in lines:
            row = Row.find(self.results, label, section, quantity, case)
            if OURS not in row.samples:
                continue
            amounts = {name: f"{number(row.value(name))} {unit}" for name in row.samples}
            comparison = "<br>".join(f"{printed(name)}: {amounts[name]}" for name in others if name in amounts)
            remark = ", from another build" * (Build.of(self.results[section]) != self.build)
            remark += ", without deferred work" * ("CPU" in quantity + case and self.omits_deferred_work(section))
            cells.append([label, amounts[OURS], comparison, f"`{section}`{remark}"])
        return markdown_table(["question", "edgenode", "compared with", "section"], cells)

    def headlines(self, lines: Lines) -> str:
        rows = []
        for label, section, quantity, case, *others in lines:
            row = Row.find(self.results, label, section, quantity, case)
            if OURS in row.samples:
                rows.append(replace(row, samples={name: row.samples[name] for name in [OURS, *others] if name in row.samples}))
        (self.docs / "benchmarks/headlines.svg").write_text(headline_chart.draw(rows))
        return "![Bar charts of the main results in the tables below](benchmarks/headlines.svg)"

    def chart(self, _: Lines) -> str:
        rows = {cell: Row.find(self.results, str(cell), self.section, link_chart.TIME, str(cell)) for cell in link_chart.CELLS}
        seconds = {cell: {way: row.value(way) for way in row.samples} for cell, row in rows.items() if row.samples}
        if not seconds:
            return "Not measured yet."
        slower = {cell: ways[link_chart.PLAIN] / ways[OURS] for cell, ways in seconds.items() if ways[OURS] > ways[link_chart.PLAIN]}
        if slower:
            worst = min(slower, key=slower.__getitem__)
            self.note_loss(f"{len(slower)} of {len(seconds)} pulls, the worst at {worst}", number(slower[worst]))
        (self.docs / f"benchmarks/{self.section}.svg").write_text(link_chart.draw(seconds))
        return f"![Pull time by link rate, with and without deltas](benchmarks/{self.section}.svg)\n\n{link_chart.summarize(seconds)}"

    def list_losses(self, lines: Lines) -> str:
        groups: dict[tuple[str, str], list[str]] = {}
        for loss in self.losses:
            reason = next((reason for section, pattern, reason in lines if section == loss.section and re.search(pattern, loss.text)), "")
            groups.setdefault((loss.heading, reason), []).append(loss.text)
        cells = []
        for (heading, reason), texts in groups.items():
            anchor = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
            cells.append([f"[{heading}](#{anchor})", "<br>".join(texts), reason])
        return markdown_table(["benchmark", "cases", "reason"], cells)

    def describe_build(self, _: Lines) -> str:
        if not self.build:
            return "Not measured yet."
        others = [name for name, data in self.results.items() if Build.of(data) != self.build]
        last = max((data for name, data in self.results.items() if name not in others), key=lambda data: data["date"])
        machine = last["machine"]
        programs = ", ".join(f"{name} {version.lstrip('v')}" for name, version in machine["versions"].items() if name != OURS)
        return (
            f"Measured with edgenode {self.build.version} on {last['date'][:10]}: {self.build.processor}, {machine['cores']} cores, "
            f"{machine['memory']} of memory, Linux {'.'.join(machine['kernel'].split('.')[:2])}. "
            + (f"**Sections from another build or machine: {', '.join(others)}.** " if others else "")
            + f"The other programs are {programs}."
        )
