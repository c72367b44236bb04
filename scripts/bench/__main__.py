"""python3 -m bench [--quick|--long] [--docs FOLDER] [SECTION...]: runs the sections and writes the page. See scripts/bench.sh.

`--page` only writes the page, from the results that are kept. If a section fails, the others still run, and the exit status is 1."""

import argparse
import importlib
import os
import shutil
import signal
import sys
import tempfile
import time
import traceback

from . import machine, peers, processes, report, results

# Names of the sections, and of the modules that measure them.
SECTIONS = {
    "hot-small": "hot_small", "hot-large": "hot_large", "cold": "cold", "clients": "clients", "rush": "rush", "ingest": "ingest",
    "hosted-push": "hosted_push", "cluster": "cluster", "dedup": "dedup", "gossip": "gossip", "scale": "scale",
    "updates": "updates", "fleet": "fleet", "enrollment": "enrollment", "security": "security", "bucket": "bucket",
    "kubernetes": "kubernetes", "update-kinds": "update_kinds", "update-links": "update_links", "journey": "journey",
    "link": "link", "far": "far", "zone": "zone", "peers": "peers", "lan": "lan", "aged": "aged",
    "steady": "steady",
}


class Bench:
    """What a section is given: how much to do, and where."""

    def __init__(self, quick, root, folder, long=False):
        self.quick, self.root, self.folder, self.long = quick, root, folder, long

    def choose(self, full, quick, long=None):
        return quick if self.quick else long if self.long and long is not None else full

    def say(self, text):
        print(f"  {text}", file=sys.stderr, flush=True)


def main():
    parser = argparse.ArgumentParser(prog="bench")
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--quick", action="store_true")
    length.add_argument("--long", action="store_true")
    parser.add_argument("--page", action="store_true")
    parser.add_argument("--docs")
    parser.add_argument("sections", nargs="*", metavar="SECTION", help=", ".join(SECTIONS))
    words = parser.parse_args()
    for name in words.sections:
        if name not in SECTIONS and name not in peers.cases():
            parser.error(f"there is no section {name}; known: {' '.join([*SECTIONS, *peers.cases()])}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    root = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    docs = words.docs or os.path.join(root, "docs")
    kept = os.path.join(docs, "benchmarks", "results.json")
    if words.page:
        report.write(results.load(kept), docs)
    failed = []
    sections = [] if words.page else words.sections or SECTIONS
    for name in [part for section in sections for part in (peers.cases() if section == "peers" else [section])]:
        if not measure(name, words.quick, root, kept, words.long):
            failed.append(name)
        report.write(results.load(kept), docs)
    print(f"{docs}/benchmarks.md", file=sys.stderr)
    if failed:
        sys.exit(f"These sections failed and keep their earlier results: {' '.join(failed)}")


def measure(name, quick, root, kept, long):
    """One section, in a folder of its own; returns whether it succeeded."""
    print(f"{name} ...", file=sys.stderr, flush=True)
    folder = tempfile.mkdtemp(prefix="edgenode-bench-", dir=os.environ.get("TMPDIR", "/tmp"))
    os.chmod(folder, 0o755)
    start, about = time.monotonic(), machine.describe()
    try:
        bench = Bench(quick, root, folder, long)
        if name in SECTIONS:
            found = importlib.import_module(f".{SECTIONS[name]}", __package__).measure(bench)
        else:
            found = peers.measure(bench, name)
        results.save(kept, name, found.data(quick, about, time.monotonic() - start))
        for reason in found.missing:
            print(f"  not measured: {reason}", file=sys.stderr)
        print(f"  done in {time.monotonic() - start:.0f} s", file=sys.stderr, flush=True)
        return True
    except processes.Failed as reason:
        print(f"  failed: {reason}", file=sys.stderr, flush=True)
    except Exception:
        traceback.print_exc()
        print("  failed: an error in the benchmark itself", file=sys.stderr, flush=True)
    finally:
        processes.stop_all()
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
