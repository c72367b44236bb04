#!/usr/bin/env bash
# Sets up an arm64 virtual machine for the soak tests in .cache/arm64: a Debian 12 root directory with systemd, and a
# kernel with 16 KiB pages, as the Raspberry Pi 5 has. Quick when nothing is missing.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
# shellcheck source=debian-root.sh
source "$root/scripts/debian-root.sh"

need_packages "the arm64 virtual machine" cpio debian-archive-keyring qemu-system-arm
machine=$cache/arm64/machine kernel=$cache/arm64/kernel
packages=(base-files base-passwd bash ca-certificates coreutils dash diffutils dpkg findutils grep gzip libc-bin libisal2
    liblz4-1 libpsl5 libsodium23 libsqlite3-0 libssl3 libstdc++6 libzstd1 mount sed systemd tar util-linux wget zlib1g)

if ! is_current "$machine" "${packages[*]}"; then
    prepare "$machine" arm64 bookworm
    apt_in "$machine" arm64 install --download-only "${packages[@]}"
    unpack "$machine" --exclude '*/share/doc' --exclude '*/share/locale' --exclude '*/share/man' --exclude '*/gconv'
    cp "$machine/usr/share/base-passwd/passwd.master" "$machine/etc/passwd"
    cp "$machine/usr/share/base-passwd/group.master" "$machine/etc/group"
    echo "${packages[*]}" >"$machine/.stamp"
fi

if ! is_current "$kernel" 16k; then
    prepare "$kernel" arm64 trixie
    apt_in "$kernel" arm64 download linux-image-arm64-16k
    image=$(dpkg-deb --field "$kernel"/apt/archives/*.deb Depends | cut -d ' ' -f 1)
    rm "$kernel"/apt/archives/*.deb
    apt_in "$kernel" arm64 download "$image"
    unpack "$kernel" --exclude ./usr
    mv "$kernel"/boot/vmlinuz-* "$kernel/vmlinuz"
    echo 16k >"$kernel/.stamp"
fi
