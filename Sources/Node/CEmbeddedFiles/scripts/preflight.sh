# shellcheck shell=sh
# Finds out whether the script can write its files, before it changes any. Permissions do not reveal a full disk, so
# it writes temporary files of about the same size.
. ./files.sh

probes='' write_error=''
# Whether $root$1 can be written. Sets $write_error otherwise. Call remove_probes afterwards.
can_write() {
    place=$root$1
    [ ! -f "$place" ] || append_spaces 0 "$place" || return
    while :; do
        case $place in */*) place=${place%/*} ;; *) place=. ;; esac
        [ ! -e "${place:-/}" ] || break
    done
    probe=$place/.edgenode-$$
    case $nl$probes in *"$nl$probe$nl"*) ;; *) probes=$probes$probe$nl ;; esac
    append_spaces 8192 "$probe"
}
append_spaces() {
    { printf "%$1s" '' >>"$2"; } 2>/dev/null && return
    write_error=$({ printf "%$1s" '' >>"$2"; } 2>&1) && return
    write_error=${write_error##*: }
    return 1
}
remove_probes() {
    while IFS= read -r probe; do [ ! -e "$probe" ] || rm -f "$probe"; done <<LIST
$probes
LIST
    probes=''
}
# require_writable PATH...: ends the script unless it can write these files and its records of them.
require_writable() {
    for path in "$@"; do
        for target in "$path" "${state#"$root"}/record"; do
            can_write "$target" && continue
            remove_probes
            say "cannot write $root$target ($write_error), so nothing was changed; run this as root, with that directory writable and some free space"
            exit 73
        done
    done
    remove_probes
}
