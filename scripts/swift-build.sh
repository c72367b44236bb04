#!/usr/bin/env bash
# swift-build.sh debug|threads|release [ARGUMENT...]: runs `swift build` with the flags that all make targets share, so that
# none of them recompiles the work of another. The results are in .build/debug or .build/release. `threads` is the debug build
# with the thread sanitizer, in .build-tsan/debug.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
cd "$root" || exit

configuration=${1:?usage: swift-build.sh debug|threads|release [ARGUMENT...]}
shift
flags=(-c "${configuration/threads/debug}" --disable-index-store -debug-info-format none "$@")
case $configuration in
debug | threads)
    optimization=-O0
    if [ "$configuration" = threads ]; then
        # SwiftPM links again only if the object's name changes.
        annotations=$root/.build-tsan/annotations-$(cksum <scripts/tsan-annotations.c | tr ' ' -).o
        mkdir -p .build-tsan
        [ -e "$annotations" ] || clang -O1 -fPIC -c scripts/tsan-annotations.c -o "$annotations"
        flags+=(--scratch-path .build-tsan --sanitize thread -Xlinker "$annotations")
    fi
    # Each module is compiled as a whole, which takes less CPU time. The incremental mode also misses that a struct of
    # another module has changed its size through a nested struct, and the program then crashes.
    flags+=(-Xswiftc -whole-module-optimization -Xswiftc -disable-batch-mode -Xswiftc -num-threads -Xswiftc "$(nproc)")
    # A separate job for the .swiftmodule would check all declarations twice, and SwiftPM waits for both jobs.
    flags+=(-Xswiftc -no-emit-module-separately-wmo)
    ;;
release)
    optimization=-O2
    flags+=(--static-swift-stdlib)
    ;;
*) fail "Unknown build configuration: $configuration." "Use debug, threads or release." ;;
esac

pch_directory=$root/.build/pch/$configuration
pch=$pch_directory/standard.pch
cxx_standard=c++17

# The compiler, and the size and modification time of each header in the precompiled header.
pch_inputs() {
    "$1" --version
    grep -o '/[^ ]*' "$pch.d" | xargs stat -c '%n %s %Y'
}

# Precompiles the C++ standard headers. Parsing them is half the work of compiling BoringSSL's 283 files.
# Fails if the build has to do without.
prepare_pch() {
    [ "$configuration" != threads ] && [ -z "${CC:-}${CXX:-}" ] && [ ! -e "$pch_directory/disabled" ] || return 1
    local info clang triple
    info=$(swift -print-target-info) || return 1
    clang=$(sed -n 's/.*"runtimeResourcePath": "\(.*\)".*/\1/p' <<<"$info")/../../bin/clang
    triple=$(sed -n 's/.*"triple": "\(.*\)".*/\1/p' <<<"$info" | head -n 1)
    [ -x "$clang" ] || return 1
    if [ -e "$pch" ] && is_current "$pch_directory" "$(pch_inputs "$clang" 2>&1)"; then return; fi
    mkdir -p "$pch_directory"
    cp scripts/standard-headers.h "$pch_directory/standard.h"
    "$clang" -target "$triple" "$optimization" -std="$cxx_standard" -fblocks -fPIC -fpch-instantiate-templates \
        -MD -MT headers -MF "$pch.d" -x c++-header "$pch_directory/standard.h" -o "$pch" || return 1
    pch_inputs "$clang" >"$pch_directory/.stamp" 2>&1 || true
}

# SwiftPM evaluates all manifests and plans the build again whenever its environment differs from that of the last
# run. These variables change from one make command to the next.
swift_build() {
    env -u MAKEFLAGS -u MFLAGS -u MAKELEVEL -u MAKEOVERRIDES -u MAKE_TERMOUT -u MAKE_TERMERR -u SHLVL -u OLDPWD -u _ \
        -u only -u config -u sections -u quick -u options -u arch -u prefix -u DESTDIR -u EDGENODE_SOAK \
        -u part -u minutes -u CI -u SWIFT_BACKTRACE \
        swift build "${flags[@]}" "$@"
}

if prepare_pch; then
    swift_build -Xcxx -include-pch -Xcxx "$pch" && exit
    # clang rejects a header that was precompiled for another language standard.
    standards=$(grep -soE -- '-std=(c|gnu)\+\+[0-9a-z]+' ".build/$configuration.yaml" | sort -u || true)
    [ -n "$standards" ] && [ "$standards" != "-std=$cxx_standard" ] || exit 1
    say "A dependency does not use $cxx_standard. Building again without precompiled headers."
    touch "$pch_directory/disabled"
fi
swift_build
