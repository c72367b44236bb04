#!/usr/bin/env bash
# Runs the demo (scripts/demo/story.py) with the program in EDGENODE, a current release build or an installed edgenode.
# Without any of those, it makes a debug build first.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

# Release 0.6.0 neither completes images nor lists those of the site.
supports_demo() { [[ $("$1" help ls 2>/dev/null) == *--site* ]]; }

# Prints the program to use, or nothing if it has to be built.
find_program() {
    local program version release=$root/.build/release/edgenode
    if [ -n "${EDGENODE:-}" ]; then
        local remedy="Set it to the path of an edgenode that is newer than 0.6.0, or unset it to build from source."
        program=$(type -P "$EDGENODE") || fail "EDGENODE is not an executable file: $EDGENODE" "$remedy"
        version=$("$program" --version 2>&1) || fail "$program does not run: $version" "$remedy"
        supports_demo "$program" || fail "EDGENODE names a program that is too old for the demo (${version%%$'\n'*})." "$remedy"
        realpath --no-symlinks "$program"
    elif version=$("$release" --version 2>/dev/null) && [[ $version != *.modified ]] &&
        [ "${version##* }" = "$("$root/scripts/version.sh")" ]; then
        echo "$release"
    elif program=$(type -P edgenode); then
        if supports_demo "$program"; then
            realpath --no-symlinks "$program"
        else
            say "note: $program is too old for the demo, which needs one newer than release 0.6.0. Building from source instead."
        fi
    fi
}

build_and_fetch() {
    # Packages are installed first, because apt can upgrade headers that the compiler is reading.
    "$root/scripts/setup.sh"
    mkdir -p "$cache"
    set -m
    "$root/scripts/setup-demo.sh" </dev/null >"$cache/demo.log" 2>&1 &
    fetch=$!
    set +m
    trap 'kill -- "-$fetch" 2>/dev/null || true; wait' EXIT
    say "== Building edgenode without optimization. The first build takes several minutes; make test reuses it."
    "$root/scripts/swift-build.sh" debug --product edgenode
    ! kill -0 "$fetch" 2>/dev/null || say "waiting for the demo's downloads (see $cache/demo.log)"
    local status=0
    wait "$fetch" || status=$?
    trap - EXIT
    [ "$status" = 0 ] || { cat "$cache/demo.log" >&2; exit "$status"; }
}

program=$(find_program)
python3 -c 'import json, tarfile' 2>/dev/null || need_packages "the demo" python3
if [ -n "$program" ]; then
    "$root/scripts/setup-demo.sh"
else
    build_and_fetch
    program=$root/.build/debug/edgenode
fi
PYTHONPATH=$root/scripts exec python3 -B -u -m demo.story "$program" "$cache/demo"
