# shellcheck shell=bash
# shellcheck disable=SC2034 # The builders use the variables.
# The options and steps that build-deb.sh, build-rpm.sh and build-tar.sh share. Sourced with their arguments:
#
#   --binary FILE       packages this program instead of building one
#   --output DIRECTORY  writes the package there instead of to dist/
#   --fast              compresses little
#   --local             accepts a program that needs the libraries of this machine, such as a debug build
#
# The package is for the program's architecture. Each builder prints its path.
# shellcheck source=../scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/common.sh"

here=$root/packaging
binary='' is_fast='' is_local='' output=$root/dist
while [ $# -gt 0 ]; do
    case $1 in
        --binary) binary=${2:?--binary needs a file} && shift ;;
        --output) output=${2:?--output needs a directory} && shift ;;
        --fast) is_fast=yes ;;
        --local) is_local=yes ;;
        *) fail "unknown argument $1; use --binary FILE, --output DIRECTORY, --fast and --local" ;;
    esac
    shift
done

# need_tool PROGRAM PACKAGE
need_tool() { command -v "$1" >/dev/null || fail "$1 is missing; install the Debian package $2"; }

# stage PREFIX: puts all files below $tree, in the temporary directory $work. Sets $version, Debian's name for the
# $architecture, and the command that runs the $program.
stage() {
    need_tool strip binutils
    [ -n "$binary" ] || binary=$("$here/build-program.sh")
    [[ -f $binary && -x $binary ]] || fail "$binary is not an executable file"
    binary=$(realpath -- "$binary")
    [ -n "$is_local" ] || "$here/check-program.sh" "$binary"
    mkdir -p -- "$output"

    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    tree=$work/tree
    umask 022

    local system sysroot
    system=$("$here/target.sh" "$binary")
    read -r architecture sysroot <<<"$system"
    program=(${sysroot:+qemu-aarch64 -L "$sysroot"} "$binary")
    version=$("${program[@]}" version | cut -d ' ' -f 2)
    "$here/install-files.sh" "$binary" "$1" "$tree"
    "${sysroot:+aarch64-linux-gnu-}strip" --strip-unneeded --remove-section=.comment --remove-section=.note "$tree$1/bin/edgenode"
}
