#!/usr/bin/env bash
# upload.sh TAG: attaches the files that publish.sh has signed to the tag's release on GitHub.
#
# gh takes the repository from GH_REPO or the Git remote. A new release stays a draft until it has all files.
# A repeated run continues an interrupted one.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

[ $# = 1 ] || fail "Usage: packaging/release/upload.sh TAG"
tag=$1
check_checkout "$tag"
need_program gh "Run: sudo apt-get install gh"
remedy="Run: packaging/release/publish.sh $tag REGISTRY/NAME"
[ -e "$directory/notes.md" ] || fail "The images and the chart have not been published." "$remedy"
cd "$directory" || exit
for architecture in "${architectures[@]}"; do check_record tested "$architecture" "$remedy"; done
sha256sum --check --quiet SHA256SUMS || fail "The files differ from those that were signed." "$remedy"
mapfile -t files < <(cut -d ' ' -f 3 SHA256SUMS)

if ! found=$(gh release view "$tag" --json isDraft,assets --jq '[.isDraft, any(.assets[]; .name == "SHA256SUMS")]' 2>"$work/error"); then
    grep -q 'release not found' "$work/error" || fail "Cannot read the release $tag: $(tail -n 1 "$work/error")"
    gh release create "$tag" --draft --verify-tag --title "edgenode $release" --notes-file notes.md
elif [ "$found" = '[false,true]' ]; then
    gh release download "$tag" --pattern SHA256SUMS --dir "$work"
    cmp -s SHA256SUMS "$work/SHA256SUMS" || fail "The release $tag is already published with other files." "Release a new version."
    say "The release $tag already has these files."
    exit
fi
gh release upload "$tag" --clobber "${files[@]}" SHA256SUMS.sigstore.json
# This file marks the release as complete.
gh release upload "$tag" --clobber SHA256SUMS
gh release edit "$tag" --draft=false
