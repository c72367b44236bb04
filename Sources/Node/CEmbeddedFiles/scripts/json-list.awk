# Prints the distinct strings of the list named "key". Needs json.awk.
{ old = old $0 "\n" }
END {
    if (!(at = list_of(key))) exit
    for (rest = substr(old, at, stop - at); match(rest, /"[^"]*"/); rest = substr(rest, RSTART + RLENGTH)) {
        value = substr(rest, RSTART + 1, RLENGTH - 2)
        gsub(/\\\//, "/", value); sub(/\/$/, "", value)
        if (!seen[value]++) print value
    }
}
