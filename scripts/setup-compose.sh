#!/usr/bin/env bash
# Unpacks Docker Compose into .cache/compose, for the tests of compose files and of `edgenode rollout run`. Nothing is installed.
# Debian 12's version cannot read OCI artifacts. Needs micromamba; without it, those tests are skipped.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

package=docker-compose=5.5.1
target=$cache/compose
command -v micromamba >/dev/null || exit 0
is_current "$target" "$package" && exit
say "fetching Docker Compose from conda-forge"
rm -rf "$target"
micromamba create --yes --quiet --prefix "$target" --channel conda-forge "$package" >"$target.log" 2>&1 ||
    fail "micromamba could not install $package: $(tail -n 1 "$target.log")"
echo "$package" >"$target/.stamp"
