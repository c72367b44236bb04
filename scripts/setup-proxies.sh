#!/usr/bin/env bash
# Unpacks Debian's nginx, HAProxy and Tinyproxy, through which the WAN scenarios connect sites, into .cache/proxies.
# Nothing is installed.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

packages=(haproxy liblua5.3-0 libopentracing-c-wrapper0 libopentracing1 nginx tinyproxy-bin)
target=$cache/proxies
is_current "$target" "${packages[*]}" && exit
say "fetching nginx, HAProxy and Tinyproxy from Debian"
rm -rf "$target"
download "$target/packages" "${packages[@]}"
for package in "$target"/packages/*.deb; do dpkg -x "$package" "$target"; done
rm -rf "$target/packages"
echo "${packages[*]}" >"$target/.stamp"
