#!/usr/bin/env bash
# test.sh [REGEX [MINUTES]]: sets up what the tests need, builds once, runs the suites in parallel, and runs each fuzzer briefly.
# Tests that need root are skipped without it. With a regular expression, only the suites and tests whose names match
# it are built and run (such as Corpus). With EDGENODE_SOAK=1, the long tests and fuzzers run too, for at most MINUTES.
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
cd "$root"
source scripts/selection.sh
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

only=${1:-} minutes=${2:-} soak=${EDGENODE_SOAK:-}
[[ -z $minutes || $minutes =~ ^[1-9][0-9]*$ ]] || fail "minutes is not a positive whole number: $minutes" "For example: make soak minutes=60"
step "build dependencies" scripts/setup.sh
# Not beside the build: apt can upgrade headers that the compiler is reading.
step "packages for the tests" scripts/setup-tests.sh packages
start setup scripts/setup-tests.sh
if [ -n "$only" ]; then
    step "build" build_selection "$only"
else
    start scripts python3 -m unittest discover --start-directory Tests/Scripts
    step "build" scripts/build-tests.sh
    python3 -B scripts/select_tests.py --verify "$bundle"
    sources=("$bundle" --scenarios .build/debug/edgenode) needs="V060 LATEST PREVIOUS OLDER"
    step "waiting for the tests of the scripts" finish scripts "A test of the scripts failed."
    tail -n 3 "$cache/scripts.log"
    # At a low priority the fuzzers mostly use the CPU time that the tests leave idle.
    [ "$soak" = 1 ] || start fuzz nice -n 10 scripts/fuzz.sh --quick
fi
step "waiting for the test setup" finish setup "The test setup failed."
limits=(--seconds 1500)
v060=${EDGENODE_V060:-} latest=${EDGENODE_LATEST:-} previous=${EDGENODE_PREVIOUS:-} older=${EDGENODE_OLDER:-}
if [ "$soak" = 1 ]; then
    # The longest suites need two hours of CPU time, and share the processors with three others.
    limits=(--seconds 43200 --fuzzers --history "$cache/soak-history.json" ${minutes:+--minutes "$minutes"})
    # Building a release takes longer than most limits, so a limited run uses only those that exist.
    [[ -n $v060 || $needs != *V060* ]] || v060=$(scripts/build-commit.sh ${minutes:+--if-built} 7b7b0eb6)
    [[ -n $latest || $needs != *LATEST* ]] || latest=$(scripts/build-commit.sh ${minutes:+--if-built} 508b56a8)
    [[ -n $previous || $needs != *PREVIOUS* ]] || previous=$(scripts/build-commit.sh ${minutes:+--if-built} 243caf47)
    [[ -n $older || $needs != *OLDER* ]] || older=$(scripts/build-commit.sh ${minutes:+--if-built} 862ec42a)
fi
printf '%s\n' "${times[@]}"
say "== tests"
# Four at a time do well on two processors: many tests wait for clients, disks and clocks.
runner=(env EDGENODE_V060="$v060" EDGENODE_LATEST="$latest" EDGENODE_PREVIOUS="$previous" EDGENODE_OLDER="$older" python3 scripts/run_tests.py "${sources[@]}" --jobs 4 "${limits[@]}" --only "$only")
# With nothing left to wait for, the runner takes this script's place, and so gets its signals.
[ -n "${running[fuzz]:-}" ] || exec "${runner[@]}"
"${runner[@]}"
finish fuzz "A fuzzer failed or could not be built. To repeat them, run: scripts/fuzz.sh --quick"
say "$(grep -c '^Done ' "$cache/fuzz.log") fuzzers passed; the whole run took $((SECONDS / 60)) minutes"
