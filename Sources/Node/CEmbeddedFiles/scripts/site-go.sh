# shellcheck shell=sh
# Stores the go settings for every user of a machine. go has no system-wide file that survives an upgrade.
# shellcheck disable=SC2016,SC2034 # The user's shell expands the commands, and result.sh reads $changed.
. ./files.sh

# sudo drops the usual location of go from the path.
PATH=$PATH:/usr/local/go/bin
# as_user COMMANDS: runs them as $user, so that root follows no link in a home directory.
as_user() { (cd / && env -i PATH="$PATH" GO_PATH="$PATH" GOTOOLCHAIN=local su -s /bin/sh -c 'PATH=$GO_PATH;'"$1" "$user"); }
read_go_env() { as_user '[ ! -e ~/.config/go/env ] || cat ~/.config/go/env' </dev/null; }
go_users() {
    { awk -F: '$3 == 0 || $3 >= 1000 && $3 < 65534 { print $1 }' /etc/passwd && echo "${SUDO_USER-}" && ls "$state/go"; } | sort -u
}
# Prints the file of $user without the script's changes. A variable that the user has changed since is kept.
own_go_env() {
    current=$(read_go_env) || return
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
# configure_go SCRIPT FILE: runs SCRIPT as root and as each regular user. FILE has the settings for future users.
configure_go() {
    command -v go >/dev/null || return 0
    echo go:
    configured="${configured-} go"
    if [ -z "$root" ] && make_state && mkdir -p "$state/go"; then configure_go_users "$1"; fi
    put /etc/skel/.config/go/env "$2"
    finish go prune
}
configure_go_users() {
    for user in $(go_users); do
        as_user '[ -w ~ ]' </dev/null 2>/dev/null || continue
        copies=$state/go/$user before=$(read_go_env)
        # GONOPROXY=none would override a GOPRIVATE that the user's shell exports.
        if mkdir -p "$copies" && text=$(own_go_env) && printf '%s\n' "$text" >"$copies/original" &&
            as_user "$1"'[ $? = 0 ] && { [ "$(go env GOPRIVATE)$(go env GONOPROXY)" != none ] || go env -u GONOPROXY; }' </dev/null &&
            read_go_env >"$copies/written"; then
            [ "$before" = "$(cat "$copies/written")" ] || changed=true
            printf '%s\n' "configured go for $user"
        else
            refuse "cannot configure go for $user; as that user run: curl -fsS '${nodes%% *}/client-config/go?form=go-env' | sh"
        fi
    done
}
restore_go() {
    [ -z "$root" ] && [ -d "$state/go" ] || return 0
    for user in $(go_users); do
        text=$(own_go_env 2>/dev/null) || continue
        [ "$text" != "$(read_go_env)" ] || continue
        printf '%s\n' "$text" | as_user 'cat >~/.config/go/env' && printf '%s\n' "restored the go settings of $user"
    done
}
