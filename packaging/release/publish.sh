#!/usr/bin/env bash
# publish.sh TAG REGISTRY/NAME: signs the tested files in dist/release, and pushes and signs the images and the chart.
#
#   COSIGN_KEY                        cosign's --key. Without it, the signatures are keyless.
#   REGISTRY_USER, REGISTRY_PASSWORD  The login. Without them, that of `docker login` is used.
#
# All checks come before the first push. A repeated run continues an interrupted one, and never moves a tag.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

[ $# = 2 ] || fail "Usage: packaging/release/publish.sh TAG REGISTRY/NAME"
tag=$1
check_checkout "$tag"
# Image names are lowercase; the name of a Git repository need not be.
repository=${2,,}
[[ $repository =~ ^[a-z0-9.-]+(:[0-9]+)?(/[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*)+$ ]] ||
    fail "\"$2\" is not the name of an image repository." "Write it without a scheme or a tag, as in registry.corp.example/edgenode."
chart=edgenode-$release.tgz
charts=$repository/charts

choose_signer() {
    need_program cosign "Install version 3: https://docs.sigstore.dev/cosign/system_config/installation/"
    cosign sign --help | grep -e '--new-bundle-format=true' -e 'new-bundle-format.*default true' >/dev/null ||
        fail "This cosign is older than version 3, and would write signatures in another format." "Install cosign 3."
    signer=(--yes)
    if [ -n "${COSIGN_KEY:-}" ]; then
        # A release that is signed with a key may be private, so it stays out of Sigstore's public log.
        signer+=(--key "$COSIGN_KEY" --use-signing-config=false --tlog-upload=false)
    elif [ -z "${ACTIONS_ID_TOKEN_REQUEST_URL:-}${SIGSTORE_ID_TOKEN:-}" ]; then
        fail "There is neither a signing key nor an identity for keyless signatures." \
            "Run cosign generate-key-pair and set COSIGN_KEY=cosign.key, or give the GitHub job the permission id-token: write."
    fi
}

# skopeo, helm and cosign all read this file, which is removed when the script ends.
log_in() {
    [ -n "${REGISTRY_PASSWORD:-}" ] || return 0
    [ -n "${REGISTRY_USER:-}" ] || fail "REGISTRY_PASSWORD is set without REGISTRY_USER." "Set both, or neither."
    export DOCKER_CONFIG=$work/login REGISTRY_AUTH_FILE=$work/login/config.json HELM_REGISTRY_CONFIG=$work/login/config.json
    skopeo login --username "$REGISTRY_USER" --password-stdin "${repository%%/*}" <<<"$REGISTRY_PASSWORD" >&2 ||
        fail "The login to ${repository%%/*} failed." "Check REGISTRY_USER and REGISTRY_PASSWORD."
}

digest_of() { echo "sha256:$(sha256sum <"$1" | cut -d ' ' -f 1)"; }

# fetch_manifest REFERENCE: writes it to $work/manifest, and returns 1 if the registry does not have it.
fetch_manifest() {
    skopeo inspect --raw --retry-times 2 "docker://$1" >"$work/manifest" 2>"$work/error" && return
    # Some registries deny access to a repository until the first push has created it.
    grep -qiE 'reading manifest .*(manifest unknown|name unknown|: not found|denied:|: denied)|token.*403' "$work/error" ||
        fail "Cannot tell whether $1 exists: $(tail -n 1 "$work/error")" \
            "Check the registry's address, and log in with docker login, or with REGISTRY_USER and REGISTRY_PASSWORD."
    return 1
}

refuse() {
    fail "$1 is already published with other content." \
        "Publish the files of the earlier run, or release a new version. If nobody has pulled it, you can delete it from the registry."
}

# sign REFERENCE DIGEST
sign() {
    cosign sign "${signer[@]}" "${1%:*}@$2" >&2 || fail "$1 was pushed, but could not be signed." "Run this again."
    echo "$1@$2" | tee -a "$work/published"
}

for architecture in "${architectures[@]}"; do
    check_record tested "$architecture" \
        "On an $architecture machine, run build.sh and test.sh in packaging/release, and copy its dist/release into this one."
done
need_program skopeo "Run: sudo apt-get install skopeo"
choose_signer
log_in

package_chart "$work" "$repository" >/dev/null
helm template edgenode "$work/$chart" >/dev/null || fail "The chart cannot be installed without values."
has_chart=false
if fetch_manifest "$charts/edgenode:$release"; then
    grep -qF "$(digest_of "$work/$chart")" "$work/manifest" || refuse "$charts/edgenode:$release"
    has_chart=true
fi
for variant in "${variants[@]}"; do
    archives=()
    for architecture in "${architectures[@]}"; do archives+=("$directory/$(image_of "$architecture" "$variant")"); done
    python3 -B "$root/packaging/merge_images.py" "$work/image$variant" "${archives[@]}" >/dev/null
    if fetch_manifest "$repository:$release$variant"; then
        cmp -s "$work/manifest" "$work/image$variant/manifest.json" || refuse "$repository:$release$variant"
    fi
done

# The first signature shows that signing works, while nothing is pushed yet.
rm -f "$directory/notes.md"
cp "$work/$chart" "$directory"
(cd "$directory" && { for architecture in "${architectures[@]}"; do files_of "$architecture"; done && echo "$chart"; } |
    xargs sha256sum >SHA256SUMS)
cosign sign-blob "${signer[@]}" --bundle "$directory/SHA256SUMS.sigstore.json" "$directory/SHA256SUMS" >/dev/null ||
    fail "SHA256SUMS could not be signed." "With a key, check COSIGN_KEY and COSIGN_PASSWORD."

for variant in "${variants[@]}"; do
    skopeo --insecure-policy copy --quiet --all --preserve-digests --retry-times 2 \
        "dir:$work/image$variant" "docker://$repository:$release$variant" ||
        fail "$repository:$release$variant could not be pushed." "Correct the cause shown above, and run this again."
    sign "$repository:$release$variant" "$(digest_of "$work/image$variant/manifest.json")"
done
# The chart comes last, because it names an image.
$has_chart || helm push "$work/$chart" "oci://$charts" >&2 ||
    fail "The chart could not be pushed." "Correct the cause shown above, and run this again."
{ fetch_manifest "$charts/edgenode:$release" && grep -qF "$(digest_of "$work/$chart")" "$work/manifest"; } ||
    fail "The registry does not return the chart that was pushed." "Run this again."
sign "$charts/edgenode:$release" "$(digest_of "$work/manifest")"

cat >"$directory/notes.md" <<NOTES
Read \`CHANGELOG.md\` before you upgrade. \`docs/releases.md\` describes the files, and how to verify them.

The images and the Helm chart:

\`\`\`
$(cat "$work/published")
\`\`\`
NOTES
