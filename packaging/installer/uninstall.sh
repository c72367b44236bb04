#!/bin/sh
# Removes the files that install.sh has installed, and keeps the node's configuration and data. install.sh copies this script
# to lib/edgenode/uninstall under the prefix. The copy in the archive removes the installation in /usr/local.
set -eu

fail() {
    printf 'error: %s\n' "$1" >&2
    exit 1
}

[ $# = 0 ] || fail "This script takes no arguments. It removes edgenode, and keeps its configuration and data."
script=$(readlink -f -- "$0")
case $script in */lib/edgenode/uninstall) prefix=${script%/lib/edgenode/uninstall} ;; *) prefix=/usr/local ;; esac
cd "$prefix"
[ -f lib/edgenode/files ] || fail "The installer has not installed edgenode in $prefix. Remove a package with apt or dnf."
[ -w lib/edgenode ] || fail "You do not have permission to write to $prefix. Run this with sudo."

if [ "$prefix" = /usr ] && { dpkg-query --search /usr/bin/edgenode || rpm --query --file /usr/bin/edgenode; } >/dev/null 2>&1; then
    fail "A package has replaced this installation. Remove it with apt or dnf."
fi

has_service='' has_package=''
if [ -e lib/systemd/system/edgenode.service ]; then has_service=yes; fi
# A package that was installed later takes over the node and its clients.
if [ "$has_service" ] && [ "$prefix" != /usr ] && [ -x /usr/lib/edgenode/maintain ]; then has_package=yes; fi
if [ -z "$has_package" ] && [ -x lib/edgenode/maintain ]; then lib/edgenode/maintain before-removal; fi

grep -vx lib/edgenode/uninstall lib/edgenode/files | xargs -d '\n' rm -f
rm -f lib/edgenode/previous lib/edgenode/uninstall lib/edgenode/files
# Without a service, share/edgenode may be the data directory.
for directory in lib/edgenode lib/systemd/system/edgenode*.d ${has_service:+share/edgenode} share/doc/edgenode; do
    [ ! -d "$directory" ] || find "$directory" -type d -empty -delete
done

if [ "$has_package" ]; then
    find /etc/systemd/system -lname "$prefix/lib/systemd/system/edgenode*" | while read -r link; do
        ln -sfT "/usr/lib/systemd/system/$(basename "$(readlink "$link")")" "$link"
    done
    /usr/lib/edgenode/maintain after-upgrade
    if [ -d /run/systemd/system ]; then systemctl try-restart edgenode-run@edgenode.service || true; fi
    echo "edgenode was removed from $prefix, and the package has taken over the node."
    exit
fi
if [ "$has_service" ] && [ -d /run/systemd/system ]; then systemctl --system daemon-reload >/dev/null || true; fi
echo "edgenode was removed from $prefix. Its configuration and data were kept."
