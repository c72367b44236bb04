# shellcheck shell=sh
# The script's record of its own files, in /var/lib/edgenode-client: `written/` has a copy of each, `original/` what it
# replaced, and `clients/` the paths of each client.
. ./prologue.sh

state=$root/var/lib/edgenode-client claimed=''
# The copies may contain passwords.
make_state() { mkdir -p "${state%/*}" && (umask 077 && mkdir -p "$state/clients"); } 2>/dev/null
# replace_file PATH [MODEL]: replaces a file atomically with standard input. It keeps the owner and mode of MODEL, by
# default its own, and a symbolic link to it.
replace_file() (
    target=$1 model=${2:-$1}
    [ ! -L "$target" ] || target=$(readlink -f "$target") || exit
    # A device or a mount point, such as a container's /etc/hosts, cannot be renamed.
    if [ -e "$target" ] && { [ ! -f "$target" ] || grep -qsF " $target " /proc/self/mountinfo; }; then
        cat >"$target"
        exit
    fi
    new=${target%/*}/.${target##*/}.edgenode
    rm -f "$new" && { [ ! -f "$model" ] || cp -a -L "$model" "$new"; } && cat >"$new" &&
        { sync "$new" 2>/dev/null || :; } && mv -f "$new" "$target" && exit
    rm -f "$new"
    exit 1
)
# write_lines PATH LINE...
write_lines() (path=$1 && shift && printf '%s\n' "$@" | replace_file "$path")
# append_lines PATH LINE...
append_lines() (path=$1 && shift && earlier=$([ ! -e "$path" ] || cat "$path") && write_lines "$path" ${earlier:+"$earlier"} "$@")
# copy_file SOURCE TARGET
# shellcheck disable=SC2094 # The second argument is only read.
copy_file() { replace_file "$2" "$1" <"$1"; }
# Notes that the current client uses $file, and sets $name to its path below the root.
claim() {
    name=${file#"$root"}
    claimed=$claimed$name$nl
}
save() { make_state && mkdir -p "$state/$1${name%/*}" && copy_file "$file" "$state/$1$name"; }
# Whether the file is as the script has left it.
is_own() { [ -f "$state/written$name" ] && [ -f "$file" ] && [ "$(cat "$file")" = "$(cat "$state/written$name")" ]; }
# Whether the file has only the lines that the script generates, and no host but the nodes.
is_generated() {
    [ "$(head -n 1 "$file")" = "# $name" ] && awk -v nodes=" $nodes " "$(cat is-generated.awk)" "$file"
}
# remember_original [whole]: a file that is replaced as a whole again keeps its first original.
remember_original() {
    ! is_own || return 0
    { [ "$1" ] && [ -s "$file" ]; } || rm -f "$state/original$name"
    [ -s "$file" ] || return 0
    if [ -f "$file.old" ] && [ "$(cat "$file.old")" != "$(cat "$file")" ]; then
        number=1
        while [ -e "$file.old.$number" ]; do number=$((number + 1)); done
        mv "$file.old" "$file.old.$number" || return
    fi
    copy_file "$file" "$file.old" && { [ -e "$state/original$name" ] || is_generated || save original; }
}
# Prints a client file that refers to the CA in $name.
user_of_ca() {
    case $name in */edgenode-*.crt) ;; *) return 1 ;; esac
    find "$state/written" -type f | while IFS= read -r copy; do
        grep -lsF -e "$name" "$root${copy#"$state/written"}"
    done | grep -m 1 .
}
# Undoes the script's changes to a file, unless someone has changed it since or another client uses it.
# shellcheck disable=SC2034 # system-ca.sh and uninstall.sh read $incomplete.
release() {
    name=$1 file=$root$1
    ! grep -qsFx -e "$name" "$state/clients"/* || return 0
    if user=$(user_of_ca); then
        say "$file was kept, because $user refers to it; change that file and run this again"
        append_lines "$list" "$name"
        incomplete=yes && return
    elif ! is_own; then
        [ ! -e "$file" ] || { say "note: $file has changes of your own and was left as it is" && return; }
    elif [ -f "$state/original$name" ]; then
        { replace_file "$file" <"$state/original$name" && printf '%s\n' "restored $file"; } || { status=73 && return; }
        [ ! -f "$file.old" ] || [ "$(cat "$file.old")" != "$(cat "$file")" ] || rm -f "$file.old"
        ! names_node "$file" || say "note: $file named the node before the last run; remove it by hand"
    else
        { rm "$file" && printf '%s\n' "removed $file"; } || { status=73 && return; }
        # An empty directory would hide containerd's _default.
        case $name in */certs.d/* | */edgenode-ca/*) rmdir "${file%/*}" 2>/dev/null ;; esac
    fi
    rm -f "$state/written$name" "$state/original$name"
}
# finish CLIENT [prune]: records the client's files, and with "prune" releases those that it no longer uses.
finish() {
    list=$state/clients/$1 earlier=$(cat "$state/clients/$1" 2>/dev/null)
    [ "$2" ] && [ "$status" = 0 ] || claimed=$claimed$earlier$nl
    if [ -d "$state/clients" ]; then
        printf '%s' "$claimed" | sort -u | sed '/^$/d' | replace_file "$list"
        while IFS= read -r path; do [ -z "$path" ] || release "$path"; done <<LIST
$earlier
LIST
    fi
    claimed=''
}
# Makes the system read its CA certificates again.
update_trust() {
    [ -z "$root" ] || return 0
    PATH=$PATH:/usr/sbin:/sbin
    { update-ca-certificates "$@" || update-ca-trust; } >/dev/null 2>&1 ||
        say "note: the system's CA certificates could not be updated, so go does not trust the node"
    prune_java_trust
}
# update-ca-certificates does not tell Java's key store about a file that was removed.
prune_java_trust() {
    hook=/etc/ca-certificates/update.d/jks-keystore
    [ -x "$hook" ] || return 0
    removed=$(grep -aos 'edgenode-[0-9a-f]*[.]pem' /etc/ssl/certs/java/cacerts | while read -r pem; do
        [ -e "/etc/ssl/certs/$pem" ] || printf '%s\n' "-/etc/ssl/certs/$pem"
    done)
    [ -z "$removed" ] || printf '%s\n' "$removed" | "$hook" >/dev/null 2>&1 ||
        say "note: Java still trusts an earlier CA; run: sudo dpkg --triggers-only --pending"
}
