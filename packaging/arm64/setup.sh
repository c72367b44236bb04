#!/usr/bin/env bash
# Sets up the cross-build for arm64 in .cache/arm64. Quick when nothing is missing.
#
#   toolchain/  Debian sid's Swift for this machine, with the libraries that it needs. build.sh uses it as a root directory.
#   runtime/    The same Swift version's modules and static libraries for arm64.
#   sysroot/    Debian 12 for arm64. The program is linked against it, and the image is made from it.
#
# With the word "sysroot", it sets up only that directory and the emulator, which is enough to package or test a program.
# shellcheck source=../../scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../scripts/common.sh"
# shellcheck source=../../scripts/debian-root.sh
source "$root/scripts/debian-root.sh"

base=$cache/arm64

set_up_sysroot() {
    local directory=$base/sysroot
    local packages=(base-files ca-certificates dash git openssh-client tzdata zlib1g-dev "${build_libraries[@]}")
    is_current "$directory" "${packages[*]}" && return
    prepare "$directory" arm64 bookworm
    apt_in "$directory" arm64 install --download-only "${packages[@]}"
    unpack "$directory"
    # Absolute links would lead to this machine's libraries.
    find "$directory/usr/lib" -type l -lname '/*' | while read -r link; do
        ln -sfnr "$directory$(readlink "$link")" "$link"
    done
    # swiftc looks for swiftrt.o here. build.sh mounts the link's target.
    ln -s /runtime/swift_static "$directory/usr/lib/swift_static"
    echo "${packages[*]}" >"$directory/.stamp"
}

set_up_toolchain() {
    local directory=$base/toolchain
    local packages=(bash coreutils dash git libc6-dev swiftlang)
    is_current "$directory" "${packages[*]}" && return
    prepare "$directory" "$(dpkg --print-architecture)" sid
    apt_in "$directory" "$(dpkg --print-architecture)" install --download-only "${packages[@]}"
    unpack "$directory" --exclude '*lldb*' --exclude '*/clangd' --exclude '*/sourcekit-lsp' --exclude '*/swift/embedded'
    # Swift links the manifest with gold, which Debian sid no longer installs.
    printf '#!/bin/sh\nexec ld.lld "$@"\n' >"$directory/usr/bin/ld.gold"
    chmod +x "$directory/usr/bin/ld.gold"
    echo "${packages[*]}" >"$directory/.stamp"
}

# A Swift module can be read only by the compiler version that wrote it.
set_up_runtime() {
    local directory=$base/runtime version
    version=$(dpkg-query --admindir="$base/toolchain/var/lib/dpkg" -W -f '${source:Version}' swiftlang)
    is_current "$directory" "$version" && return
    prepare "$directory" arm64 sid
    apt_in "$directory" arm64 download swiftlang libswiftlang
    unpack "$directory" --exclude '*/bin' --exclude '*/swift/embedded' --exclude '*/swift/host' --exclude '*lldb*'
    [ "$(dpkg-query --admindir="$directory/var/lib/dpkg" -W -f '${source:Version}' swiftlang)" = "$version" ] ||
        fail "Debian sid no longer has Swift $version for arm64." "Remove $base/toolchain and run this again."
    echo "$version" >"$directory/.stamp"
}

need_packages "building for arm64" binutils-aarch64-linux-gnu bubblewrap debian-archive-keyring dpkg-dev qemu-user
mkdir -p "$base"
set_up_sysroot
[ "${1:-}" != sysroot ] || exit 0
set_up_toolchain
set_up_runtime
