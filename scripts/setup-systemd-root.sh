#!/usr/bin/env bash
# Creates .cache/systemd-root: a minimal Debian 12 with systemd, docker, podman and the package's dependencies, which the tests
# of the package boot. With the argument "trixie", creates .cache/systemd-root-trixie from Debian 13. Needs root.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

suite=${1:-bookworm}
packages=systemd,systemd-sysv,dbus,sudo,curl,ca-certificates,iproute2,docker.io,podman,crun,netavark,dnsmasq-base,procps,libisal2,libpsl5,libsodium23,libsqlite3-0
target=$cache/systemd-root
if [ "$suite" = trixie ]; then
    packages=${packages/libpsl5/libpsl5t64},docker-cli,docker-buildx
    target=$target-trixie
fi
is_current "$target" "$packages" && exit
say "bootstrapping a Debian root with systemd"
rm -rf "$target"
# The mounts that debootstrap makes end with its namespace.
unshare --mount --pid --fork debootstrap --variant=minbase --include="$packages" "$suite" "$target" >"$cache/debootstrap.log" 2>&1 ||
    fail "debootstrap failed: $(tail -n 1 "$cache/debootstrap.log")" "The full log is $cache/debootstrap.log"
# Without package lists, apt skips the recommended packages, as on a machine that has never had a network.
rm -rf "$target"/var/cache/apt/archives/*.deb "$target"/var/lib/apt/lists/*
echo "$packages" >"$target/.stamp"
