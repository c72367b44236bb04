#!/usr/bin/env bash
# Prepares the Swift container of a job, after the checkout. The make targets install everything else.
set -euo pipefail

apt-get update
# The images take their libraries from this container, so it needs Debian's security updates.
DEBIAN_FRONTEND=noninteractive apt-get upgrade -y
# The actions need bzip2 and zstd.
apt-get install -y --no-install-recommends bzip2 make zstd
git config --global --add safe.directory "$GITHUB_WORKSPACE"
