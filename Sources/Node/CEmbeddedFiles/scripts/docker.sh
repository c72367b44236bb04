# shellcheck shell=sh
# Installs docker's settings: daemon.json, and a hosts.toml for each registry.
. ./hosts.sh

json_functions="$(cat json.awk)"
# merge_json PATH TEXT: adds the lists of TEXT to a JSON file, and leaves the rest of it unchanged.
merge_json() {
    file=$root$1 wanted=$2 change='added the node to'
    if reason=$(own_mirror_reason); then
        say "note: $reason. $package_hint"
        wanted=$(printf '%s\n' "$wanted" | sed '/"registry-mirrors"/d') change=updated
    fi
    find_base
    text=$([ ! -s "$base" ] || printf '%s\n' "$wanted" | awk "$json_functions""$(cat merge-json.awk)" - "$base") || text=
    # docker-proxy.sh sets $docker_proxy.
    if [ "${docker_proxy-}" ]; then wanted=$(with_proxy "$wanted") text=${text:+$(with_proxy "$text")}; fi
    merged "$change"
}
# docker_list KEY [FILE]: prints the distinct strings of a list in daemon.json, without a trailing slash.
docker_list() {
    set -- "$1" "${2:-$root/etc/docker/daemon.json}"
    [ ! -s "$2" ] || awk -v key="\"$1\"" "$json_functions""$(cat json-list.awk)" "$2"
}
# Fails unless the first mirror that the user has given docker is not a node. It may have other images than Docker Hub.
own_mirror_reason() (
    name=/etc/docker/daemon.json && file=$root$name
    if is_own; then file=$state/original$name; fi
    first=$(docker_list registry-mirrors "$file" | sed -n 1p)
    [ "$first" ] && ! is_node "$first" && echo "docker pulls docker.io without the nodes, because $name has a mirror of its own"
)
# Takes back a hosts.toml that an earlier run has written, also if this run keeps the other earlier files.
release_docker_hosts() {
    [ -e "$state/written$1" ] || return 0
    list=$state/clients/docker
    grep -vFx -e "$1" "$list" | replace_file "$list"
    release "$1"
}
# dockerd does not start if a setting is both a flag and a key of daemon.json.
check_docker() {
    for place in "$root"/etc/default/docker "$root"/etc/sysconfig/docker "$root"/etc/conf.d/docker \
        "$root"/etc/systemd/system/docker.service "$root"/etc/systemd/system/docker.service.d/*.conf \
        "$root"/lib/systemd/system/docker.service "$root"/usr/lib/systemd/system/docker.service; do
        [ -f "$place" ] || continue
        awk '!/^[ \t]*[#;]/ && /--(insecure-registry|registry-mirror)/ { exit 1 }' "$place" && continue
        refuse "docker is unchanged: $place sets --insecure-registry or --registry-mirror, which the node's settings would conflict with. Move these flags to /etc/docker/daemon.json and run this again"
        return 1
    done
}
is_insecure() {
    for entry in $insecure; do [ "${entry#*://}" != "$1" ] || return 0; done
    return 1
}
# Appends a host to $more: its URL, and the name of its directory in certs.d.
add_docker_host() {
    tls_keys "/etc/docker/certs.d/$2" "../$2/" || return
    ! is_insecure "$2" || keys="$keys${nl}skip_verify = true"
    more="$more$nl${nl}[host.\"$1\"]${nl}capabilities = [\"pull\", \"resolve\"]$keys"
}
# docker ignores insecure-registries and registry-mirrors for a registry that has a hosts.toml, so they are copied.
put_docker_hosts() {
    registry=${1%/*} && registry=${registry##*/}
    if [ "$registry" = docker.io ] && own_mirror_reason >/dev/null; then
        release_docker_hosts "$1"
        return
    fi
    insecure=$(docker_list insecure-registries) content=$2 more=
    for entry in $insecure; do
        case ${entry#*://} in 127.0.0.0/8 | ::1/128) ;; */*)
            refuse "no hosts.toml was written for docker: it would disable the network $entry in insecure-registries of /etc/docker/daemon.json. List those registries by name there and run this again"
            return ;;
        esac
    done
    if [ "$registry" = docker.io ]; then
        for mirror in $(docker_list registry-mirrors); do
            case " $nodes " in *" $mirror "*) continue ;; esac
            host=${mirror#*://}
            add_docker_host "$mirror" "${host%%/*}" || return
        done
    fi
    # With override_path, the server is a node.
    if is_insecure "$registry" && [ "$content" = "${content#*"${nl}override_path = "}" ]; then
        # Insecure means https without verification, then plain http.
        rest=${content#*"${nl}server = "}
        host=${rest%%"$nl"*} && host=${host#*://} && host=${host%\"}
        add_docker_host "https://$host" "$registry" || return
        content="${content%%"$nl"*}${nl}server = \"http://$host\"${nl}skip_verify = true$nl${rest#*"$nl"}"
    fi
    put_hosts "$1" "$content$more"
}
