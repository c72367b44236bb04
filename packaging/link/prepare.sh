#!/usr/bin/env bash
# prepare.sh SCRATCH [SYSROOT]: collects what the release program is linked with below the build directory SCRATCH, for
# this machine or for the arm64 sysroot. Prints the arguments for `swift build`, one on each line. They affect only the link.
# shellcheck source=../../scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../scripts/common.sh"
cd "$root" || exit

scratch=${1:?usage: prepare.sh SCRATCH [SYSROOT]}
sysroot=${2:-}

# The libraries inside the program, with their licenses. Debian's package of each is libNAME-dev.
# THIRD-PARTY-NOTICES.md must name each of them.
declare -A licenses=(
    [isal]="BSD-3-Clause"
    [lz4]="BSD-2-Clause"
    [psl]="MIT AND BSD-3-Clause AND MPL-2.0"
    [sodium]="ISC AND BSD-2-Clause"
    [sqlite3]="blessing"
    [tomlplusplus]="MIT"
    [yaml]="MIT"
    [zstd]="BSD-3-Clause"
)

multiarch=$(uname -m)-linux-gnu
clang=(clang)
if [ -n "$sysroot" ]; then
    multiarch=aarch64-linux-gnu
    clang+=(-target "$multiarch" --sysroot "$sysroot")
fi
system=$sysroot/usr/lib/$multiarch
built=$(packaging/link/build-libraries.sh "$sysroot")

mkdir -p "$scratch/link"
work=$(mktemp -d "$scratch/link/new.XXXXXX")
trap 'rm -rf "$work"' EXIT

for name in "${!licenses[@]}"; do
    package=$(dpkg-query --admindir="$sysroot/var/lib/dpkg" -W -f '${source:Package} ${source:Version}' "lib$name-dev")
    if [ -e "$built/lib$name.a" ]; then
        cp "$built/lib$name.a" "$work"
        package="lib$name $(cat "$built/lib$name.version")"
    elif [ "$name" != tomlplusplus ]; then # It is compiled from its headers.
        cp "$system/lib$name.a" "$work"
    fi
    echo "$package ${licenses[$name]}"
done | LC_ALL=C sort >"$work/libraries.txt"

# The section that ../linked-libraries.sh reads.
{
    echo '.section .edgenode.libraries, "", %progbits'
    sed 's/.*/.asciz "&"/' "$work/libraries.txt"
} | "${clang[@]}" -Wa,--noexecstack -x assembler -c - -o "$work/libraries.o"
"${clang[@]}" -O2 -fPIC -fno-builtin -fvisibility=hidden -c packaging/link/compat.c -o "$work/compat.o"

# The linker takes each library from the first directory that has it, and SwiftPM puts the directories of pkg-config
# before all others. These copies name none.
mapfile -t modules < <(sed -n 's/.*pkgConfig: "\([^"]*\)".*/\1/p' Package.swift | sort -u)
for module in "${modules[@]}"; do sed '/^Libs:/s/ -L[^ ]*//g' "$system/pkgconfig/$module.pc" >"$work/$module.pc"; done

# SwiftPM links again when an argument changes, but not when one of these files does.
directory=$(realpath "$scratch")/link/$(stamp "$work"/* | cut -c 1-16)
chmod 755 "$work"
[ -d "$directory" ] || mv -T "$work" "$directory"

printf '%s\n' --pkg-config-path "$directory"
printf -- '-Xlinker\n%s\n' "-L$directory" "$directory/compat.o" "$directory/libraries.o" -z noexecstack
