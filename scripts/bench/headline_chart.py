"""The bar chart at the top of the benchmark page. Each panel has its own linear scale, which starts at zero."""

from collections.abc import Iterator, Sequence
from html import escape

from .report_rows import Row, number, printed
from .results import OURS

PANEL_WIDTH, LABEL_WIDTH, BAR_WIDTH, LINE_HEIGHT = 440, 135, 205, 21


def draw(rows: Sequence[Row]) -> str:
    parts, top = [], 28
    for first in range(0, len(rows), 2):
        pair = rows[first : first + 2]
        for column, row in enumerate(pair):
            parts += [f'<g transform="translate({16 + PANEL_WIDTH * column} {top})">', *_panel(row), "</g>"]
        top += LINE_HEIGHT * (2 + max(len(row.samples) for row in pair))
    head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {2 * PANEL_WIDTH + 16} {top - 20}" font-family="sans-serif" font-size="12">'
    return "\n".join([head, '<rect width="100%" height="100%" fill="white"/>', *parts, "</svg>\n"])


def _panel(row: Row) -> Iterator[str]:
    yield f'<text font-weight="bold">{escape(row.label)}{"" if row.lower_is_better else " (higher is better)"}</text>'
    largest = max(map(row.value, row.samples)) or 1
    for line, name in enumerate(row.samples, 1):
        y, width = LINE_HEIGHT * line + 2, round(BAR_WIDTH * row.value(name) / largest)
        yield f'<text x="{LABEL_WIDTH - 8}" y="{y}" text-anchor="end">{escape(printed(name))}</text>'
        yield f'<rect x="{LABEL_WIDTH}" y="{y - 12}" width="{width}" height="15" fill="{"#0969da" if name == OURS else "#afb8c1"}"/>'
        yield f'<text x="{LABEL_WIDTH + width + 6}" y="{y}">{_amount(row, name)}</text>'


def _amount(row: Row, name: str) -> str:
    value = row.value(name)
    if row.unit == "KB":
        return f"{number(value / 1000)} MB"
    if row.unit == "share":
        return f"{100 * value:.0f}% of layer"
    return f"{number(value)}{'×' if row.unit == 'copies' else ' ' + row.unit}"
