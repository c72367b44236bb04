#!/bin/sh
# The steps that accompany a change of edgenode's files. The Debian package, the RPM package and the installer all run them.
#
#   maintain after-install            creates the user, the directories and the first configuration
#   maintain before-upgrade           keeps a copy of the installed program
#   maintain after-upgrade [VERSION]  does the same as after-install, and restarts a running node, which has that version
#   maintain before-removal           restores the clients' settings and stops the units; the removal must end if this fails
#   maintain check                    fails if the node would not start with its configuration
set -e
program=/usr/bin/edgenode
previous=/usr/lib/edgenode/previous

say() { printf 'edgenode: %s\n' "$@" >&2; }
has_systemd() { [ -d /run/systemd/system ]; }
property() { systemctl show --property="$1" --value edgenode.service; }

# The installed program reads the configuration with the service's user, groups, environment and arguments.
check() {
    # SELinux does not let the caller's pipes pass through D-Bus, as --pipe would need.
    log=/run/edgenode-check.$$.log
    rm -f "$log"
    set -- --quiet --wait --collect --setenv=STATE_DIRECTORY=/var/lib/edgenode --property="StandardOutput=file:$log"
    for name in User Group SupplementaryGroups Environment; do
        set -- "$@" --property="$name=$(property "$name")"
    done
    for file in $(property EnvironmentFiles | sed -n 's/ (ignore_errors=no)$//p; s/^\(.*\) (ignore_errors=yes)$/-\1/p'); do
        set -- "$@" --property="EnvironmentFile=$file"
    done
    status=0
    # shellcheck disable=SC2046 # The words of the command.
    systemd-run "$@" $(property ExecStart | sed -n 's/.* argv\[\]=\(.*\) ; ignore_errors=.*/\1/p' |
        sed 's/ run\( \|$\)/ config check\1/') || status=$?
    [ ! -e "$log" ] || cat "$log" >&2
    rm -f "$log"
    return $status
}

set_up() {
    systemd-sysusers edgenode.conf
    # No package owns the file, because dpkg would stop an unattended upgrade to ask about the operator's changes.
    install -d -m 755 /etc/edgenode /etc/edgenode/conf.d
    [ -e /etc/edgenode/cluster.toml ] || install -m 644 /usr/share/edgenode/cluster.toml /etc/edgenode/cluster.toml
    # Commands that run before the first start continue as the directory's owner. systemd corrects the owner of an existing one.
    [ -e /var/lib/edgenode ] || install -d -m 0700 -o edgenode -g edgenode /var/lib/edgenode
    if has_systemd; then systemctl --system daemon-reload >/dev/null || true; fi
    if [ $program != /usr/local/bin/edgenode ] && [ -e /usr/local/lib/systemd/system/edgenode.service ]; then
        say "the installation in /usr/local takes precedence, so the package has no effect." \
            "To switch to the package, see \"Change the kind of installation\" in /usr/share/doc/edgenode/docs/install.md."
    fi
}

# restart [VERSION]: restarts a running node, unless it would not start again.
restart() {
    has_systemd && systemctl --quiet is-active edgenode.service || return 0
    if ! output=$(check 2>&1); then
        say "the new version is installed, but it would not start with this configuration:"
        printf '%s\n' "$output" >&2
        running=${1:+version $1}
        say "${running:-the previous version} is still running. Fix the configuration, then run: systemctl restart edgenode"
    elif ! systemctl try-restart edgenode.service; then
        say "the service failed to start; see journalctl -u edgenode"
    fi
}

# The new version may write other client settings.
update_clients() {
    if has_systemd && [ -e /etc/edgenode/proxy/settings.json ]; then systemctl --no-block start edgenode-clients.service || true; fi
}

# edgenode-proxy.service falls back to this copy if the new program is broken. A broken program does not replace the copy.
keep_program() {
    if [ ! -e /etc/edgenode/proxy/settings.json ]; then
        rm -f $previous
    elif $program version >/dev/null 2>&1; then
        ln -f $program $previous 2>/dev/null || cp --remove-destination $program $previous || rm -f $previous
    fi
}

restore_clients() {
    if [ -x $previous ] && ! $program version >/dev/null 2>&1; then program=$previous; fi
    $program clients restore || say "some client settings were not restored; see the messages above"
    # The settings of the client script.
    if [ -e /var/lib/edgenode-client ]; then $program client-config uninstall </dev/null || true; fi
    if grep -qsF http://127.0.0.1:4899 /etc/edgenode/proxy/docker.env; then
        say "docker still has edgenode's proxy, and would reach no registry without the package." \
            "delete /etc/edgenode/proxy, restart docker, and remove the package again."
        exit 1
    fi
}

stop_units() {
    has_systemd || return 0
    systemctl stop 'edgenode-run@*.service' || true
    systemctl disable edgenode-run@.service >/dev/null 2>&1 || true
    set -- edgenode-clients.path edgenode-hosts.service edgenode-proxy.socket edgenode.service
    systemctl stop "$@" || true
    systemctl disable "$@" >/dev/null 2>&1 || true
    systemctl reset-failed 'edgenode*' || true
}

case ${1:-} in
    after-install)
        set_up
        update_clients
        ;;
    before-upgrade) keep_program ;;
    after-upgrade)
        set_up
        restart "${2:-}"
        update_clients
        ;;
    before-removal)
        restore_clients
        rm -f $previous
        stop_units
        ;;
    check) check ;;
    *)
        say "usage: $0 after-install | before-upgrade | after-upgrade [VERSION] | before-removal | check"
        exit 64
        ;;
esac
