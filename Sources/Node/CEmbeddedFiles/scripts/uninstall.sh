# shellcheck shell=sh
# Undoes the changes of all earlier scripts.
. ./etc-hosts.sh
. ./site-go.sh

[ -e "$state" ] || { echo "no client settings of edgenode are recorded on this machine"; exit 0; }
[ -w "$state" ] || { echo "cannot read $state; run this as root" >&2; exit 73; }
set_hosts ''
restore_go
for record in "$state/clients"/*; do [ ! -f "$record" ] || finish "${record##*/}" prune; done
[ ! -d "$state/written/usr/local/share/ca-certificates" ] || update_trust --fresh
[ -z "$incomplete" ] || status=73
[ "$status" != 0 ] || rm -rf "$state"
echo "note: now restart or reload the container clients" >&2
