#!/bin/bash
# Runs the fuzzers under the address sanitizer: all of them one after the other, or only those named as arguments
# (FuzzZip ...). Each ends after RUNS executions (10^7) or FUZZ_SECONDS (300; 0 for no limit), and keeps its corpus for the
# next run. A finding stops the script; its input is left in Fuzz/.build/findings.
#
#   fuzz.sh [--quick] [FUZZER...]
#
# --quick is for `make test`: the modules of the debug build, which must exist, without a sanitizer, and 2,000 executions
# each with a fixed seed, from Tests/Corpus alone.
set -euo pipefail
cd "$(dirname "$0")/../Fuzz"
# The sanitizer reports the reads of Swift's crash handler, which hides the finding.
export SWIFT_BACKTRACE=enable=no

quick=false
if [ "${1:-}" = --quick ]; then
    shift
    quick=true
fi
targets=("$@")
if [ ${#targets[@]} -eq 0 ]; then
    for folder in Sources/Fuzz*/; do
        name=$(basename "$folder")
        if [ "$name" != FuzzChecks ]; then targets+=("$name"); fi
    done
fi

if $quick; then
    runs=${RUNS:-2000} seconds=0 seed=1 corpus=.build/quick-corpus bin=.build/quick
    export SWIFT_DETERMINISTIC_HASHING=1
    rm -rf "$corpus"
    python3 ../scripts/build_quick_fuzzers.py "$bin" "${targets[@]}"
else
    runs=${RUNS:-10000000} seconds=${FUZZ_SECONDS:-300} seed=0 corpus=.build/corpus bin=.build/release
    build=(swift build -c release --sanitize fuzzer --sanitize address)
    if [ $# -eq 1 ]; then build+=(--product "$1"); fi
    # SwiftPM passes the sanitizers in the order of a set, and compiles everything again when that order changes.
    SWIFT_DETERMINISTIC_HASHING=1 "${build[@]}"
    python3 -B ../scripts/check_pins.py
fi
mkdir -p .build/findings

for target in "${targets[@]}"; do
    name=$(tr '[:upper:]' '[:lower:]' <<<"${target#Fuzz}")
    mkdir -p "$corpus/$name"
    # A trusted root and a bundle together exceed the usual length.
    length=$([ "$target" = FuzzSignature ] && echo 16384 || echo 4096)
    echo "== $target: up to $runs executions"
    # Leaks are looked for by the tests; here the check would stop the process at every time-out. Freed memory is
    # kept from reuse for some dozen executions; for more, fresh pages for it would take most of the time.
    ASAN_OPTIONS=detect_leaks=0:quarantine_size_mb=8 \
        "$bin/$target" -runs="$runs" -max_total_time="$seconds" -seed="$seed" -max_len="$length" -print_final_stats=1 \
        -artifact_prefix=".build/findings/$name-" "$corpus/$name" "../Tests/Corpus/$name" \
        >".build/findings/$name.log" 2>&1 || {
        tail -n 40 ".build/findings/$name.log"
        echo "$target failed; the input is in Fuzz/.build/findings" >&2
        exit 1
    }
    grep -E '^Done|average_exec_per_sec' ".build/findings/$name.log"
done
