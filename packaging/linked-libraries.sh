#!/usr/bin/env bash
# linked-libraries.sh PROGRAM: prints the libraries from Debian 12 that are inside a release program, one on each line:
#
#   SOURCE-PACKAGE VERSION SPDX-LICENSE-EXPRESSION
#
# link/prepare.sh records them in a section of the program, which remains when the program is stripped.
# shellcheck source=../scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/common.sh"

[ $# = 1 ] || fail "Usage: linked-libraries.sh PROGRAM"
command -v readelf >/dev/null || fail "The readelf command was not found." "Install the package binutils."
readelf --string-dump=.edgenode.libraries -- "$1" 2>/dev/null | sed -n 's/^ *\[ *[0-9a-f]*\]  //p' | grep . ||
    fail "$1 has no list of linked libraries, so it is not a release program." "Build one with: make build"
