# Fails if a TOML file has a line that the script does not generate, or a host that is not in "nodes".
NR == 1 || /^$|^\[\[registry\]\]$|^\[registry[.]".*"\]$/ { isMirror = 0; next }
/^\[\[registry[.]mirror\]\]$/ { isMirror = 1; next }
/^\[host[.]"|^  mirrors = / || isMirror && /^location = / {
    for (n = split($0, word, "\"") - 1; n > 0; n -= 2) {
        sub(/^https?:../, "", word[n]); sub(/\/.*/, "", word[n])
        if (!index(nodes, "://" word[n] " ")) exit 1
    }
    next
}
!/^ *(server|capabilities|override_path|dial_timeout|prefix|location|insecure|http) = / { exit 1 }
