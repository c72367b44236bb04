# shellcheck shell=sh
# Maintains the lines of /etc/hosts that end with "# edgenode". Other programs edit that file too. The lines are the last
# resort for a dockerd without a proxy, such as one before release 23 that no init system starts.
. ./files.sh

# The lines of addresses.sh have a further comment.
redirects='^[^#]* # edgenode$'
has_hosts() { grep -qs "$redirects" "$root/etc/hosts"; }
# set_hosts LINES [PATTERN]: replaces the lines that lead to the nodes, or those that match. LINES is empty or ends with a line feed.
set_hosts() {
    file=$root/etc/hosts pattern=${2:-$redirects}
    [ "$(grep -s "$pattern" "$file")" != "${1%"$nl"}" ] || return 0
    # The first entry of a name wins.
    if text=$([ ! -e "$file" ] || sed "/$pattern/d" "$file") && make_state && write_lines "$file" "$1$text"; then
        [ "$1" ] || printf '%s\n' "removed the entries of edgenode from $file"
    else
        refuse "cannot write $file; run this as root"
        return 1
    fi
}
# Prints the reason why /etc/hosts cannot send $registry to nodes that listen on the ports in $1.
hosts_obstacle() {
    port=443
    [ "${registry%:*}" = "$registry" ] || port=${registry##*:}
    case ${registry%%\[*} in *[!0-9.:]*) ;; *) echo "it is an IP address" && return ;; esac
    case " $1 " in *" $port "*) ;; *) echo "the nodes do not listen on port $port" && return ;; esac
    if [ -z "$addresses" ]; then
        echo "the nodes have no IPv4 address"
    elif [ -e /var/lib/edgenode/site ] || printf '%s\n' "$addresses" | grep -q '^127[.]'; then
        echo "the node on this machine must reach the head office"
    elif grep -Eqsri '^manage_etc_hosts: *"?(true|template)' /etc/cloud /var/lib/cloud/instance/ ||
        grep -qs manage_etc_hosts /etc/hosts; then
        echo "cloud-init rewrites that file"
    fi
}
# map_head_office PORTS REGISTRIES: points the head office's names at the nodes, which listen on PORTS.
map_head_office() {
    entries='' addresses=$(for node in $nodes; do
        host=${node#*://} && getent ahostsv4 "${host%:*}"
    done | awk '!seen[$1]++ { print $1 }')
    for registry in $2; do
        obstacle=$(hosts_obstacle "$1")
        [ -z "$obstacle" ] || { refuse "without its proxy, docker cannot pull $registry from the nodes: /etc/hosts is no help, because $obstacle" && return; }
        for address in $addresses; do entries="$entries$address ${registry%:*} # edgenode$nl"; done
    done
    set_hosts "$entries" && [ "$entries" ] && echo "/etc/hosts maps the head office to the nodes, for all programs, while dockerd has no proxy"
}
