"""Links the fuzzers to the modules of the debug build, which takes a small part of the time of a build with sanitizers.

    build_quick_fuzzers.py DIRECTORY FUZZER...

Only the fuzzers' own files are instrumented, so libFuzzer mutates the corpus with little guidance from coverage.
"""

import json
import re
import subprocess
import sys
from itertools import pairwise
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
BUILD = (ROOT / ".build/debug").resolve()
SOURCES = ROOT / "Fuzz/Sources"
SYSTEM_LIBRARIES = ["crypto", "isal", "lz4", "m", "psl", "sodium", "sqlite3", "stdc++", "z", "zstd"]
# The options of the program's target that are needed to import its dependencies. Each has one value.
IMPORT_OPTIONS = {"-Xcc", "-module-cache-path", "-package-name", "-swift-version", "-target"}


def import_options() -> list[str]:
    commands = json.loads((BUILD / "description.json").read_text())["swiftCommands"].values()
    words = next(command["otherArguments"] for command in commands if command["moduleName"] == "EdgeNode")
    return [word for pair in pairwise(words) if pair[0] in IMPORT_OPTIONS for word in pair]


def link_modules(directory: Path) -> None:
    """Links the program's objects into one shared library, so that they are linked once for all fuzzers."""
    objects = f"@{BUILD}/edgenode.product/Objects.LinkFileList"
    libraries = [f"-l{name}" for name in SYSTEM_LIBRARIES]
    subprocess.run(["swiftc", "-emit-library", "-gnone", "-o", directory / "libedgenode.so", objects, *libraries], check=True)


def shared_checks(target: str) -> list[str]:
    """Returns the imported targets that exist only in the fuzzing package. The others are links to Sources."""
    text = "\n".join(path.read_text() for path in (SOURCES / target).glob("*.swift"))
    folders = [SOURCES / name for name in set(re.findall(r"^import (\w+)$", text, re.MULTILINE))]
    return sorted(folder.name for folder in folders if folder.is_dir() and not folder.is_symlink())


def check_partial_targets() -> None:
    """Type-checks the targets of which the fuzzing package builds only some files, since their lists go out of date."""
    manifest = subprocess.run(["swift", "package", "dump-package"], cwd=SOURCES.parent, check=True, stdout=subprocess.PIPE)
    options = ["-typecheck", "-wmo", "-parse-as-library", "-suppress-warnings", "-I", f"{BUILD}/Modules", *import_options()]
    for target in json.loads(manifest.stdout)["targets"]:
        name = target["name"]
        paths = [SOURCES / name / source for source in target.get("sources") or []]
        files = [file for path in paths for file in (path.rglob("*.swift") if path.is_dir() else [path])]
        # As a part of the module, a fuzzer sees only the listed files.
        users = [file for file in SOURCES.glob("Fuzz*/*.swift") if f"import {name}\n" in file.read_text()]
        fuzzers = sorted(file for folder in {user.parent for user in users} for file in folder.glob("*.swift"))
        if files and subprocess.run(["swiftc", *options, "-module-name", name, *files, *fuzzers], check=False).returncode:
            sys.exit(f"The target {name} of Fuzz/Package.swift does not compile; update its list of sources.")


def build(directory: Path, fuzzers: list[str]) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    link_modules(directory)
    options = ["-wmo", "-gnone", "-parse-as-library", "-sanitize=fuzzer", "-I", f"{BUILD}/Modules", "-I", ".", *import_options()]

    def compile_target(target: str, *output: str) -> None:
        files = sorted((SOURCES / target).glob("*.swift"))
        subprocess.run(["swiftc", *options, "-module-name", target, *files, *output], cwd=directory, check=True)

    for name in sorted({name for fuzzer in fuzzers for name in shared_checks(fuzzer)}):
        compile_target(name, "-emit-module", "-c", "-o", f"{name}.o")
    for fuzzer in fuzzers:
        objects = [f"{name}.o" for name in shared_checks(fuzzer)]
        compile_target(fuzzer, *objects, "-L.", "-ledgenode", "-Xlinker", "-rpath=$ORIGIN", "-o", fuzzer)


if __name__ == "__main__":
    check_partial_targets()
    build(Path(sys.argv[1]).resolve(), sys.argv[2:])
