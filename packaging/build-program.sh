#!/usr/bin/env bash
# build-program.sh [PRODUCT]: the one release build, with the version of this checkout. Builds edgenode, or another
# product, and prints its path. Fails if the program needs more from the system than system-libraries.txt permits.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

product=${1:-edgenode}
version=$(packaging/version-object.sh .build clang)
arguments=$(packaging/link/prepare.sh .build)
mapfile -t link <<<"$arguments"
scripts/swift-build.sh release --product "$product" -Xlinker "$version" "${link[@]}" >&2
packaging/check-program.sh ".build/release/$product"
echo "$PWD/.build/release/$product"
