# shellcheck shell=bash
# Unpacks Debian packages of any architecture and suite into a directory, without root. Sourced after common.sh.

keyring=/usr/share/keyrings/debian-archive-keyring.gpg

# apt_in DIRECTORY ARCHITECTURE ARGUMENT...: apt-get with the sources, lists and downloads of DIRECTORY/apt.
apt_in() {
    local apt=$1/apt
    (cd "$apt/archives" && apt-get -qq -y --no-install-recommends -o "APT::Architecture=$2" -o "APT::Architectures=$2" \
        -o "Dir::Etc::SourceList=$apt/sources.list" -o Dir::Etc::SourceParts=/dev/null -o "Dir::State=$apt" \
        -o "Dir::State::Status=$apt/status" -o "Dir::Cache=$apt" -o Acquire::Languages=none -o Debug::NoLocking=true \
        -o APT::Sandbox::User= "${@:3}") >"$1.log" 2>&1 ||
        fail "apt-get ${*:3} failed for $2: $(tail -n 1 "$1.log")" "The whole output is in $1.log."
}

# prepare DIRECTORY ARCHITECTURE SUITE [deb-src]: an empty root directory with the package or source lists of SUITE.
prepare() {
    say "fetching ${1##*/} ($2) from Debian $3"
    rm -rf "$1"
    mkdir -p "$1"/apt/{lists,archives}/partial "$1"/usr/{bin,sbin,lib,lib64}
    ln -s usr/bin usr/sbin usr/lib usr/lib64 "$1"
    touch "$1/apt/status"
    {
        echo "${4:-deb} [signed-by=$keyring] http://deb.debian.org/debian $3 main"
        [ "$3" = sid ] || echo "${4:-deb} [signed-by=$keyring] http://deb.debian.org/debian-security $3-security main"
    } >"$1/apt/sources.list"
    # apt only warns about an unreachable archive, and the next command would blame the sources.
    (apt_in "$1" "$2" update --error-on=any) 2>/dev/null ||
        fail "Cannot fetch the package lists of Debian $3: $(sed -n '/^E: /{s///p;q}' "$1.log")" \
            "Check the network and apt's proxy settings, and run this again. The whole output is in $1.log."
}

# unpack DIRECTORY [TAR-ARGUMENT...]: unpacks the downloads and records them as dpkg does. No script of a package runs.
unpack() {
    local package name database=$1/var/lib/dpkg
    mkdir -p "$database/info"
    for package in "$1"/apt/archives/*.deb; do
        name=$(dpkg-deb --field "$package" Package)
        dpkg-deb --fsys-tarfile "$package" | tar -xvf - -C "$1" --keep-directory-symlink --no-same-owner "${@:2}" |
            sed 's|^\.||; s|/$||; s|^$|/.|' >"$database/info/$name.list"
        dpkg-deb --info "$package" shlibs >"$database/info/$name.shlibs" 2>/dev/null || true
        dpkg-deb --info "$package" symbols >"$database/info/$name.symbols" 2>/dev/null || true
        printf '%s\nStatus: install ok installed\n\n' "$(dpkg-deb --field "$package")" >>"$database/status"
    done
    find "$database/info" -empty -delete
    rm -rf "$1/apt"
}
