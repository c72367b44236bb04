#!/usr/bin/env bash
# Unpacks the programs of a Kubernetes cluster into .cache/kubernetes, for the tests of the Helm chart. Nothing is installed.
# Needs micromamba; without it, those tests are skipped.
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

target=$cache/kubernetes
conda=(kubernetes-{server,node,client}"=1.34.3" kubernetes-helm=4.1.3 etcd runc=1.4.1 cni-plugins=1.3.0)

fetch_kubernetes() {
    is_current "$target/conda" "${conda[*]}" && return
    say "fetching Kubernetes from conda-forge"
    rm -rf "$target/conda"
    micromamba create --yes --quiet --prefix "$target/conda" --channel conda-forge "${conda[@]}" >"$target/conda.log" 2>&1 ||
        fail "micromamba could not install ${conda[*]}: $(tail -n 1 "$target/conda.log")"
    echo "${conda[*]}" >"$target/conda/.stamp"
}

command -v micromamba >/dev/null || exit 0
mkdir -p "$target"
fetch_kubernetes
fetch_debian "$target" trixie containerd busybox-static
# Only Debian unstable has containerd 2. Its version changes without notice, so `make test` does not depend on it.
[ "${EDGENODE_SOAK:-}" != 1 ] || fetch_debian "$target" sid containerd
