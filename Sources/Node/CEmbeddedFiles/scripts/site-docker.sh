# shellcheck shell=sh
# Makes docker pull every registry's images from the nodes of an enrolled site (docs/fleet/client-nodes.md).
. ./docker-proxy.sh
. ./dockerd.sh
. ./etc-hosts.sh

# Whether the running dockerd reads hosts.toml. Otherwise it mirrors only Docker Hub.
docker_has_mirrors() {
    case $dockerd_version:$dockerd_store in
    28.5.*:*io.containerd.snapshotter*) ;;
    *:*io.containerd.snapshotter*) [ "${dockerd_version%%.*}" -ge 29 ] 2>/dev/null ;;
    *) false ;;
    esac
}
dockerd_release() { dockerd --version 2>/dev/null | sed 's/^[^0-9]*//; s/[.].*//'; }
choose_proxy_method() {
    if [ "$root" ]; then
        [ -x "$root/etc/init.d/docker" ] && [ ! -d "$root/usr/lib/systemd/system" ] && echo init || echo systemd
    elif has_docker_unit; then
        echo systemd
    elif [ "$(dockerd_release)" -ge 23 ] 2>/dev/null; then
        echo json
    elif [ -x /etc/init.d/docker ]; then
        echo init
    else
        echo manual
    fi
}
# Prints the places where the user may have given dockerd a proxy, without the script's own changes.
proxy_sources() {
    if has_docker_unit; then
        systemctl show-environment
        systemctl show -p Environment docker
        systemctl show -p EnvironmentFiles docker | sed 's/^[^=]*=//; s/ (.*//' | while IFS= read -r path; do
            [ "$path" = "$proxy_file" ] || awk 1 "$path"
        done
    else
        for path in "$root"/etc/systemd/system/docker.service.d/*.conf "$root"/etc/default/docker "$root"/etc/conf.d/docker; do
            awk 1 "$path"
        done
    fi
    name=/etc/docker/daemon.json file=$root/etc/docker/daemon.json
    if is_own; then cat "$state/original$name"; else cat "$file"; fi
}
earlier_value() { proxy_sources 2>/dev/null | awk -v name="$1" "$(cat proxy-variable.awk)"; }
# choose_proxy REGISTRIES: sets $docker_proxy and $docker_no_proxy, unless dockerd would lose its own proxy.
choose_proxy() {
    earlier_proxy=$(earlier_value HTTPS_PROXY) earlier_list=$(earlier_value NO_PROXY) direct=localhost
    case $earlier_proxy in '' | *://*) ;; *) earlier_proxy=http://$earlier_proxy ;; esac
    if [ "${relay_proxy-}" ] && ! start_proxy; then
        refuse "docker pulls only Docker Hub's images from the nodes, because the relay cannot listen on port 4899. Free that port (see ss -ltnp), and run this again"
        return 1
    elif [ "${relay_proxy-}" ]; then
        # If the user has edited daemon.json, it shows only the script's proxy.
        [ "$earlier_proxy" = "$relay_proxy" ] || keep_earlier_proxy "$earlier_proxy" "$earlier_list" || {
            refuse "docker pulls only Docker Hub's images from the nodes, because its own proxy has no http:// URL. Give it one, and run this again"
            return 1
        }
        docker_proxy=$relay_proxy
    else
        [ "$docker_proxy" ] || earlier_proxy=${earlier_proxy:-$dockerd_proxy}
        if [ "$earlier_proxy" ] && [ -z "$docker_proxy$replace" ]; then
            refuse "docker pulls only Docker Hub's images from the nodes, because it has a proxy of its own and this machine has no relay. To replace that proxy with the node, add ?replace=yes to the URL"
            return 1
        fi
        for node in $nodes; do direct=$direct,${node#*://}; done
        # Docker Hub stays reachable for logins, pushes and as a fallback.
        direct=$direct,docker.io,docker.com,r2.cloudflarestorage.com
        # docker would pass over a mirror that it cannot reach, and take Docker Hub's image of the same name.
        for mirror in $(docker_list registry-mirrors); do
            address=${mirror#*://}
            is_node "$mirror" || direct=$direct,${address%%/*}
        done
        address=${nodes%% *} && address=${address#*://}
        case $address in *\] | *[!0-9]) address=$address:443 ;; *:*) ;; *) address=$address:443 ;; esac
        docker_proxy=http://$address
        say "note: without a relay, docker depends on the node $address, and reaches no other HTTPS server but Docker Hub and those in its NO_PROXY"
    fi
    [ "$(without_registries "$earlier_list" "$1")" = "$(without_registries "$earlier_list" '')" ] ||
        say "note: dockerd no longer uses the entries of its NO_PROXY that match a registry of the site"
    docker_no_proxy=$(without_registries "$direct,$earlier_list" "$1")
    [ "${relay_proxy-}" ] || docker_no_proxy=$(without_registries "$docker_no_proxy,$(direct_registries | tr '\n' ,)" '')
}
# Before release 25, the builder lists certs.d only when dockerd starts, so it would reject the nodes for a later registry.
# The containerd image store ignores certs.d when it requests a token, which many registries issue under their own name.
certs_d_suffices() {
    ! [ "$(dockerd_release)" -lt 25 ] 2>/dev/null && ! grep -qs '"containerd-snapshotter" *: *true' /etc/docker/daemon.json
}
install_proxy() {
    trust=''
    if [ -z "$root" ] && [ "$proxy_method" != json ] && ! certs_d_suffices; then
        trust=$(earlier_value SSL_CERT_DIR)
        trust=${nl}SSL_CERT_DIR=$builder_cas:${trust:-/etc/ssl/certs:/etc/pki/tls/certs}
    fi
    put "$proxy_file" "# The proxy through which dockerd pulls from the site's nodes. Written by edgenode's client script.
# Method: $proxy_method
HTTPS_PROXY=$docker_proxy
NO_PROXY=$docker_no_proxy$trust"
    case $proxy_method in
    systemd)
        # The last environment file overrides all other variables of a unit.
        put /etc/systemd/system/docker.service.d/zz-edgenode.conf "[Service]${nl}EnvironmentFile=-$proxy_file"
        [ "$root" ] || systemctl daemon-reload ;;
    init | manual)
        file=$root/etc/conf.d/docker
        [ -e "$file" ] || file=$root/etc/default/docker
        claim
        text=$(sed '/ # edgenode$/d' "$file" 2>/dev/null
            echo "[ ! -r $proxy_file ] || { . $proxy_file && export HTTPS_PROXY NO_PROXY SSL_CERT_DIR; } # edgenode")
        [ "$text" = "$(cat "$file" 2>/dev/null)" ] || { write '' && report 'added the proxy to ' ''; } ;;
    esac
}
# configure_docker_proxy REGISTRIES HEAD_OFFICE_NAMES: runs before docker's other files are written.
configure_docker_proxy() {
    inspect_dockerd
    if docker_has_mirrors; then
        docker_proxy=''
    elif choose_proxy "$1"; then
        proxy_method=$(choose_proxy_method)
        install_proxy
        # An entry in /etc/hosts leads to the site's own certificate, and dockerd reads the system's CAs only once.
        if [ "$ca" ] && { [ "$proxy_method" = manual ] || has_hosts; }; then
            for registry in $2; do authority "$ca" "/etc/docker/certs.d/$registry/site-ca.crt"; done
        fi
    fi
    finish docker-proxy prune
}
# configure_without_proxy PORTS HEAD_OFFICE_NAMES: takes the place of the proxy in the settings for some registries.
configure_without_proxy() {
    [ -z "$docker_proxy" ] || { say "note: dockerd keeps the proxy from an earlier run; to remove it, run uninstall first" && return; }
    inspect_dockerd
    [ "$2" ] && [ "$ca" ] && ! docker_has_mirrors || return 0
    for registry in $2; do authority "$ca" "/etc/docker/certs.d/$registry/site-ca.crt"; done
    map_head_office "$1" "$2"
}
# Takes the place of the proxy in a script that only writes settings.
# shellcheck disable=SC2034 # ask-node.sh reads $only_registries.
use_mirrors_only() {
    inspect_dockerd
    docker_has_mirrors || only_registries=docker.io
}
dockerd_uses_proxy() { [ "$dockerd_proxy $dockerd_no_proxy" = "$docker_proxy $docker_no_proxy" ]; }
# activate_docker_proxy PORTS HEAD_OFFICE_NAMES [restart]: runs after docker's files are written. The entries that
# release 0.4.0 made in /etc/hosts stay until dockerd no longer needs them.
# shellcheck disable=SC2034 # check.sh reads $outdated_dockerd.
activate_docker_proxy() {
    trust_for_builds "${registry_ca-}"
    if [ -z "$proxy_method" ] || dockerd_uses_proxy; then
        if [ "$proxy_method" ] || docker_has_mirrors; then set_hosts ''; fi
        reload_docker
    elif [ "$proxy_method" = manual ]; then
        say "note: docker cannot pull from the nodes what is neither on Docker Hub nor at the head office. Run '. /etc/default/docker' in the shell that starts dockerd, and restart dockerd"
        map_head_office "$1" "$2"
        # The node reports a rollout that needs another registry.
        # shellcheck disable=SC2034 # ask-node.sh reads it.
        [ "${relay_proxy-}" ] || only_registries=$(echo "docker.io $2" | tr ' ' ,)
    elif [ -z "$dockerd_version" ]; then
        set_hosts ''
        [ -z "$root" ] || say "note: if dockerd is running, restart it"
    elif [ -z "$3" ] && ! can_restart_dockerd; then
        reload_docker
        outdated_dockerd=$(dockerd_start)
        refuse "docker pulls from the nodes only after a restart of dockerd, which stops the running containers. Restart it at a convenient time, or add ?restart=yes to the URL"
    elif ! restart_dockerd; then
        outdated_dockerd=$(dockerd_start)
        refuse "docker pulls from the nodes only after a restart of dockerd, and the script could not restart it. Restart it yourself"
    elif dockerd_uses_proxy; then
        set_hosts ''
    else
        refuse "dockerd does not use the proxy $docker_proxy. Remove its options --https-proxy and --no-proxy, if any, and restart it"
    fi
}
