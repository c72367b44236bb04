# shellcheck shell=sh
# Finds the nodes of the site for a refresh. The generated part of the script sets $site_ca_file and $may_extend_ca.
# shellcheck disable=SC2154
. ./relay.sh

# The nodes as HOST:PORT, by the outcome of their last request.
verified='' unreachable='' asked=' '
# The first valid refresh data, and the last reason for which data or a CA was not accepted.
data='' has_data='' problem=''

# Prints the CA of a node if it is this site's CA with other name constraints. Its signature authenticates it.
reissued_ca() {
    offered=$(curl_node "$1" /client-config/ca.crt -k | openssl x509 2>/dev/null) || return
    for field in -pubkey -subject; do
        [ "$(printf '%s\n' "$offered" | openssl x509 -noout "$field")" = "$(openssl x509 -noout "$field" <"$site_ca_file")" ] || return
    done
    printf '%s\n' "$offered" >"$candidate_ca" &&
        openssl verify -no_check_time -check_ss_sig -CAfile "$candidate_ca" "$candidate_ca" >/dev/null 2>&1 && printf '%s\n' "$offered"
}
# Installs the reissued CA of a node whose certificate was rejected, and asks the node again.
follow_reissued_ca() {
    candidate_ca=/run/edgenode-refresh.crt outcome=2
    if new_ca=$(reissued_ca "$1"); then
        if [ -z "$may_extend_ca" ]; then
            # Every node has the key of a shared CA, so a stolen one could make this machine trust it for any name.
            problem="the site's shared CA has changed; run the client command again"
            ask_node "$1" "$candidate_ca" refresh=yes "$problem"
        elif ask_node "$1" "$candidate_ca" refresh=yes "$result"; then
            replace_site_ca "$new_ca"
            outcome=0
        fi
    fi
    rm -f "$candidate_ca"
    return "$outcome"
}
# survey HOST:PORT...: asks the nodes that have not been asked yet. One that clients would reject is left out.
survey() {
    for candidate; do
        case $asked in *" $candidate "*) continue ;; esac
        asked="$asked$candidate "
        ask_node "$candidate" "$site_ca_file" refresh=yes "$result" || { [ $? = 2 ] && follow_reissued_ca "$candidate"; }
        case $? in
        0) verified="$verified $candidate" && take_answer ;;
        1) unreachable="$unreachable $candidate" ;;
        esac
    done
}
take_answer() {
    [ "$answer" ] && [ -z "$has_data" ] || return 0
    if checked=$(printf '%s\n' "$answer" | awk "$(cat refresh-data.awk)"); then
        data=$checked has_data=yes
    else
        problem="a node sent refresh data with $checked"
    fi
}
# Whether a scan is due. The interval doubles from 30 seconds to 10 minutes while no node answers.
is_scan_due() {
    read -r now _ </proc/uptime
    { read -r due interval </run/edgenode-refresh.scan; } 2>/dev/null || due=0 interval=15
    [ "${now%.*}" -ge "$due" ] || return
    interval=$((interval < 300 ? interval * 2 : 600))
    echo "$((${now%.*} + interval)) $interval" >/run/edgenode-refresh.scan
}
# scan PREFIX PORT: prints the first 32 addresses of PREFIX.0/24 that accept a connection on the port.
scan() {
    for range in '1 127' '128 254'; do
        # shellcheck disable=SC2016,SC2086 # bash expands the command, and the range is two numbers.
        timeout 2 bash -c 'for ((n = $3; n <= $4; n++)); do { : <"/dev/tcp/$1.$n/$2" && echo "$1.$n:$2"; } & done; wait' \
            scan "$1" "$2" $range 2>/dev/null
    done | head -n 32
}
# discover PORT: looks for a node that has a new address, by its host name and then in the private networks of the known nodes.
# shellcheck disable=SC2046 # The commands print lists of addresses.
discover() {
    host=$(sed -n 's/^host //p' "$relay_dir/applied" 2>/dev/null)
    [ -z "$host" ] || survey $(timeout 5 getent ahostsv4 "$host" | awk -v port="$1" '$1 !~ /^127[.]/ && NR <= 12 { print $1 ":" port }')
    [ -z "$verified" ] && is_scan_due || return 0
    for prefix in $(grep -E '^(10[.][0-9]+|192[.]168|172[.](1[6-9]|2[0-9]|3[01]))[.][0-9]+[.][0-9]+:' "$relay_dir/nodes" |
        cut -d . -f 1-3 | uniq | head -n 2); do
        [ "$verified" ] || survey $(scan "$prefix" "$1")
    done
}
# Sets $site_nodes to the relay's list: this machine's own node, the verified nodes, and the site's unreachable ones.
# shellcheck disable=SC2034,SC2086 # refresh.sh reads $site_nodes, and the variables are lists.
find_nodes() {
    known=$(cat "$relay_dir/nodes") && port=${known##*:}
    survey $known
    [ "$verified" ] || discover "$port"
    [ "$verified" ] || return
    rm -f /run/edgenode-refresh.scan
    listed=$(printf '%s\n' "$data" | awk -v port="$port" '$1 == "node" { print $2 ":" port }')
    survey $listed
    [ "$has_data" ] || listed=$known
    site_nodes=$({
        printf '%s\n' "$known" | grep '^127[.]'
        printf '%s\n' $verified
        [ -z "$listed" ] || printf '%s\n' $unreachable | grep -Fx "$listed"
    } | awk '!seen[$0]++ && ++count <= 16')
}
