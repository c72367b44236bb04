#!/usr/bin/env bash
# Creates .cache/cloud-root: .cache/systemd-root with cloud-init, Ansible and sshd, for the soak tests of the examples. Needs root.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

packages='ansible-core cloud-init openssh-client openssh-server python3-apt'
wanted="$packages $(cat "$cache/systemd-root/.stamp")" target=$cache/cloud-root
is_current "$target" "$wanted" && exit
say "adding cloud-init and Ansible to a Debian root"
rm -rf "$target"
cp -a "$cache/systemd-root" "$target"
rm "$target/.stamp"
cp /etc/resolv.conf /etc/hosts "$target/etc/"
# The mounts end with the namespace, and no service starts in a chroot.
# shellcheck disable=SC2016 # The inner shell expands the variables.
target=$target packages=$packages DEBIAN_FRONTEND=noninteractive unshare --mount --pid --fork sh -ec '
    mount -t proc proc "$target/proc"
    chroot "$target" sh -ec "apt-get update && apt-get install -y --no-install-recommends $packages && apt-get clean"
' >"$cache/cloud-root.log" 2>&1 || fail "apt-get failed: $(tail -n 1 "$cache/cloud-root.log")" "The full log is $cache/cloud-root.log"
rm -rf "$target"/var/lib/apt/lists/*
echo "$wanted" >"$target/.stamp"
