#!/usr/bin/env bash
# The make targets that follow `make packages` and `make image`. They read and write dist/, for any commit.
# The scripts in release/ publish a tag.
#
#   release.sh check-tag TAG | chart [REPOSITORY] | multiarch-image | push-image REPOSITORY [SKOPEO-OPTION...] | checksums
# shellcheck source=release/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/release/common.sh"
cd "$root" || exit
shopt -s nullglob

multiarch_image=dist/edgenode-image_$version

chart() {
    local repository=${1:-}
    PATH=$PATH:$root/.cache/checkers/bin package_chart dist "${repository,,}"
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
    need_program skopeo "Run: sudo apt-get install skopeo"
    skopeo copy --all --preserve-digests "${@:2}" "dir:$multiarch_image" "docker://${repository,,}:$release"
}

checksums() {
    local files=(dist/*.deb dist/*.rpm dist/*.tar dist/*.tar.gz dist/*.tgz)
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
