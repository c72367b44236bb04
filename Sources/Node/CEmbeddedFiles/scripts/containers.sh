# shellcheck shell=sh
# Installs the drop-in file of podman, buildah, skopeo and CRI-O (containers-registries.conf(5)). They use
# one `[[registry]]` table per image: the one with the longest matching prefix, and among equal prefixes the
# one in the last file. A table in the drop-in must therefore repeat the table that it overrides.
. ./files.sh

put_registries() {
    target=$1 wanted=$2
    main=$root/etc/containers/registries.conf
    [ -f "$main" ] || main=$root/usr/share/containers/registries.conf
    set -- kind=wanted - kind=system
    for place in "$main" "$root"/usr/share/containers/registries.conf.d/*.conf "$root${target%/*}"/*.conf; do
        [ ! -f "$place" ] || [ "$place" = "$root$target" ] || set -- "$@" "$place"
    done
    set -- "$@" kind=user
    for home in "$root${HOME:-/root}" "$root"/root "$root"/home/*; do
        place=$home/.config/containers/registries.conf
        if [ -f "$place" ]; then
            say "note: $place overrides the system configuration; to use the node as that user, add the mirrors from $target"
            continue
        fi
        for place in "$place".d/*.conf; do
            [ ! -f "$place" ] || [ ! -r "$place" ] || set -- "$@" "$place"
        done
    done
    text=$(printf '%s\n' "$wanted" | awk -v own="${target##*/}" "$(cat merge-registries.awk)" "$@") || {
        refuse "$root$target was not written, because it might disable the existing registry settings reported above"
        return
    }
    put "$target" "$text"
}
