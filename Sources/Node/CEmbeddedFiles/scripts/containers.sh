# shellcheck shell=sh
# Installs the drop-in file of podman, buildah, skopeo and CRI-O (containers-registries.conf(5)). They use
# one `[[registry]]` table per image: the one with the longest matching prefix, and among equal prefixes the
# one in the last file. A table in the drop-in must therefore repeat the table that it overrides.
. ./files.sh
. ./users.sh

# Prints the drop-in files and signature settings of $user, each after a line "#file PATH", or else "#overrides PATH" for a main file.
# shellcheck disable=SC2016 # The user's shell expands the commands.
print_user_registries() {
    files=$(as_user 5 'main=~/.config/containers/registries.conf
        [ ! -f "$main" ] || { printf "#overrides %s\n" "$main" && exit; }
        for file in "$main".d/*.conf "${main%/*}"/policy.json "${main%/*}"/registries.d/*.yaml; do
            [ ! -f "$file" ] || [ ! -r "$file" ] || { printf "#file %s\n" "$file" && cat "$file" && echo; }
        done') && printf '#file\n%s\n' "$files" | printable '\t\n'
}
# shellcheck disable=SC2046 # A list of users.
print_users_registries() {
    if [ "$root" ] || [ "$(id -u)" != 0 ]; then
        each_user print_user_registries 10 "$root${HOME:-/root}" "$root"/root "$root"/home/*
    else
        each_user print_user_registries 10 $({ local_users && timeout 5 ls /home; } 2>/dev/null | sort -u)
    fi
}
mirror_signatures=/etc/containers/registries.d/edgenode.yaml
print_signature_settings() {
    for place in "$root"/etc/containers/policy.json "$root"/etc/crio/policy.json "$root"/etc/crio/policies/*.json \
        "$root"/etc/containers/registries.d/*.yaml "$root"/usr/share/containers/policy.json "$root"/usr/share/containers/registries.d/*.yaml; do
        [ ! -f "$place" ] || [ "$place" = "$root$mirror_signatures" ] || { printf '#file %s\n' "$place" && cat "$place" && echo; }
    done
}
# Makes the signature settings apply to the mirrors in $wanted, and removes the registries for which that is impossible.
keep_signatures() {
    wanted=$({ print_signature_settings && printf '%s\n' "$users_files"; } | WANTED=$wanted awk "$(cat signatures.awk)") || return
    entries=$(printf '%s\n' "${wanted#*"$nl#signatures"}" | sort) wanted=${wanted%%"$nl#signatures"*}
    [ "$entries" ] || [ -e "$root$mirror_signatures" ] || return 0
    put $mirror_signatures "# $mirror_signatures${entries:+${nl}docker:}$entries"
}
put_registries() {
    target=$1 wanted=$2
    main=$root/etc/containers/registries.conf
    [ -f "$main" ] || main=$root/usr/share/containers/registries.conf
    set -- kind=wanted - kind=system
    for place in "$main" "$root"/usr/share/containers/registries.conf.d/*.conf "$root${target%/*}"/*.conf; do
        [ ! -f "$place" ] || [ "$place" = "$root$target" ] || set -- "$@" "$place"
    done
    users_files=$(print_users_registries)
    # The refresh reads no user's files.
    [ -z "${relay_url-}" ] || store "$state/users-containers" "$users_files"
    while IFS= read -r place; do
        [ -z "$place" ] || say "note: $place overrides the system configuration; to use the node as that user, add the mirrors from $target"
    done <<LIST
$(printf '%s\n' "$users_files" | sed -n 's/^#overrides //p' | head -n 100)
LIST
    keep_signatures || { refuse "$root$target was not written, because the signature settings could not be applied to the mirrors" && return; }
    text=$(printf '%s\n' "$wanted" "${users_files:-#file}" | awk -v own="${target##*/}" -v relay="${relay_url-}" -v hint="$package_hint" "$(cat merge-registries.awk)" "$@") || {
        refuse "$root$target was not written, because it might disable the existing registry settings reported above"
        return
    }
    put "$target" "$text"
}
