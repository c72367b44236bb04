"""docs/benchmarks.md, out of page.md and the results that are kept.

page.md is the page itself. Blocks like these in it become tables; a row without results is left out:

    ```table SECTION: COLUMN; COLUMN ...
    LABEL | QUANTITY | CASE [| COMPETITOR to compare with, when it is not the best]
    ```

    ```list SECTION: COLUMN; COLUMN ...     like a table, without comparing the columns
    ```

    ```summary
    LABEL | SECTION | QUANTITY | CASE [| COMPETITOR]
    ```

    ```figures                              like a summary, with the values of edgenode alone
    ```

    ```chart SECTION                        the chart of link_chart.py
    ```

    ```programs
    ```
"""

import os
import re

from . import link_chart
from .results import OURS
from .rounds import median, spread

BLOCK = re.compile(r"^```(table|chart|list|summary|figures|programs)\b *(.*)\n((?:.*\n)*?)```$", re.M)
# Printed names of competitors and units, where they differ from the keys in results.json.
LABELS = {"each for itself": "direct", "the node without rules": "edgenode without rules", "the zip": "whole zip",
          "less": "lower", "more": "higher", "1/s": "per second"}


def write(everything, folder):
    """Writes the page into docs (`folder`)."""
    makers = {"table": _table, "list": lambda *words: _table(*words, compares=False), "summary": _summary,
              "figures": _figures, "programs": _programs, "chart": lambda _, section, __: _chart(everything, section, folder)}

    def made(block):
        rows = [[cell.strip() for cell in line.split(" | ")] for line in block[3].splitlines()]
        return makers[block[1]](everything, block[2], rows)

    with open(os.path.join(os.path.dirname(__file__), "page.md")) as template:
        page = BLOCK.sub(made, template.read())
    with open(os.path.join(folder, "benchmarks.md"), "w") as file:
        file.write(page)


def _table(everything, words, rows, compares=True):
    section, _, chosen = words.partition(":")
    if section not in everything:
        return "Not measured yet."
    found = [(label, *_find(everything, section, quantity, case), *against) for label, quantity, case, *against in rows]
    columns = [name.strip() for name in chosen.split(";") if name.strip()]
    columns = columns or sorted(dict.fromkeys(name for row in found for name in row[3]), key=lambda name: name != OURS)
    compared = compares and len(columns) > 1
    lines = []
    for label, unit, better, values, *against in found:
        if not values:
            continue
        cells = [label, _label(unit), *(number(median(values[name])) if name in values else "" for name in columns)]
        if compared:
            best = _best(values, better, [name for name in against or columns if name in columns])
            cells += [_label(better), _label(best), _advantage(values, better, best)] if best else ["", "", ""]
        lines.append([*cells, _spread(values.get(OURS, []))])
    head = ["case", "unit", *map(_label, columns), *(["better", "baseline", "advantage"] if compared else []), "spread, %"]
    return _grid(head, lines) + "\n\n" + _caption(section, everything[section])


def _chart(everything, section, folder):
    if section not in everything:
        return "Not measured yet."
    seconds = {cell: {way: median(samples) for way, samples in values.items()}
               for cell in link_chart.CELLS if (values := _find(everything, section, link_chart.TIME, str(cell))[2])}
    with open(os.path.join(folder, "benchmarks", f"{section}.svg"), "w") as file:
        file.write(link_chart.draw(seconds))
    return f"![Pull time by link rate, with and without deltas](benchmarks/{section}.svg)\n\n{link_chart.summarize(seconds)}"


def _summary(everything, _, rows):
    """A row each out of several sections, beside the best competitor alone."""
    lines = []
    for label, section, quantity, case, *against in rows:
        unit, better, values = _find(everything, section, quantity, case)
        best = _best(values, better, against or values)
        if best:
            lines.append([label, _label(unit), number(median(values[OURS])), number(median(values[best])), _label(better),
                          _label(best), _advantage(values, better, best), _version(everything[section])])
    return _grid(["case", "unit", "edgenode", "baseline value", "better", "baseline", "advantage", "edgenode version"], lines)


def _figures(everything: dict, _: str, rows: list[list[str]]) -> str:
    """The node's own values, one row each from several sections."""
    lines = []
    for label, section, quantity, case in rows:
        unit, _, values = _find(everything, section, quantity, case)
        if OURS in values:
            lines.append([label, _label(unit), number(median(values[OURS])), _version(everything[section])])
    return _grid(["case", "unit", "edgenode", "edgenode version"], lines)


def _programs(everything, *_):
    """All versions that took part, and what the machines have in common."""
    versions = {}
    for data in everything.values():
        for name, version in data["machine"]["versions"].items():
            versions.setdefault(name, set()).add(version.lstrip("v"))
    machines = {f"{data['machine']['cores']} cores, {data['machine']['memory']} of memory, Linux "
                f"{'.'.join(data['machine']['kernel'].split('.')[:2])}" for data in everything.values()}
    return (f"Machines: {'; '.join(sorted(machines))}. Programs: "
            + ", ".join(f"{name} {' / '.join(sorted(found))}" for name, found in versions.items()) + ".")


def _find(everything, section, quantity, case):
    """Unit, whether less or more is better, and the samples of each competitor."""
    for table in everything.get(section, {}).get("tables", []):
        if table["title"] == quantity:
            return table["unit"], table["better"], table["cases"].get(case, {})
    return "", "less", {}


def _grid(head, lines):
    return "\n".join("| " + " | ".join(cells) + " |" for cells in [head, ["---"] * len(head), *lines])


def _best(values, better, names):
    """Which of the others is best; None when there is none, or nothing of the node."""
    others = [name for name in names if name != OURS and name in values]
    if OURS not in values or not others:
        return None
    return (min if better == "less" else max)(others, key=lambda name: median(values[name]))


def _advantage(values, better, baseline):
    """How many times better than the baseline the node is, computed from the cells as they are printed."""
    ours, theirs = number(median(values[OURS])), number(median(values[baseline]))
    return ratio(theirs, ours) if better == "less" else ratio(ours, theirs)


def _label(name):
    return LABELS.get(name, name)


def _version(data):
    return data["machine"]["versions"].get(OURS, "unknown")


def _spread(samples):
    return f"{spread(samples) * 100:.0f}" if len(samples) > 1 else ""


def _caption(section, data):
    cpu = re.sub(r"\(R\)|\(TM\)| Processor| CPU", "", data["machine"]["cpu"])
    words = [f"Measured with `make bench sections={section}`: edgenode {_version(data)}, {data['date'][:10]}, {cpu}.", *data["notes"],
             *(f"Not measured: {reason}." for reason in data["missing"])]
    if data["quick"]:
        words.append("This was a quick run, too short for comparisons.")
    return " ".join(words)


def number(value):
    """Three digits that count, thousands with commas."""
    if value == 0:
        return "0"
    size = abs(value)
    if size >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if size >= 10 else f"{value:.2f}" if size >= 0.1 else f"{value:.3g}"


def ratio(numerator, denominator):
    """The quotient of two printed cells; empty if the denominator is zero."""
    top, bottom = (float(cell.replace(",", "")) for cell in (numerator, denominator))
    return f"{top / bottom:.2f}" if bottom else ""
