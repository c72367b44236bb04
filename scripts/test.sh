#!/usr/bin/env bash
# Runs all tests: sets up what they need, builds once, runs the suites side by side, and then each fuzzer briefly. Tests
# with real clients and with several nodes run in networks of their own (root only). A word after the name is a regular
# expression: only suites and tests whose names it matches are run (such as Corpus), and no fuzzer.
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
cd "$root"
export SWIFT_BACKTRACE=enable=no

times=()
# step NAME COMMAND...: runs a part and keeps its time.
step() {
    local name=$1 start=$SECONDS
    shift
    say "== $name"
    "$@"
    times+=("$(printf '%6d s  %s' $((SECONDS - start)) "$name")")
}

only=${1:-}
build=(swift build --build-tests --disable-index-store -debug-info-format none)
run_tests() { python3 "$root/scripts/run_tests.py" "$("${build[@]}" --show-bin-path)/edgenodePackageTests.xctest" "$@"; }

# Without an index store SwiftPM cannot generate the entry point. Ours is there only during the build, because
# `swift test` runs no Swift Testing tests in a package that has its own.
build_tests() (
    trap 'rm -f Tests/XCTMain.swift' EXIT
    cp -p scripts/TestEntryPoint.swift Tests/XCTMain.swift
    "${build[@]}"
)

prepare() {
    "$root/scripts/setup-tests.sh"
    [ -n "$only" ] || "$root/scripts/fuzz.sh" --quick --build-only
}

# Downloads and the fuzzers' build use the processor time that the main build leaves idle.
build_and_prepare() {
    local log=$cache/prepare.log preparing status=0
    mkdir -p "$cache"
    prepare >"$log" 2>&1 &
    preparing=$!
    build_tests || status=$?
    say "waiting for the test set-up and the fuzzers' build (log: $log)"
    wait "$preparing" || {
        tail -n 60 "$log" >&2
        fail "The test set-up or the fuzzers' build failed." "The full log is $log"
    }
    return "$status"
}

step "set-up" "$root/scripts/setup.sh"
# Not beside the build: apt can upgrade headers that the compiler is reading.
step "packages for the tests" "$root/scripts/setup-tests.sh" packages
[ -n "$only" ] || step "tests of the scripts" python3 -m unittest discover --start-directory Tests/Scripts
step "build and set-up of the tests" build_and_prepare
# Four at a time do well on two processors: many tests wait for clients, disks and clocks.
step "tests" run_tests --jobs 4 --only "$only"
[ -n "$only" ] || step "fuzzers" "$root/scripts/fuzz.sh" --quick
printf '%s\n' "${times[@]}"
