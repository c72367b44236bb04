#!/usr/bin/env bash
# Unpacks Docker with BuildKit, and containerd 2, into .cache/builders, for the benchmarks and soak tests of layer deltas.
# Nothing is installed. Debian 12's Docker cannot write zstd layers, and its containerd does not fetch ranges in parallel.
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

fetch_debian "$cache/builders" sid docker.io docker-cli docker-buildx containerd
