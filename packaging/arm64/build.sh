#!/usr/bin/env bash
# build.sh [--product PRODUCT]: cross-builds the release program, or another product, for arm64, and prints its path.
# shellcheck source=../../scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../scripts/common.sh"
cd "$root" || exit

packaging/arm64/setup.sh
base=$cache/arm64
scratch=.build-arm64
[ $# -gt 0 ] || set -- --product edgenode
[[ $1 = --product && $# -ge 2 ]] || fail "Usage: build.sh [--product PRODUCT [SWIFT-BUILD-ARGUMENT...]]"
program=$root/$scratch/release/$2

# Runs a command of Debian sid, which has no network and can write only to the checkout.
in_toolchain() {
    bwrap --unshare-net --unshare-pid --die-with-parent --clearenv --proc /proc --dev /dev --tmpfs /tmp \
        --ro-bind "$base/toolchain/usr" /usr --ro-bind "$base/toolchain/etc" /etc \
        --symlink usr/bin /bin --symlink usr/lib /lib --symlink usr/lib64 /lib64 \
        --ro-bind "$base/sysroot" /sysroot --ro-bind "$base/runtime/usr/libexec/swift/lib" /runtime \
        --bind "$root" "$root" --chdir "$root" --setenv HOME "$root/$scratch/home" \
        --setenv PATH /usr/libexec/swift/bin:/usr/bin "$@"
}

# This machine's Swift downloads the dependencies, with its Git settings and proxy.
swift package --scratch-path "$scratch" resolve >&2
clang=(clang -target aarch64-unknown-linux-gnu --sysroot /sysroot -O2)
in_toolchain "${clang[@]}" -fvisibility=hidden -Wall -Werror -c packaging/arm64/compat.c -o "$scratch/compat.o"
in_toolchain "${clang[@]}" -std=c++17 -fblocks -fpch-instantiate-templates -x c++-header scripts/standard-headers.h \
    -o "$scratch/standard.pch"
version=$(packaging/version-object.sh "$scratch" clang -target aarch64-unknown-linux-gnu)
arguments=$(packaging/link/prepare.sh "$scratch" "$base/sysroot")
mapfile -t link <<<"$arguments"
in_toolchain swift build -c release --scratch-path "$scratch" --swift-sdks-path packaging/arm64 --swift-sdk arm64 \
    --static-swift-stdlib "${link[@]}" --disable-index-store \
    -debug-info-format none --disable-automatic-resolution -Xlinker "$root/$scratch/compat.o" \
    -Xlinker "$version" -Xcxx -include-pch -Xcxx "$root/$scratch/standard.pch" "$@" >&2
packaging/check-program.sh "$program"
echo "$program"
