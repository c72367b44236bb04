#!/usr/bin/env bash
# check-program.sh PROGRAM: fails if the program needs a library or a symbol version that system-libraries.txt does not
# permit, or anything else that a supported system may refuse. It only reads the file, so any architecture can be checked.
# shellcheck source=../scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/common.sh"
export LC_ALL=C

[ $# = 1 ] || fail "Usage: check-program.sh PROGRAM"
program=$1
list=packaging/system-libraries.txt
command -v readelf >/dev/null || fail "The readelf command was not found." "Install the package binutils."
[ -f "$program" ] || fail "$program is not a file." "Build the program with: make build"

elf() { readelf --wide "$@" -- "$program" 2>/dev/null; }
dynamic=$(elf --dynamic || true)
grep -q '(NEEDED)' <<<"$dynamic" ||
    fail "$program is not a dynamically linked Linux program." "Build the program with: make build"

declare -A permitted
while read -r library versions _; do permitted[$library]=$versions; done < <(grep '^[^#]' "$root/$list")

# is_permitted LIBRARY VERSION: a version without a number, such as GLIBC_PRIVATE, is never permitted.
is_permitted() {
    local newest
    [[ $2 =~ _[0-9.]+$ ]] || return 1
    for newest in ${permitted[$1]//,/ }; do
        if [ "${newest%_*}" = "${2%_*}" ] && printf '%s\n' "$2" "$newest" | sort --check=quiet --version-sort; then return; fi
    done
    return 1
}

# Prints the library, the name and the index of each symbol version that the program needs.
needed_versions() {
    elf --version-info | awk '$4 == "File:" { library = $5 } $2 == "Name:" && library { print library, $3, $NF }'
}

# symbols_of INDEX: the symbols that have this version.
symbols_of() {
    elf --dyn-syms | awk -v wanted="($1)" '$NF == wanted { sub(/@.*/, "", $(NF - 1)); print $(NF - 1) }' | sort | paste -sd ' '
}

problems=()
declare -A remedies

while read -r library; do
    [ -z "${permitted[$library]:-}" ] || continue
    [[ $library != libswift* ]] ||
        fail "$program needs the Swift libraries of this machine ($library)." \
            "Build the release program with: make build" "To package it for this machine only, pass --local."
    problems+=("It needs $library.")
    remedies["Add a library to packaging/link/prepare.sh to link it statically, or to $list if every supported system has it."]=1
done < <(sed -n 's/.*(NEEDED).*\[\(.*\)\]$/\1/p' <<<"$dynamic")

while read -r library version index; do
    if [ -z "${permitted[$library]:-}" ] || is_permitted "$library" "$version"; then continue; fi
    symbols=$(symbols_of "$index")
    problems+=("It needs $version of $library${symbols:+ for: $symbols}. The limit is ${permitted[$library]}.")
    remedies["Build on Debian 12, or with the Dockerfile. If a symbol is too new there, avoid it, or define it in packaging/link/compat.c."]=1
done < <(needed_versions)

if grep -q TEXTREL <<<"$dynamic"; then
    problems+=("It has text relocations, which the services' MemoryDenyWriteExecute forbids.")
    remedies["Link with -z text to find the object that has them, and make it position-independent."]=1
fi
if elf --program-headers | grep 'GNU_STACK.* RWE ' >/dev/null; then
    problems+=("It has an executable stack, which the services' MemoryDenyWriteExecute forbids.")
    remedies["Link with -z noexecstack."]=1
fi

[ ${#problems[@]} = 0 ] || fail "$program would not run on every supported system." "${problems[@]}" "${!remedies[@]}"
