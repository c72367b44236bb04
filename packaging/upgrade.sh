#!/bin/sh
# The program of the rollout named edgenode (docs/fleet/reference/upgrades.md). It is a script so that it can restore the previous
# package when /usr/bin/edgenode is broken.
#
#   upgrade install   installs the package in ROLLOUT_IMAGES; the last line of the output is the result
#   upgrade resume    finishes an upgrade that was interrupted
#   upgrade remember  saves the minimum version of the installed package
#
# The directory $trial exists from before dpkg starts until the result is known. $next is scratch space.
set -u
umask 022
export LC_ALL=C PATH=/usr/sbin:/usr/bin:/sbin:/bin UPGRADE_BY_ROLLOUT=1
unset DPKG_FRONTEND_LOCKED

keys=/etc/edgenode/upgrade.pub
state=/var/lib/edgenode-upgrade
trial=$state/trial
next=$state/next
# The highest minimum version of all packages that have stayed installed.
minimum_file=$state/minimum-version
# The image that this node is ready to install, the seconds for which it has been, and the time of the last attempt.
waiting=/run/edgenode-upgrade.waiting
report_timeout=${REPORT_TIMEOUT:-300}
# The exit status of a node that cannot open its store.
unusable_store=79
# The exit status of a command whose node does not answer, for example because it is restarting.
unavailable=69

fail() { echo "$*"; exit 1; }
postpone() { echo "$*"; exit 75; }
now() { cut -d . -f 1 /proc/uptime; }
last_line() { printf '%s\n' "$1" | tail -n 1 | cut -c "1-${2:-150}"; }
installed() { dpkg-query --show --showformat "\${$1}" edgenode 2>/dev/null; }
field() { dpkg-deb --field "$1" "$2"; }
property() { systemctl show --property "$1" --value edgenode.service; }
is_serving() { systemctl --quiet is-active edgenode.service; }

# Locks the open file on standard input until it is closed, and fails if another program has locked it. dpkg and apt use
# the locks of fcntl, which flock(1) does not see; 37 is F_OFD_SETLK. After any other error, dpkg does its own locking.
try_lock() {
    # shellcheck disable=SC2016 # Perl expands the variables.
    perl -MErrno -e 'fcntl(STDIN, 37, my $lock = pack "s x64", 1) or exit($!{EAGAIN} || $!{EACCES} ? 75 : 1)'
    [ $? != 75 ]
}

# Takes dpkg's frontend lock as apt does, so that no other program starts dpkg before this script has. Fails if dpkg is busy.
lock_dpkg() {
    [ -w /var/lib/dpkg ] || return 0
    (umask 027 && : >>/var/lib/dpkg/lock-frontend && : >>/var/lib/dpkg/lock) || return 0
    exec 9>>/var/lib/dpkg/lock-frontend
    if ! try_lock <&9 || ! try_lock 0>>/var/lib/dpkg/lock; then
        unlock_dpkg
        return 1
    fi
    export DPKG_FRONTEND_LOCKED=1
}

unlock_dpkg() {
    exec 9>&-
    unset DPKG_FRONTEND_LOCKED
}

# package SECONDS ARGUMENT...
package() {
    limit=$1
    shift
    timeout --kill-after 5 "$limit" /usr/bin/edgenode package "$@" --config /etc/edgenode/cluster.toml
}

# Prints the node's position in its site if the head office accepts a report.
report() { package 40 report 2>/dev/null | sed -n 's/^reported \([0-9]\{1,6\}\)$/\1/p' | grep .; }

# Sets $output to the version of $image after verifying its signature.
fetch() {
    [ "${ALLOW_WEAK_KEY:-}" != 1 ] || set -- "$@" --allow-weak-key
    output=$(package 1800 fetch "$image" --keys "$keys" --architecture "$architecture" "$@" 2>&1) || {
        if [ $? = $unavailable ] || ! is_serving; then postpone "$(last_line "$output")"; fi
        fail "$(last_line "$output" 300 | sed 's/^edgenode: //')"
    }
    output=$(last_line "$output")
}

