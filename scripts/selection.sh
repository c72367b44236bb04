# shellcheck shell=bash
# Builds what the selected tests need. check.sh and test.sh source this file after common.sh.

bundle=.build/debug/edgenodePackageTests.xctest

# build_needs NEEDS [PART]: builds what select_tests.py has printed, and sets `sources` to the arguments of run_tests.py that name it.
build_needs() {
    local need test_targets=()
    sources=()
    for need in $1; do
        case $need in
        edgenode)
            scripts/swift-build.sh debug --product edgenode
            sources+=(--scenarios .build/debug/edgenode)
            ;;
        CacheNode) scripts/swift-build.sh debug --product CacheNode ;;
        Fuzzers) sources+=(--fuzzers) ;;
        V060 | LATEST | PREVIOUS | OLDER) ;;
        *) test_targets+=("$need") ;;
        esac
    done
    if [ "${2:-}" = threads ]; then
        scripts/build-tests.sh --threads "${test_targets[@]}"
        sources+=(".build-tsan/${bundle#.build/}")
    elif [ ${#test_targets[@]} != 0 ]; then
        scripts/build-tests.sh "${test_targets[@]}"
        sources+=("$bundle")
    fi
}
