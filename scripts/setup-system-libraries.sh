#!/usr/bin/env bash
# Unpacks the libraries of other systems into .cache/system-libraries, for test_other_systems. Nothing is installed.
#
#   oldest/        The oldest versions that packaging/system-libraries.txt permits, from conda-forge. Needs micromamba.
#   trixie/, sid/  Those of Debian 13 and unstable.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
# shellcheck source=debian-root.sh
source "$root/scripts/debian-root.sh"

base=$cache/system-libraries
architecture=$(dpkg --print-architecture)

set_up_debian() {
    local directory=$base/$1 packages=(libssl3t64 libstdc++6 zlib1g)
    is_current "$directory" "${packages[*]}" && return
    prepare "$directory" "$architecture" "$1"
    apt_in "$directory" "$architecture" install --download-only "${packages[@]}"
    unpack "$directory"
    echo "${packages[*]}" >"$directory/.stamp"
}

set_up_oldest() {
    local directory=$base/oldest
    local packages=(sysroot_linux-64=2.34 openssl=3.0.0 libstdcxx-ng=11.2.0 libgcc-ng=11.2.0 libzlib=1.2.11)
    is_current "$directory" "${packages[*]}" && return
    say "fetching glibc 2.34 and old libraries from conda-forge"
    rm -rf "$directory"
    micromamba create --yes --quiet --no-deps --prefix "$directory" --channel conda-forge "${packages[@]}" \
        >"$directory.log" 2>&1 || fail "micromamba could not install ${packages[*]}: $(tail -n 1 "$directory.log")"
    echo "${packages[*]}" >"$directory/.stamp"
}

mkdir -p "$base"
set_up_debian trixie
set_up_debian sid
if [ "$architecture" = amd64 ] && command -v micromamba >/dev/null; then set_up_oldest; fi
