"""Results of slow baselines that do not depend on edgenode, kept below .cache/bench-baselines."""

# mypy: allow-untyped-calls

import hashlib
import json
from collections.abc import Callable, Sequence
from pathlib import Path

from . import machine, servers

FOLDER = Path(__file__).parents[2] / ".cache/bench-baselines"


def cached(program: str, inputs: Sequence[Path | str], measure: Callable[[], Sequence[float]]) -> Sequence[float]:
    """Calls `measure` unless it has run with the same processor, program and content. An input is a file or a directory."""
    key = hashlib.sha256(machine.processor().encode())
    for source in map(Path, [servers.needed(program), *inputs]):
        for path in filter(Path.is_file, [source, *sorted(source.rglob("*"))]):
            with path.open("rb") as file:
                key.update(hashlib.file_digest(file, "sha256").digest())
    entry = FOLDER / f"{program}-{key.hexdigest()[:32]}.json"
    if not entry.exists():
        FOLDER.mkdir(parents=True, exist_ok=True)
        entry.with_suffix(".partial").write_text(json.dumps(measure()))
        entry.with_suffix(".partial").rename(entry)
    return list(json.loads(entry.read_text()))
