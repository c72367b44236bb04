# What the scripts share; sourced by them with bash.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cache=$root/.cache
# shellcheck disable=SC2034
build_libraries=(libc6-dev libisal-dev liblz4-dev libpsl-dev libsodium-dev libsqlite3-dev libssl-dev libstdc++-12-dev
    libtomlplusplus-dev libyaml-dev libzstd-dev)

say() { printf '%s\n' "$*" >&2; }

# fail WHAT REMEDY...: says what is wrong and what to do, one line each, and ends.
fail() {
    printf 'error: %s\n' "$1" >&2
    shift
    for line in "$@"; do printf '       %s\n' "$line" >&2; done
    exit 1
}

# until_true WHAT COMMAND...: waits at most 30 seconds for a command to succeed; else shows the logs in $work.
until_true() {
    local what=$1 try
    shift
    for try in $(seq 300); do
        if "$@"; then return; fi
        sleep 0.1
    done
    tail -n 20 "$work"/*.log >&2
    fail "Timed out after 30 seconds while waiting for: $what." "The last lines of the logs are shown above."
}

missing_packages() {
    local package
    for package in "$@"; do
        [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null || true)" = installed ] || echo "$package"
    done
}

# need_packages WHAT PACKAGE...: installs what is missing of the Debian packages that WHAT needs.
need_packages() {
    local what=$1
    shift
    command -v dpkg-query >/dev/null && command -v apt-get >/dev/null ||
        fail "Cannot check the packages for $what, because this system has no apt." \
            "Install your system's equivalents of these Debian packages: $*" \
            "Then run the target's next command yourself (see the Makefile)."
    local missing
    missing=$(missing_packages "$@" | tr '\n' ' ')
    [ -n "$missing" ] || return 0
    [ "$(id -u)" = 0 ] ||
        fail "Packages for $what are missing: $missing" "Run: sudo apt-get install $missing"
    say "installing packages for $what: $missing"
    # Lists may be absent or old: they are fetched when the install cannot do without.
    # shellcheck disable=SC2086
    apt_install $missing >/dev/null 2>&1 || {
        apt-get update -qq
        apt_install $missing >/dev/null ||
            fail "apt-get could not install: $missing" "Its output is shown above. All of these packages exist in Debian 12."
    }
}

apt_install() {
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
}

# download DIRECTORY PACKAGE...: the files of Debian packages.
download() {
    local target=$1
    shift
    mkdir -p "$target"
    (cd "$target" && { apt-get download -qq "$@" || { apt-get update -qq && apt-get download -qq "$@"; }; }) \
        >"$target/apt.log" 2>&1 || fail "apt-get could not download: $*" \
        "$(tail -n 1 "$target/apt.log")" "They are packages of Debian 12."
}

# stamp FILE...: a digest of the files' contents, to tell whether what was made from them is still theirs.
stamp() { cat "$@" | sha256sum | cut -d ' ' -f 1; }

# is_current DIRECTORY STAMP: was the directory finished from the same inputs?
is_current() { [ "$(cat "$1/.stamp" 2>/dev/null || true)" = "$2" ]; }

# fetch_debian TARGET SUITE PACKAGE...: unpacks the packages into TARGET/SUITE.
# Uses separate package lists, so that the system's apt sources stay as they are.
fetch_debian() {
    local target=$1 directory=$1/$2 package
    shift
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
