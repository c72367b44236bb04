#!/usr/bin/env bash
# Creates .cache/build-root, from which the test of the Dockerfile makes its base image. Needs root.
# It is Debian 12 with a stand-in for swift, and with only those packages of the official Swift image that the build uses.
# The packages that the Dockerfile installs are in apt's cache, because the test has no network.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

target=$cache/build-root
wanted=$(stamp "${BASH_SOURCE[0]}" "$root"/scripts/{common,setup}.sh)
is_current "$target" "$wanted" && exit
say "bootstrapping a Debian root for the Dockerfile"
rm -rf "$target"

# The mounts that debootstrap makes end with its namespace.
unshare --mount --pid --fork debootstrap --variant=minbase --include=binutils,ca-certificates,gcc,git,libc6-dev,pkg-config,tzdata \
    bookworm "$target" >"$target.log" 2>&1 || fail "debootstrap failed: $(tail -n 1 "$target.log")" "The full log is $target.log"
rm "$target"/var/cache/apt/archives/*.deb
install /dev/stdin "$target/usr/bin/swift" <<'END'
#!/bin/sh
echo "Swift version 6.3.1"
END
ln -s gcc "$target/usr/bin/clang"

install -D -t "$target/tmp/scripts" "$root"/scripts/{common,setup}.sh
echo 'APT::Get::Download-Only "true";' >"$target/tmp/apt.conf"
APT_CONFIG=/tmp/apt.conf chroot "$target" sh -c 'apt-get update && /tmp/scripts/setup.sh packaging' >>"$target.log" 2>&1 ||
    fail "The packages for the build could not be downloaded: $(tail -n 1 "$target.log")" "The full log is $target.log"
rm -r "$target"/tmp/*
echo 'Acquire::Retries "0";' >"$target/etc/apt/apt.conf.d/offline"
echo "$wanted" >"$target/.stamp"
