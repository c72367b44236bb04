# shellcheck shell=sh
# Installs hosts.toml files. containerd reads the first directory that exists for a registry, and in it
# either hosts.toml or the certificate files. A new hosts.toml therefore hides both those files and the
# directories that would have been tried later.
. ./files.sh

# tls_keys DIR PREFIX: sets $keys to the lines that name the certificate files in a directory.
tls_keys() {
    authorities='' pairs='' keys=''
    for path in "$root$1"/* "$root$1"/.*; do
        case $path in *.crt | *.cert) [ -f "$path" ] || continue ;; *) continue ;; esac
        # Only dockerd needs the CAs of site-docker.sh, and a listed file that is removed would make all pulls fail.
        case $1/${path##*/} in
        /etc/docker/certs.d/*/site-ca.crt) continue ;;
        /etc/docker/certs.d/*/edgenode.crt) if [ "$2" ] || [ -z "${docker_proxy-}" ]; then continue; fi ;;
        esac
        name=$2${path##*/}
        case $name in
        *[\"\\[:cntrl:]]*)
            refuse "no hosts.toml was written next to $root$1: a certificate there has a quote, backslash or control character in its name. Rename it and run this again"
            return 1 ;;
        *.crt) authorities="${authorities:+$authorities, }\"$name\"" ;;
        *)
            [ -e "${path%.cert}.key" ] && key=${name%.cert}.key || key=$name
            pairs="${pairs:+$pairs, }[\"$name\", \"$key\"]" ;;
        esac
    done
    keys="${authorities:+${nl}ca = [$authorities]}${pairs:+${nl}client = [$pairs]}"
}
# has_own_default DIR: whether the _default entry is only the script's, so that a registry's own entry disables nothing.
has_own_default() {
    name=$1/_default/hosts.toml file=$root$1/_default/hosts.toml
    [ "$(ls -A "${file%/*}" 2>/dev/null)" = hosts.toml ] && is_own
}
# put_default_hosts DIR TEXT: makes the nodes a mirror for the registries that have no entry, unless that would hide the
# user's settings in _default or in docker's directory.
put_default_hosts() {
    [ ! -e "$root$1/_default" ] || has_own_default "$1" || return 0
    for path in "$root"/etc/docker/certs.d/*/*; do
        [ ! -e "$path" ] || [ -e "$state/written${path#"$root"}" ] || return 0
    done
    put "$1/_default/hosts.toml" "$2"
}
# put_hosts PATH TEXT [DIR]: the client falls back to DIR if the directory of PATH has no entry for the registry.
put_hosts() {
    own=${1%/*} && folder=${own%/*} registry=${own##*/}
    # containerd prefers host_port_ to host:port.
    renamed=${registry%:*}_${registry##*:}_
    [ ! -d "$root$folder/$renamed" ] || own=$folder/$renamed
    for place in "$own" "$folder/_default" ${3:+"$3/$renamed" "$3/$registry" "$3/_default"}; do
        other=$root$place/hosts.toml
        case $place in "$own") prefix= ;; "$folder/_default") prefix=../_default/ ;; *) prefix=$place/ ;; esac
        [ "$place" != "$folder/_default" ] || ! has_own_default "$folder" || continue
        tls_keys "$place" "$prefix" || return
        if [ -s "$other" ] && ! names_node "$other"; then
            [ "$place" != "$own" ] || break
            refuse "no hosts.toml was written in $root$folder for registries that use $other, because it would disable that file. Add this before its first [host] table and run this again:$nl  capabilities = [\"pull\", \"resolve\", \"push\"]  # unless the file sets it for its server$nl  [host.\"${nodes%% *}\"]$nl    capabilities = [\"pull\", \"resolve\"]"
            return
        elif [ -s "$other" ] && [ "$place" = "$folder/_default" ]; then
            say "$other already lists the node"
            return
        fi
        [ -z "$keys" ] || break
    done
    # Keys before the first table apply to the registry itself.
    head=${2%%"$nl$nl"*}
    put "$own/hosts.toml" "$head$keys${2#"$head"}"
}
