# shellcheck shell=bash
# The relay of an edgenode client. systemd runs it without privileges for each connection, which is its standard input and output.
# The argument "node" passes the connection to the first node that answers. "proxy" serves a CONNECT request of dockerd.
export LC_ALL=C
folder=${0%/*} marks=/run/edgenode-relay
# This is long enough for one lost SYN packet.
node_timeout=1.3

# connect HOST:PORT SECONDS: opens descriptor 3. bash has no connect timeout, so a signal interrupts the call.
connect() {
    local host=${1%:*} caller=$BASHPID timer result
    host=${host#\[} target=$1
    trap : ALRM
    { sleep "$2" && while kill -ALRM "$caller"; do sleep 0.1; done; } <&- >&- 2>&- 3>&- &
    timer=$!
    { exec 3<>"/dev/tcp/${host%\]}/${1##*:}"; } 2>/dev/null
    result=$?
    trap '' ALRM
    kill "$timer"
    wait "$timer" 2>/dev/null
    return "$result"
}
# is_recent MARK SECONDS
is_recent() {
    local now marked
    read -r now _ </proc/uptime
    { read -r marked _ <"$marks/$1"; } 2>/dev/null && ((${now%.*} - ${marked%.*} < $2))
}
mark() { cat /proc/uptime >"$marks/$1"; }
# A change of the mark "unreachable" starts a refresh.
connect_node() {
    # docker opens a connection for each request.
    if is_recent "$1" 30; then
        connect "$1" 0.2
        return
    fi
    connect "$1" "$node_timeout" && return
    echo "the node at $1 is unreachable" >&2
    mark "$1"
    is_recent unreachable 5 || mark unreachable
    return 1
}
# Sets $nodes to the nodes in the order in which to try them: those that have just failed come last.
read_nodes() {
    local node failed=()
    nodes=()
    [[ -r $folder/nodes ]] || return 0
    while read -r node; do
        if is_recent "$node" 30; then failed+=("$node"); else nodes+=("$node"); fi
    done <"$folder/nodes"
    nodes+=("${failed[@]}")
}
# Copies both directions until one ends. bash cannot enable TCP keepalive, so a probe notices a server that was switched off.
copy() {
    cat <&0 >&3 2>/dev/null &
    cat <&3 2>/dev/null &
    while sleep 15 && { connect "$target" 5 || connect "$target" 5; }; do exec 3>&-; done <&- >&- 3>&- &
    wait -n
    # systemd ends the other processes.
    exit 0
}
# read_head: reads an HTTP head from standard input, and sets $first to the words of its first line.
read_head() {
    local line count
    read -r -n 2048 -t "$1" line || return
    read -r -a first <<<"${line%$'\r'}"
    for ((count = 0; count < 100; count++)); do
        read -r -n 8192 -t "$1" line || return
        [[ ${line%$'\r'} ]] || return 0
    done
    return 1
}
# open_tunnel HOST:PORT SECONDS [HEADER]: sends CONNECT on descriptor 3, and closes it unless the answer is 200.
open_tunnel() {
    printf 'CONNECT %s HTTP/1.1\r\nHost: %s\r\n%s\r\n' "$1" "$1" "${3:+$3$'\r\n'}" >&3 && read_head "$2" <&3 && [[ ${first[1]} == 200 ]] && return
    exec 3>&-
    return 1
}
accept() {
    printf 'HTTP/1.1 200 Connection established\r\n\r\n'
    copy
}
# reject STATUS: dockerd shows the text of the status in its error message.
reject() {
    printf 'HTTP/1.1 %s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n' "$1"
    exit 0
}
ipv4_number() {
    [[ $1 =~ ^([0-9]+)[.]([0-9]+)[.]([0-9]+)[.]([0-9]+)$ ]] &&
        echo $((10#${BASH_REMATCH[1]} << 24 | 10#${BASH_REMATCH[2]} << 16 | 10#${BASH_REMATCH[3]} << 8 | 10#${BASH_REMATCH[4]}))
}
# bypasses_proxy HOST:PORT: applies dockerd's earlier NO_PROXY as Go does.
bypasses_proxy() {
    local host=${1%:*} entry entries address network
    IFS=', ' read -r -a entries <<<"${EARLIER_NO_PROXY,,}"
    for entry in "${entries[@]}"; do
        if [[ $entry =~ /([0-9]+)$ ]]; then
            address=$(ipv4_number "$host") && network=$(ipv4_number "${entry%/*}") &&
                (((address ^ network) >> (32 - 10#${entry##*/}) == 0)) && return
            continue
        fi
        [[ $entry != '*' ]] || return 0
        entry=${entry#\*}
        case $host in "$entry" | *".${entry#.}") return 0 ;; esac
        case $1 in "$entry" | *".${entry#.}") return 0 ;; esac
    done
    return 1
}
# Opens a tunnel to HOST:PORT through dockerd's earlier proxy.
connect_through_proxy() {
    local proxy=${EARLIER_PROXY#http://} login header=''
    if [[ $proxy == *@* ]]; then
        login=${proxy%@*} proxy=${proxy##*@}
        login=${login//\\/\\\\}
        header="Proxy-Authorization: Basic $(printf '%b' "${login//%/\\x}" | base64 | tr -d '\n')"
    fi
    proxy=${proxy%%/*}
    [[ $proxy =~ :[0-9]+$ ]] || proxy=$proxy:80
    connect "$proxy" 30 && open_tunnel "$1" 60 "$header"
}
# Whether a process of root has the other end of the connection. The kernel also lists a closed socket as root's, but without an inode.
is_from_root() {
    local socket attempt owner
    socket=$(readlink "/proc/$$/fd/0")
    # A row can be missed while other connections come and go.
    for ((attempt = 0; attempt < 3; attempt++)); do
        owner=$(awk -v socket="$socket" '
            $10 != 0 { owners[$2, $3] = $8 }
            "socket:[" $10 "]" == socket { peer = $3 SUBSEP $2 }
            END { print owners[peer] }' /proc/net/tcp)
        [[ -z $owner ]] || break
    done
    [[ $owner == 0 ]]
}
serve_proxy() {
    local wanted node
    # Other users would reach any host as the relay's user, and could use the password of dockerd's earlier proxy.
    is_from_root || { read_head 1; reject "403 This proxy serves only dockerd"; }
    read_head 30 || exit 0
    [[ ${first[0]} == CONNECT && ${first[1]} =~ ^[][A-Za-z0-9._:-]+:[0-9]{1,5}$ ]] || reject '405 Only CONNECT is supported'
    wanted=${first[1],,}
    # dockerd's mirrors are the nodes themselves. It tries the next one after an error.
    for node in "${nodes[@]}"; do
        [[ $node == "$wanted" ]] || continue
        connect_node "$wanted" && accept
        reject '502 The edgenode node is unreachable'
    done
    if grep -qsFx -e "$wanted" -e "${wanted%:443}" "$folder/tunnels"; then
        for node in "${nodes[@]}"; do connect_node "$node" && open_tunnel "$wanted" 10 && accept; done
    fi
    if [[ ${EARLIER_PROXY-} ]] && ! bypasses_proxy "$wanted"; then
        connect_through_proxy "$wanted" && accept
        reject "502 The earlier proxy of dockerd did not connect to $wanted"
    fi
    if grep -qsF " ${wanted%:*} # from DNS" /etc/hosts; then
        connect "$wanted" 3 && accept
        # The registry may have moved, so wait for a refresh of its entry.
        mark unreachable && sleep 3
    fi
    connect "$wanted" 30 && accept
    reject "502 Cannot connect to $wanted"
}

read_nodes
[[ $1 != proxy ]] || serve_proxy
for node in "${nodes[@]}"; do connect_node "$node" && copy; done
exit 0
