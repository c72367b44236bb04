# shellcheck shell=sh
# Stores the go settings for every user of a machine. go has no system-wide file that survives an upgrade.
# shellcheck disable=SC2016,SC2034 # The user's shell expands the commands, and result.sh reads $changed.
. ./files.sh
. ./users.sh

# sudo drops the usual location of go from the path.
PATH=$PATH:/usr/local/go/bin
unreadable_go_env='its file .config/go/env is not a regular file of at most 32 KiB that can be read within 5 s'
# Prints go's environment file of $user. Returns 75 after a timeout.
read_go_env() {
    as_user 5 'file=~/.config/go/env
        [ ! -e "$file" ] || { [ -f "$file" ] && [ "$(head -c 32769 "$file" | wc -c)" -le 32768 ] && cat "$file"; }' </dev/null
}
# edit_go_env SECONDS COMMANDS: lets them change a copy of the file of $user, $GOENV, which then replaces the file.
edit_go_env() {
    as_user "$1" 'mkdir -p ~/.config/go && file=$(readlink -f ~/.config/go/env) && export GOENV="$file.edgenode" && rm -f "$GOENV" || exit
        trap '\''rm -f "$GOENV"'\'' EXIT
        [ ! -e "$file" ] || { [ -f "$file" ] && cp -p "$file" "$GOENV"; } || exit
        ('"$2"')
        [ $? = 0 ] || exit 1
        cmp -s "$GOENV" "$file" || { sync "$GOENV" 2>/dev/null; mv -f "$GOENV" "$file"; }'
}
# write_go_env TEXT: the last line shows that all of the text has arrived.
write_go_env() {
    printf '%s\nend\n' "$1" | edit_go_env 5 'text=$(cat) && [ "${text%?end}" != "$text" ] && printf "%s" "${text%end}" >"$GOENV"' >/dev/null
}
go_users() { { local_users && ls "$state/go"; } | sort -u; }
# Prints $current, the file of $user, without the script's changes. A variable that the user has changed since is kept.
own_go_env() {
    # A user without copies got the file from /etc/skel, if at all.
    set -- "$state/go/$user/original" "$state/go/$user/written"
    [ -f "$2" ] || set -- /dev/null "$state/written/etc/skel/.config/go/env"
    [ -f "$2" ] || set -- /dev/null /dev/null
    printf '%s\n' "$current" | awk -F= '
        part == "original" { original[$1] = $0; next }
        part == "written" { if ($1 ~ /^GO((NO)?(PROXY|SUMDB)|PRIVATE)$/) written[$0]; next }
        { present[$1] }
        !($0 in written) { print; next }
        $1 in original { print original[$1] }
        END { if ("GONOPROXY" in original && !("GONOPROXY" in present)) print original["GONOPROXY"] }
    ' part=original "$1" part=written "$2" part=current -
}
# go has one list of proxies for all modules, and would name a private one to a public proxy after any error of the nodes.
without_public_proxies() { hosts=${public_proxies-} awk "$(cat without-public-proxies.awk)"; }
# configure_go SCRIPT FILE FALLBACK: runs SCRIPT as root and as each regular user. FILE has the settings for future users.
# FALLBACK says which of a user's earlier proxies follow the nodes in GOPROXY: all, the private ones, or none.
configure_go() {
    command -v go >/dev/null || return 0
    echo go:
    configured="${configured-} go" go_fallback=$3
    if [ -z "$root" ] && make_state && mkdir -p "$state/go"; then configure_go_users "$1"; fi
    put /etc/skel/.config/go/env "$2"
    finish go prune
}
# The files of other users than root and the caller of sudo cause only a note.
# shellcheck disable=SC2046 # A list of users.
configure_go_users() {
    go_script=$1
    rm -f "$state/go-changed"
    each_user configure_go_user 0 $(go_users)
    ! rm "$state/go-changed" 2>/dev/null || changed=true
    for user in $failed_users; do
        message="cannot configure go for $user; as that user run: curl -fsS '${nodes%% *}/client-config/go?form=go-env' | sh"
        case $user in root | "${SUDO_USER-}") refuse "$message" ;; *) say "note: $message" ;; esac
    done
}
configure_go_user() {
    as_user 5 '[ -w ~ ]' </dev/null >/dev/null
    case $? in 0) ;; 75) echo "the home of $user does not respond" && return 1 ;; *) return 0 ;; esac
    current=$(read_go_env) || { echo "skipped $user: $unreadable_go_env" && return 1; }
    copies=$state/go/$user
    mkdir -p "$copies" && write_lines "$copies/original" "$(own_go_env)" || return
    own=$(sed -n 's/^GOPROXY=//p' "$copies/original" | tail -n 1)
    rm -f "$copies/own-proxy"
    if has_own_go_proxy "$own"; then
        keep_own_go_proxy
        return
    fi
    fallback="|${own:-https://proxy.golang.org,direct}"
    case $go_fallback in
        private) fallback=$(printf 'GOPROXY=%s\n' "${fallback#|}" | without_public_proxies | sed 's/^GOPROXY=/|/; s/^|$//') ;;
        none) fallback='' ;;
    esac
    # GONOPROXY=none would override a GOPRIVATE that the user's shell exports.
    notes=$(printf '%s\n' "$fallback" | edit_go_env 30 "read -r fallback; $go_script"'[ $? = 0 ] && go env -w "GOPROXY=$(go env GOPROXY)$fallback" &&
        { [ "$(go env GOPRIVATE)$(go env GONOPROXY)" != none ] || go env -u GONOPROXY; }')
    code=$?
    [ -z "$notes" ] || printf '%s\n' "$notes" | printable '\n' >&2
    [ $code = 0 ] && text=$(read_go_env) && write_lines "$copies/written" "$text" || return
    [ "$text" = "$current" ] || : >"$state/go-changed"
    printf '%s\n' "configured go for $user"
}
# Whether a GOPROXY begins with neither a public proxy nor a node. A node would send its names to a public proxy.
has_own_go_proxy() {
    set -- "${1%%[,|]*}"
    [ "$(printf 'GOPROXY=%s\n' "$1" | without_public_proxies)" != GOPROXY= ] && ! is_node "$1"
}
# Takes back the changes of an earlier run. The empty copies mean that the file has none of the script's lines.
keep_own_go_proxy() {
    text=$(cat "$copies/original")
    [ "$text" = "$current" ] || { write_go_env "$text" && : >"$state/go-changed"; } || return
    : >"$copies/written" && : >"$copies/original" && : >"$copies/own-proxy" || return
    printf '%s\n' "note: go of $user does not use the nodes, because it has a GOPROXY of its own. $package_hint" >&2
}
# shellcheck disable=SC2046 # A list of users.
restore_go() {
    [ -z "$root" ] && [ -d "$state/go" ] || return 0
    each_user restore_go_user 0 $(go_users)
    for user in $failed_users; do
        say "note: cannot restore the go settings of $user; as that user run: go env -u GOPROXY GONOSUMDB GOSUMDB"
    done
}
restore_go_user() {
    # Without a copy, the script may never have changed the file.
    current=$(read_go_env) || { [ ! -f "$state/go/$user/written" ]; return; }
    text=$(own_go_env)
    [ "$text" = "$current" ] || { write_go_env "$text" && printf '%s\n' "restored the go settings of $user"; }
}
