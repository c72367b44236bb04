# shellcheck shell=sh
# Keeps the real addresses of some registries in /etc/hosts (Sources/Node/clients.md#addresses-in-etchosts). dockerd resolves a
# registry's name even if it pulls from a node, and would wait for a DNS server behind a dead link.
. ./dns.sh
. ./etc-hosts.sh

# Connections to this address fail at once.
no_address=255.255.255.255
# print_addresses NAME: prints the lines for a name, unless the machine resolves it in another way.
print_addresses() {
    case $1 in *.local) return ;; *[a-z]*.*) ;; *) return ;; esac
    ! sed "/$dns_mark\$/d; s/#.*//" /etc/hosts | tr -s ' \t' '\n' | grep -qiFx "$1" || return 0
    known=$(grep -F " $1$dns_mark" /etc/hosts | cut -d ' ' -f 1) addresses=''
    { [ "$is_recent" ] && [ "${known:-$no_address}" != $no_address ]; } || addresses=$(ask_dns "$1")
    [ "$addresses$known" ] || timeout 5 getent ahosts "$1" >/dev/null || known=$no_address
    for address in ${addresses:-$known}; do echo "$address $1$dns_mark"; done
}
# keep_addresses REGISTRIES: the timer repeats the lookups only every ten minutes, because they may cross a metered link.
keep_addresses() (
    is_recent=$([ "${TRIGGER_UNIT-}" != edgenode-refresh.timer ] || find /run/edgenode-refresh.dns -mmin -10 2>/dev/null)
    [ "$is_recent" ] || touch /run/edgenode-refresh.dns
    can_ask_dns || set -- ''
    lines=$(for name in $(printf '%s\n' "$1" | sed 's/:.*//' | sort -u); do print_addresses "$name" & done | sort -s -k 2,2)
    set_hosts "${lines:+$lines$nl}" "$dns_mark\$"
)
