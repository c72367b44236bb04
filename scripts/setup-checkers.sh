#!/usr/bin/env bash
# Installs, below .cache/checkers, the schemas and programs of other projects that `make test` runs against.
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

schemas="kubernetes-validate==1.37.0 grafana-foundation-sdk==1769699998!10.1.0 oidc-provider-mock==0.3.4 authlib==1.6.6 cryptography"
# Debian 12's govulncheck cannot read today's database.
govulncheck=http://deb.debian.org/debian/pool/main/g/golang-golang-x-vuln/govulncheck_1.0.4-1_$(dpkg --print-architecture).deb
case $govulncheck in
*_amd64.deb) govulncheck_sha256=0c8be3ebcfecbac9f85f487d5523e3294b367c00c781a4d0b2163b06e6e79f3b ;;
*_arm64.deb) govulncheck_sha256=611be23660e57fb2e2cd344ca829df731d35d8a7d09ff41393efa6d8b86a28c2 ;;
esac
target=$cache/checkers
wanted="$schemas $govulncheck"
is_current "$target" "$wanted" && exit
say "fetching the programs that the tests run against"
rm -rf "$target"
mkdir -p "$target/packages" "$target/bin"

# shellcheck disable=SC2086
python3 -m pip install --quiet --only-binary :all: --target "$target/python" $schemas 2>"$target/pip.log" ||
    fail "pip could not install: $schemas" "$(tail -n 1 "$target/pip.log")"

(cd "$target/packages" && { apt-get download -qq prometheus || { apt-get update -qq && apt-get download -qq prometheus; }; }) \
    >"$target/apt.log" 2>&1 || fail "apt-get could not download prometheus: $(tail -n 1 "$target/apt.log")"
dpkg -x "$target"/packages/prometheus_*.deb "$target/packages/prometheus"
mv "$target/packages/prometheus/usr/bin/promtool" "$target/bin/"
if [ -n "${govulncheck_sha256:-}" ]; then
    /usr/lib/apt/apt-helper -qq download-file "$govulncheck" "$target/packages/govulncheck.deb" "SHA256:$govulncheck_sha256" \
        >"$target/apt.log" 2>&1 || fail "apt could not download $govulncheck: $(tail -n 1 "$target/apt.log")"
    dpkg -x "$target/packages/govulncheck.deb" "$target/packages/govulncheck"
    mv "$target/packages/govulncheck/usr/bin/govulncheck" "$target/bin/"
fi
rm -rf "$target/packages"
echo "$wanted" >"$target/.stamp"
