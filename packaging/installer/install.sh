#!/bin/sh
# Installs or upgrades edgenode from the directories beside this script. `make install` uses it too.
set -eu
umask 022
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"

usage='Usage: install.sh [--prefix DIRECTORY]

Installs or upgrades edgenode and its systemd service in /usr/local. Without systemd,
or with another prefix, it installs only the program and its manual.
To remove edgenode, run lib/edgenode/uninstall under the prefix.'

# fail PROBLEM REMEDY...
fail() {
    printf 'error: %s\n' "$1" >&2
    shift
    printf '       %s\n' "$@" "Nothing was changed." >&2
    exit 1
}

prefix=/usr/local
while [ $# -gt 0 ]; do
    case $1 in
        --prefix=*) prefix=${1#*=} ;;
        --prefix) prefix=${2:-} && shift $(($# > 1)) ;;
        -h | --help) echo "$usage" && exit ;;
        *) printf 'error: unknown argument %s\n%s\n' "$1" "$usage" >&2 && exit 64 ;;
    esac
    shift
done
[ -n "$prefix" ] || fail "--prefix needs a directory." "For example: --prefix \$HOME/.local"

source=$(dirname -- "$(readlink -f -- "$0")")
program=$source/bin/edgenode
# Each file is first copied beside its target, under a name with this suffix.
suffix=.edgenode-new

check_architecture() {
    [ -f "$program" ] || fail "$program is missing." "Unpack the whole archive, and run the install.sh in it."
    machine=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
    # The ELF magic number, and the field e_machine.
    case $(od -An -v -tx1 -N20 "$program" | tr -d ' \n') in
        7f454c46*3e00) architecture=amd64 ;;
        7f454c46*b700) architecture=arm64 ;;
        *) architecture=$machine ;;
    esac
    [ "$(uname -s) $machine" = "Linux $architecture" ] ||
        fail "This archive is for Linux on $architecture, but this machine runs $(uname -s) on $machine." \
            "edgenode has archives for Linux on amd64 and on arm64."
}

# Sets $version.
check_libraries() {
    glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null) ||
        fail "edgenode needs glibc, and this system has another C library." "Use the container image instead."
    libraries=$(ldd "$program" 2>&1) || true
    needed=$(echo "$libraries" | sed -n "s/.*version .GLIBC_\([0-9.]*\)' not found.*/\1/p" | sort -V | tail -n 1)
    [ -z "$needed" ] ||
        fail "edgenode needs glibc $needed, but this system has $glibc." "Upgrade the system, or use the container image."
    missing=$(echo "$libraries" | sed -n 's/^[[:space:]]*\(.*\) => not found$/\1/p' | sort -u | paste -sd ' ')
    [ -z "$missing" ] || fail "These libraries are missing: $missing" "Install the packages that provide them, and run this again."
    version=$("$program" version 2>&1) ||
        fail "The program does not run: $version" \
            "If its file system is mounted with noexec, unpack the archive elsewhere. Otherwise, download it again."
}

check_systemd() {
    without_service="To install only the program, choose another prefix, such as /opt/edgenode."
    systemd=$(systemctl --version 2>/dev/null | sed -n '1s/^systemd \([0-9]*\).*/\1/p')
    [ "${systemd:-0}" -ge 247 ] ||
        fail "The service needs systemd 247 or later, but this system has ${systemd:-none}." "$without_service"
    command -v systemd-sysusers >/dev/null ||
        fail "The systemd-sysusers command is missing." "Install the package that provides it, and run this again."
    [ "$(id -u)" = 0 ] || fail "Only root can install the service." "Run this with sudo. $without_service"
    grep -qs "^ExecStart=$prefix/bin/edgenode " "$source/lib/systemd/system/edgenode.service" ||
        fail "This archive has no service for $prefix." "Leave out --prefix, or install a package."
    [ -s /etc/ssl/certs/ca-certificates.crt ] || [ -s /etc/pki/tls/certs/ca-bundle.crt ] || [ -s /etc/ssl/ca-bundle.pem ] ||
        fail "This system has no CA certificates." "Install the package ca-certificates, and run this again."
}

