#!/usr/bin/env bash
# Builds the tar archive, which has the files for /usr/local and an installer. package-common.sh describes the options.
# shellcheck source=package-common.sh
source "$(dirname "${BASH_SOURCE[0]}")/package-common.sh"

stage /usr/local
name=edgenode_${version}_linux_$architecture
mv "$tree/usr/local" "$work/$name"
install -m 755 "$here/installer/install.sh" "$here/installer/uninstall.sh" "$work/$name"

level=-9
[ -z "$is_fast" ] || level=-1
tar --create --directory "$work" --sort=name --owner=0 --group=0 --numeric-owner \
    ${SOURCE_DATE_EPOCH:+"--mtime=@$SOURCE_DATE_EPOCH"} "$name" | gzip -n $level >"$work/archive"
mv -- "$work/archive" "$output/$name.tar.gz"
echo "$output/$name.tar.gz"
