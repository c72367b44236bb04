#!/usr/bin/env bash
# build-libraries.sh [SYSROOT]: builds static ISA-L and zstd from Debian 12's source packages, for this machine or for
# the arm64 sysroot. Prints the directory in .cache that has the archives, and each source's version in SOURCE.version.
#
# Debian has no static ISA-L. Its static zstd lacks threads, without which a layer that zstd compressed in jobs cannot be
# rebuilt from a delta.
# shellcheck source=../../scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../scripts/common.sh"
# shellcheck source=../../scripts/debian-root.sh
source "$root/scripts/debian-root.sh"

sysroot=${1:-}
architecture=$(dpkg --print-architecture)
compiler="clang -fPIC -fstack-protector-strong -D_FORTIFY_SOURCE=2"
archiver="ar"
if [ -n "$sysroot" ]; then
    architecture=arm64
    compiler+=" -target aarch64-linux-gnu --sysroot $(printf %q "$sysroot")"
    archiver=aarch64-linux-gnu-ar
fi
directory=$cache/static-libraries/$architecture
work=$directory/sources

# header_version SOURCE: the version of the development package, whose headers the program is compiled with.
header_version() { dpkg-query --admindir="$sysroot/var/lib/dpkg" -W -f '${source:Version}' "$1-dev"; }

# unpack_source SOURCE: apt verifies the download with the archive's signature, and dpkg-source applies Debian's patches.
unpack_source() {
    local version headers
    apt_in "$work" "$architecture" source --download-only "$1"
    dpkg-source --no-check --extract "$work/apt/archives/$1"_*.dsc "$work/$1" >"$work.log" 2>&1 ||
        fail "dpkg-source could not unpack $1: $(tail -n 1 "$work.log")" "The whole output is in $work.log."
    version=$(dpkg-parsechangelog --file "$work/$1/debian/changelog" --show-field Version)
    headers=$(header_version "$1")
    [ "${version%-*}" = "${headers%-*}" ] ||
        fail "The release program needs Debian 12's $1 ${version%-*}, but $1-dev has version $headers." \
            "Build on Debian 12 without backports of this package, or with the Dockerfile."
    echo "$version" >"$directory/$1.version"
}

# make_in DIRECTORY ARGUMENT...: runs a library's make without the caller's flags and make variables.
make_in() {
    env -i PATH="$PATH" make -j "$(nproc)" -C "$work/$1" AR="$archiver" "${@:2}" >"$work.log" 2>&1 ||
        fail "Could not build $1: $(tail -n 1 "$work.log")" "The whole output is in $work.log."
}

build_isal() {
    local options=()
    # clang's own assembler rejects the macros of the arm64 routines.
    [ "$architecture" != arm64 ] || options=(host_cpu=aarch64 "AS=$compiler -fno-integrated-as -D__ASSEMBLY__")
    make_in libisal -f Makefile.unx units="crc igzip" CC="$compiler" "${options[@]}" lib
    mv "$work/libisal/bin/isa-l.a" "$directory/libisal.a"
}

build_zstd() {
    make_in libzstd/lib CC="$compiler" ZSTD_LIB_DICTBUILDER=0 libzstd.a-mt
    mv "$work/libzstd/lib/libzstd.a" "$directory/libzstd.a"
}

mkdir -p "${directory%/*}"
exec {lock}>"$directory.lock"
flock "$lock"
inputs="$(header_version libisal) $(header_version libzstd) $(stamp "${BASH_SOURCE[0]}")"
if ! is_current "$directory" "$inputs"; then
    say "building ISA-L and zstd ($architecture) from Debian 12's sources"
    rm -rf "$directory"
    prepare "$work" "$architecture" bookworm deb-src
    unpack_source libisal
    unpack_source libzstd
    build_isal
    build_zstd
    rm -rf "$work" "$work.log"
    echo "$inputs" >"$directory/.stamp"
fi
echo "$directory"
