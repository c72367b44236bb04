#!/usr/bin/env bash
# build-commit.sh [--if-built] COMMIT: builds the release binary of an earlier commit, keeps it in .cache/releases, and prints
# its path. With --if-built, it builds nothing, and prints the path only if the binary exists.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

may_build=true
if [ "${1:-}" = --if-built ]; then
    may_build=false
    shift
fi
name=${1:?usage: build-commit.sh [--if-built] COMMIT}
commit=$(git -C "$root" rev-parse --quiet --verify "$name^{commit}") ||
    fail "This checkout does not have commit $name." "Use a Git clone. If it is shallow, run: git fetch --unshallow"
directory=$cache/releases/$commit

if [ ! -x "$directory/edgenode" ]; then
    if ! $may_build; then
        say "note: the tests beside commit $name are skipped; to build it, run: scripts/build-commit.sh $name"
        exit
    fi
    say "building commit $name in $directory"
    # An interrupted build continues from what is left in this directory.
    mkdir -p "$directory/source"
    git -C "$root" archive "$commit" | tar -x -C "$directory/source"
    program=$("$directory/source/packaging/build-program.sh") ||
        fail "Commit $name could not be built." "The build's output is shown above."
    mv "$program" "$directory/edgenode"
    rm -rf "$directory/source"
fi
echo "$directory/edgenode"
