# shellcheck shell=sh
# Inspects, reloads and restarts the running dockerd.
. ./docker-proxy.sh

daemon_settings=$(cat "$root/etc/docker/daemon.json" 2>/dev/null)
# Sets the variables dockerd_*, which are empty if dockerd is not running.
# shellcheck disable=SC2034 # The files that source this one use them.
inspect_dockerd() {
    fields='{{.ServerVersion}}|{{.ContainersRunning}}{{.ContainersPaused}}|{{.LiveRestoreEnabled}}|{{.HTTPSProxy}}|{{.NoProxy}}|{{.DriverStatus}}'
    [ -z "$root" ] && info=$(docker info --format "$fields" 2>/dev/null </dev/null) || info=
    IFS='|' read -r dockerd_version dockerd_containers dockerd_live_restore dockerd_proxy dockerd_no_proxy dockerd_store <<INFO
$info
INFO
}
has_docker_unit() { [ -z "$root" ] && [ -d /run/systemd/system ] && systemctl cat docker.service >/dev/null 2>&1; }
# Whether a restart leaves all containers running.
can_restart_dockerd() { [ "$dockerd_containers" = 00 ] || [ "$dockerd_live_restore" = true ]; }
# shellcheck disable=SC2034 # result.sh reads $changed.
restart_dockerd() {
    if has_docker_unit; then
        systemctl daemon-reload && systemctl restart docker
    else
        [ -x /etc/init.d/docker ] && /etc/init.d/docker restart </dev/null >/dev/null 3>&- 9>&-
    fi || return
    changed=true
    # An init script returns before dockerd listens.
    for _ in $(seq 30); do
        inspect_dockerd
        [ -z "$dockerd_version" ] || { echo "restarted docker" && return; }
        sleep 1
    done
    return 1
}
# Runs after the proxy's settings are removed, because dockerd reads them only at its start.
forget_docker_proxy() {
    [ "$docker_proxy" ] || return 0
    ! grep -qsF "\"$docker_proxy\"" "$root/etc/docker/daemon.json" ||
        { refuse "remove the proxy $docker_proxy from $root/etc/docker/daemon.json, restart dockerd, and run this again"; return 1; }
    inspect_dockerd
    # edgenode sets this variable when its own proxy takes over the port.
    [ "$dockerd_proxy" != "$docker_proxy" ] || [ "${EDGENODE_KEEP_DOCKERD-}" ] || { can_restart_dockerd && restart_dockerd; } ||
        say "note: dockerd uses the proxy $docker_proxy until you restart it, which stops the running containers"
}
# Whether dockerd runs with the daemon.json of this run. An interrupted run may have written the file without a reload.
is_dockerd_current() {
    [ "$daemon_settings" = "$(cat /etc/docker/daemon.json 2>/dev/null)" ] || return
    mirrors=$(docker info --format '{{.RegistryConfig.Mirrors}}' 2>/dev/null </dev/null) || return
    for mirror in $(docker_list registry-mirrors); do
        case $mirrors in *"$mirror"*) ;; *) return 1 ;; esac
    done
}
# A reload leaves the containers running.
# shellcheck disable=SC2034 # result.sh reads $changed.
reload_docker() {
    [ -z "$root" ] || return 0
    if systemctl -q is-active docker 2>/dev/null; then
        ! is_dockerd_current || return 0
        systemctl reload docker && changed=true && echo "reloaded docker" && return
    fi
    say "note: if dockerd is running, reload it"
}
