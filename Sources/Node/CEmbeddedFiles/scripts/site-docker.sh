# shellcheck shell=sh
# Makes docker pull hosted images from the nodes of an enrolled site (docs/reference/clients.md).
. ./etc-hosts.sh

docker_remedy='Use docker 29 or later with the containerd image store, and run this again'
# Whether the running dockerd reads hosts.toml. Otherwise it mirrors only Docker Hub.
docker_has_mirrors() {
    [ -z "$root" ] && info=$(docker info --format '{{.ServerVersion}} {{.DriverStatus}}' 2>/dev/null) || return
    case $info in *io.containerd.snapshotter*) [ "${info%%.*}" -ge 29 ] 2>/dev/null ;; *) false ;; esac
}
node_addresses() {
    for node in $nodes; do
        host=${node#*://}
        case $host in
        \[*) host=${host#\[} && echo "${host%%\]*}" ;;
        *[!0-9.:]*) getent ahostsv4 "${host%:*}" ;;
        *) echo "${host%:*}" ;;
        esac
    done | awk '!seen[$1]++ { print $1 }'
}
# Whether edgenode may run on this machine, and so must reach the real head office.
runs_node() {
    [ ! -d "$root/etc/edgenode" ] || return 0
    [ -z "$root" ] || return 1
    for address in $addresses; do
        case $address in 127.* | ::1) return 0 ;; esac
        case " $(hostname -I 2>/dev/null) " in *" $address "*) return 0 ;; esac
    done
    return 1
}
# In /etc/hosts, Go's resolver matches a name with a trailing dot and glibc does not. Such an entry therefore applies
# to dockerd and not to the node, unless Go defers to glibc or a local DNS server republishes the file.
has_separate_resolvers() {
    case $1 in *.local) return 1 ;; *.*) ;; *) return 1 ;; esac
    cat "$root/etc/nsswitch.conf" "$root/etc/resolv.conf" 2>/dev/null | awk '
        function require(pattern) { for (i = 2; i <= NF; i++) if ($i !~ pattern) exit 1 }
        { sub(/#.*/, "") }
        $1 == "hosts:" { require("^(files|dns|myhostname|mdns4_minimal|.NOTFOUND=return.)$"); if ($2 != "files") exit 1 }
        $1 == "options" { require("^(ndots:|timeout:|attempts:|rotate)") }
        $1 == "nameserver" && $2 ~ /^(127[.]|::1$)/ { exit 1 }'
}
# map_registries PORTS REGISTRY...: points the registries' host names at the nodes, which listen on PORTS.
map_registries() {
    ports=$1 entries='' mapped='' addresses=$(node_addresses) && shift
    ! docker_has_mirrors || set --
    for registry in "$@"; do
        host=${registry%:*} port=443 dot=''
        [ "$host" = "$registry" ] || port=${registry##*:}
        problem="docker will not pull $registry from the site's nodes, because it mirrors only Docker Hub and"
        case ${host%%\[*} in *[!0-9.]*) ;; *)
            refuse "$problem /etc/hosts cannot redirect an IP address. $docker_remedy, or give the head office a DNS name"
            continue ;;
        esac
        case " $ports " in *" $port "*) ;; *)
            refuse "$problem the nodes do not listen on port $port. $docker_remedy, or add that port to node.listen on the site's nodes"
            continue ;;
        esac
        [ "$addresses" ] || { refuse "$problem the nodes' names have no IPv4 address. Run this with a node's address in the URL" && continue; }
        if runs_node; then
            dot=.
            has_separate_resolvers "$host" || {
                refuse "$problem an entry in /etc/hosts would cut off edgenode on this machine from the head office. $docker_remedy"
                continue
            }
        fi
        for address in $addresses; do entries="$entries$address $host$dot # edgenode$nl"; done
        mapped="$mapped $host"
    done
    set_hosts "$entries" || return
    for host in $mapped; do
        printf '%s\n' "$root/etc/hosts maps $host to the site's nodes, because this docker mirrors only Docker Hub; other programs on this machine may use that entry too"
    done
}
# A reload leaves the containers running.
reload_docker() {
    [ -z "$root" ] || return 0
    if systemctl -q is-active docker 2>/dev/null && systemctl reload docker; then
        echo "reloaded docker"
    else
        say "note: if dockerd is running, reload it"
    fi
}
