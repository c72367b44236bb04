#!/usr/bin/env bash
# Builds the Debian package. package-common.sh describes the options.
# shellcheck source=package-common.sh
source "$(dirname "${BASH_SOURCE[0]}")/package-common.sh"

need_tool dpkg-deb dpkg
[ -z "$is_local" ] || need_tool dpkg-shlibdeps dpkg-dev
stage /usr
store_format=$("${program[@]}" package store-format)

install -D -m 644 "$here/debian/copyright" "$tree/usr/share/doc/edgenode/copyright"
printf 'edgenode (%s) unstable; urgency=medium\n\n  * See the Git history.\n\n -- edgenode maintainers <maintainers@localhost>  %s\n' \
    "$version" "$(date -R -u -d "@${SOURCE_DATE_EPOCH:-$(date +%s)}")" |
    gzip -9n >"$tree/usr/share/doc/edgenode/changelog.gz"

# dpkg-shlibdeps would name the packages and versions of this machine, which other systems lack.
stated_dependencies() {
    local needed library dependency
    needed=$(LC_ALL=C readelf --dynamic "$binary" | grep '(NEEDED)')
    grep '^[^#]' "$here/system-libraries.txt" | while read -r library _ dependency; do
        [[ $needed != *"[$library]"* ]] || echo "$dependency"
    done | LC_ALL=C sort -u | paste -sd , | sed 's/,/, /g'
}

local_dependencies() {
    mkdir "$work/debian"
    printf 'Source: edgenode\n\nPackage: edgenode\nArchitecture: any\n' >"$work/debian/control"
    (cd "$work" && dpkg-shlibdeps --ignore-missing-info -O "$tree/usr/bin/edgenode" 2>"$work/shlibdeps.log" |
        sed -n 's/^shlibs:Depends=//p') || { cat "$work/shlibdeps.log" >&2; fail "dpkg-shlibdeps could not find the packages of the shared libraries"; }
}

if [ -n "$is_local" ]; then depends=$(local_dependencies); else depends=$(stated_dependencies); fi
[ -n "$depends" ] || fail "no package was found for the libraries of $binary"

mkdir "$tree/DEBIAN"
size=$(du -k -s "$tree" | cut -f 1)
sed -e "s#@VERSION@#$version#" -e "s#@ARCHITECTURE@#$architecture#" -e "s#@SIZE@#$size#" \
    -e "s#@DEPENDS@#$depends#" -e "s#@STORE_FORMAT@#$store_format#" "$here/debian/control.in" >"$tree/DEBIAN/control"
for script in postinst prerm postrm; do install -m 755 "$here/debian/$script" "$tree/DEBIAN/$script"; done
(cd "$tree" && find usr -type f -exec md5sum {} + | sort -k 2 >DEBIAN/md5sums)

compression=(-Zxz)
[ -z "$is_fast" ] || compression=(-Zgzip -z1)
package=$output/edgenode_${version}_${architecture}.deb
dpkg-deb --root-owner-group "${compression[@]}" --build "$tree" "$package" >/dev/null
echo "$package"
