#!/usr/bin/env bash
# check.sh [REGEX]: builds and runs the tests that need neither root nor downloaded tools. Without a regular expression
# the slow suites and the scenarios are left out.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
cd "$root" || exit
# shellcheck source=selection.sh
source scripts/selection.sh

only=${1:-}
scripts/setup.sh check
if [ -n "$only" ]; then
    build_selection "$only"
else
    scripts/build-tests.sh
    sources=("$bundle" --quick)
fi
# Tests that need more are skipped here by design, also in CI.
CI='' SWIFT_BACKTRACE=enable=no python3 scripts/run_tests.py "${sources[@]}" --jobs 4 --unit --only "$only"
