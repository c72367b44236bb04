#!/usr/bin/env bash
# target.sh PROGRAM: prints Debian's name for the program's architecture. If that is not this machine's, it sets up the
# sysroot and the emulator, and also prints the sysroot's path.
# shellcheck source=../scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/common.sh"

native=$(dpkg --print-architecture 2>/dev/null || uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
# The ELF magic number, and the field e_machine.
case $(od -An -v -tx1 -N20 -w20 "$1" | tr -d ' ') in
7f454c46*b700) architecture=arm64 ;;
7f454c46*3e00) architecture=amd64 ;;
*) architecture=$native ;;
esac

if [ "$architecture" = "$native" ]; then
    echo "$architecture"
elif [ "$architecture" = arm64 ]; then
    "$root/packaging/arm64/setup.sh" sysroot
    echo "arm64 $cache/arm64/sysroot"
else
    fail "$1 is a program for $architecture, and this machine is $native." "Run this on an $architecture machine."
fi
