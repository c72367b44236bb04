# shellcheck shell=sh
# Says at the end whether the script has changed anything. With --json, that is all of its standard output.
. ./files.sh

# Prints the settings that the script manages. A run may write a file twice, so only the difference counts.
managed_settings() {
    set -- "$root"/etc/edgenode-relay/*.sh "$root"/etc/edgenode-relay/nodes "$root"/etc/edgenode-relay/earlier-proxy \
        "$root"/etc/systemd/system/edgenode-re* "$root"/etc/systemd/system/*.wants/edgenode-re*
    while IFS= read -r path; do [ -z "$path" ] || set -- "$@" "$root${path#.}"; done <<LIST
$(cd "$state/written" && find . -type f | sort)
LIST
    grep '' /dev/null "$@"
    grep '^[^#]* # edgenode$' "$root/etc/hosts"
    [ "$root" ] || systemctl is-active edgenode-relay.socket edgenode-relay-proxy.socket edgenode-refresh.timer
} 2>/dev/null
print_result() {
    code=$?
    [ "$(managed_settings)" = "$settings_before" ] || changed=true
    [ "$changed" = true ] && echo 'the client settings were changed' || echo 'nothing was changed'
    [ "$json" ] || exit $code
    error=$(printf '%s\n' "${refusal:-see the messages on standard error}" | head -n 1 | printable | sed 's/[\\"]/\\&/g')
    [ $code = 0 ] && error=null || error=\"$error\"
    printf '{"changed": %s, "error": %s}\n' "$changed" "$error" >&3
    exit $code
}
[ -z "$json" ] || exec 3>&1 >&2
settings_before=$(managed_settings)
trap print_result EXIT
