# shellcheck shell=sh
# Requests the refresh data from a node of the site, and tells the node about this machine.
. ./prologue.sh

# The node reports clients whose version is below ClientRecord.currentScriptVersion.
script_version=2
# The result that ask_node sends with the code restart_pending.
restart_pending='docker waits for a restart of dockerd'

# Prints the machine's platform as images name it.
client_platform() {
    case $(uname -m) in
    x86_64) echo linux/amd64 ;;
    # Raspberry Pi OS runs 32-bit programs on a 64-bit kernel.
    aarch64 | arm64) [ "$(getconf LONG_BIT 2>/dev/null)" = 32 ] && echo linux/arm/v7 || echo linux/arm64 ;;
    armv6*) echo linux/arm/v6 ;;
    armv[78]*) echo linux/arm/v7 ;;
    i?86) echo linux/386 ;;
    *) echo "linux/$(uname -m)" ;;
    esac
}
# Prints the query that identifies this machine. The machine ID is confidential, so only a hash of it is sent.
client_query() {
    id=$([ ! -s /etc/machine-id ] || { echo edgenode && cat /etc/machine-id; } | sha256sum 2>/dev/null | cut -c 1-32)
    printf '%s' "${id:+client=$id&}name=$(uname -n | tr -cd 'A-Za-z0-9._-')&platform=$(client_platform)${only_registries:+&only=$only_registries}"
}
# curl_node HOST:PORT PATH OPTION...: prints at most 64 KiB of an answer, and then a line with curl's exit status.
# It asks for the name that clients verify through the relay.
curl_node() {
    {
        address=$1 path=$2 && shift 2
        curl -q -fs --noproxy '*' --connect-timeout 3 -m 15 --max-filesize 65000 --connect-to "::$address" -H "Host: $address" \
            "$@" "https://localhost$path"
        printf '\n%s\n' "$?"
    } | head -c 65536 | tr '\000' '?'
}
# ask_node HOST:PORT CA_FILE REFRESH RESULT: sets $answer, and returns 0 if the CA verifies the node, 1 if the node is
# unreachable, and 2 if its certificate is rejected. A node of release 0.4.0 has no data, so its answer is empty.
ask_node() {
    [ "$4" = "$restart_pending" ] && result_code=restart_pending || result_code=''
    # Without --capath, curl would also trust the system's CAs.
    answer=$(curl_node "$1" "/client-config/refresh?$(client_query)&$3" --cacert "$2" --capath /proc/self/fdinfo \
        -G ${4:+--data-urlencode "applied=$4"} ${result_code:+-d "code=$result_code"} -d "script=$script_version")
    case $(printf '%s\n' "$answer" | tail -n 1) in
    0) answer=$(printf '%s\n' "$answer" | sed '$d') ;;
    22) answer= ;;
    51 | 60 | 77) return 2 ;;
    63) answer='too long' ;;
    [0-9] | [0-9][0-9]) return 1 ;;
    *) answer='too long' ;;
    esac
}
