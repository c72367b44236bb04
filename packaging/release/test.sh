#!/usr/bin/env bash
# test.sh TAG [--start-only ARCHITECTURE]: tests the files in dist/release, and records that they may be published.
#
# It installs each package of this machine's architecture under systemd, and runs each image in docker. That needs root.
# --start-only merely starts the program of each file, which also works for arm64 under emulation.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

tag=${1:-}
if [ $# = 1 ]; then
    tested=$(dpkg --print-architecture) is_full=true
elif [[ $# = 3 && $2 = --start-only && $3 =~ ^(amd64|arm64)$ ]]; then
    tested=$3 is_full=false
else
    fail "Usage: packaging/release/test.sh TAG [--start-only amd64|arm64]"
fi
check_checkout "$tag"
! $is_full || [ "$(id -u)" = 0 ] || fail "The tests need root." "Run: sudo env \"PATH=\$PATH\" packaging/release/test.sh $tag"
rm -f "$(record_of tested "$tested")"
remedy="Run: packaging/release/build.sh $tag"
check_record built "$tested" "$remedy"

# contents FILE: prints the files in a package or an image as uncompressed tar archives.
contents() {
    local layer
    case $1 in
    *.deb) dpkg-deb --fsys-tarfile "$1" ;;
    *.rpm) rpm2archive - <"$1" | gzip -d ;;
    *.tar.gz) gzip -dc "$1" ;;
    *.tar)
        for layer in $(tar -xOf "$1" manifest.json | python3 -c 'import json, sys; print(*json.load(sys.stdin)[0]["Layers"])'); do
            tar -xOf "$1" "$layer" | gzip -d
        done
        ;;
    esac
}

# start_program FILE: leaves the file's program in $work/edgenode.
start_program() {
    contents "$directory/$1" | tar --extract --ignore-zeros --to-stdout --wildcards '*bin/edgenode' >"$work/edgenode" ||
        fail "$1 does not contain the program."
    chmod +x "$work/edgenode"
    check_version "$work/edgenode" "The program in $1"
    [ "$architecture" = "$tested" ] || fail "The program in $1 is for $architecture."
    say "started the program in $1"
}

# run_scenario VARIABLE FILE CLASS: with these options, a skipped or missing test is a failure.
run_scenario() {
    say "== $3 with $2"
    env -u EDGENODE_SOAK CI=true "$1=$directory/$2" python3 -B "$root/scripts/run_tests.py" --scenarios "$work/edgenode" \
        --only "^Scenarios\\.$3/" --expected-skips /dev/null --soak-tests /dev/null --seconds 1800 ||
        fail "$2 failed the test $3." "To repeat it, run: $1=dist/release/$2 make soak only=$3"
}

if $is_full; then
    "$root/scripts/setup.sh" packaging
    "$root/scripts/setup-tests.sh" release
fi
for package in $(packages_of "$tested"); do
    start_program "$package"
    $is_full || continue
    run_scenario TEST_PACKAGE "$package" test_package_formats.Debian12
    run_scenario TEST_PACKAGE "$package" test_package_formats.Debian13
    [[ $package != *.deb ]] || run_scenario TEST_PACKAGE "$package" test_package.FirstPush
done
for variant in "${variants[@]}"; do
    image=$(image_of "$tested" "$variant")
    start_program "$image"
    ! $is_full || run_scenario TEST_IMAGE "$image" test_image_archive.Docker
done

check_record built "$tested" "$remedy"
cp "$(record_of built "$tested")" "$(record_of tested "$tested")"
$is_full || say "note: the packages for $tested were not installed, and the images were not run."
say "The files for $tested have passed."
