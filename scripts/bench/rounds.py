"""Rounds that alternate between the competitors, so that what else the machine does falls on all of them."""

import statistics

# Rounds for timings that vary too much for three.
ROUNDS = 5


def alternate(competitors, count, measure):
    """Calls measure(name, round) for each name in turn, `count` times, each round beginning with another one.

    measure gives a dictionary of numbers, and the result is {name: {key: [a number per round]}}. A competitor whose
    measure gives None is left out."""
    samples = {name: {} for name in competitors}
    for round_ in range(count):
        shift = round_ % max(len(competitors), 1)
        for name in [*competitors[shift:], *competitors[:shift]]:
            for key, value in (measure(name, round_) or {}).items():
                if value is not None:
                    samples[name].setdefault(key, []).append(value)
    return {name: keys for name, keys in samples.items() if keys}


def median(values):
    return statistics.median(values)


def spread(values):
    """Half the distance from the lowest to the highest, as a share of the median."""
    middle = statistics.median(values)
    return (max(values) - min(values)) / 2 / middle if middle else 0
