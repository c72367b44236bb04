#!/usr/bin/env bash
# Installs what building the node needs and checks that Swift is there; with the word "packaging", also what building
# its packages needs, and with "check" what the unit tests need. Quick when nothing is missing.
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

need_packages "building edgenode" binutils ca-certificates debian-archive-keyring dpkg-dev git make nasm pkg-config \
    zlib1g-dev "${build_libraries[@]}"

[ "${1:-}" != packaging ] || need_packages "building the packages" python3 rpm tzdata
[ "${1:-}" != check ] || need_packages "the unit tests" curl openssl pigz python3 zstd

command -v swift >/dev/null ||
    fail "The swift command was not found on the PATH." \
        "Install the Swift 6.3 or newer toolchain for Debian 12 (https://www.swift.org/install/linux/)," \
        "put its usr/bin on the PATH, and run this again. To build without Swift, use the Dockerfile (docs/install.md)."

version=$(swift --version 2>/dev/null | sed -n 's/.*Swift version \([0-9]*\)\.\([0-9]*\).*/\1 \2/p')
read -r major minor <<<"${version:-0 0}"
[ "$major" -gt 6 ] || { [ "$major" = 6 ] && [ "$minor" -ge 3 ]; } ||
    fail "Swift $major.$minor is too old: edgenode needs 6.3 or newer." \
        "Install a newer toolchain (https://www.swift.org/install/linux/) and put its usr/bin first on the PATH."
