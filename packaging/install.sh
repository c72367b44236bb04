#!/usr/bin/env bash
# install.sh PREFIX: builds the node and installs it on this machine. Under sudo, where there mostly is no Swift, it
# installs what `make build` has built.
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/common.sh"
prefix=$1

# Asked before the build, which takes minutes.
mkdir -p "${DESTDIR:-}$prefix/bin" 2>/dev/null && [ -w "${DESTDIR:-}$prefix/bin" ] ||
    fail "You do not have permission to write to ${DESTDIR:-}$prefix." \
        "Run: make build && sudo make install" "or install it for yourself: make install prefix=\$HOME/.local"
if [ -n "${SUDO_USER:-}" ]; then
    program=$root/.build/release/edgenode
    # A plain `swift build -c release` leaves a binary there that needs the toolchain's libraries.
    [ -x "$program" ] && [[ $(ldd "$program") != *libswiftCore* ]] ||
        fail "The release binary has not been built." "Run make build without sudo, then sudo make install again."
else
    "$root/scripts/setup.sh"
    program=$("$root/packaging/build-program.sh")
fi
"$root/packaging/install-files.sh" "$program" "$prefix" "${DESTDIR:-}"
first=${DESTDIR:-}$prefix/share/edgenode/cluster.toml configuration=${DESTDIR:-}/etc/edgenode/cluster.toml
[ ! -e "$first" ] || [ -e "$configuration" ] || install -D -m 644 "$first" "$configuration"
if [ -n "${DESTDIR:-}" ] || [ ! -e "$prefix/lib/systemd/system/edgenode.service" ]; then exit 0; fi
# What the package does after it was installed: makes the user and its folder, and tells systemd.
"$root/packaging/debian/postinst" configure ""
say "edgenode is installed. Edit /etc/edgenode/cluster.toml, then run: systemctl enable --now edgenode"
say "After an upgrade, run instead: systemctl restart edgenode"
