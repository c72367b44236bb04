#!/usr/bin/env bash
# ahead.sh DAYS COMMAND...: runs a command whose tests see a wall clock that is DAYS ahead, as in `ahead.sh 1096 make test`.
# The test runner applies the shift, so downloads and builds keep the machine's clock. See "Dates" in Tests/README.md.
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

[[ $# -ge 2 && $1 =~ ^[1-9][0-9]{0,4}$ ]] ||
    fail "Specify a number of days from 1 to 99999, and a command." "For example: scripts/ahead.sh 1096 make test"
days=$1
shift

folder=$(mktemp -d -t edgenode-ahead-XXXXXX)
trap 'rm -rf "$folder"' EXIT
gcc -shared -fPIC -O1 -o "$folder/clock.so" "$root/scripts/cluster/clock.c"
# Some nodes run as other users.
chmod -R a+rX "$folder"

say "the tests run $days days ahead, on $(date -u -d "+$days days" +%F)"
TEST_CLOCK_LIBRARY=$folder/clock.so TEST_CLOCK_OFFSET=$((days * 86400)) "$@"
