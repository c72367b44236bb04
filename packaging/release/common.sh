# shellcheck shell=bash disable=SC2034 # The scripts that source this file use its variables.
# The names of a release's files, and the checks that its steps share.
# shellcheck source=../../scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../scripts/common.sh"

version=$("$root/scripts/version.sh")
release=${version%%+*}
architectures=(amd64 arm64)
variants=("" -git -ci)
directory=$root/dist/release
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# File names have no build number, because a download through a URL would save its + as %2B.
# packages_of ARCHITECTURE
packages_of() {
    local machine=${1/amd64/x86_64}
    echo "edgenode_${release}_$1.deb edgenode-$release-1.${machine/arm64/aarch64}.rpm edgenode_${release}_linux_$1.tar.gz"
}

# image_of ARCHITECTURE VARIANT
image_of() { echo "edgenode$2-image_${release}_$1.tar"; }

# files_of ARCHITECTURE: prints all that build.sh builds, one file on each line.
files_of() {
    local variant image
    packages_of "$1" | tr ' ' '\n'
    echo "edgenode_${release}_$1.cdx.json"
    for variant in "${variants[@]}"; do
        image=$(image_of "$1" "$variant")
        printf '%s\n' "$image" "${image%.tar}.cdx.json"
    done
}

# record_of built|tested ARCHITECTURE: the file with the checksums that the files had when that step ended for this commit.
record_of() { echo "$directory/records/$1_$2_$(git -C "$root" rev-parse HEAD)"; }

# check_record built|tested ARCHITECTURE REMEDY: fails unless the files are exactly those that passed that step.
check_record() {
    local record file
    record=$(record_of "$1" "$2")
    [ -e "$record" ] || fail "The files for $2 have not been $1 at this commit." "$3"
    for file in $(files_of "$2"); do
        [ -e "$directory/$file" ] || fail "dist/release/$file is missing." "$3"
        grep -qxF "$(cd "$directory" && sha256sum "$file")" "$record" ||
            fail "dist/release/$file differs from the file that was $1." "$3"
    done
}

check_tag() {
    [ "${1:-}" = "v$release" ] ||
        fail "The tag \"${1:-}\" does not match version $release in Sources/Base/CVersion/version.c." \
            "Tag the commit v$release, or change the version first."
}

# check_checkout TAG: fails unless the checkout is an unmodified and complete clone at that tag.
check_checkout() {
    check_tag "$1"
    local commit
    commit=$(git -C "$root" rev-parse --quiet --verify "refs/tags/$1^{commit}") ||
        fail "This clone has no tag $1." "Run: git fetch --tags, or git tag $1"
    [ "$commit" = "$(git -C "$root" rev-parse HEAD)" ] || fail "The tag $1 names another commit." "Run: git checkout $1"
    [ "$(git -C "$root" rev-parse --is-shallow-repository)" = false ] ||
        fail "This clone is shallow, so its version is unknown." "Run: git fetch --unshallow"
    [[ $version != *.modified ]] || fail "The checkout has uncommitted changes." "Run: git stash"
}

# need_program NAME REMEDY
need_program() { command -v "$1" >/dev/null || fail "$1 was not found." "$2"; }

# package_chart DIRECTORY [REPOSITORY]: the same commit and repository give the same bytes.
package_chart() {
    local chart=$work/chart/edgenode
    need_program helm "Install it: https://helm.sh/docs/intro/install/"
    mkdir -p "$work/chart"
    cp -R "$root/packaging/kubernetes/chart" "$chart"
    if [ -n "${2:-}" ]; then
        sed -i "s|^image: .*|image: $2:$release|" "$chart/values.yaml"
        grep -qxF "image: $2:$release" "$chart/values.yaml" || fail "The chart's values.yaml has no line that starts with image:."
    fi
    find "$chart" -exec touch --date "@$(git -C "$root" show --no-patch --format=%ct 2>/dev/null || date +%s)" {} +
    helm package "$chart" --version "$release" --app-version "$release" --destination "$1"
}

# emulator_for PROGRAM: sets `architecture`, and `emulator` to the words that run the program on this machine.
emulator_for() {
    local system sysroot
    system=$("$root/packaging/target.sh" "$1")
    read -r architecture sysroot <<<"$system"
    emulator=(${sysroot:+qemu-aarch64 -L "$sysroot"})
}

# check_version PROGRAM DESCRIPTION
check_version() {
    local found
    emulator_for "$1"
    found=$("${emulator[@]}" "$1" version) || fail "$2 does not start."
    [ "$found" = "edgenode $version" ] ||
        fail "$2 prints \"$found\", but this checkout has version $version." "Build the program again, now that the commit has its tag."
}