# A node keeps running with an invalid configuration, but then neither version would start again.
check_configuration() {
    output=$("$(dpkg-query --control-path edgenode postinst)" check-configuration 2>&1 </dev/null) && return
    echo "$output"
    fail "the node would not start again; fix its configuration: $(last_line "$output" 250)"
}

check_keys() {
    file=$(realpath -e "$keys" 2>/dev/null) || fail "$keys is missing; put the public key there"
    for path in "$file" "$(dirname "$keys")"; do
        while [ "$path" != / ]; do
            [ -z "$(find -H "$path" -maxdepth 0 \( ! -user root -o -perm /022 \))" ] ||
                fail "only root may be able to change $keys; run: chown root $path && chmod go-w $path"
            path=$(dirname "$path")
        done
    done
}

# need_space DIRECTORY COPIES: fails unless that many copies of the installed package fit.
need_space() {
    needed=$(($(installed Installed-Size) * $2 + 16384))
    [ "$(df -k --output=avail "$1" | tail -n 1)" -ge "$needed" ] ||
        fail "the upgrade needs $((needed / 1024)) MiB of free space in $1"
}

# Sets $waited. A long pause between two attempts is a closed window, in which the site's other nodes have not proceeded either.
count_waiting_time() {
    waited=0
    if [ "$(sed -n 1p "$waiting" 2>/dev/null)" = "$image" ]; then
        waited=$(sed -n 2p "$waiting")
        pause=$(($(now) - $(sed -n 3p "$waiting")))
        [ "$pause" -gt 300 ] || waited=$((waited + pause))
    fi
    printf '%s\n' "$image" "$waited" "$(now)" >"$waiting"
}

wait_for_turn() {
    if ! position=$(report); then
        rm -f "$waiting"
        postpone "the head office is unreachable"
    fi
    count_waiting_time
    [ "$waited" -ge $((position % 4 * 2 * report_timeout)) ] || postpone "another node of the site goes first"
    lock_dpkg || postpone "another program holds the lock of dpkg"
    # This opens the database for writing, and changes nothing.
    output=$(dpkg --set-selections 2>&1 </dev/null) ||
        postpone "dpkg cannot run: $(echo "$output" | head -n 1 | cut -c 1-200)"
}

# raise_minimum VERSION: saves a package's minimum version, unless a higher one is saved. Sets $minimum to the result.
raise_minimum() {
    minimum=
    if [ -e "$minimum_file" ]; then
        { minimum=$(cat "$minimum_file") && dpkg --validate-version -- "$minimum"; } ||
            fail "$minimum_file is damaged; write the oldest acceptable version into it"
    fi
    if [ -z "$1" ] || dpkg --compare-versions "$1" le "$minimum"; then return; fi
    minimum=$1
    { install -d -m 700 "$state" && echo "$minimum" >"$minimum_file.new" && sync "$minimum_file.new" &&
        mv -T "$minimum_file.new" "$minimum_file" && sync "$state"; } || fail "cannot write $minimum_file"
}

# A package counts only once it has stayed installed, so the return from a failed upgrade is never refused.
remember() { raise_minimum "$(installed Edgenode-Minimum-Version)"; }

# Rebuilds the installed package from its files, since the original may be gone.
save_installed() (
    set -e
    # Elsewhere, the cp of coreutils 9.1 fails with --parents and absolute paths.
    cd /
    tree=$next/tree
    mkdir -p "$tree/DEBIAN"
    dpkg-query --listfiles edgenode | while read -r path; do
        if [ -f "$path" ] || { [ -L "$path" ] && [ ! -d "$path" ]; }; then printf '%s\0' "$path"; fi
    done | xargs -0 cp --archive --parents --target-directory "$tree"
    dpkg-query --status edgenode |
        awk '/^[^ ]/ { skip = /^(Status|Config-Version|Conffiles):/ } !skip' >"$tree/DEBIAN/control"
    for name in $(dpkg-query --control-list edgenode); do
        cp --preserve=mode "$(dpkg-query --control-path edgenode "$name")" "$tree/DEBIAN/$name"
    done
    dpkg-deb -Znone --build "$tree" "$next/previous.deb" >/dev/null
    rm -r "$tree"
)

