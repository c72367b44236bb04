# shellcheck shell=sh
# Reads and writes the files in users' homes. A user controls them, and a home may be on a server that is down, so root
# never opens one itself and never waits without a limit.
. ./records.sh

# Prints the names of root, of the regular users, and of the caller of sudo.
local_users() { awk -F: '$3 == 0 || $3 >= 1000 && $3 < 65534 { print $1 }' /etc/passwd && echo "${SUDO_USER-}"; }
# as_user SECONDS COMMANDS: runs them as $user, and prints their output and errors. Returns 75 after that time, or after
# 64 KiB. If $user is a directory, they run as the caller with that home.
# shellcheck disable=SC2016 # The user's shell expands the variables.
as_user() (
    seconds=$1 commands=$2 start='PATH=$USER_PATH; exec timeout -s KILL "$TIME_LIMIT" sh -c "$COMMANDS"'
    case $user in */*) set -- HOME="$user" sh -c "$start" ;; *) cd / && set -- su -s /bin/sh -c "$start" -- "$user" ;; esac
    # The user can stop these processes or keep their descriptors open, so they get only pipes whose other ends have a limit.
    exec 3>&- 4>&- 5>&- 9>&-
    output=$(timeout "$seconds" cat | {
        timeout -s KILL $((seconds + 1)) env -i PATH="$PATH" USER_PATH="$PATH" GOTOOLCHAIN=local TIME_LIMIT="$seconds" COMMANDS="$commands" "$@"
        echo "<$?>"
    } 2>&1 | timeout $((seconds + 2)) head -c 65536 | tr -d '\000')
    case $output in
    *'<0>') printf '%s' "${output%<*}" ;;
    *'<'[0-9]'>' | *'<'[0-9][0-9]'>') printf '%s' "${output%<*}" && exit 1 ;;
    *) exit 75 ;;
    esac
)
# each_user FUNCTION SECONDS USER...: calls the function with $user set, in subshells, 16 at a time. With SECONDS other than 0,
# it starts none after that time. Sets $failed_users, and $skipped_users to those for which it has not called the function.
# shellcheck disable=SC2034 # The callers read them.
each_user() {
    action=$1 limit=$2 started=$(date +%s) failed_users='' && shift 2
    # Any user can fill /tmp.
    outputs=$(mktemp -d /run/edgenode-users.XXXXXX 2>/dev/null || mktemp -d) || { failed_users=" $*" skipped_users='' && return; }
    while [ $# != 0 ] && { [ "$limit" = 0 ] || [ $(($(date +%s) - started)) -lt "$limit" ]; }; do
        batch='' count=0
        while [ $# != 0 ] && [ $((count += 1)) -le 16 ]; do
            user=$1 && shift
            "$action" >"$outputs/$count" </dev/null &
            batch="$batch$count $! $user$nl"
        done
        while read -r count pid user; do
            [ -z "$count" ] || { wait "$pid" || failed_users="$failed_users $user"; cat "$outputs/$count"; }
        done <<LIST
$batch
LIST
    done
    skipped_users=$*
    rm -rf "$outputs"
}
