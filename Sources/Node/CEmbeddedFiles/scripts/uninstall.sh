# shellcheck shell=sh
# Undoes the changes of all earlier scripts.
. ./dockerd.sh
. ./etc-hosts.sh
. ./relay.sh
. ./site-go.sh
. ./result.sh

[ -e "$state" ] || { echo "no client settings of edgenode are recorded on this machine"; exit 0; }
[ -w "$state" ] || { echo "cannot read $state; run this as root" >&2; exit 73; }
[ "$root" ] || [ ! -d "$relay_dir" ] || lock_settings
set_hosts '' ' # edgenode$'
restore_go
# The scripts of releases up to 0.6.0 created this directory.
rm -rf "$root/etc/edgenode-private-modules"
for record in "$state/clients"/*; do [ ! -f "$record" ] || finish "${record##*/}" prune; done
for directory in /etc/edgenode-ca /usr/local/share/ca-certificates; do
    [ ! -d "$state/written$directory" ] || { update_trust --fresh && break; }
done
[ -z "$incomplete" ] || status=73
# While daemon.json names the relay, docker pulls nothing without it.
forget_docker_proxy || exit 73
[ "$status" != 0 ] || rm -rf "$state"
# The request makes a node forget this client.
[ "$root" ] || { for node in $nodes $(sed 's,^,https://,' "$relay_dir/nodes" 2>/dev/null); do
    curl -q -sk --noproxy '*' -m 2 -o /dev/null "$node/client-config/uninstall" 2>/dev/null &
done; wait; }
remove_relay
echo "note: now restart or reload the container clients" >&2
