#!/usr/bin/env bash
# ci-root.sh [ARCHITECTURE]: unpacks the base of the CI image into .cache/ci-root, and prints its path. It is a small
# Debian 12 with the programs in ci-tools.txt. To get Debian's updates, delete the directory.
# shellcheck source=../scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/common.sh"
# shellcheck source=../scripts/debian-root.sh
source "$root/scripts/debian-root.sh"

architecture=${1:-$(dpkg --print-architecture)}
directory=$cache/ci-root/$architecture
tools=$root/packaging/ci-tools.txt
# The runners of GitLab and GitHub need a shell and its utilities. GitHub also runs its own node in the container,
# which needs libstdc++, and checks out with git.
packages=(base-files bash coreutils curl dash findutils git grep gzip hostname jq libstdc++6 mawk openssh-client sed tar)

# add_tool NAME SHA256 URL
add_tool() {
    local name=$1 work=$directory/download program=$directory/usr/bin/$1
    local file=$work/${3##*/}
    mkdir "$work"
    curl --fail --silent --show-error --location --retry 3 --output "$file" "$3" ||
        fail "Cannot download $name from $3." "Check the network and the variable https_proxy, and run this again."
    [ "$(stamp "$file")" = "$2" ] ||
        fail "The download of $name does not have the SHA-256 that $tools lists." "Check whether a proxy has changed $3."
    case $file in
    *.conda)
        python3 -m zipfile --extract "$file" "$work"
        for file in "$work"/*.tar.zst; do tar -xf "$file" -C "$work"; done
        cp "$work/bin/$name" "$program"
        cp -R "$work/info/licenses" "$directory/usr/share/doc/$name"
        ;;
    *.tar.gz) tar -xzOf "$file" --no-anchored "$name" >"$program" ;;
    *) cp "$file" "$program" ;;
    esac
    chmod 755 "$program"
    rm -rf "$work"
}

case $architecture in
amd64 | arm64) ;;
*) fail "There is no CI image for $architecture." "Use amd64 or arm64." ;;
esac

wanted=$(stamp "${BASH_SOURCE[0]}" "$tools")
if ! is_current "$directory" "$wanted"; then
    need_packages "building the CI image" ca-certificates curl debian-archive-keyring python3 zstd
    prepare "$directory" "$architecture" bookworm
    apt_in "$directory" "$architecture" install --download-only "${packages[@]}"
    unpack "$directory" --exclude ./usr/share/info --exclude ./usr/share/locale --exclude ./usr/share/man
    ln -s mawk "$directory/usr/bin/awk"
    while read -r name _ kind checksum url; do
        case $kind in conda | "$architecture") add_tool "$name" "$checksum" "$url" ;; esac
    done < <(grep -v '^#' "$tools")
    echo "$wanted" >"$directory/.stamp"
fi
echo "$directory"
