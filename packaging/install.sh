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
if [ -n "${DESTDIR:-}" ]; then
    "$root/packaging/install-files.sh" "$program" "$prefix" "$DESTDIR"
    first=$DESTDIR$prefix/share/edgenode/cluster.toml configuration=$DESTDIR/etc/edgenode/cluster.toml
    [ ! -e "$first" ] || [ -e "$configuration" ] || install -D -m 644 "$first" "$configuration"
    exit
fi

# The installer of the tar archive does the rest. The files are staged in the checkout, because /tmp may be small or noexec.
prefix=$(realpath -ms -- "$prefix")
work=$(mktemp -d -p "$root" .build-install.XXXXXX 2>/dev/null || mktemp -d)
trap 'rm -rf "$work"' EXIT
"$root/packaging/install-files.sh" "$program" "$prefix" "$work"
cp "$root"/packaging/installer/*.sh "$work$prefix"
"$work$prefix/install.sh" --prefix "$prefix"
