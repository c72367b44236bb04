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

base=$cache/arm64
keyring=/usr/share/keyrings/debian-archive-keyring.gpg

# apt_in DIRECTORY ARCHITECTURE ARGUMENT...: apt-get with the sources, lists and downloads of DIRECTORY/apt.
apt_in() {
    local apt=$1/apt
    (cd "$apt/archives" && apt-get -qq -y --no-install-recommends -o "APT::Architecture=$2" -o "APT::Architectures=$2" \
        -o "Dir::Etc::SourceList=$apt/sources.list" -o Dir::Etc::SourceParts=/dev/null -o "Dir::State=$apt" \
        -o "Dir::State::Status=$apt/status" -o "Dir::Cache=$apt" -o Acquire::Languages=none -o Debug::NoLocking=true \
        -o APT::Sandbox::User= "${@:3}") >"$1.log" 2>&1 ||
        fail "apt-get ${*:3} failed for $2: $(tail -n 1 "$1.log")" "The whole output is in $1.log."
}

# prepare DIRECTORY ARCHITECTURE SUITE: an empty root directory with the package lists of SUITE.
prepare() {
    say "fetching ${1##*/} ($2) from Debian $3"
    rm -rf "$1"
    mkdir -p "$1"/apt/{lists,archives}/partial "$1"/usr/{bin,sbin,lib,lib64}
    ln -s usr/bin usr/sbin usr/lib usr/lib64 "$1"
    touch "$1/apt/status"
    {
        echo "deb [signed-by=$keyring] http://deb.debian.org/debian $3 main"
        [ "$3" = sid ] || echo "deb [signed-by=$keyring] http://deb.debian.org/debian-security $3-security main"
    } >"$1/apt/sources.list"
    apt_in "$1" "$2" update
}

# unpack DIRECTORY [TAR-ARGUMENT...]: unpacks the downloads and records them as dpkg does. No script of a package runs.
unpack() {
    local package name database=$1/var/lib/dpkg
    mkdir -p "$database/info"
    for package in "$1"/apt/archives/*.deb; do
        name=$(dpkg-deb --field "$package" Package)
        dpkg-deb --fsys-tarfile "$package" | tar -xvf - -C "$1" --keep-directory-symlink --no-same-owner "${@:2}" |
            sed 's|^\.||; s|/$||; s|^$|/.|' >"$database/info/$name.list"
        dpkg-deb --info "$package" shlibs >"$database/info/$name.shlibs" 2>/dev/null || true
        dpkg-deb --info "$package" symbols >"$database/info/$name.symbols" 2>/dev/null || true
        printf '%s\nStatus: install ok installed\n\n' "$(dpkg-deb --field "$package")" >>"$database/status"
    done
    find "$database/info" -empty -delete
    rm -rf "$1/apt"
}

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
