#!/usr/bin/env bash
# build-program.sh [PRODUCT]: the one release build, with the Swift libraries linked statically and the version of this
# checkout. Builds edgenode, or another product, and prints its path.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

product=${1:-edgenode}
version=$(packaging/version-object.sh .build clang)
scripts/swift-build.sh release --product "$product" -Xlinker "$version" >&2
echo "$PWD/.build/release/$product"
