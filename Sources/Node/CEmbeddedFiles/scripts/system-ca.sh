# shellcheck shell=sh
# Installs the node's built-in CA: below /etc for the container clients, and among the system's CAs for go and curl.
. ./preflight.sh

system_cas=/usr/local/share/ca-certificates anchors=/etc/pki/ca-trust/source/anchors
# The CA of a site has the name site.edgenode.invalid. These are its encodings at the three offsets of base64.
site_marks='c2l0ZS5lZGdlbm9kZS5pbnZhbGlk aXRlLmVkZ2Vub2RlLmludmFs dGUuZWRnZW5vZGUuaW52YWxp'
# install_ca PATH TEXT RECORD [MARKS]: runs before the clients' files are written. The CA replaces every earlier one that
# contains one of MARKS, the encodings of its key.
install_ca() {
    replace_cas "$2" "${4-}"
    put "$1" "$2"
    [ "$(cat "$root$1" 2>/dev/null)" = "$2" ] || { say "no client was changed, because they need $root$1" && exit 73; }
    trust_ca "${1##*/}" "$2"
    cas=$claimed ca=$1 earlier_cas=$(cat "$state/clients/$3" 2>/dev/null)
    finish "$3"
}
# trust_ca NAME TEXT: adds a CA to the system's.
trust_ca() {
    is_trusted=''
    # A copy under another name stays, because a running client may still have settings that refer to it.
    for copy in "$root$system_cas"/edgenode-*.crt; do
        [ -f "$copy" ] && [ "$(cat "$copy")" = "$2" ] && put "${copy#"$root"}" "$2" && is_trusted=yes
    done
    [ "$is_trusted" ] || put_if_writable "$system_cas/$1" "$2"
    [ ! -d "$root$anchors" ] || put_if_writable "$anchors/$1" "$2"
    # With a read-only /usr, the place for local CAs is the directory that go reads.
    [ "$is_trusted" ] || put_if_writable "/etc/ssl/certs/${1%.crt}.pem" "$2"
    [ "$is_trusted" ] || say "note: the system's CA certificates cannot be written ($write_error), so go and curl do not trust the node"
}
put_if_writable() {
    if can_write "$1"; then put "$1" "$2" && is_trusted=yes; fi
    remove_probes
}
# Whether $file is a single certificate that contains one of the words of $1.
has_mark() {
    [ "$1" ] && [ -f "$file" ] && [ "$(grep -c 'BEGIN CERTIFICATE' "$file")" = 1 ] || return 1
    encoded=$(tr -d '\r\n' <"$file")
    for mark in $1; do
        case $encoded in *"$mark"*) return 0 ;; esac
    done
    return 1
}
# Moves the entries of another record to that of the site.
adopt_record() {
    [ ! -f "$1" ] || [ "${1##*/}" = system-site ] || { append_lines "$state/clients/system-site" "$(cat "$1")" && rm "$1"; }
}
# install_site_ca PATH TEXT RECORD [MARKS]: like install_ca, but the CA replaces that of any site. Release 0.4.0 kept a
# record for each URL, and RECORD is the one for this node's.
install_site_ca() {
    make_state && adopt_record "$state/clients/$3"
    while IFS= read -r name; do
        file=$root$name
        case $name in */edgenode-*) has_mark "$site_marks" || continue ;; *) continue ;; esac
        for record in "$state/clients"/system-*; do ! grep -qsFx -e "$name" "$record" || adopt_record "$record"; done
        { append_lines "$state/clients/system-site" "$name" && save written; } 2>/dev/null
    done <<LIST
$(installed_cas)
LIST
    install_ca "$1" "$2" system-site "$site_marks ${4-}"
}
# Prints the paths of the CAs that a script has installed, or that were saved by hand in its place.
installed_cas() {
    {
        for path in "$root$system_cas"/edgenode-*.crt "$root$anchors"/edgenode-*.crt; do printf '%s\n' "${path#"$root"}"; done
        (cd "$state/written" && find . -type f \( -name '*.crt' -o -name 'edgenode-*.pem' \)) 2>/dev/null | sed 's/^[.]//'
    } | sort -u
}
# replace_cas TEXT MARKS: overwrites the earlier CAs. One may have been stolen, so it must go even if a later step fails
# or a client's file still refers to it.
replace_cas() {
    while IFS= read -r name; do
        file=$root$name
        [ "$(cat "$file" 2>/dev/null)" != "$1" ] || continue
        has_mark "$2" || continue
        { write_lines "$file" "$1" && save written; } || { refuse "cannot replace the earlier CA in $file; remove that file" && continue; }
        rm -f "$state/original$name"
        # Without its link, update-ca-certificates passes the new content on to Java.
        case $name in "$system_cas"/*) rm -f "$root/etc/ssl/certs/$(basename "$name" .crt).pem" ;; esac
        say "note: the earlier CA was replaced; running programs, such as dockerd, trust it until you restart them"
    done <<LIST
$(installed_cas)
LIST
}
# remove_earlier_cas RECORD: runs once the clients' files no longer refer to them.
# shellcheck disable=SC2119 # The arguments of update_trust are optional.
remove_earlier_cas() {
    claimed=$cas
    finish "$1" prune
    update_trust
    [ -z "$incomplete" ] || status=73
}
