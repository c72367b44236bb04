#!/usr/bin/env python3
"""Runs the bundle cases of https://github.com/sigstore/sigstore-conformance against `edgenode signature`."""

import argparse
import subprocess
import sys
from pathlib import Path

IDENTITY = (
    "https://github.com/sigstore-conformance/extremely-dangerous-public-oidc-beacon"
    "/.github/workflows/extremely-dangerous-oidc-beacon.yml@refs/heads/main"
)
ISSUER = "https://token.actions.githubusercontent.com"
# The exit statuses for a refused signature and for an invalid trusted root. A crash is not a refusal.
REFUSALS = (65, 78)


def arguments(case: Path, trusted_root: Path) -> list[str | Path]:
    """Returns the command's arguments. A case has files only for those that differ from the defaults."""

    def file(name: str, default: Path) -> Path:
        return case / name if (case / name).exists() else default

    def text(name: str, default: str) -> str:
        return (case / name).read_text().strip() if (case / name).exists() else default

    words: list[str | Path] = [file("artifact", case.parent / "a.txt"), "--bundle", case / "bundle.sigstore.json"]
    if (case / "key.pub").exists():
        return [*words, "--key", case / "key.pub"]
    signer = ["--identity", text("identity", IDENTITY), "--issuer", text("issuer", ISSUER)]
    return [*words, *signer, "--trusted-root", file("trusted_root.json", trusted_root)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", type=Path, help="the suite's directory test/assets/bundle-verify")
    parser.add_argument("trusted_root", type=Path, help="the trusted_root.json of Sigstore's public instance")
    parser.add_argument("--program", default="edgenode")
    options = parser.parse_args()
    cases = sorted(path.parent for path in options.cases.glob("*/bundle.sigstore.json"))
    passed = 0
    for case in cases:
        command = [options.program, "signature", *arguments(case, options.trusted_root)]
        result = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        is_right = result.returncode in (REFUSALS if case.name.endswith("_fail") else (0,))
        passed += is_right
        print("ok   " if is_right else "WRONG", f"{case.name}: {(result.stderr or result.stdout).strip()}")
    print(f"{passed} of {len(cases)} cases passed")
    return 0 if cases and passed == len(cases) else 1


if __name__ == "__main__":
    sys.exit(main())
