#!/usr/bin/env bash
# Unpacks the programs of a Kubernetes cluster into .cache/kubernetes, for the tests of the Helm chart. Nothing is installed.
# Needs micromamba; without it, those tests are skipped. The argument "soak" adds the programs of the long tests.
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

target=$cache/kubernetes
conda=(kubernetes-{server,node,client}"=1.34.3" kubernetes-helm=4.1.3 etcd runc=1.4.1 cni-plugins=1.3.0)

# Usage: fetch_conda DIRECTORY PACKAGE...
fetch_conda() {
    local prefix=$1
    shift
    is_current "$prefix" "$*" && return
    say "fetching $* from conda-forge"
    rm -rf "$prefix"
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "$@" >"$prefix.log" 2>&1 ||
        fail "micromamba could not install $*: $(tail -n 1 "$prefix.log")"
    echo "$*" >"$prefix/.stamp"
}

command -v micromamba >/dev/null || exit 0
mkdir -p "$target"
fetch_conda "$target/conda" "${conda[@]}"
fetch_debian "$target" trixie containerd busybox-static
# Only Debian unstable has containerd 2. Its version changes without notice, so `make test-system` does not depend on it.
[ "${1:-}" != soak ] || fetch_debian "$target" sid containerd
[ "${1:-}" != soak ] || fetch_conda "$target/traefik" traefik=3.7.1
