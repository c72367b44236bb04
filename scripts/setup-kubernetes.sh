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

# fetch_debian SUITE PACKAGE...: uses separate package lists, so that the system's apt sources stay as they are.
fetch_debian() {
    local directory=$target/$1 package
    is_current "$directory" "$*" && return
    say "fetching ${*:2} from Debian $1"
    rm -rf "$directory"
    mkdir -p "$directory"/apt/{lists/partial,sources}
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian $1 main" \
        >"$directory/apt/sources/debian.list"
    local apt=(apt-get -qq -o Dir::Etc::SourceList=/dev/null -o "Dir::Etc::SourceParts=$directory/apt/sources"
        -o "Dir::State::Lists=$directory/apt/lists" -o "Dir::Cache=$directory/apt" -o Acquire::Languages=none)
    (cd "$directory/apt" && "${apt[@]}" update && "${apt[@]}" download "${@:2}") >"$target/apt.log" 2>&1 ||
        fail "apt-get could not download ${*:2} from Debian $1: $(tail -n 1 "$target/apt.log")"
    for package in "$directory"/apt/*.deb; do dpkg -x "$package" "$directory"; done
    rm -rf "$directory/apt"
    echo "$*" >"$directory/.stamp"
}

command -v micromamba >/dev/null || exit 0
mkdir -p "$target"
fetch_kubernetes
fetch_debian trixie containerd busybox-static
# Only Debian unstable has containerd 2. Its version changes without notice, so `make test` does not depend on it.
[ "${EDGENODE_SOAK:-}" != 1 ] || fetch_debian sid containerd
