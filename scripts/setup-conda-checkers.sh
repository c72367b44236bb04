#!/usr/bin/env bash
# Adds the programs from conda-forge that `make test-system` runs against to .cache/checkers, after setup-checkers.sh.
# Needs micromamba; without it, their tests are skipped.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

packages=(kubernetes-helm=4.1.3 kubernetes-server=1.34.3 etcd cosign=3.0.4 trivy=0.70.0 minio-server=2025.01.20 seaweedfs=4.18)
old_cosign=cosign=2.5.0
target=$cache/checkers
wanted="${packages[*]} $old_cosign"

# install_conda DIRECTORY PACKAGE...
install_conda() {
    rm -rf "${target:?}/$1"
    micromamba create --yes --quiet --prefix "$target/$1" --channel conda-forge "${@:2}" >"$target/conda.log" 2>&1 ||
        fail "micromamba could not install ${*:2}: $(tail -n 1 "$target/conda.log")"
}

is_current "$target/conda" "$wanted" && exit
if ! command -v micromamba >/dev/null; then
    say "note: the tests with helm, Kubernetes, cosign, Trivy and S3 servers will be skipped. To run them, install micromamba (https://mamba.readthedocs.io)."
    exit
fi
say "fetching helm, kube-apiserver, cosign, Trivy and S3 servers from conda-forge"
install_conda conda "${packages[@]}"
install_conda cosign2 "$old_cosign"
for program in helm kube-apiserver etcd trivy minio weed; do ln -sf "../conda/bin/$program" "$target/bin/$program"; done
ln -sf ../conda/bin/cosign "$target/bin/cosign3"
ln -sf ../cosign2/bin/cosign "$target/bin/cosign2"
echo "$wanted" >"$target/conda/.stamp"
