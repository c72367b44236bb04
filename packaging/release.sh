#!/usr/bin/env bash
# The steps of a release that follow `make deb` and `make image`. They read and write dist/.
#
#   release.sh check-tag TAG | chart [REPOSITORY] | multiarch-image | push-image REPOSITORY [SKOPEO-OPTION...] | checksums
# shellcheck source=../scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/common.sh"
cd "$root" || exit
shopt -s nullglob

version=$(scripts/version.sh)
release=${version%%+*}
multiarch_image=dist/edgenode-image_$version

check_tag() {
    [ "${1:-}" = "v$release" ] ||
        fail "The tag \"${1:-}\" does not match version $release in Sources/Base/CVersion/version.c." \
            "Tag the commit v$release, or change the version first."
}

chart() {
    local repository=${1:-} helm
    helm=$(command -v helm || echo "$cache/checkers/bin/helm")
    [ -x "$helm" ] || fail "helm was not found." "Install it: https://helm.sh/docs/intro/install/"
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    cp -R packaging/kubernetes/chart "$work/edgenode"
    # Image names are lowercase; the name of a Git repository need not be.
    [ -z "$repository" ] || sed -i "s|^image: .*|image: ${repository,,}:$release|" "$work/edgenode/values.yaml"
    "$helm" package "$work/edgenode" --version "$release" --app-version "$release" --destination dist
}

multiarch_image() {
    local architecture images
    for architecture in "$(dpkg --print-architecture)" arm64; do
        [ -e "${multiarch_image}_$architecture.tar" ] || make --no-print-directory image "arch=$architecture" options=
    done
    images=("${multiarch_image}_"*.tar)
    [ -e "${multiarch_image}_amd64.tar" ] ||
        say "note: the image lacks amd64. To include it, run make image on an amd64 machine and copy the archive to dist/."
    rm -rf "$multiarch_image"
    python3 packaging/merge_images.py "$multiarch_image" "${images[@]}"
}

push_image() {
    local repository=${1:-}
    [ -n "$repository" ] || fail "No repository was given." "Run: make push-image repository=REGISTRY/NAME"
    [ -e "$multiarch_image/manifest.json" ] || fail "$multiarch_image does not exist." "Run: make multiarch-image"
    command -v skopeo >/dev/null || fail "skopeo was not found." "Run: sudo apt-get install skopeo"
    skopeo copy --all --preserve-digests "${@:2}" "dir:$multiarch_image" "docker://${repository,,}:$release"
}

checksums() {
    local files=(dist/*.deb dist/*.tar dist/*.tgz)
    [ "${#files[@]}" -gt 0 ] || fail "dist/ contains no package, image or chart." "Run: make deb image chart"
    (cd dist && sha256sum -- "${files[@]#dist/}" >SHA256SUMS)
    cat dist/SHA256SUMS
}

case ${1:-} in
check-tag) check_tag "${@:2}" ;;
chart) chart "${@:2}" ;;
multiarch-image) multiarch_image ;;
push-image) push_image "${@:2}" ;;
checksums) checksums ;;
*) fail "Unknown step: ${1:-}" "The steps are check-tag, chart, multiarch-image, push-image and checksums." ;;
esac
