# shellcheck shell=sh
# The steps of a setup script that concern no single client. The generated function print_uninstaller prints the uninstall script.
. ./files.sh

refuse_setup() { refuse "nothing was changed, because $1" && exit 73; }
require_unmanaged() {
    [ ! -e "$root/etc/edgenode/proxy/settings.json" ] ||
        refuse_setup "edgenode itself configures the clients of this machine. To use this script instead, first run: sudo edgenode clients restore"
}
require_no_services() {
    [ -e "$root/etc/edgenode-relay" ] || [ -e "$root/etc/docker/edgenode-proxy.env" ] || return 0
    refuse_setup "an earlier run has installed the relay or a proxy for dockerd. Run the uninstall script first"
}
# These daemons have their own settings, which the script does not change.
name_other_dockers() {
    [ -z "$root" ] || return 0
    if [ -e /snap/bin/docker ] || [ -e /var/snap/docker/current ]; then
        refuse "the docker snap is not configured, because it does not read /etc/docker. Install docker from a package instead"
    fi
    # A home may be on a server that is down.
    sign=$(timeout -s KILL 5 sh -c 'ls -d /run/user/*/docker.sock; ls -d /home/*/.config/systemd/user/docker.service' 2>/dev/null |
        head -n 1 | printable)
    [ "$sign" ] || return 0
    message="rootless docker ($sign) is not configured, because it does not read /etc/docker. Use the system's dockerd or podman instead"
    if [ -S /var/run/docker.sock ]; then say "note: $message"; else refuse "$message"; fi
}
# Whether the shell, the system's environment or a daemon has an HTTP proxy of the user's.
has_http_proxy() {
    case ${earlier_proxy-} in '' | "${relay_proxy-}") ;; *) return 0 ;; esac
    [ -z "$root" ] && [ "${HTTPS_PROXY-}${https_proxy-}" ] && return
    [ -e "$root/etc/docker/edgenode-proxy.env" ] || ! grep -qs '"https-proxy" *: *"[^"]' "$root/etc/docker/daemon.json" || return 0
    grep -qsi '^[^#]*https_proxy=[^ ]*[a-z0-9]' "$root/etc/environment" "$root"/etc/systemd/system/docker.service.d/*.conf \
        "$root"/etc/systemd/system/containerd.service.d/*.conf
}
# Saves the uninstall script, and lists what it would remove.
finish_setup() {
    ! has_http_proxy || say "note: the nodes do not use this machine's HTTP proxy, and cache nothing if they need it and lack upstream.proxy. $package_hint"
    [ -d "$state" ] || return 0
    print_uninstaller | replace_file "$state/uninstall.sh" || { refuse "cannot write $state/uninstall.sh; free some space and run this again" && return; }
    echo "this machine now has:"
    [ -z "${configured-}" ] || echo "  settings for$configured"
    [ -z "$ca" ] || echo "  the node's CA among the system's CAs"
    [ -z "${docker_proxy-}" ] || echo "  an HTTPS proxy for dockerd, and a CA with which the nodes answer it under the names of registries"
    [ -z "${relay_url-}" ] || echo "  the systemd units edgenode-relay*, and edgenode-refresh.*, which runs as root every minute"
    ! grep -qs ' # edgenode$' "$root/etc/hosts" || echo "  entries for registries in /etc/hosts"
    printf '%s\n' "to undo this, also without a node, run: sudo sh $state/uninstall.sh${root:+ $root}"
}
