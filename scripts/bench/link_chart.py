"""The grid of section `update-links`, and its SVG chart."""

from collections.abc import Iterator, Mapping
from math import log10
from typing import NamedTuple

from .results import OURS

TIME, PLAIN = "Time of the pull", "without deltas"
RATES, ROUND_TRIPS, LOADS = (2, 10, 50, 200, 1000), (1, 30, 100), ("idle", "busy")
LIMIT = "limit: 1.1 times that, plus 0.5 s"
STYLES = {OURS: 'stroke="#0969da" stroke-width="2.5"', PLAIN: 'stroke="#57606a"', LIMIT: 'stroke="#cf222e" stroke-dasharray="4 3"'}
WIDTH, HEIGHT = 220, 180


class Cell(NamedTuple):
    megabits: int
    milliseconds: int
    load: str

    def __str__(self) -> str:
        return f"{self.megabits} Mbit/s, {self.milliseconds} ms, {self.load}"


CELLS = [Cell(rate, round_trip, load) for load in LOADS for round_trip in ROUND_TRIPS for rate in RATES]
Times = Mapping[Cell, Mapping[str, float]]


def limit(plain: float) -> float:
    return 1.1 * plain + 0.5


def summarize(seconds: Times) -> str:
    misses = [f"{cell} ({ways[OURS]:.2f} s against {ways[PLAIN]:.2f} s)" for cell, ways in seconds.items() if ways[OURS] > limit(ways[PLAIN])]
    return f"{len(seconds) - len(misses)} of {len(seconds)} cases are within the limit." + (f" Above it: {'; '.join(misses)}." if misses else "")


def draw(seconds: Times) -> str:
    parts = ['<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 870 560" font-family="sans-serif" font-size="12" text-anchor="middle">']
    parts.append('<rect width="870" height="560" fill="white"/>')
    for number, (name, style) in enumerate(STYLES.items()):
        x = 180 + 160 * number
        parts.append(f'<path d="M{x} 20h28" {style}/><text x="{x + 34}" y="24" text-anchor="start">{name}</text>')
    for row, load in enumerate(LOADS):
        for column, round_trip in enumerate(ROUND_TRIPS):
            parts += [f'<g transform="translate({55 + 285 * column} {70 + 255 * row})">', *_panel(seconds, round_trip, load), "</g>"]
    return "\n".join([*parts, "</svg>\n"])


def _panel(seconds: Times, round_trip: int, load: str) -> Iterator[str]:
    def x(rate: int) -> int:
        return round(WIDTH * log10(rate / RATES[0]) / log10(RATES[-1] / RATES[0]))

    def y(time: float) -> int:
        return round(HEIGHT * (2 - log10(time)) / 3)

    yield f'<text x="{WIDTH // 2}" y="-10" font-weight="bold">{load} site, {round_trip} ms round trip</text>'
    yield f'<text x="{WIDTH // 2}" y="{HEIGHT + 34}">Mbit/s</text>'
    for time in 0.1, 1, 10, 100:
        yield f'<path d="M0 {y(time)}h{WIDTH}" stroke="#ddd"/><text x="-6" y="{y(time) + 4}" text-anchor="end">{time} s</text>'
    for rate in RATES:
        yield f'<path d="M{x(rate)} 0v{HEIGHT}" stroke="#ddd"/><text x="{x(rate)}" y="{HEIGHT + 17}">{rate}</text>'
    measured = {rate: {**ways, LIMIT: limit(ways[PLAIN])} for rate in RATES if (ways := seconds.get(Cell(rate, round_trip, load)))}
    for name, style in STYLES.items():
        points = " ".join(f"{x(rate)},{y(ways[name])}" for rate, ways in measured.items())
        yield f'<polyline points="{points}" fill="none" {style}/>'
