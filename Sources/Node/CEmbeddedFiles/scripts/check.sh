# shellcheck shell=sh
# The last step: pulls the node's built-in image through each configured client (docs/reference/client-script.md#the-final-check). Each pull has a new tag, and counts only if a node confirms that it has served that tag.
. ./files.sh

configured='' uses_cri='' answering='' silent='' has_checked='' check_failure='' failed_clients=''
containerd_socket=/run/containerd/containerd.sock
# The dockerd_start of a dockerd that needs a restart to use its proxy.
outdated_dockerd=''
# Each prints a text that changes whenever one of its daemons starts.
dockerd_start() { stat -c %y /var/run/docker.pid 2>/dev/null; }
daemon_starts() { echo "started $(dockerd_start)/$(stat -c %y "$containerd_socket" 2>/dev/null)"; }
is_present() { command -v "$1" >/dev/null 2>&1; }
unchecked() { printf '%s\n' "not checked: $1"; }
fail_check() {
    refuse "$1"
    check_failure=${check_failure:-$1}
    case "$failed_clients " in *" $client "*) ;; *) failed_clients=$failed_clients${client:+ $client} ;; esac
}
# curl_directly URL [OPTION...]
curl_directly() { curl -q -sS --noproxy '*' --connect-timeout 3 -m 10 ${check_ca:+--cacert "$check_ca"} "$@" </dev/null; }
# Sets $answering to the nodes that can confirm a pull, and fails if the clients would ask one that cannot.
find_answering_nodes() {
    for node in $nodes; do
        code=$(curl_directly "$node/client-config/check" -o "$scratch/answer" -w '%{http_code}' 2>"$scratch/error")
        case $?:$code:$answering in
        0:200:*) answering="$answering $node" ;;
        *:*:?*) ;;
        0:404:) unchecked "any client, because $node runs an earlier release; upgrade it and run this again" && return 1 ;;
        0:40[13]:) unchecked "any client, because $node says: $(head -n 1 "$scratch/answer" | printable)" && return 1 ;;
        0:*) silent="${silent:+$silent; }$node: HTTP status $code" ;;
        *) silent="${silent:+$silent; }$node: $(head -n 1 "$scratch/error")" ;;
        esac
    done
    [ -z "$answering" ] || return 0
    # Elsewhere, a machine may be set up before its node.
    [ "$is_site" ] || { unchecked "any client, because no node answers ($silent)" && return 1; }
    fail_check "no node answers ($silent). Check the address and the firewall, run edgenode doctor on the node, and run this again"
    return 1
}
was_served() {
    for node in $answering; do
        [ "$(curl_directly "$node/client-config/check?tag=$tag" 2>/dev/null)" != served ] || return 0
    done
    return 1
}
# check_pull CLIENT FUNCTION REGISTRY REMEDY: FUNCTION pulls $image and removes it. It exits with 69 if it cannot try.
check_pull() {
    tag=t$(od -An -N8 -tx1 /dev/urandom | tr -d ' \n')
    image=$3/edgenode--builtin/check:$tag
    "$2" >"$scratch/output" 2>&1 </dev/null
    code=$?
    # BusyBox's timeout has the status of the terminated command.
    [ "$code" != 143 ] || code=124
    cause=$(sed '/^[[:space:]]*$/d' "$scratch/output" | tail -n 1 | printable | cut -c 1-600)
    [ "$code" != 124 ] || cause='no result within 30 s'
    if was_served; then
        [ "$code" != 0 ] || { has_checked=yes && printf '%s\n' "checked: $1 pulls $3 from the node" && return; }
        ! is_stopped_by_policy "$2" ||
            { has_checked=yes && printf '%s\n' "checked: $1 reaches the node for $3, and its policy rejects the unsigned test image" && return; }
        fail_check "$1 reaches the node, but cannot complete a pull ($cause). Fix that error on this machine and run this again"
    elif [ "$code" = 69 ] || is_stopped_by_policy "$2"; then
        unchecked "$1, because $cause"
    elif [ "$code" = 124 ] && [ "$silent" ]; then
        unchecked "$1, because it waits for a node that does not answer ($silent)"
    else
        [ "$code" != 0 ] || cause='it went to the registry itself'
        fail_check "$1 does not pull $3 from the node ($cause). $4, and run this again"
    fi
}
# is_stopped_by_policy FUNCTION: whether the pull that has failed succeeds under a signature policy that accepts every image.
is_stopped_by_policy() {
    [ "$1" = pull_with_containers_tool ] && [ "$code" != 0 ] && [ "$code" != 124 ] || return 1
    echo '{"default": [{"type": "insecureAcceptAnything"}]}' >"$scratch/policy.json"
    "$1" "$scratch/policy.json" >/dev/null 2>&1 </dev/null
}
# then_remove COMMAND...: cleans up, and keeps the status of the previous command.
then_remove() {
    result=$?
    timeout 10 "$@" >/dev/null 2>&1
    return $result
}
pull_with_docker() {
    DOCKER_CONTENT_TRUST=0 timeout 30 docker pull "$image"
    then_remove docker rmi "$image"
}
# A fetch needs no snapshotter.
pull_with_ctr() {
    timeout 30 ctr -n edgenode-check content fetch --hosts-dir "$check_hosts" "$image" >/dev/null
    then_remove ctr -n edgenode-check images rm --sync "$image"
    then_remove ctr namespaces rm edgenode-check
}
# call_cri METHOD SECONDS: sends $image to CRI's image service as the kubelet does, and prints the response's headers.
call_cri() {
    # A gRPC frame with the message {1: {1: image}}. Each length has two bytes, which protobuf allows.
    frame="\\0\\0\\0$(octal $(((${#image} + 6) / 256)) $(((${#image} + 6) % 256)))"
    for size in $((${#image} + 3)) ${#image}; do frame="$frame\\n$(octal $((size % 128 + 128)) $((size / 128)))"; done
    # shellcheck disable=SC2059 # The frame consists of escape sequences.
    printf "$frame%s" "$image" | curl -q -sS -m "$2" -D - -o /dev/null --noproxy '*' --http2-prior-knowledge \
        --unix-socket "$containerd_socket" -H 'Content-Type: application/grpc' -H 'TE: trailers' --data-binary @- \
        "http://localhost/runtime.v1.ImageService/$1"
}
octal() { printf '\\%03o' "$@"; }
pull_with_cri() {
    # For a moment after a restart, the plugin answers with gRPC's status UNKNOWN or UNAVAILABLE.
    for _ in 1 2 3 4 5 6 7 8 9 10; do
        case $(call_cri ImageStatus 2 2>&1) in *'grpc-status: 2'* | *'grpc-status: 14'*) sleep 1 ;; *) break ;; esac
    done
    reply=$(call_cri PullImage 30)
    [ $? != 28 ] || return 124
    case $reply in
    *'grpc-status: 0'*) call_cri RemoveImage 10 >/dev/null || true ;;
    *'grpc-status: 12'*) echo 'the plugin is not running' && return 69 ;;
    *grpc-status:*) printf '%s\n' "$reply" | sed -n 's/^grpc-message: //p' && return 1 ;;
    *) echo 'this curl cannot call it' && return 69 ;;
    esac
}
# pull_with_containers_tool [POLICY]: the storage is temporary. The file POLICY replaces the signature policy.
pull_with_containers_tool() {
    policy=${1-}
    if [ "$tool" = skopeo ]; then
        timeout 30 skopeo ${policy:+--policy "$policy"} copy "docker://$image" "dir:$scratch/image"
    else
        set -- timeout 30 "$tool" --root "$scratch/root" --runroot "$scratch/run" --storage-driver vfs
        # A tool that does not start is like a daemon that is not running: no setting of the script is the cause.
        "$@" images >/dev/null || return 69
        "$@" pull ${policy:+--signature-policy "$policy"} "$image"
    fi
}
pull_with_go() {
    home=~root
    [ ! -e "$state/go/root/own-proxy" ] || { echo 'root keeps its own GOPROXY' && return 69; }
    # The fallback would hide the node's error.
    proxies=$(cd / && env -i PATH="$PATH" HOME="$home" GOTOOLCHAIN=local go env GOPROXY | sed 's/^/GOPROXY=/' |
        without_public_proxies | sed 's/^GOPROXY=//; s/[,|]direct$//')
    (cd / && timeout 30 env -i PATH="$PATH" HOME="$home" GO111MODULE=on GOTOOLCHAIN=local GOFLAGS=-modcacherw GOCACHE="$scratch/go" \
        GOMODCACHE="$scratch/modules" GOPROXY="$proxies" GONOSUMDB=edgenode.invalid go list -m "edgenode.invalid/check@v0.0.0-$tag")
}
# Each prints why its client does not pull a registry from the nodes, and fails unless the user's settings prevent it.
docker_bypass() {
    [ "$1" = docker.io ] && [ -e "$state/clients/docker" ] && own_mirror_reason && return
    [ "${docker_proxy-}" ] && [ "$1" != docker.io ] && [ ! -e "/etc/docker/certs.d/$1/edgenode.crt" ] && is_direct "$1" && direct_reason "$1"
}
podman_bypass() { grep -sF "# $1 is not pulled" /etc/containers/registries.conf.d/edgenode.conf | sed 's/^#/for podman,/' | grep .; }
check_docker_pulls() {
    [ -z "$outdated_dockerd" ] || return 0
    # Any request would start a dockerd that systemd activates on demand.
    if { systemctl -q is-active docker.socket && ! systemctl -q is-active docker; } 2>/dev/null ||
        ! { [ "${DOCKER_HOST-}" ] || [ -S /var/run/docker.sock ]; } ||
        ! mirrors=$(timeout 10 docker info --format '{{.ServerVersion}} {{.RegistryConfig.Mirrors}}' 2>/dev/null </dev/null); then
        unchecked 'docker, because it is not running'
    elif [ "$is_site" ]; then
        for registry in $check_registries; do
            [ "${only_registries-}" != docker.io ] || [ "$registry" = docker.io ] || continue
            reason=$(docker_bypass "$registry") && unchecked "$reason" && continue
            check_pull docker pull_with_docker "$registry" 'Restart dockerd when its containers may stop, check its proxy settings'
            case $failed_clients in *docker*) break ;; esac
        done
    elif reason=$(docker_bypass docker.io); then
        unchecked "$reason"
    else
        case $mirrors in
        *"${nodes%% *}"*) check_pull docker pull_with_docker docker.io "Add the node to dockerd's NO_PROXY if it has a proxy" ;;
        *) unchecked 'docker, because it has not read the new settings; reload it and run this again' ;;
        esac
    fi
}
check_containerd_pulls() {
    if ! { [ -S "$containerd_socket" ] && timeout 10 ctr version >/dev/null 2>&1 </dev/null; }; then
        unchecked 'containerd, because it is not running or ctr is missing'
        return
    fi
    registry=${check_registries%% *}
    check_pull ctr pull_with_ctr "$registry" "Check the files in $check_hosts/$registry, add the node to NO_PROXY if you use a proxy"
    if [ "$uses_cri" ]; then
        check_pull "containerd's CRI plugin" pull_with_cri "$registry" "Restart containerd, check that its config_path is $check_hosts alone and that its NO_PROXY lists the node"
    elif is_present kubelet; then
        unchecked "containerd's CRI plugin, because this script has not set its config_path"
    fi
}
check_podman_pulls() {
    for tool in podman skopeo buildah ''; do ! is_present "$tool" || break; done
    [ "$tool" ] || { unchecked 'podman, because it is not installed' && return; }
    for registry in $check_registries; do
        podman_bypass "$registry" >/dev/null && continue
        # A registry that the machine blocks or redirects has no mirror. At a site, that is a failure.
        [ "$is_site" ] || grep -qs "^location = \".*/$(printf %s "$registry" | tr : .)\"" /etc/containers/registries.conf.d/edgenode.conf || continue
        check_pull "$tool" pull_with_containers_tool "$registry" 'Add the node to the files that override /etc/containers/registries.conf.d/edgenode.conf, or to NO_PROXY if you use a proxy'
        return
    done
    unchecked "$tool, because the node is not its mirror for $check_registries"
}
# check_clients SITE CA HOSTS_DIR REGISTRIES: SITE is "site" or empty. Docker pulls from all REGISTRIES, others from the first.
# shellcheck disable=SC2154 # ask-node.sh sets $restart_pending.
check_clients() {
    is_site=$1 check_ca=$2 check_hosts=$3 check_registries=$4 client='' checked_daemons=$(daemon_starts)
    [ -z "$root" ] && [ "$configured" ] || return 0
    [ "$outdated_dockerd" = "$(dockerd_start)" ] || outdated_dockerd=''
    [ -z "$outdated_dockerd" ] || { client=docker && fail_check "$restart_pending"; client=''; }
    if ! { is_present curl && is_present timeout && scratch=$(mktemp -d); }; then
        unchecked 'any client, because that needs curl, timeout and a temporary directory'
        return
    fi
    ! find_answering_nodes || for client in $configured; do
        case $client:$check_registries in
        go:*) check_pull go pull_with_go modules "Check root's go env GOPROXY, make the system trust ${check_ca:-the CA of the node}" ;;
        *:) unchecked "$client, because the node mirrors no registry for it" ;;
        docker:*) check_docker_pulls ;;
        containerd:*) check_containerd_pulls ;;
        podman:*) check_podman_pulls ;;
        *) unchecked "$client, because this script cannot pull through it" ;;
        esac
    done
    rm -rf "$scratch"
}
# Tells the node the result. With a relay, a failure is stored, so that the refresh keeps reporting it.
# shellcheck disable=SC2154 # start_relay sets the variables.
report_check() {
    [ -z "$root" ] && [ "${first_node-}" ] || return 0
    outcome=ok refreshes=no
    [ "$status" = 0 ] || outcome=$(printf '%s\n' "${check_failure:-${refusal:-the setup script failed; run it again to see why}}" | head -n 1)
    [ -z "$relay_url" ] || { refreshes=yes && store_check && store "$relay_dir/result" "$outcome"; }
    # No pull can show that any other failure has ended, so it lasts until the script runs again.
    [ -z "$relay_url" ] || [ "$status" = 0 ] || [ "$check_failure" ] || store "$relay_dir/refusal" "$outcome"
    ask_node "$first_node" "$check_ca" "refresh=$refreshes" "$outcome" || true
}
store_check() {
    [ "$check_failure" ] || { rm -f "$relay_dir/failed-check" && return; }
    write_lines "$relay_dir/failed-check" "$check_failure" "${failed_clients:-$configured}" "$uses_cri" "$check_registries" \
        "$checked_daemons" "$outdated_dockerd"
}
# repeat_failed_check CA: prints the stored failure. The pulls are repeated every five minutes and after a restart of
# dockerd or containerd, until they succeed.
repeat_failed_check() (
    [ -s "$relay_dir/failed-check" ] || { cat "$relay_dir/refusal" 2>/dev/null; return 0; }
    { read -r earlier && read -r configured && read -r uses_cri && read -r names && read -r daemons && read -r outdated_dockerd; } <"$relay_dir/failed-check"
    if [ "$daemons" != "$(daemon_starts)" ] || [ "$(find "$relay_dir/failed-check" -mmin +5)" ]; then
        nodes=$relay_url
        check_clients site "$1" /etc/containerd/certs.d "$names" >/dev/null 2>&1
        [ "$check_failure" ] || [ "$has_checked" ] || [ "$earlier" = "$restart_pending" ] || check_failure=$earlier
        store_check
        earlier=$check_failure
    fi
    printf '%s\n' "$earlier"
)
