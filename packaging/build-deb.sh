#!/usr/bin/env bash
# Builds a Debian package of the node.
#
#   packaging/build-deb.sh [--binary FILE] [--output DIRECTORY] [--fast] [--local]
#
# Without --binary the program is built first, with the Swift libraries inside. --fast compresses little. --local takes a
# program that needs the Swift libraries of this machine. The package is for the program's architecture. Its path is printed.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(dirname "$here")
binary= is_local=
compression=(-Zxz)
output=$root/dist

fail() { printf 'error: %s\n' "$*" >&2; exit 1; }

while [ $# -gt 0 ]; do
    case $1 in
        --binary) binary=${2:?--binary needs a file}; shift 2 ;;
        --output) output=${2:?--output needs a directory}; shift 2 ;;
        --fast) compression=(-Zgzip -z1); shift ;;
        --local) is_local=yes; shift ;;
        *) fail "unknown argument $1; use --binary FILE, --output DIRECTORY, --fast and --local" ;;
    esac
done
for tool in dpkg-deb dpkg-shlibdeps strip gzip; do
    command -v "$tool" >/dev/null || fail "$tool is missing; install the Debian packages dpkg-dev and binutils"
done

[ -n "$binary" ] || binary=$("$here/build-program.sh")
[ -x "$binary" ] || fail "$binary is not an executable file"
# Such a package would install everywhere and start nowhere else.
[ -n "$is_local" ] || ! readelf --dynamic "$binary" 2>/dev/null | grep -q libswiftCore ||
    fail "$binary needs the Swift libraries of this machine; build it with make build, or pass --local"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/tree
umask 022

system=$("$here/target.sh" "$binary")
read -r architecture sysroot <<<"$system"
program=(${sysroot:+qemu-aarch64 -L "$sysroot"} "$binary")
version=$("${program[@]}" version | cut -d ' ' -f 2)
store_format=$("${program[@]}" package store-format)

"$here/install-files.sh" "$binary" /usr "$tree"
"${sysroot:+aarch64-linux-gnu-}strip" --strip-unneeded --remove-section=.comment --remove-section=.note "$tree/usr/bin/edgenode"
install -D -m 644 "$here/debian/copyright" "$tree/usr/share/doc/edgenode/copyright"
printf 'edgenode (%s) unstable; urgency=medium\n\n  * See the Git history.\n\n -- edgenode maintainers <maintainers@localhost>  %s\n' \
    "$version" "$(date -R -u -d "@${SOURCE_DATE_EPOCH:-$(date +%s)}")" |
    gzip -9n >"$tree/usr/share/doc/edgenode/changelog.gz"

# Which packages the program's libraries come from; those inside of it are none of them.
mkdir "$work/debian"
printf 'Source: edgenode\n\nPackage: edgenode\nArchitecture: any\n' >"$work/debian/control"
shlibdeps=(dpkg-shlibdeps)
if [ -n "$sysroot" ]; then
    # dpkg-shlibdeps looks up a library that is not installed among the packages that are being built.
    for file in "$sysroot"/var/lib/dpkg/info/*.{shlibs,symbols}; do
        install -D "$file" "$work/debian/$(basename "${file%.*}")/DEBIAN/${file##*.}"
    done
    shlibdeps=(env DEB_HOST_ARCH=arm64 dpkg-shlibdeps "-l$sysroot/usr/lib/aarch64-linux-gnu")
fi
depends=$(cd "$work" && "${shlibdeps[@]}" --ignore-missing-info -O "$tree/usr/bin/edgenode" 2>"$work/shlibdeps.log" |
    sed -n 's/^shlibs:Depends=//p') || { cat "$work/shlibdeps.log" >&2; fail "dpkg-shlibdeps could not find the packages of the shared libraries"; }
[ -n "$depends" ] || fail "dpkg-shlibdeps found no dependencies"

mkdir "$tree/DEBIAN"
size=$(du -k -s "$tree" | cut -f 1)
sed -e "s|@VERSION@|$version|" -e "s|@ARCHITECTURE@|$architecture|" -e "s|@SIZE@|$size|" \
    -e "s|@DEPENDS@|$depends|" -e "s|@STORE_FORMAT@|$store_format|" "$here/debian/control.in" >"$tree/DEBIAN/control"
for script in postinst prerm postrm; do install -m 755 "$here/debian/$script" "$tree/DEBIAN/$script"; done
(cd "$tree" && find usr -type f -exec md5sum {} + | sort -k 2 >DEBIAN/md5sums)

mkdir -p "$output"
package=$output/edgenode_${version}_${architecture}.deb
dpkg-deb --root-owner-group "${compression[@]}" --build "$tree" "$package" >/dev/null
echo "$package"
