#!/usr/bin/env bash
# install-files.sh PROGRAM PREFIX [ROOT]: puts the program with its unit, user, manual, completions and first configuration
# below PREFIX, in the folder ROOT if one is given, as packages are made. An existing configuration stays.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
project=$(dirname "$here")
program=$1 prefix=${2%/} root=${3:-}
target=$root$prefix
umask 022
system=$("$here/target.sh" "$program")
read -r architecture sysroot <<<"$system"

install -D -m 755 "$program" "$target/bin/edgenode"
ln -sf edgenode "$target/bin/docker-credential-edgenode"
install -d "$target/share/man/man1"
gzip -9n <"$here/edgenode.1" >"$target/share/man/man1/edgenode.1.gz"
# The manual keeps the layout of the checkout, so that its links work.
(cd "$project" && find ./*.md Sources/*.md Sources/*/*.md Tests/README.md cluster.example.toml docs \
    examples/ansible examples/cloud-init packaging/kubernetes packaging/monitoring -xtype f ! -path "docs/*.json") |
    while read -r file; do install -D -m 644 "$project/$file" "$target/share/doc/edgenode/$file"; done

# Where each shell looks for what packages bring, and for what is installed by hand.
zsh=site-functions
[ "$prefix" != /usr ] || zsh=vendor-completions
completions() {
    install -d "$(dirname "$target/share/$2")"
    ${sysroot:+qemu-aarch64 -L "$sysroot"} "$program" --generate-completion-script "$1" >"$target/share/$2"
}
completions bash bash-completion/completions/edgenode
completions zsh "zsh/$zsh/_edgenode"
completions fish fish/vendor_completions.d/edgenode.fish

# Elsewhere systemd does not look for services.
case $prefix in /usr | /usr/local) ;; *) exit 0 ;; esac
install -d "$target/lib/systemd/system" "$target/lib/sysusers.d"
for unit in "$here"/*.{service,socket,path}; do
    sed "s|/usr/bin/edgenode|$prefix/bin/edgenode|" "$unit" >"$target/lib/systemd/system/${unit##*/}"
done
# Debian's ISA-L for arm64 has text relocations, so the loader must make its code writable for a moment.
[ "$architecture" != arm64 ] || sed -i '/^MemoryDenyWriteExecute=/d' "$target"/lib/systemd/system/edgenode{,-proxy,-hosts}.service
install -m 644 "$here/edgenode.sysusers" "$target/lib/sysusers.d/edgenode.conf"
if [ "$prefix" = /usr ]; then
    install -D -m 755 "$here/upgrade.sh" "$target/lib/edgenode/upgrade"
    install -D -m 644 "$here/upgrade.conf" "$target/lib/systemd/system/edgenode-run@edgenode.service.d/upgrade.conf"
fi

# debian/postinst copies the first configuration to /etc, so that no upgrade touches the operator's file.
install -D -m 644 "$here/cluster.toml" "$target/share/edgenode/cluster.toml"
[ "$prefix" = /usr ] || sed -i "s|/usr/share/|$prefix/share/|" "$target/share/edgenode/cluster.toml"
