#!/usr/bin/env bash
# Prints the version of this checkout: the release, the number of commits and the last one, such as 0.5.0+1234.68d1233. So
# each package is newer than the one before. With the word "build" only what stands after the +.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

release=$(sed -n 's/^#define RELEASE "\(.*\)"$/\1/p' Sources/Base/CVersion/version.c)
build=
if [ "$(git rev-parse --show-toplevel 2>/dev/null)" = "$(pwd -P)" ]; then
    if [ "$(git rev-parse --is-shallow-repository)" = true ]; then
        echo "note: this clone is shallow, so the version has no build number and its packages cannot upgrade" \
            "each other; run git fetch --unshallow to fix that" >&2
    else
        build=$(git rev-list --count HEAD).$(git rev-parse --short=7 HEAD)
        [ -z "$(git status --porcelain --untracked-files=no)" ] || build+=.modified
    fi
fi
if [ "${1:-}" = build ]; then echo "$build"; else echo "$release${build:++$build}"; fi
