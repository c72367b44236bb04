"""What a section found, as plain data that is kept as JSON: sections that run one by one make one page."""

import datetime
import json
import os
import re

OURS = "edgenode"


class Table:
    """One quantity of some competitors in some cases, with a sample a round."""

    def __init__(self, title, unit, better="less", scale=1):
        self.title, self.unit, self.better, self.scale = title, unit, better, scale
        self.cases = {}

    def add(self, case, competitor, samples):
        """Samples in the base unit; the report shows them multiplied by `scale`."""
        if samples:
            self.cases.setdefault(case, {})[competitor] = [round(value * self.scale, 6) for value in samples]

    def data(self):
        return {key: getattr(self, key) for key in ("title", "unit", "better", "cases")}


class Result:
    """The tables of a section, with what a reader must know beside them. What is measured and how stands in page.md."""

    def __init__(self):
        self.tables, self.notes, self.missing = [], [], []
        # What another program found, in its own words: {who: {what: text}}.
        self.figures = {}

    def table(self, *words, **options):
        self.tables.append(Table(*words, **options))
        return self.tables[-1]

    def data(self, quick, machine, seconds):
        return {"notes": self.notes, "missing": self.missing, "figures": self.figures,
                "tables": [table.data() for table in self.tables if table.cases], "quick": quick, "seconds": round(seconds),
                "cpu_until_idle": True,
                "machine": machine, "date": datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d %H:%M UTC")}


def load(path):
    try:
        with open(path) as file:
            return json.load(file)
    except FileNotFoundError:
        return {}


def save(path, name, data):
    """Puts one section's result beside those of the others."""
    everything = load(path)
    everything[name] = data
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path + ".part", "w") as file:
        file.write(text(everything) + "\n")
    os.rename(path + ".part", path)


def text(everything):
    """JSON with all samples of a competitor on one line."""
    return re.sub(r"\[[-\d.,\s]+\]", lambda found: re.sub(r"\s+", " ", found[0]).replace("[ ", "[").replace(" ]", "]"),
                  json.dumps(everything, indent=1, ensure_ascii=False))