# download COPIES: writes the verified package to $next/new.deb, if that many copies fit.
download() {
    install -d -m 700 "$state" || fail "cannot create $state"
    need_space "$state" "$1"
    trap 'rm -rf "$next"' EXIT
    mkdir "$next" || fail "cannot create $next"
    fetch --output "$next/layer"
    tar -xzOf "$next/layer" edgenode.deb >"$next/new.deb" || fail "cannot unpack the package in $next"
    rm "$next/layer"
    [ "$(dpkg-deb --show --showformat "\${Package} \${Version} \${Architecture}" "$next/new.deb")" = \
        "edgenode $version $architecture" ] || fail "the package is not edgenode $version for $architecture"
}

# Creates $trial with both packages.
prepare() {
    download 5
    # In a condition, the function's set -e would have no effect.
    save_installed
    saved=$?
    [ $saved = 0 ] || fail "cannot save the installed package in $next"
    # The runner keeps the replaced program open.
    need_space /usr/bin 3
    { cp "$0" "$next/upgrade" && echo "$image" >"$next/image" && sync "$next"/* "$next" &&
        mv -T "$next" "$trial" && sync "$state"; } || fail "cannot write to $state"
}

# Installs a package as soon as dpkg is free, and otherwise sets $cause.
run_dpkg() {
    # A program that ignores the frontend lock can still take the other one, after which dpkg exits with 2.
    for _ in 1 2 3; do
        until [ -n "${DPKG_FRONTEND_LOCKED:-}" ] || lock_dpkg; do sleep 2; done
        output=$(timeout --kill-after 5 30m dpkg --force-confdef --force-confold --install "$1" 2>&1 </dev/null 9>&-)
        status=$?
        unlock_dpkg
        [ $status != 0 ] || return 0
        echo "$output"
        [ $status = 2 ] || break
    done
    cause=$(echo "$output" | grep -m 1 ' depends on ' || echo "$output" | grep -m 1 -A 1 '^dpkg: .*error')
    [ "$status" != 124 ] || cause="dpkg timed out"
    cause=$(last_line "${cause:-dpkg exited with status $status}" | sed 's/^ *//; s/; however:$//')
    return 1
}

# Restarts the node, and otherwise sets $cause. A migration of the store may take long.
restart() {
    systemctl reset-failed edgenode.service
    timeout 2h systemctl restart edgenode.service && return
    cause="$(property Result), status $(property ExecMainStatus)"
    log=$(journalctl --quiet --output cat --lines 1 "_SYSTEMD_INVOCATION_ID=$(property InvocationID)")
    cause=$(last_line "$cause${log:+: $log}")
    return 1
}

# Waits until one process of the node has reported twice, some time apart.
keeps_reporting() {
    deadline=$(($(now) + report_timeout))
    while [ "$(now)" -lt "$deadline" ]; do
        process=$(property MainPID)
        if report >/dev/null; then
            sleep $((report_timeout / 10))
            report >/dev/null && [ "$(property MainPID)" = "$process" ] && return
        fi
        sleep 1
    done
    return 1
}

# Installs, starts and checks the new version, and otherwise sets $reason.
try_new() {
    if ! run_dpkg "$trial/new.deb"; then
        reason="could not be installed ($cause)"
    elif ! restart; then
        reason="did not start ($cause)"
    elif ! keeps_reporting; then
        reason="did not report to the head office within $report_timeout s"
    else
        return 0
    fi
    return 1
}

# Installs a package and starts it. While the node is down, nobody would learn of a failure of dpkg, so it keeps trying.
reinstate() {
    until run_dpkg "$1"; do
        ! is_serving || return 1
        sleep 30
    done
    restart
}

# Returns to the previous version, and sets $result.
go_back() {
    was_serving=$(is_serving && echo yes)
    result="$new $reason"
    if reinstate "$trial/previous.deb"; then
        result="$result; returned to $previous"
    elif [ "$(property ExecMainStatus)" = $unusable_store ]; then
        result="$result; it stays installed, because $previous cannot open the migrated store"
        reinstate "$trial/new.deb"
    else
        result="$result; cannot return to $previous ($cause)"
        [ -z "$was_serving" ] || is_serving || reinstate "$trial/new.deb"
    fi
}

read_trial() {
    new=$(field "$trial/new.deb" Version)
    previous=$(field "$trial/previous.deb" Version)
}

end_trial() {
    rm -rf "$next"
    mv -T "$trial" "$next"
    sync "$state"
    rm -rf "$next"
}

# Saves $reason first, so that the decision survives another interruption.
reject() {
    echo "$reason" >"$trial/reason"
    sync "$trial/reason" "$trial"
    go_back
}

compare_formats() {
    old_format=$(field "$trial/previous.deb" Edgenode-Store-Format)
    new_format=$(field "$trial/new.deb" Edgenode-Store-Format)
    if [ "${new_format:-0}" -gt "${old_format:-0}" ]; then
        echo "warning: $previous cannot open the store once $new has migrated it to format $new_format"
    elif [ "${new_format:-0}" -lt "${old_format:-0}" ]; then
        echo "warning: $new cannot open the store if $previous has migrated it to format $old_format"
    fi
}

# The RPM package and the installer have this script too, so that the head office learns why their nodes keep their version.
check_installation() {
    case $0:$(installed db:Status-Status) in
        /usr/local/* | *: | *:not-installed | *:config-files)
            fail "a rollout can upgrade only the Debian package, which this node does not run; install the new RPM package or archive there by hand"
            ;;
    esac
}

install_release() {
    check_installation
    image=${ROLLOUT_IMAGES:-}
    [ "$(echo "$image" | grep -c .)" = 1 ] ||
        fail "the rollout edgenode must have exactly one image, from edgenode package publish"
    # The result of an upgrade that `resume` has finished.
    result=$([ "$(sed -n 1p "$state/failure" 2>/dev/null)" != "$image" ] || sed -n 2p "$state/failure")
    rm -rf "$state/failure" "$next"
    [ -z "$result" ] || fail "$result"
    [ ! -e "$trial" ] || fail "an earlier upgrade is unfinished; run: systemctl restart edgenode-run@edgenode"
    check_keys
    architecture=$(installed Architecture)
    fetch
    version=$output
    remember
    if [ "$(installed Version) $(installed db:Status-Status)" = "$version installed" ]; then
        case $(readlink "/proc/$(property MainPID)/exe") in
            *' (deleted)') fail "$version is installed, but the node runs another program; run: systemctl restart edgenode" ;;
        esac
        # The same version may have been signed again, with a higher minimum.
        download 2
        raise_minimum "$(field "$next/new.deb" Edgenode-Minimum-Version)"
        echo "$version is already installed${minimum:+; the minimum version is $minimum}"
        return
    fi
    [ -z "$minimum" ] || dpkg --compare-versions "$version" ge "$minimum" ||
        fail "$version is older than the minimum version $minimum that a signed package has set; roll out $minimum or later"
    [ "$(installed db:Status-Want)" != hold ] || fail "the package is on hold; run: apt-mark unhold edgenode"
    wait_for_turn
    check_configuration
    prepare
    read_trial
    compare_formats
    echo "installing $new in place of $previous"
    if try_new; then
        end_trial
        # dpkg has the minimum too, so the next run repeats this if it fails.
        (remember)
        echo "$new is installed and has reported"
        return
    fi
    reject
    end_trial
    fail "$result"
}

resume() {
    read_trial
    echo "resuming the upgrade from $previous to $new"
    if [ -e "$trial/reason" ]; then
        reason=$(cat "$trial/reason")
        go_back
    elif [ -e "$trial/resumed" ]; then
        reason="was interrupted twice"
        reject
    else
        touch "$trial/resumed"
        sync "$trial"
        if try_new; then
            end_trial
            (remember)
            return
        fi
        reject
    fi
    echo "$result"
    printf '%s\n' "$(cat "$trial/image")" "$result" >"$state/failure"
    sync "$state/failure"
    end_trial
}

case ${1:-} in
    install) install_release ;;
    resume) resume ;;
    remember) [ -e "$trial" ] || remember ;;
    *) fail "usage: $0 install | resume | remember" ;;
esac
