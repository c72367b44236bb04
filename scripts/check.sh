#!/usr/bin/env bash
# check.sh [REGEX]: builds and runs the tests of `make test`, except for ClientTests, and downloads no tools. Without a regular
# expression the slow suites and the scenarios are left out.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
cd "$root" || exit
# shellcheck source=selection.sh
source scripts/selection.sh

only=${1:-}
scripts/setup.sh check
if [ -n "$only" ]; then
    needs=$(python3 -B scripts/select_tests.py --target check --only "$only")
    build_needs "$needs"
else
    scripts/build-tests.sh
    sources=("$bundle" --quick)
fi
# Tests that need more are skipped here by design, also in CI.
CI='' SWIFT_BACKTRACE=enable=no python3 scripts/run_tests.py "${sources[@]}" --jobs 4 --target check --only "$only"
