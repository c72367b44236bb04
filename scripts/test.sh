#!/usr/bin/env bash
# test.sh [REGEX]: sets up what the tests need, builds once, runs the suites in parallel, and runs each fuzzer briefly.
# Tests that need root are skipped without it. With a regular expression, only the suites and tests whose names match
# it run (such as Corpus), and no fuzzer.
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

declare -A running=()
trap 'for job in "${running[@]}"; do kill -- "-$job" 2>/dev/null || true; done' EXIT

# start NAME COMMAND...: runs a command in the background, in its own process group, with .cache/NAME.log as its output.
start() {
    local name=$1
    shift
    mkdir -p "$cache"
    set -m
    "$@" </dev/null >"$cache/$name.log" 2>&1 &
    running[$name]=$!
    set +m
}

# finish NAME MESSAGE: waits for that command, and fails with the message if it failed.
finish() {
    local status=0
    wait "${running[$1]}" || status=$?
    unset "running[$1]"
    [ "$status" != 0 ] || return 0
    tail -n 60 "$cache/$1.log" >&2
    fail "$2" "The full log is $cache/$1.log"
}

only=${1:-}
step "build dependencies" scripts/setup.sh
# Not beside the build: apt can upgrade headers that the compiler is reading.
step "packages for the tests" scripts/setup-tests.sh packages
start setup scripts/setup-tests.sh
[ -n "$only" ] || start scripts python3 -m unittest discover --start-directory Tests/Scripts
step "build" scripts/build-tests.sh
[ -n "$only" ] || step "waiting for the tests of the scripts" finish scripts "A test of the scripts failed."
# At a low priority the fuzzers mostly use the CPU time that the tests leave idle.
[ -n "$only" ] || start fuzz nice -n 10 scripts/fuzz.sh --quick
step "waiting for the test setup" finish setup "The test setup failed."
seconds=1500
previous=${EDGENODE_PREVIOUS:-} older=${EDGENODE_OLDER:-}
if [ "${EDGENODE_SOAK:-}" = 1 ]; then
    # The longest suites need two hours of CPU time, and share the processors with three others.
    seconds=43200
    [ -n "$previous" ] || previous=$(scripts/build-commit.sh 243caf47)
    [ -n "$older" ] || older=$(scripts/build-commit.sh 862ec42a)
fi
# Four at a time do well on two processors: many tests wait for clients, disks and clocks.
step "tests" env EDGENODE_PREVIOUS="$previous" EDGENODE_OLDER="$older" python3 scripts/run_tests.py \
    .build/debug/edgenodePackageTests.xctest --scenarios .build/debug/edgenode --jobs 4 --seconds "$seconds" --only "$only"
if [ -z "$only" ]; then
    step "waiting for the fuzzers" finish fuzz "A fuzzer failed or could not be built."
    tail -n 3 "$cache/scripts.log"
    grep -E '^(== Fuzz|Done )' "$cache/fuzz.log"
fi
printf '%s\n' "${times[@]}"