# The programs and units in /usr/local take precedence over those in /usr.
check_other_installation() {
    [ -e /usr/bin/edgenode ] || return 0
    if dpkg-query --search /usr/bin/edgenode >/dev/null 2>&1; then
        removal="apt remove edgenode"
    elif rpm --query --file /usr/bin/edgenode >/dev/null 2>&1; then
        removal="dnf remove edgenode"
    elif [ "$prefix" = /usr ]; then
        return 0
    else
        fail "edgenode is already installed in /usr." "Upgrade that installation, or remove it first."
    fi
    fail "edgenode is installed as a package, which this would override." \
        "Install the new package instead, or first run this command, which keeps the data: sudo $removal"
}

# Prints the paths of the files to install, relative to the prefix.
list_files() (
    cd "$source"
    if [ "$has_service" ]; then find bin lib share ! -type d; else find bin share ! -type d ! -path 'share/edgenode/*'; fi
    echo lib/edgenode/uninstall
)

discard_copies() { printf '%s\n' "$files" lib/edgenode/files | sed "s/\$/$suffix/" | xargs -d '\n' rm -f; }

copy_files() {
    echo "$files" | sed 's|/[^/]*$||' | sort -u | xargs -d '\n' mkdir -p || return
    echo "$files" | while read -r file; do
        from=$source/$file
        [ "$file" != lib/edgenode/uninstall ] || from=$source/uninstall.sh
        if [ -L "$from" ]; then
            ln -sfT "$(readlink "$from")" "$file$suffix"
        elif [ -x "$from" ]; then
            install -T -m 755 "$from" "$file$suffix"
        else
            install -T -m 644 "$from" "$file$suffix"
        fi || exit
    done || return
    echo "$files" >"lib/edgenode/files$suffix" && sync --file-system "bin/edgenode$suffix"
}

# A rename replaces the program of a running node too. If this is interrupted, the next run completes it.
replace_files() {
    echo "$files" | while read -r file; do mv -fT "$file$suffix" "$file"; done
    if [ -e lib/edgenode/files ]; then grep -vxFf "lib/edgenode/files$suffix" lib/edgenode/files | xargs -rd '\n' rm -f; fi
    mv -fT "lib/edgenode/files$suffix" lib/edgenode/files
    if command -v restorecon >/dev/null; then echo "$files" | xargs -d '\n' restorecon || true; fi
}

check_architecture
check_libraries
prefix=$(realpath -ms -- "$prefix")
[ "$(realpath -m -- "$prefix")" != "$source" ] || fail "The archive was unpacked in $prefix itself." "Unpack it in another directory."
[ "$prefix" != / ] || fail "The prefix cannot be /." "Leave out --prefix to install in /usr/local."
has_service='' reason="systemd does not look for services there"
if [ "$prefix" = /usr ] || [ "$prefix" = /usr/local ]; then
    check_other_installation
    if command -v systemctl >/dev/null; then
        check_systemd
        has_service=yes
    else
        reason="this system has no systemd"
    fi
fi
files=$(list_files)
{ mkdir -p "$prefix" && cd "$prefix"; } || fail "Cannot create $prefix." "Run this with sudo, or choose another prefix."

trap discard_copies EXIT
trap 'exit 1' HUP INT TERM
copy_files || fail "Cannot write to $prefix." \
    "It needs $(du -sm "$source" | cut -f 1) MiB of free space. If permission was denied, run this with sudo."
previous=$(bin/edgenode version 2>/dev/null | cut -d ' ' -f 2)
[ ! -x lib/edgenode/maintain ] || lib/edgenode/maintain before-upgrade
replace_files
[ -z "$has_service" ] || lib/edgenode/maintain after-upgrade "$previous"

echo "$version is installed in $prefix. To remove it, run: $prefix/lib/edgenode/uninstall"
if [ -z "$has_service" ]; then
    echo "This installation has no service, because $reason. To start a node, run: $prefix/bin/edgenode run"
elif [ -z "$previous" ]; then
    echo "To upgrade it, install the new version in the same way. A rollout can upgrade only the Debian package."
    echo "To start the node and let this machine's clients use it, run: sudo $prefix/bin/edgenode clients configure"
fi
