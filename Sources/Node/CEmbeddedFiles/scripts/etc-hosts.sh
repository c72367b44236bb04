# shellcheck shell=sh
# Maintains the lines of /etc/hosts that end with "# edgenode". Other programs edit that file too.
. ./files.sh

# set_hosts LINES: replaces the marked lines. LINES is empty or ends with a line feed.
set_hosts() {
    file=$root/etc/hosts
    [ "$(grep -s ' # edgenode$' "$file")" != "${1%"$nl"}" ] || return 0
    # The first entry of a name wins. The file may be a mount point, so it is written in place.
    if text=$([ ! -e "$file" ] || sed '/ # edgenode$/d' "$file") && make_state && printf '%s%s\n' "$1" "$text" >"$file"; then
        [ "$1" ] || printf '%s\n' "removed the nodes from $file"
    else
        refuse "cannot write $file; run this as root"
        return 1
    fi
}
