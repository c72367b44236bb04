#!/usr/bin/env bash
# Unpacks GitHub's client and CycloneDX's validator into .cache/release-tools, for the tests of the release scripts.
# Nothing is installed.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

validator='cyclonedx-python-lib[json-validation]==11.12.0'
target=$cache/release-tools
is_current "$target" "gh $validator" && exit
say "fetching gh and the CycloneDX validator"
rm -rf "$target"
download "$target/packages" gh
dpkg -x "$target"/packages/gh_*.deb "$target"
rm -rf "$target/packages"
python3 -m pip install --quiet --only-binary :all: --target "$target/python" "$validator" 2>"$target/pip.log" ||
    fail "pip could not install: $validator" "$(tail -n 1 "$target/pip.log")"
echo "gh $validator" >"$target/.stamp"
