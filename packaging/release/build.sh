#!/usr/bin/env bash
# build.sh TAG [--binary FILE] [--fast]: builds the packages, images and SBOMs of one architecture in dist/release.
#
# Without --binary, it builds the program for this machine first. --fast compresses little.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

usage="Usage: packaging/release/build.sh TAG [--binary FILE] [--fast]"
tag=${1:-} program='' options=()
shift || fail "$usage"
while [ $# -gt 0 ]; do
    case $1 in
    --binary)
        [ -x "${2:-}" ] || fail "--binary needs an executable file." "$usage"
        program=$2
        shift 2
        ;;
    --fast)
        options+=(--fast)
        shift
        ;;
    *) fail "Unknown argument: $1" "$usage" ;;
    esac
done
check_checkout "$tag"
[ "$version" = "$release" ] ||
    say "note: earlier commits have version $release too, so the packages have version $version, which upgrades their builds."

"$root/scripts/setup.sh" packaging
need_packages "the image with git" openssh-client
[ -n "$program" ] || program=$("$root/packaging/build-program.sh")
check_version "$program" "$program"
options+=(--binary "$program" --output "$work")
mkdir -p "$directory/records"
rm -f "$directory"/records/*_"$architecture"_*

if [ ${#emulator[@]} = 0 ] || [ ! -e "$cache/arm64/runtime/.stamp" ]; then
    swift=$(swift --version 2>/dev/null | sed -n 's/.*Swift version \([0-9.]*\).*/\1/p')
else
    # The cross-build has its own toolchain.
    swift=$(sed 's/[-+].*//' "$cache/arm64/runtime/.stamp")
fi
sbom=(python3 -B "$root/packaging/release/sbom.py" --program "$program" --version "$version" --swift "$swift")
"${sbom[@]}" >"$directory/edgenode_${release}_$architecture.cdx.json"

for package in $(packages_of "$architecture"); do
    format=${package%.gz}
    say "building $package"
    built=$("$root/packaging/build-${format##*.}.sh" "${options[@]}")
    mv "$built" "$directory/$package"
done
for variant in "${variants[@]}"; do
    image=$(image_of "$architecture" "$variant")
    say "building $image"
    built=$("$root/packaging/build-image.py" "${options[@]}" ${variant:+"-$variant"})
    mv "$built" "$directory/$image"
    "${sbom[@]}" --image "$directory/$image" >"$directory/${image%.tar}.cdx.json"
done

(cd "$directory" && files_of "$architecture" | xargs sha256sum) >"$work/record"
mv "$work/record" "$(record_of built "$architecture")"
say "The files for $architecture are in dist/release. Next, run: packaging/release/test.sh $tag"
