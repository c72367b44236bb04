#!/usr/bin/env bash
# Makes ready, below .cache/checkers, what judges the files for Kubernetes, Prometheus and Grafana: their own schemas and
# programs. helm, kube-apiserver and etcd come from conda-forge, by micromamba; without it, their tests are skipped.
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

schemas="kubernetes-validate==1.37.0 grafana-foundation-sdk==1769699998!10.1.0"
helm=4.1.3
kubernetes=1.34.3
target=$cache/checkers
wanted="$schemas $helm $kubernetes $(command -v micromamba || true)"
is_current "$target" "$wanted" && exit
say "fetching checkers for Kubernetes, Prometheus and Grafana"
rm -rf "$target"
mkdir -p "$target/packages" "$target/bin"

# shellcheck disable=SC2086
python3 -m pip install --quiet --only-binary :all: --target "$target/python" $schemas 2>"$target/pip.log" ||
    fail "pip could not install: $schemas" "$(tail -n 1 "$target/pip.log")"

(cd "$target/packages" && { apt-get download -qq prometheus || { apt-get update -qq && apt-get download -qq prometheus; }; }) \
    >"$target/apt.log" 2>&1 || fail "apt-get could not download prometheus: $(tail -n 1 "$target/apt.log")"
dpkg -x "$target"/packages/prometheus_*.deb "$target/packages/prometheus"
mv "$target/packages/prometheus/usr/bin/promtool" "$target/bin/"
rm -rf "$target/packages"

if command -v micromamba >/dev/null; then
    micromamba create --yes --quiet --prefix "$target/conda" --channel conda-forge "kubernetes-helm=$helm" \
        "kubernetes-server=$kubernetes" etcd >"$target/conda.log" 2>&1 ||
        fail "micromamba could not install helm, kube-apiserver and etcd: $(tail -n 1 "$target/conda.log")"
    for program in helm kube-apiserver etcd; do ln -s "../conda/bin/$program" "$target/bin/$program"; done
else
    say "note: the tests of the chart and of Kubernetes will be skipped. To run them, install micromamba (https://mamba.readthedocs.io) and run make test again."
fi
echo "$wanted" >"$target/.stamp"
