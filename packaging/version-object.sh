#!/usr/bin/env bash
# version-object.sh DIRECTORY CLANG [OPTION...]: compiles the version of this checkout into an object file for the linker,
# and prints its path. A change to the target CVersion would recompile EdgeNode; another path only links it again.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

directory=$PWD/${1:?usage: version-object.sh DIRECTORY CLANG [OPTION...]}/version
shift
version=$(scripts/version.sh)
build=${version#"${version%%+*}"}
mkdir -p "$directory"
"$@" -fPIC -DBUILD="\"$build\"" -I Sources/Base/CVersion/include -c Sources/Base/CVersion/version.c -o "$directory/$version.o"
echo "$directory/$version.o"
