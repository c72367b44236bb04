#!/usr/bin/env bash
# Builds the RPM package. package-common.sh describes the options.
# shellcheck source=package-common.sh
source "$(dirname "${BASH_SOURCE[0]}")/package-common.sh"

need_tool rpmbuild rpm
stage /usr
# Only Debian's zsh reads vendor-completions.
mv "$tree/usr/share/zsh/vendor-completions" "$tree/usr/share/zsh/site-functions"

# The package owns all files, and only its own directories.
(cd "$tree" && find usr ! -type d -printf '"/%p"\n' -o -path '*/edgenode*' -printf '%%dir "/%p"\n') >"$work/files"

case $architecture in
    amd64) processor=x86_64 ;;
    arm64) processor=aarch64 ;;
    *) processor=$architecture ;;
esac
payload=w6.xzdio
[ -z "$is_fast" ] || payload=w1.gzdio

# HOME keeps the user's ~/.rpmmacros out of the build, and rpm's database out of the user's home.
HOME=$work rpmbuild -bb --quiet --target "$processor-linux" --buildroot "$tree" --define "_topdir $work/rpm" \
    --define "edgenode_version $version" --define "edgenode_files $work/files" --define "_binary_payload $payload" \
    "$here/edgenode.spec" >"$work/rpmbuild.log" 2>&1 || { cat "$work/rpmbuild.log" >&2 && fail "rpmbuild failed"; }

name=edgenode-$version-1.$processor.rpm
mv -- "$work/rpm/RPMS/$processor/$name" "$output/$name"
echo "$output/$name"
