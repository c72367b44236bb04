# shellcheck shell=sh
# Makes containerd's CRI plugin, which Kubernetes uses, read /etc/containerd/certs.d.
. ./files.sh

configure_cri() {
    # Nothing uses the CRI plugin of the containerd that comes with docker.
    [ "$root" ] || command -v kubelet >/dev/null || ! command -v dockerd >/dev/null || return 0
    file=$root/etc/containerd/config.toml
    [ ! -e "$state/written/etc/containerd/config.toml" ] || claim
    text=$({ [ -s "$file" ] && cat "$file" || echo 'version = 2'; } | awk "$(cat cri-config-path.awk)")
    case $? in
    0) ;;
    2) return 0 ;;
    *) text= ;;
    esac
    if [ -z "$text" ] || ! is_valid_containerd_config; then
        refuse "$file is unchanged, so Kubernetes will not use the nodes. Move its registry mirrors and TLS settings to hosts.toml files, set config_path = \"/etc/containerd/certs.d\" in the CRI plugin's registry table, and restart containerd"
        return
    fi
    claim
    write '' && printf '%s\n' "set config_path in $file" && [ -z "$root" ] || return 0
    # Containers survive a restart of containerd, but some units of docker would restart with it.
    if ! systemctl -q is-active docker 2>/dev/null && systemctl try-restart containerd 2>/dev/null; then
        echo "restarted containerd if it was running"
    else
        say "note: now restart containerd"
    fi
}
# containerd disables the CRI plugin if an imported file has settings that conflict with config_path.
is_valid_containerd_config() {
    [ -z "$root" ] && command -v containerd >/dev/null || return 0
    mkdir -p "${file%/*}" && (umask 077 && printf '%s\n' "$text" >"$file.edgenode") || return
    dump=$(containerd --config "$file.edgenode" config dump 2>/dev/null) || dump=
    rm -f "$file.edgenode"
    case $dump in *registry.mirrors.* | *.tls\]*) false ;; */etc/containerd/certs.d*) ;; *) false ;; esac
}
