# shellcheck shell=bash
# Builds what the selected tests need. check.sh and test.sh source this file after common.sh.

bundle=.build/debug/edgenodePackageTests.xctest

# build_selection REGEX: sets `sources` to the arguments of run_tests.py that name what was built, and `needs` to the
# output of select_tests.py.
build_selection() {
    local need targets=()
    needs=$(python3 -B scripts/select_tests.py "$1")
    sources=()
    for need in $needs; do
        case $need in
        edgenode)
            scripts/swift-build.sh debug --product edgenode
            sources+=(--scenarios .build/debug/edgenode)
            ;;
        V060 | LATEST | PREVIOUS | OLDER) ;;
        *) targets+=("$need") ;;
        esac
    done
    if [ ${#targets[@]} != 0 ]; then
        scripts/build-tests.sh "${targets[@]}"
        sources+=("$bundle")
    fi
    [ ${#sources[@]} != 0 ] || [ "${EDGENODE_SOAK:-}" = 1 ] ||
        fail "No test matches '$1'." "A name has the form Target.Suite/test() or Scenarios.module.Class/test."
}
