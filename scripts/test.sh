#!/usr/bin/env bash
# test.sh TARGETS [REGEX [PART [MINUTES]]]: sets up what the tests of the make targets need, builds once, and runs the suites in
# parallel. TARGETS is "test", "test-system", both, or "soak". With a regular expression or a part of `make soak`, only those
# tests are built and run.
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

targets=${1:?usage: test.sh TARGETS [REGEX [PART [MINUTES]]]} only=${2:-} part=${3:-} minutes=${4:-}
has_target() { [[ " $targets " = *" $1 "* ]]; }
selection=(--only "$only" --part "$part")
for target in $targets; do selection+=(--target "$target"); done

[[ -z $minutes || $minutes =~ ^[1-9][0-9]*$ ]] || fail "minutes is not a positive whole number: $minutes" "For example: make soak minutes=60"
! has_target test-system || [ "$(id -u)" = 0 ] ||
    fail "make test-system needs root, because its tests create namespaces and mount file systems." \
        "Run: sudo env \"PATH=\$PATH\" make $targets${only:+ only='$only'}"
tools=basic
if has_target test-system; then tools=system; fi
if has_target soak && [ "$part" != threads ]; then tools=soak; fi
if has_target soak && [ -z "$only$part$minutes" ]; then
    need_packages "the tests" python3 python3-jsonschema python3-yaml
    exec python3 -B scripts/select_tests.py --list-parts
fi

step "build dependencies" scripts/setup.sh
# Not beside the build: apt can upgrade headers that the compiler is reading.
step "packages for the tests" scripts/setup-tests.sh "$tools" packages
if has_target soak || [ -n "$only" ]; then
    needs=$(python3 -B scripts/select_tests.py "${selection[@]}")
    start setup scripts/setup-tests.sh "$tools"
    step "build" build_needs "$needs" "$part"
else
    start setup scripts/setup-tests.sh "$tools"
    ! has_target test || start scripts python3 -m unittest discover --start-directory Tests/Scripts
    step "build" scripts/build-tests.sh
    python3 -B scripts/check_pins.py
    python3 -B scripts/select_tests.py --verify "$bundle"
    sources=("$bundle" --scenarios .build/debug/edgenode)
    if has_target test; then
        step "waiting for the tests of the scripts" finish scripts "A test of the scripts failed."
        tail -n 3 "$cache/scripts.log"
        # At a low priority the fuzzers mostly use the CPU time that the tests leave idle.
        start fuzz nice -n 10 scripts/fuzz.sh --quick
    fi
fi
step "waiting for the test setup" finish setup "The test setup failed."
# The limit only ends a suite that hangs. It is generous for slow machines, but CI has little time to spare.
limits=(--seconds 3600)
[ "${CI:-}" != true ] || limits=(--seconds 1500)
v060=${EDGENODE_V060:-} latest=${EDGENODE_LATEST:-} previous=${EDGENODE_PREVIOUS:-} older=${EDGENODE_OLDER:-}
if has_target soak; then
    # Outside of their parts, the longest suites need two hours of CPU time, and share the processors with three others.
    limits=(--seconds 43200 ${minutes:+--minutes "$minutes"})
    # Building a release takes longer than most limits, so a limited run uses only those that exist.
    [[ -n $v060 || $needs != *V060* ]] || v060=$(scripts/build-commit.sh ${minutes:+--if-built} c023cab5)
    [[ -n $latest || $needs != *LATEST* ]] || latest=$(scripts/build-commit.sh ${minutes:+--if-built} 508b56a8)
    [[ -n $previous || $needs != *PREVIOUS* ]] || previous=$(scripts/build-commit.sh ${minutes:+--if-built} 243caf47)
    [[ -n $older || $needs != *OLDER* ]] || older=$(scripts/build-commit.sh ${minutes:+--if-built} 862ec42a)
fi
printf '%s\n' "${times[@]}"
say "== tests"
# Four at a time do well on two processors: many tests wait for clients, disks and clocks.
runner=(env EDGENODE_V060="$v060" EDGENODE_LATEST="$latest" EDGENODE_PREVIOUS="$previous" EDGENODE_OLDER="$older" python3 scripts/run_tests.py "${sources[@]}" --jobs 4 "${limits[@]}" "${selection[@]}")
# With nothing left to wait for, the runner takes this script's place, and so gets its signals.
[ -n "${running[fuzz]:-}" ] || exec "${runner[@]}"
"${runner[@]}"
finish fuzz "A fuzzer failed or could not be built. To repeat them, run: scripts/fuzz.sh --quick"
say "$(grep -c '^Done ' "$cache/fuzz.log") fuzzers passed; the whole run took $((SECONDS / 60)) minutes"
