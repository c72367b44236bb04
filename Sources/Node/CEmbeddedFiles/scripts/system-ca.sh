# shellcheck shell=sh
# Puts the node's built-in CA among the system's, where the clients' files refer to it.
. ./files.sh

anchors=/etc/pki/ca-trust/source/anchors
# install_ca PATH TEXT RECORD: runs before the clients' files are written.
install_ca() {
    put "$1" "$2"
    [ ! -d "$root$anchors" ] || put "$anchors/${1##*/}" "$2"
    cas=$claimed ca=$1 earlier_cas=$(cat "$state/clients/$3" 2>/dev/null)
    finish "$3"
}
# Whether $file is the CA of a site. Such a CA has the name site.edgenode.invalid, at any of the three offsets of base64.
is_site_ca() {
    [ -f "$file" ] && [ "$(grep -c 'BEGIN CERTIFICATE' "$file")" = 1 ] &&
        tr -d '\r\n' <"$file" | grep -qF -e c2l0ZS5lZGdlbm9kZS5pbnZhbGlk -e aXRlLmVkZ2Vub2RlLmludmFs -e dGUuZWRnZW5vZGUuaW52YWxp
}
# Moves the entries of another record to that of the site.
adopt_record() {
    [ ! -f "$1" ] || [ "${1##*/}" = system-site ] || { cat "$1" >>"$state/clients/system-site" && rm "$1"; }
}
# install_site_ca PATH TEXT RECORD: like install_ca, but the CA replaces that of any site. Release 0.4.0 kept a record for
# each URL, and RECORD is the one for this node's.
install_site_ca() {
    make_state && adopt_record "$state/clients/$3"
    while IFS= read -r name; do
        file=$root$name
        is_site_ca || continue
        case $name in "${1%/*}"/* | "$anchors"/*)
            for record in "$state/clients"/system-*; do ! grep -qsFx -e "$name" "$record" || adopt_record "$record"; done
            { printf '%s\n' "$name" >>"$state/clients/system-site" && save written; } 2>/dev/null ;;
        esac
        [ "$(cat "$file")" = "$2" ] || overwrite_site_ca "$2"
    done <<LIST
$(site_ca_candidates "${1%/*}")
LIST
    install_ca "$1" "$2" system-site
}
# Prints the paths of the CAs that a script has installed, or that were saved by hand in its place.
site_ca_candidates() {
    for path in "$root$1"/edgenode-*.crt "$root$anchors"/edgenode-*.crt; do printf '%s\n' "${path#"$root"}"; done
    (cd "$state/written" && find . -type f -name '*.crt') 2>/dev/null | sed 's/^[.]//'
}
# The earlier CA may have been stolen, so it must go even if a later step fails or a client's file still refers to $file.
overwrite_site_ca() {
    { printf '%s\n' "$1" >"$file" && save written; } || { refuse "cannot replace $file; run this as root" && return; }
    rm -f "$state/original$name"
    # Without its link, update-ca-certificates passes the new content on to Java.
    case $name in */edgenode-*.crt) rm -f "$root/etc/ssl/certs/$(basename "$name" .crt).pem" ;; esac
    say "note: the site's earlier CA was replaced; running programs, such as dockerd, trust it until you restart them"
}
# remove_earlier_cas RECORD: runs once the clients' files no longer refer to them.
# shellcheck disable=SC2119 # The arguments of update_trust are optional.
remove_earlier_cas() {
    claimed=$cas
    finish "$1" prune
    update_trust
    [ -z "$incomplete" ] || status=73
}
