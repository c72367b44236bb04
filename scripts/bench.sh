#!/usr/bin/env bash
# Measures the node beside what people use instead and writes docs/benchmarks.md, which says what and how.
#
#   bench.sh [--quick|--long] [SECTION...]      hot-small hot-large cold clients rush far ingest hosted-push cluster dedup gossip scale
#                                        updates update-kinds update-links fleet enrollment security bucket kubernetes journey link zone
#                                        lan aged steady peers, or one of its cases as peers/CASE
#
# Installs the programs to compare with from Debian; what cannot be had is left out of the comparison. Sections that
# make networks of their own need root. EDGENODE and GOSSIPTRACE name other binaries than those of
# this checkout. If a section fails, the others still run, and the exit status is 1.
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

# want PROGRAM PACKAGE: installs the package when there is no such program; its absence is no failure.
want() {
    command -v "$1" >/dev/null || [ -x "/usr/sbin/$1" ] && return
    (need_packages "the benchmarks" "$2") || say "skipping the comparison with $2"
}

# A server's package starts a service of its own, which would only take CPU and ports: not while these are installed.
forbid_services() {
    [ "$(id -u)" = 0 ] && [ ! -e /usr/sbin/policy-rc.d ] || return 0
    printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
    chmod 755 /usr/sbin/policy-rc.d
    forbidden=1
    trap 'rm -f /usr/sbin/policy-rc.d' EXIT
}

forbid_services
python=/usr/bin/python3
[ -x "$python" ] || need_packages "the benchmarks" python3
want curl curl
want openssl openssl
want wrk wrk
want nginx nginx-light
want varnishd varnish
want docker-registry docker-registry
want serf serf
want casync casync
want restic restic
want xdelta3 xdelta3
want zstd zstd
want pigz pigz
want nft nftables
want gcc gcc
[ -e /usr/include/openssl/evp.h ] || (need_packages "the benchmarks" libssl-dev) || say "section lan will fail"
"$python" -c 'import libtorrent' 2>/dev/null || (need_packages "the benchmarks" python3-libtorrent) ||
    say "skipping the comparison with BitTorrent"
# One that was there before stays.
if [ -n "${forbidden:-}" ]; then rm -f /usr/sbin/policy-rc.d && trap - EXIT; fi

# Real clients, modules and images, and MinIO. A section that lacks them fails.
"$root/scripts/setup-tests.sh" demo || say "the sections that need real clients will fail"
"$root/scripts/setup-checkers.sh" || say "the section that needs MinIO will fail"
"$root/scripts/setup-proxies.sh" || say "skipping the cases that need proxies"

if [ -z "${EDGENODE:-}" ]; then
    # The binary that `make install` and the Debian package bring.
    EDGENODE=$("$root/packaging/build-program.sh")
    GOSSIPTRACE=${GOSSIPTRACE:-$("$root/packaging/build-program.sh" GossipTrace)}
    export GOSSIPTRACE
fi
export EDGENODE
# Sockets for the load with 1,000 connections, and open files for nginx.
ulimit -n "$(ulimit -Hn)" 2>/dev/null || true
PYTHONPATH=$root/scripts exec "$python" -B -m bench "$@"
