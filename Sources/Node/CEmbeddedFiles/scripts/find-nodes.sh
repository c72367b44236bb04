# shellcheck shell=sh
# Finds the nodes of the site for a refresh. The generated part of the script sets $site_ca_file, $may_extend_ca
# and $may_scan, and refresh.sh sets $applied and $result.
# shellcheck disable=SC2154
. ./relay.sh
. ./system-ca.sh

# The nodes as HOST:PORT, by the outcome of their last request. $verified has those in $responding that were not removed.
responding='' verified='' unreachable='' asked=' '
# The valid refresh data of all nodes, with HOST:PORT before each line.
answers=''
# The data of the first verified node, and the last reason for which data or a CA was not accepted.
data='' has_data='' problem='' rejection=''
candidate_ca=/run/edgenode-refresh.crt

# field KEY DATA: prints the values of a key.
field() { printf '%s\n' "$2" | sed -n "s/^$1 //p"; }
# certificate KEY: prints a certificate of the data as PEM, if it has one.
certificate() {
    encoded=$(field "$1" "$data")
    [ -z "$encoded" ] || printf '%s\n' '-----BEGIN CERTIFICATE-----' "$encoded" '-----END CERTIFICATE-----'
}
# is_reissued PEM: whether a certificate is this site's CA with other name constraints. Its signature authenticates it.
# Sets $new_ca to it, and writes it to $candidate_ca.
is_reissued() {
    new_ca=$(printf '%s\n' "$1" | openssl x509 2>/dev/null) && [ "$new_ca" != "$(cat "$site_ca_file")" ] &&
        [ "$(printf '%s\n' "$new_ca" | openssl x509 -noout -pubkey -subject)" = "$(openssl x509 -noout -pubkey -subject <"$site_ca_file")" ] &&
        printf '%s\n' "$new_ca" >"$candidate_ca" &&
        openssl verify -no_check_time -check_ss_sig -CAfile "$candidate_ca" "$candidate_ca" >/dev/null 2>&1
}
# adopt_ca HOST:PORT PEM: installs a reissued CA that verifies this node, and sets $answer. Returns 2 otherwise.
# shellcheck disable=SC2119 # The arguments of update_trust are optional.
adopt_ca() {
    is_reissued "$2" || return 2
    if [ -z "$may_extend_ca" ]; then
        # Every node has the key of a shared CA, so a stolen one could make this machine trust it for any name.
        problem="the site's shared CA has changed; run the client command again"
        ask_node "$1" "$candidate_ca" refresh=yes "$problem"
        return 2
    fi
    ask_node "$1" "$candidate_ca" refresh=yes "$result" || return 2
    append_lines "$relay_dir/earlier-cas" "$(cksum <"$site_ca_file")"
    replace_cas "$new_ca" "$site_marks"
    update_trust
    [ "$status" = 0 ] || problem="cannot install the site's reissued CA"
}
# survey HOST:PORT...: asks the nodes that have not been asked yet. One that clients would reject is left out.
survey() {
    for candidate; do
        case $asked in *" $candidate "*) continue ;; esac
        asked="$asked$candidate "
        ask_node "$candidate" "$site_ca_file" refresh=yes "$result"
        outcome=$?
        [ $outcome != 2 ] || ! adopt_ca "$candidate" "$(curl_node "$candidate" /client-config/ca.crt -k)" || outcome=0
        case $outcome in
        0) responding="$responding $candidate" && take_answer ;;
        1) unreachable="$unreachable $candidate" ;;
        esac
    done
    verified=$(for node in $responding; do is_removed "$node" || echo "$node"; done)
}
take_answer() {
    [ "$answer" ] || return 0
    if checked=$(printf '%s\n' "$answer" | awk "$(cat refresh-data.awk)"); then
        answers=$answers$(printf '%s\n' "$checked" | sed "s/^/$candidate /")$nl
    else
        rejection="a node sent refresh data with $checked"
    fi
}
# is_removed HOST:PORT: whether any node says so. The applied data counts too, because a removed machine may not know it,
# and may be the only one that answers.
is_removed() {
    id=$(field "$1 id" "$answers")
    { field '[^ ]* removed' "$answers" && field removed "$applied"; } | grep -qFx "${id:-${1%:*}}"
}
# Sets $data, and installs the CA in it if that was reissued.
choose_data() {
    for candidate in $verified; do
        printf '%s' "$answers" | grep -q "^$candidate " || continue
        data=$(field "$candidate" "$answers") has_data=yes
        # A node shows its earlier certificate for the earlier names, so a reissued CA may cause no error.
        offered=$(certificate site-ca)
        [ "$may_extend_ca" ] && [ "$offered" != "$(cat "$site_ca_file")" ] || return 0
        # This node may not have the reissued CA yet.
        grep -qsFx "$(printf '%s\n' "$offered" | cksum)" "$relay_dir/earlier-cas" || adopt_ca "$candidate" "$offered"
        return
    done
    problem=${rejection:-$problem}
}
# Whether a scan is due. The interval doubles from 30 seconds to 10 minutes while no node answers.
is_scan_due() {
    read -r now _ </proc/uptime
    { read -r due interval </run/edgenode-refresh.scan; } 2>/dev/null || due=0 interval=15
    [ "${now%.*}" -ge "$due" ] || return
    interval=$((interval < 300 ? interval * 2 : 600))
    write_lines /run/edgenode-refresh.scan "$((${now%.*} + interval)) $interval"
}
# scan PREFIX PORT: prints the first 32 addresses of PREFIX.0/24 that accept a connection on the port.
scan() {
    echo "no node of the site answers; scanning $1.0/24 on port $2 (to turn this off, run the clients' command with ?scan=no)" >&2
    for range in '1 127' '128 254'; do
        # shellcheck disable=SC2016,SC2086 # bash expands the command, and the range is two numbers.
        timeout 2 bash -c 'for ((n = $3; n <= $4; n++)); do { : <"/dev/tcp/$1.$n/$2" && echo "$1.$n:$2"; } & done; wait' \
            scan "$1" "$2" $range 2>/dev/null
    done | head -n 32
}
# discover PORT: looks for a node that has a new address, by its host name and then in the private networks of the known nodes.
# shellcheck disable=SC2046 # The commands print lists of addresses.
discover() {
    host=$(field host "$applied")
    [ -z "$host" ] || survey $(timeout 5 getent ahostsv4 "$host" | awk -v port="$1" '$1 !~ /^127[.]/ && NR <= 12 { print $1 ":" port }')
    [ -z "$verified" ] && [ "$may_scan" ] && is_scan_due || return 0
    for prefix in $(grep -E '^(10[.][0-9]+|192[.]168|172[.](1[6-9]|2[0-9]|3[01]))[.][0-9]+[.][0-9]+:' "$relay_dir/nodes" |
        cut -d . -f 1-3 | uniq | head -n 2); do
        [ "$verified" ] || survey $(scan "$prefix" "$1")
    done
}
# Prints the nodes that the answers list, as HOST:PORT.
listed_nodes() { field '[^ ]* node' "$answers" | sed "s/\$/:$port/"; }
# Sets $site_nodes to the relay's list: this machine's own node, the verified nodes, and the site's unreachable ones.
# It has no removed node. Fails if no other one answers, so that the clients keep the nodes that they have.
# shellcheck disable=SC2034,SC2046,SC2086 # refresh.sh reads $site_nodes, and the variables are lists.
find_nodes() {
    known=$(cat "$relay_dir/nodes") && port=${known##*:}
    survey $known
    survey $(listed_nodes)
    [ "$verified" ] || { discover "$port" && survey $(listed_nodes); }
    if [ -z "$verified" ]; then
        [ -z "$responding" ] || problem="only nodes that were removed from the site answer:$responding"
        return 1
    fi
    choose_data
    rm -f /run/edgenode-refresh.scan "$candidate_ca"
    listed=$(field node "$data" | sed "s/\$/:$port/")
    [ "$has_data" ] || listed=$known
    site_nodes=$(for node in $(
        printf '%s\n' "$known" | grep '^127[.]'
        printf '%s\n' $verified
        [ -z "$listed" ] || printf '%s\n' $unreachable | grep -Fx "$listed"
    ); do is_removed "$node" || echo "$node"; done | awk '!seen[$0]++ && ++count <= 16')
}
