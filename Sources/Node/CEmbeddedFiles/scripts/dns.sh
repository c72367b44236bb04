# shellcheck shell=sh
# Asks the DNS for a name that has an entry in /etc/hosts. systemd-resolved and other local servers answer from that file.

# shellcheck disable=SC2034 # The files that source this one use it.
dns_mark=' # from DNS # edgenode'
uses_resolved() {
    grep -qs '^nameserver.*127[.]0[.]0[.]5[34]$' /etc/resolv.conf ||
        { [ -S /run/systemd/resolve/io.systemd.Resolve ] && grep -qs '^hosts:.* resolve' /etc/nsswitch.conf; }
}
can_ask_dns() {
    servers=$(awk '$1 == "nameserver" { print $2 }' /etc/resolv.conf 2>/dev/null)
    [ "$servers" ] && ! printf '%s\n' "$servers" | grep -v '^127[.]0[.]0[.]5[34]$' | grep -Eq '^(127[.]|::1$)' &&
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
