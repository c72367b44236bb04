# shellcheck shell=sh
# The shell functions of the setup scripts. They use only POSIX sh and awk, which every machine with a
# container client has.
. ./records.sh

wanted='' ca='' earlier_cas='' brief='' refusal=''
# Ends each note about a mirror or a proxy of the machine.
# shellcheck disable=SC2034 # The files that source this one use it.
package_hint='The edgenode package can cache from there: see edgenode clients configure'

# printable [CHARACTERS]: copies only printable ASCII and these characters. BusyBox's tr has no class [:print:].
# shellcheck disable=SC2120 # The argument is optional.
printable() { tr -cd " -~${1-}"; }
# Prints a message once.
say() {
    case $said in *"<$1>"*) return ;; esac
    said="$said<$1>"
    printf '%s\n' "$1" >&2
}
# report BEFORE AFTER: prints a message about $file. With $brief, one line stands for all registries.
report() {
    case $brief$file in
    yes*/hosts.toml | yes*/edgenode.crt) say "$1${file%/*/*}/*/${file##*/}$2" 2>&1 ;;
    *) printf '%s\n' "$1$file$2" ;;
    esac
}
refuse() {
    say "$1"
    status=73 refusal=${refusal:-$1}
}
# Whether a file contains the URL of a node, with either scheme.
names_node() {
    for node in $nodes; do
        case $(cat "$1") in *"://${node#*://}"[/\"\']*) return 0 ;; esac
    done
    return 1
}
# Whether a URL is that of a node. One on edgenode's ports may be a former node, or another name of a node.
is_node() (
    address=${1#*://} && address=${address%%/*}
    case " $nodes " in *"://$address "*) exit 0 ;; esac
    case $address in *:4890 | *:4898) ;; *) exit 1 ;; esac
)
# put PATH TEXT: writes a file. One that the script has not written is replaced only with consent.
put() {
    file=$root$1 text=$2
    if grep -qsx '# BEGIN edgenode' "$file"; then
        say "$file is managed by the Helm chart and was not changed"
        return
    fi
    settle
}
settle() {
    claim
    if [ -s "$file" ] && [ "$(cat "$file")" = "$text" ]; then
        # An interrupted run may have written the file but not its copy.
        is_own || { { [ -e "$state/written$name" ] || is_generated || save original; } && save written; } 2>/dev/null
        report '' ' is up to date'
    elif [ ! -s "$file" ] || is_own || is_default || [ "$replace" ] ||
        ask "$file already exists with different content. Replace it and keep a backup as $file.old?"; then
        write whole && report 'wrote ' ''
    else
        printf '%s already exists with different content; move it away, replace it with ?replace=yes, or merge this by hand:\n%s\n' \
            "$file" "$text" >&2
        status=73
    fi
}
# Whether the file has no setting of the user's: it is from a script that kept no record, or is MicroK8s's own.
is_default() {
    [ ! -e "$state/written$name" ] || return 1
    case $name in /var/snap/microk8s/*/docker.io/hosts.toml)
        ! grep -Eqv '^ *$|^server = "https://docker.io"$|^\[host."https://registry-1.docker.io"\]$|^ *capabilities' "$file" && return ;;
    esac
    is_generated
}
# write [whole]: backs up the existing file unless the script wrote it, then writes the new content.
write() {
    mkdir -p "${file%/*}" && remember_original "$1" && write_lines "$file" "$text" && save written && return
    refuse "cannot write $file; run this as root"
    return 1
}
# Without a terminal the answer is no.
ask() {
    [ -t 2 ] && printf '%s [y/N] ' "$1" >&2 && read -r answer </dev/tty && [ "$answer" = y ]
}
# Sets $base to the file into which to merge: $file without the script's earlier changes, the nodes' http URLs
# and their earlier CAs.
find_base() {
    claim
    base=$file
    if is_own; then base=$state/original$name; fi
    case $nodes in *https://*) [ -s "$base" ] && make_state || return 0 ;; *) return 0 ;; esac
    CAS=$earlier_cas awk -v nodes="$nodes" -v ca="$ca" "$(cat upgrade-tls.awk)" "$base" >"$state/base" && base=$state/base
}
# merged CHANGE: writes the result of a merge, and reports it as "CHANGE FILE".
merged() {
    rm -f "$state/base"
    claim
    if [ -z "$text" ]; then
        text=$wanted
        settle
    elif [ "$(cat "$file")" = "$text" ]; then
        printf '%s\n' "$file is up to date"
    else
        write && printf '%s\n' "$1 $file; the previous version is in $file.old"
    fi
}
# Installs the node's CA certificate where a client looks for it.
authority() {
    for source in "$root$1" "$1"; do
        [ ! -r "$source" ] || { put "$2" "$(cat "$source")"; return; }
    done
    refuse "cannot read $1; on the client's machine run: install -D -m 644 $1 $2"
}
