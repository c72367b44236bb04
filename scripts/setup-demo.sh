#!/usr/bin/env bash
# Downloads skopeo, the packages of the demo's base image, and two versions of those above it, from apt's sources into .cache/demo.
# It installs nothing and needs no root, so it can run during a build.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
export LC_ALL=C

packages=(libc6 libcrypt1 perl-base tzdata)
base=(base-files bash libtinfo6)
target=$cache/demo
options=(-o "Dir::Cache=$target/apt" -o Dir::Cache::pkgcache=packages.bin -o Acquire::Languages=none)

# Prints the newest version of a package that is older than the downloaded one, or else the downloaded version.
previous_version() {
    local current version
    current=$(dpkg-deb --field "$target/current/$1"_*.deb Version)
    for version in $(apt-cache "${options[@]}" madison "$1" | awk '/Packages$/ { print $3 }'); do
        if dpkg --compare-versions "$version" lt "$current"; then
            echo "$version"
            return
        fi
    done
    echo "$current"
}

# download_to DIRECTORY PACKAGE...: prints a line for each file.
download_to() {
    rm -rf "${target:?}/$1"
    mkdir "$target/$1"
    (cd "$target/$1" && apt-get "${options[@]}" -q download "${@:2}") | sed -Eun 's/^Get:([^ ]+ ){4}/    /p'
}

download_all() {
    local package previous=() libraries
    download_to base "${base[@]}" || return
    download_to current "${packages[@]}" || return
    for package in "${packages[@]}"; do previous+=("$package=$(previous_version "$package")"); done
    download_to previous "${previous[@]}" || return
    # The libraries that skopeo needs and this machine lacks. Their names differ between distributions.
    mapfile -t libraries < <(apt-get "${options[@]}" install --simulate --no-install-recommends skopeo |
        awk '/^Inst lib[^ ]* \(/ { print $2 }')
    download_to apt/skopeo skopeo "${libraries[@]}"
}

is_current "$target" "${base[*]} ${packages[*]}" && exit
command -v apt-get >/dev/null ||
    fail "The demo downloads its content with apt-get, which this system lacks." "Run it in a Debian 12 container."
{ mkdir -p "$cache" && [ -w "$cache" ]; } || fail "Cannot write to $cache." "Run the demo in a clone that you own."
say "== Downloading skopeo and the content of the demo's image into .cache/demo"
rm -rf "$target"
trap '[ -e "$target/.stamp" ] || rm -rf "$target"' EXIT
mkdir -p "$target"/apt/{lists,archives}/partial
log=$target/apt/log
if ! download_all 2>"$log"; then
    say "apt's package lists may be missing or outdated; downloading a private copy"
    options+=(-o "Dir::State::Lists=$target/apt/lists")
    # An unrelated source may be unreachable, so the downloads decide whether the update was sufficient.
    apt-get "${options[@]}" -q update 2>&1 || true
    download_all 2>"$log" ||
        fail "apt-get could not download the demo's packages: $(tail -n 1 "$log")" \
            "Check that this machine can reach its apt sources, and run make demo again."
fi
for package in "$target"/apt/skopeo/*.deb; do dpkg-deb --extract "$package" "$target/skopeo"; done
rm -rf "$target/apt"
echo "${base[*]} ${packages[*]}" >"$target/.stamp"
