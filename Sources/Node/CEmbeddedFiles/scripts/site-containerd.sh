# shellcheck shell=sh
# Makes containerd's CRI plugin, which Kubernetes uses, read /etc/containerd/certs.d. How defaults and imported files
# combine depends on the release, so the script asks containerd. The final pull then shows whether the setting works.
. ./preflight.sh

cri_config=$root/etc/containerd/config.toml cri_hosts=/etc/containerd/certs.d
can_ask_containerd() { [ -z "$root" ] && command -v containerd >/dev/null; }
# Sets $cri_settings to the settings in effect, without quotes and spaces, and $config_path. Without containerd, as below
# a root directory, these are the settings of the main file.
read_cri_settings() {
    # containerd 1.6 runs without the file, but cannot dump its settings then.
    if can_ask_containerd && [ -e "$cri_config" ]; then
        cri_settings=$(cd / && containerd config dump 2>/dev/null </dev/null) || return
    else
        cri_settings=$(cat "$cri_config" 2>/dev/null)
    fi
    cri_settings=$(printf '%s\n' "$cri_settings" | sed 's/#.*//' | tr -d " \t\r\"'")
    config_path=$(printf '%s\n' "$cri_settings" | sed -n '/^\[plugins.*[.]cri.*[.]registry\]$/,/^\[/s/^config_path=//p')
}
has_cri_setting() { printf '%s\n' "$cri_settings" | grep -Eq "$1"; }
# containerd disables the plugin if it has these settings together with config_path.
has_cri_conflict() { has_cri_setting '^\[plugins.*[.]registry[.](mirrors[.]|configs[.].*[.]tls\])'; }
# Prints the main file and the imported ones.
cri_files() {
    printf '%s\n' "$cri_config"
    can_ask_containerd || return 0
    # The entries may be patterns.
    for pattern in $(printf '%s\n' "$cri_settings" | sed -n 's/^imports=\[\(.*\)\]$/\1/p' | tr , ' '); do
        case $pattern in /*) ;; *) pattern=${cri_config%/*}/$pattern ;; esac
        for path in $pattern; do [ "$path" = "$cri_config" ] || ! grep -qs '^[^#]*plugins.*cri' "$path" || printf '%s\n' "$path"; done
    done
}
# Some releases from 2.1 on take a list in config_path for one directory.
reads_path_lists() { can_ask_containerd && containerd --version | grep -Eq ' v?(1|2[.]0)[.]'; }
# shellcheck disable=SC2034 # check.sh reads $uses_cri.
configure_cri() {
    # Nothing uses the CRI plugin of the containerd that comes with docker.
    [ "$root" ] || command -v kubelet >/dev/null || ! command -v dockerd >/dev/null || return 0
    read_cri_settings || { refuse "containerd rejects its configuration; run containerd config dump, fix the error and run this again" && return; }
    ! has_cri_setting '^disabled_plugins=.*[[,.]cri[],]' || return 0
    cri_candidates=$(cri_files)
    while IFS= read -r file; do [ ! -e "$state/written${file#"$root"}" ] || claim; done <<LIST
$cri_candidates
LIST
    case :$config_path: in
    ":$cri_hosts:" | ":$cri_hosts/:") uses_cri=yes && return ;;
    *":$cri_hosts:"* | *":$cri_hosts/:"*) ! reads_path_lists || { uses_cri=yes && return; } ;;
    esac
    case $config_path in '' | "$cri_hosts:/etc/docker/certs.d") ;; *)
        refuse "$cri_config is unchanged, so Kubernetes will not use the nodes: config_path is $config_path. Move your files to $cri_hosts, set config_path to that directory alone, and restart containerd"
        return ;;
    esac
    can_write "${cri_config#"$root"}" || {
        remove_probes
        refuse "cannot write $cri_config ($write_error), so Kubernetes will not use the nodes. Set config_path = \"$cri_hosts\" in the CRI plugin's registry table, and restart containerd"
        return
    }
    remove_probes
    if has_cri_conflict || ! set_config_path; then
        refuse "$cri_config is unchanged, so Kubernetes will not use the nodes. Move the registry mirrors and TLS settings in it and in its imports to hosts.toml files, set config_path = \"$cri_hosts\" in the CRI plugin's registry table, and restart containerd"
        return
    fi
    uses_cri=yes
    restart_containerd
}
# Edits the first file in which the setting takes effect. In containerd 1.x, an imported file replaces all CRI settings.
set_config_path() {
    while IFS= read -r file; do
        text=$({ [ -s "$file" ] && cat "$file" || echo 'version = 2'; } | awk "$(cat set-config-path.awk)")
        takes_effect || continue
        claim
        write '' && printf '%s\n' "set config_path in $file"
        return
    done <<LIST
$cri_candidates
LIST
    return 1
}
# Whether containerd would use config_path with $text in $file. The file is restored.
takes_effect() {
    can_ask_containerd || return 0
    mkdir -p "${file%/*}" && { [ ! -e "$file" ] || copy_file "$file" "$file.edgenode"; } || return
    write_lines "$file" "$text" && read_cri_settings || config_path=''
    if [ -e "$file.edgenode" ]; then replace_file "$file" <"$file.edgenode" && rm "$file.edgenode"; else rm -f "$file"; fi
    [ "$config_path" = "$cri_hosts" ] && ! has_cri_conflict
}
restart_containerd() {
    [ -z "$root" ] || return 0
    # Containers survive a restart of containerd, but some units of docker would restart with it.
    if ! systemctl -q is-active docker 2>/dev/null && systemctl try-restart containerd 2>/dev/null; then
        echo "restarted containerd if it was running"
    else
        say "note: now restart containerd"
    fi
}
