#!/usr/bin/env bash
# Prints the version of this checkout: the release, the number of commits and the last one, such as 0.5.0+1234.68d1233. So
# each package is newer than the one before. With the word "build" only what stands after the +.
#
# A commit that sets the version and has its tag, such as v0.6.0, has the plain version 0.6.0. If the tag is on a later
# commit, the build number stays, because dpkg and rpm sort 0.6.0 before the earlier builds 0.6.0+N.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

release=$(sed -n 's/^#define RELEASE "\(.*\)"$/\1/p' Sources/Base/CVersion/version.c)
build=

is_first_of_release() {
    [ "$(git rev-parse --quiet --verify "refs/tags/v$release^{commit}")" = "$(git rev-parse HEAD)" ] || return 1
    local parent
    for parent in $(git rev-parse 'HEAD^@'); do
        ! git grep --quiet -F "#define RELEASE \"$release\"" "$parent" -- Sources/Base/CVersion/version.c || return 1
    done
}

if [ "$(git rev-parse --show-toplevel 2>/dev/null)" = "$(pwd -P)" ]; then
    if [ "$(git rev-parse --is-shallow-repository)" = true ]; then
        echo "note: this clone is shallow, so the version has no build number and its packages cannot upgrade" \
            "each other; run git fetch --unshallow to fix that" >&2
    else
        build=$(git rev-list --count HEAD).$(git rev-parse --short=7 HEAD)
        if [ -n "$(git status --porcelain --untracked-files=no)" ]; then
            build+=.modified
        elif is_first_of_release; then
            build=
        fi
    fi
fi
if [ "${1:-}" = build ]; then echo "$build"; else echo "$release${build:++$build}"; fi
