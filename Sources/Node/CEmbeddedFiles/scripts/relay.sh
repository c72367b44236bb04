# shellcheck shell=sh
# Installs and removes the relay and the refresh timer of a client at an enrolled site (docs/fleet/client-nodes.md).
# shellcheck disable=SC2034 # The files that source this one use $relay_url and $relay_proxy.
. ./files.sh
. ./ask-node.sh

# The relay's URLs for clients and for dockerd's HTTPS proxy setting. They are empty on a machine without a relay.
relay_url='' relay_proxy=''
relay_dir=/etc/edgenode-relay
relay_units='edgenode-relay.socket edgenode-refresh.timer edgenode-refresh.path'

# store PATH TEXT: replaces a file, unless it is up to date.
store() { { [ -f "$1" ] && [ "$(cat "$1")" = "$2" ]; } || write_lines "$1" "$2"; }
# store_unit PATH LINE...
store_unit() {
    unit=$1 && shift
    store "$unit" "$(printf '%s\n' "$@")"
}
# Keeps a refresh and a setup script from running at the same time. A user who could open the file could hold the lock.
lock_settings() {
    ! command -v flock >/dev/null || { (umask 077 && : >>/run/edgenode-client.lock) && exec 9>>/run/edgenode-client.lock && flock 9; }
}
# store_socket DIRECTORY NAME PORT PROGRAM MODE: writes the units that run the relay for each connection to a port.
store_socket() {
    [ "$5" = proxy ] && settings="EnvironmentFile=-${4%/*}/earlier-proxy" || settings=''
    store_unit "$1/$2.socket" '[Unit]' "Description=edgenode relay ($5)" \
        '[Socket]' "ListenStream=127.0.0.1:$3" Accept=yes NoDelay=yes MaxConnections=1024 TriggerLimitIntervalSec=0 \
        '[Install]' WantedBy=sockets.target &&
        store_unit "$1/$2@.service" '[Unit]' "Description=edgenode relay connection ($5)" CollectMode=inactive-or-failed \
            '[Service]' "ExecStart=$(command -v bash) $4 $5" ${settings:+"$settings"} \
            StandardInput=socket StandardError=journal SyslogLevel=notice LogLevelMax=notice \
            DynamicUser=yes User=edgenode-relay RuntimeDirectory=edgenode-relay RuntimeDirectoryPreserve=yes
}
# store_refresh_units DIRECTORY
store_refresh_units() {
    store_unit "$1/edgenode-refresh.service" '[Unit]' 'Description=Refresh the edgenode client settings' StartLimitIntervalSec=0 \
        '[Service]' Type=oneshot "ExecStart=/bin/sh $relay_dir/refresh.sh" TimeoutStartSec=5min TimeoutStopSec=2s \
        SyslogLevel=notice LogLevelMax=notice &&
        store_unit "$1/edgenode-refresh.timer" '[Unit]' 'Description=Refresh the edgenode client settings every minute' \
            '[Timer]' OnActiveSec=20s OnUnitInactiveSec=55s AccuracySec=5s '[Install]' WantedBy=timers.target &&
        store_unit "$1/edgenode-refresh.path" '[Unit]' 'Description=Refresh the edgenode client settings when a node is unreachable' \
            '[Path]' PathChanged=/run/edgenode-relay/unreachable '[Install]' WantedBy=paths.target
}
# Prints why this machine cannot have a relay, if it cannot.
relay_obstacle() {
    if [ "$root" ]; then
        echo "the files are below $root"
    elif [ ! -d /run/systemd/system ]; then
        echo "this machine does not run systemd"
    elif [ ! -w /etc/systemd/system ]; then
        echo "/etc/systemd/system is not writable"
    elif ! command -v curl >/dev/null || ! bash -c '((BASH_VERSINFO[0] * 100 + BASH_VERSINFO[1] >= 403))' 2>/dev/null; then
        echo "this machine lacks curl, or bash 4.3 or later"
    fi
}
# start_relay NODE CA_FILE: starts the relay for the node at HOST:PORT, and sets $relay_url and $relay_proxy if it works.
# The generated functions print_relay and print_refresh print the programs.
start_relay() {
    first_node=$1 site_ca_file=$2 obstacle=$(relay_obstacle)
    if [ -z "$obstacle" ] && ! install_relay; then
        obstacle="the relay on port 4898 did not work (see journalctl -u 'edgenode-relay*')"
        [ -e "$relay_dir/refresh.sh" ] || remove_relay >/dev/null
    fi
    if [ "$obstacle" ]; then
        say "note: the clients use the nodes' addresses directly, because $obstacle; run this again when the site's nodes, registries or CA change"
    else
        relay_url=https://localhost:4898 relay_proxy=http://127.0.0.1:4899
        nodes="$nodes $relay_url"
    fi
}
install_relay() {
    lock_settings
    make_state && mkdir -p "$relay_dir" && store "$relay_dir/relay.sh" "$(print_relay)" && store "$relay_dir/nodes" "$first_node" &&
        store_socket /etc/systemd/system edgenode-relay 4898 "$relay_dir/relay.sh" node &&
        store_refresh_units /etc/systemd/system && systemctl daemon-reload && systemctl -q start edgenode-relay.socket || return
    curl -q -fs --noproxy '*' -m 30 --cacert "$site_ca_file" -o /dev/null https://localhost:4898/client-config/ca.crt &&
        systemctl -q --no-reload enable edgenode-relay.socket
}
# Starts the relay's port for a dockerd that needs a proxy.
start_proxy() {
    # An earlier uninstall may have left a relay for dockerd.
    rm -rf /run/systemd/system/edgenode-relay-proxy* /run/edgenode-client
    store_socket /etc/systemd/system edgenode-relay-proxy 4899 "$relay_dir/relay.sh" proxy && systemctl daemon-reload &&
        systemctl -q start edgenode-relay-proxy.socket && systemctl -q --no-reload enable edgenode-relay-proxy.socket
}
remove_proxy() {
    [ -e /etc/systemd/system/edgenode-relay-proxy.socket ] || return 0
    systemctl -q --no-reload disable edgenode-relay-proxy.socket 2>/dev/null
    keep_proxy_for_dockerd || systemctl -q stop edgenode-relay-proxy.socket 'edgenode-relay-proxy@*' 2>/dev/null
    rm -f /etc/systemd/system/edgenode-relay-proxy.socket /etc/systemd/system/edgenode-relay-proxy@.service
    systemctl daemon-reload
}
# keep_earlier_proxy URL NO_PROXY: makes the relay use this proxy for the connections of dockerd that no node serves.
keep_earlier_proxy() {
    case $1 in http://* | '') ;; *://*) return 1 ;; esac
    case $1$2 in *\'* | *"$nl"*) return 1 ;; esac
    # The URL may contain a password.
    (umask 077 && store "$relay_dir/earlier-proxy" "EARLIER_PROXY='$1'${nl}EARLIER_NO_PROXY='$2'")
}
# Lists the registries whose connections go to a node. The relay itself may not be able to read /etc/docker.
store_tunnels() {
    store "$relay_dir/tunnels" "$(for path in /etc/docker/certs.d/*/edgenode.crt; do
        [ ! -f "$path" ] || basename "${path%/*}"
    done)"
}
# finish_relay [scan]: runs after the clients' files are written. It refreshes them once, which adds the other nodes to the relay.
finish_relay() {
    [ "$relay_url" ] || return 0
    grep -qsF http://127.0.0.1:4899 /etc/docker/edgenode-proxy.env /etc/docker/daemon.json || remove_proxy
    rm -f "$relay_dir/applied" "$relay_dir/result" "$relay_dir/failed-check" "$relay_dir/refusal" "$relay_dir/pending-go"
    # shellcheck disable=SC2086 # A list of units.
    if store_tunnels && store "$relay_dir/refresh.sh" "$(print_refresh)" && systemctl -q --no-reload enable --now $relay_units; then
        exec 9>&-
        sh "$relay_dir/refresh.sh" </dev/null >/dev/null 2>&1 || say "note: the first refresh failed: $(cat "$relay_dir/result" 2>/dev/null)"
        echo "the clients use the relay at $relay_url, and their settings follow the site"
        [ -z "$1" ] || echo "if no node answers, this machine scans their private /24 network on port ${first_node##*:}; to turn that off, add ?scan=no to the URL"
    else
        refuse "cannot install the refresh timer in $relay_dir and /etc/systemd/system; free some space and run this again"
    fi
}
# dockerd keeps its proxy until it restarts, so it gets a relay without nodes that lasts until the machine restarts.
keep_proxy_for_dockerd() {
    [ "${dockerd_proxy-}" = http://127.0.0.1:4899 ] ||
        { pid=$(systemctl show -p MainPID --value docker 2>/dev/null) && grep -qsa '=http://127.0.0.1:4899' "/proc/$pid/environ"; } || return
    mkdir -p /run/edgenode-client && cp -p "$relay_dir/relay.sh" /run/edgenode-client || return
    [ ! -e "$relay_dir/earlier-proxy" ] || cp -p "$relay_dir/earlier-proxy" /run/edgenode-client
    store_socket /run/systemd/system edgenode-relay-proxy 4899 /run/edgenode-client/relay.sh proxy
}
remove_relay() {
    [ -z "$root" ] && [ -d "$relay_dir" ] || return 0
    # shellcheck disable=SC2086 # A list of units.
    systemctl -q --no-reload disable $relay_units 2>/dev/null
    systemctl -q stop edgenode-refresh.timer edgenode-refresh.path edgenode-relay.socket 'edgenode-relay@*' 2>/dev/null
    remove_proxy
    rm -rf "$relay_dir" /etc/systemd/system/edgenode-relay.socket /etc/systemd/system/edgenode-relay@.service \
        /etc/systemd/system/edgenode-refresh.* /run/edgenode-refresh.*
    systemctl daemon-reload
    echo "removed the relay and the refresh timer"
}
