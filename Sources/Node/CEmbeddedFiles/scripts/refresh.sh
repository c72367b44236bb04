# shellcheck shell=sh
# Updates a client's settings from the data that a node of its site sends (docs/fleet/client-nodes.md). The data is only
# ever an argument or an input of a command. The generated function update_clients has the templates of the clients' files.
# shellcheck disable=SC2154 # The generated part of the script sets $site_ca_file.
. ./check.sh
. ./find-nodes.sh
. ./site-go.sh
. ./docker-proxy.sh
. ./addresses.sh

# The refresh uses the copy that the setup script has made.
print_users_registries() { cat "$state/users-containers" 2>/dev/null; }
# fill REGISTRIES SECURE [PLAIN]: prints a template once for each line "SCHEME NAME". PLAIN is the template for http.
fill() {
    printf '%s\n' "$1" | SECURE=$2 PLAIN=${3-$2} awk -v server="${server_capabilities-}" -v node="${node_capabilities-}" '
    BEGIN { gsub(/,/, "\", \"", server); gsub(/,/, "\", \"", node) }
    NF {
        text = ENVIRON[$1 == "http" ? "PLAIN" : "SECURE"]
        segment = $2
        sub(/:/, "_", segment)
        gsub(/@SEGMENT@/, segment, text)
        gsub(/@SERVER@/, $2 == "docker.io" ? "registry-1.docker.io" : $2, text)
        gsub(/@REGISTRY@/, $2, text)
        if (server) gsub(/\ncapabilities = [^\n]*/, "\ncapabilities = [\"" server "\"]", text)
        if (node) gsub(/\n  capabilities = [^\n]*/, "\n  capabilities = [\"" node "\"]", text)
        printf "%s", text
    }'
}
# fill_file HEAD SECURE PLAIN TAIL: prints a file that has a section for each registry.
fill_file() { printf '%s' "$1" && fill "$registries" "$2" "$3" && printf '%s' "$4"; }
# fill_nodes TEMPLATE: prints a template with the nodes' URLs as the strings of a JSON list.
fill_nodes() {
    printf '%s\n' "$site_nodes" | TEXT=$1 awk '
        { list = list (NR > 1 ? "\", \"" : "") "https://" $0 }
        END { text = ENVIRON["TEXT"]; gsub(/@NODES@/, list, text); print text }'
}
# each_registry FUNCTION: calls it with the line "SCHEME NAME" of each registry.
each_registry() {
    while IFS= read -r registry_line <&4; do [ -z "$registry_line" ] || "$1" "$registry_line"; done 4<<LIST
$registries
LIST
}
# Whether the last setup script pointed a client at the relay.
uses_relay() {
    [ -f "$state/clients/$1" ] && while IFS= read -r path; do
        printf '%s\n' "$path" && cat "$state/written$path"
    done <"$state/clients/$1" 2>/dev/null | grep -qF -e "${relay_url#*://}" -e "${relay_proxy#*://}"
}
# update_addresses DATA: of the clients, only docker resolves a registry that it pulls from the nodes.
update_addresses() { ! uses_relay docker || keep_addresses "$(field offline "$1")"; }
# finish_refresh CLIENT: records the client's files, and releases those of the registries and nodes that the site no longer has.
finish_refresh() {
    claimed=$claimed$(GONE=$gone awk -F / 'NF < 4 || $(NF - 2) != "certs.d" || !index(ENVIRON["GONE"], " " $(NF - 1) " ")' "$state/clients/$1")$nl
    finish "$1" prune
}
# private_module_lines DATA: prints nothing unless the site has private modules. A node of release 0.6.0 sends only patterns.
private_module_lines() { printf '%s\n' "$1" | grep -e '^go ' -e '^go-private$'; }
# with_go_patterns FILE_TEXT: prints go's environment file with the new patterns in place of the earlier ones,
# and without public proxies if the site has private modules.
with_go_patterns() {
    printf '%s\n' "$1" | EARLIER=,$earlier_patterns,$patterns, PATTERNS=$patterns awk '
        /^GONOSUMDB=/ {
            count = split(substr($0, 11), own, ",")
            list = ENVIRON["PATTERNS"]
            for (i = 1; i <= count; i++) if (!index(ENVIRON["EARLIER"], "," own[i] ",")) list = list (list == "" ? "" : ",") own[i]
            $0 = "GONOSUMDB=" list
        }
        { print }' | if [ "$(private_module_lines "$data")" ]; then without_public_proxies; else cat; fi
}
# Updates the file for future users, and lists the current ones in $pending_go, below the patterns that their files may have.
update_go() {
    [ "$(private_module_lines "$data")" != "$(private_module_lines "$applied")" ] && uses_relay go || return 0
    store "$pending_go" "$earlier_patterns$nl$(go_users)" || refuse "cannot write $pending_go"
    put /etc/skel/.config/go/env "$(with_go_patterns "$(cat "$state/written/etc/skel/.config/go/env")")"
    finish go
}
# Fails if a later attempt may succeed.
update_go_user() {
    current=$(read_go_env)
    case $? in 0) ;; 75) return 1 ;; *) echo "note: the go settings of $user are unchanged: $unreadable_go_env" && return ;; esac
    case $current in *"GOPROXY=$relay_url"*) ;; *) return 0 ;; esac
    text=$(with_go_patterns "$current") copy=$state/go/$user/written
    [ "$text" = "$current" ] || write_go_env "$text" || return
    [ ! -f "$copy" ] || store "$copy" "$(with_go_patterns "$(cat "$copy")")"
}
# A user's file is no problem of the site, so those that are left wait for the next refresh.
# shellcheck disable=SC2046 # A list of users.
update_go_users() {
    [ -e "$pending_go" ] || return 0
    each_user update_go_user 15 $(sed 1d "$pending_go") >&2
    [ "$skipped_users$failed_users" ] || { rm -f "$pending_go" && return; }
    store "$pending_go" "$earlier_patterns$nl$skipped_users $failed_users"
    [ -z "$failed_users" ] || echo "note: the go settings of these users could not be updated yet:$failed_users" >&2
}
# shellcheck disable=SC2034 # update_clients reads $registry_ca.
apply_data() {
    registries=$(field registry "$data")
    registry_names=$(field 'registry [a-z]*' "$data")
    registry_ca=$(certificate registry-ca)
    server_capabilities=$(field server-capabilities "$data") node_capabilities=$(field node-capabilities "$data")
    current=" $(printf '%s\n' "$registry_names" "$site_nodes" | tr '\n' ' ')" gone=' '
    for entry in $(field 'registry [a-z]*' "$applied") $(field uses "$applied"); do
        case $current in *" $entry "*) ;; *) gone="$gone$entry " ;; esac
    done
    nodes=$relay_url
    for entry in $site_nodes $(field uses "$applied"); do nodes="$nodes https://$entry"; done
    docker_settings=$(cat /etc/docker/daemon.json 2>/dev/null)
    trust_for_builds "$registry_ca"
    update_clients
    update_go
    store_tunnels || refuse "cannot write $relay_dir/tunnels"
    # A reload leaves the containers running.
    [ "$docker_settings" = "$(cat /etc/docker/daemon.json 2>/dev/null)" ] || ! systemctl -q is-active docker ||
        systemctl reload docker || refuse "cannot reload docker"
    [ "$status" = 0 ]
}
refresh() {
    lock_settings
    [ -e "$relay_dir/nodes" ] || return 0
    # The uninstall script of release 0.4.0 does not know the relay.
    [ -d "$state" ] || { remove_relay; return; }
    relay_url=https://localhost:4898 relay_proxy=http://127.0.0.1:4899
    result=$(cat "$relay_dir/result" 2>/dev/null) applied=$(cat "$relay_dir/applied" 2>/dev/null)
    for unit in edgenode-relay.socket edgenode-relay-proxy.socket; do
        [ ! -e /etc/systemd/system/$unit ] || systemctl -q start $unit || problem="$unit does not start; see whether another program has its port (ss -ltnp)"
    done
    [ -z "$applied" ] || update_addresses "$applied"
    if ! find_nodes; then
        [ -z "$responding" ] || store "$relay_dir/result" "$problem"
        echo "${problem:-no node of the site answers}; the settings are unchanged" >&2
        return 1
    fi
    store "$relay_dir/nodes" "$site_nodes" || problem="cannot write $relay_dir/nodes"
    # Without new data, the list of nodes may still have changed.
    [ "$has_data" ] || data=$(printf '%s\n' "$applied" | grep -Ev '^(uses|settings) ')
    [ "$(field offline "$data")" = "$(field offline "$applied")" ] || update_addresses "$data"
    patterns=$(field go "$data" | paste -s -d , -) pending_go=$relay_dir/pending-go
    earlier_patterns=$({ field go "$applied" && head -n 1 "$pending_go" 2>/dev/null; } | tr , '\n' | sort -u | paste -s -d , -)
    wanted_state=$data$nl$(printf '%s\n' "$site_nodes" | sed 's/^/uses /')
    wanted_state="$wanted_state${nl}settings $({ print_signature_settings && direct_registries; } | cksum)"
    if [ "$has_data$applied" ] && [ "$wanted_state" != "$applied" ]; then
        { errors=$(apply_data 2>&1 >&5); } 5>&1 && store "$relay_dir/applied" "$wanted_state" ||
            problem=$(printf '%s\n' "$errors" "cannot write $relay_dir/applied" | grep -v -m 1 -e '^note: ' -e '^$' | cut -c 1-200)
        [ -z "$errors" ] || printf '%s\n' "$errors" >&2
    fi
    update_go_users
    [ "$problem" ] || problem=$(repeat_failed_check "$site_ca_file")
    [ "$problem" ] || problem=$(for entry in $(field needed "$data"); do docker_bypass "$entry" || podman_bypass "$entry"; done | head -n 1)
    if [ "${problem:-ok}" != "$result" ]; then
        store "$relay_dir/result" "${problem:-ok}"
        for node in $verified; do ask_node "$node" "$site_ca_file" refresh=yes "${problem:-ok}"; done
    fi
    [ -z "$problem" ] || { printf '%s\n' "$problem" >&2 && return 1; }
}
