#!/usr/bin/env bash
# build-tests.sh [--threads] [TARGET...]: builds the test bundle and the programs that the tests run, in .build/debug. With the names
# of test targets, it builds only those and what they depend on. --threads builds with the thread sanitizer, in .build-tsan.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
cd "$root" || exit

build=debug plan=.build/debug.yaml
if [ "${1:-}" = --threads ]; then
    shift
    build=threads plan=.build-tsan/debug.yaml
fi

# Without an index store SwiftPM cannot generate the entry point. Ours is there only during the build, because
# `swift test` runs no Swift Testing tests in a package that has its own. The copy keeps its modification time, so it
# causes no recompilation.
trap 'rm -f Tests/XCTMain.swift' EXIT
cp -p scripts/TestEntryPoint.swift Tests/XCTMain.swift
# SwiftPM would reuse a build plan that was made without the entry point.
grep -qs XCTMain.swift "$plan" || rm -f "$plan"
if [ $# = 0 ]; then
    scripts/swift-build.sh "$build" --build-tests
else
    TEST_TARGETS="$*" scripts/swift-build.sh "$build" --product edgenodePackageTests
fi
