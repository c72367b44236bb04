# shellcheck shell=sh
# Finds the clients that are installed.
. ./files.sh

PATH=$PATH:/usr/local/bin:/usr/sbin:/sbin:/opt/rke2/bin:/snap/bin
found=
has() { command -v "$1" >/dev/null 2>&1; }
# is_installed CLIENT [site]
is_installed() {
    case $1 in
    docker) has dockerd ;;
    # Ignore the containerd that comes with docker, unless another program pulls through it or this is a site.
    containerd) has containerd && { [ "$2" ] || has kubelet || has nerdctl || ! has dockerd; } ;;
    podman) has podman || has buildah || has skopeo ;;
    buildkit) has buildkitd ;;
    cri-o) has crio ;;
    *) has "$1" ;;
    esac
}
# detect CLIENT [site]: prints a heading if the client is installed, and fails otherwise.
detect() {
    is_installed "$@" || return
    found=yes brief=${2:+yes}
    echo "$1:"
}
# finish_detection GO_COMMAND CLIENTS: tells go users what to run, if anything, and reports a machine without any client.
finish_detection() {
    if has go; then
        [ -z "$1" ] || printf 'go: run this as each user, or add it to ~/.profile:\n  %s\n' "$1"
    elif [ -z "$found" ]; then
        echo "no supported client is installed: go, $2" >&2
        status=1
    fi
}
