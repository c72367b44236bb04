# shellcheck shell=sh
# Keeps the real addresses of some registries in /etc/hosts (docs/fleet/reference/client-nodes.md#pull-without-dns). dockerd resolves a
# registry's name even if it pulls from a node, and would wait for a DNS server behind a dead link.
. ./etc-hosts.sh

dns_mark=' # from DNS # edgenode'
# Connections to this address fail at once.
no_address=255.255.255.255

# systemd-resolved answers from /etc/hosts, unless the query has --synthesize=no.
uses_resolved() {
    grep -qs '^nameserver.*127[.]0[.]0[.]5[34]$' /etc/resolv.conf ||
        { [ -S /run/systemd/resolve/io.systemd.Resolve ] && grep -qs '^hosts:.* resolve' /etc/nsswitch.conf; }
}
# Other local servers may answer from /etc/hosts too, and cannot be told not to.
can_ask_dns() {
    ! grep -v '127[.]0[.]0[.]5[34]$' /etc/resolv.conf | grep -Eq '^nameserver[[:space:]]+(127[.]|::1$)' &&
        { ! uses_resolved || timeout 3 resolvectl --synthesize=no status >/dev/null 2>&1; }
}
# ask_dns NAME: prints its addresses, or nothing after 3 s.
ask_dns() {
    if uses_resolved; then
        timeout 3 resolvectl --synthesize=no --legend=no query "$1"
    else
        RES_OPTIONS='timeout:2 attempts:1' timeout 3 getent -s dns ahosts "$1."
    fi 2>/dev/null | awk '{ address = $1 ~ /:$/ ? $2 : $1 } address ~ /^[0-9a-f]*[.:][0-9a-f.:]+$/ && !seen[address]++ { print address }'
}
# print_addresses NAME: prints the lines for a name, unless the machine resolves it in another way.
print_addresses() {
    case $1 in *.local) return ;; *[a-z]*.*) ;; *) return ;; esac
    ! sed "/$dns_mark\$/d; s/#.*//" /etc/hosts | tr -s ' \t' '\n' | grep -qiFx "$1" || return 0
    known=$(grep -F " $1$dns_mark" /etc/hosts | cut -d ' ' -f 1) addresses=''
    { [ "$is_recent" ] && [ "${known:-$no_address}" != $no_address ]; } || addresses=$(ask_dns "$1")
    [ "$addresses$known" ] || timeout 5 getent ahosts "$1" >/dev/null || known=$no_address
    for address in ${addresses:-$known}; do echo "$address $1$dns_mark"; done
}
# keep_addresses REGISTRIES: replaces the lines. The timer repeats the lookups only every ten minutes, because they may cross a metered link.
keep_addresses() (
    # After a boot, DHCP may not have answered yet.
    grep -qs ^nameserver /etc/resolv.conf || return 0
    # systemd 252 sets $TRIGGER_UNIT also for later runs that the timer has not started.
    trigger=$(systemctl show -p LastTriggerUSecMonotonic edgenode-refresh.timer) is_recent=''
    [ "$trigger" = "$(cat /run/edgenode-refresh.trigger 2>/dev/null)" ] || is_recent=$(find /run/edgenode-refresh.dns -mmin -10 2>/dev/null)
    echo "$trigger" >/run/edgenode-refresh.trigger
    [ "$is_recent" ] || touch /run/edgenode-refresh.dns
    can_ask_dns || set -- ''
    lines=$(for name in $(printf '%s\n' "$1" | sed 's/:.*//' | sort -u); do print_addresses "$name" & done | sort -s -k 2,2)
    set_hosts "${lines:+$lines$nl}" "$dns_mark\$"
)
