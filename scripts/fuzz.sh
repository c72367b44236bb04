#!/bin/bash
# Runs the fuzzers under the address sanitizer: RUNS executions each (10^7 unless set), one after the other, or only
# those named as arguments (FuzzZip ...). A finding stops the script; its input is left in Fuzz/.build/findings.
#
#   fuzz.sh [--quick] [FUZZER...]
#
# --quick is for `make test`: an unoptimised build, and 2,000 executions each with a fixed seed, from Tests/Corpus alone.
set -euo pipefail
cd "$(dirname "$0")/../Fuzz"

runs=${RUNS:-10000000} seed=0 frames=30 corpus=.build/corpus
build=(swift build -c release --sanitize fuzzer --sanitize address)
if [ "${1:-}" = --quick ]; then
    shift
    runs=${RUNS:-2000} seed=1 corpus=.build/quick-corpus
    # A release build compiles each module as a whole, which is faster than a debug build once optimisation is off.
    build+=(--disable-index-store -debug-info-format none -Xswiftc -Onone)
    # Recording a stack for each allocation takes a quarter of the time. Rerun a failing input to see those stacks.
    frames=0
    export SWIFT_DETERMINISTIC_HASHING=1
    rm -rf "$corpus"
fi
if [ $# -eq 1 ]; then build+=(--product "$1"); fi
"${build[@]}"
bin=.build/release
mkdir -p .build/findings

targets=("$@")
if [ ${#targets[@]} -eq 0 ]; then
    for folder in Sources/Fuzz*/; do
        name=$(basename "$folder")
        if [ "$name" != FuzzChecks ]; then targets+=("$name"); fi
    done
fi

for target in "${targets[@]}"; do
    name=$(tr '[:upper:]' '[:lower:]' <<<"${target#Fuzz}")
    mkdir -p "$corpus/$name"
    # A trusted root and a bundle together exceed the usual length.
    length=$([ "$target" = FuzzSignature ] && echo 16384 || echo 4096)
    echo "== $target: $runs executions"
    # Leaks are looked for by the tests; here the check would stop the process at every time-out. Freed memory is
    # kept from reuse for some dozen executions; for more, fresh pages for it would take most of the time.
    ASAN_OPTIONS=detect_leaks=0:quarantine_size_mb=8:malloc_context_size=$frames \
        "$bin/$target" -runs="$runs" -seed="$seed" -max_len="$length" -print_final_stats=1 \
        -artifact_prefix=".build/findings/$name-" "$corpus/$name" "../Tests/Corpus/$name" \
        >".build/findings/$name.log" 2>&1 || {
        tail -n 40 ".build/findings/$name.log"
        echo "$target failed; the input is in Fuzz/.build/findings" >&2
        exit 1
    }
    grep -E '^Done|average_exec_per_sec' ".build/findings/$name.log"
done
