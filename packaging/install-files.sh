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
read -r _ sysroot <<<"$system"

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

# relocate MODE SOURCE TARGET: installs a file of this directory, with PREFIX in edgenode's own paths.
relocate() {
    install -D -m "$1" "$here/$2" "$target/$3"
    sed -i -E "s#/usr/(bin|lib|share|share/doc)/edgenode#$prefix/\1/edgenode#g" "$target/$3"
}
for unit in "$here"/*.{service,socket,path}; do relocate 644 "${unit##*/}" "lib/systemd/system/${unit##*/}"; done
relocate 644 upgrade.conf lib/systemd/system/edgenode-run@edgenode.service.d/upgrade.conf
relocate 644 edgenode.sysusers lib/sysusers.d/edgenode.conf
relocate 755 maintain.sh lib/edgenode/maintain
relocate 755 upgrade.sh lib/edgenode/upgrade
# maintain.sh copies the first configuration to /etc, so that no upgrade touches the operator's file.
relocate 644 cluster.toml share/edgenode/cluster.toml
