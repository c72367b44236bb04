# Prints a JSON or YAML file without the http URLs of the nodes, and with "ca" in place of the paths in $CAS.
function drop(text,    at, before, after) {
    while ((at = index(old, text))) {
        before = substr(old, 1, at - 1); after = substr(old, at + length(text))
        if (isJSON) sub(/^[ \t\r\n]*,[ \t\r\n]*/, "", after) || sub(/,[ \t\r\n]*$/, "", before)
        else { sub(/ *$/, "", before); sub(/^\r?\n/, "", after) }
        old = before after
    }
}
{ old = old $0 "\n" }
END {
    isJSON = old ~ /^[ \t\r\n]*[{]/
    for (n = split(nodes, node, " "); n > 0; n--) {
        if (!sub(/^https:\/\//, "", node[n])) continue
        drop((isJSON ? "" : "- ") "\"http://" node[n] "\"")
        if (isJSON && index(old, "\"" node[n] "\":") == 0) drop("\"" node[n] "\"")
    }
    for (n = split(ENVIRON["CAS"], earlier, "\n"); n > 0; n--)
        while (earlier[n] != ca && (at = index(old, earlier[n])))
            old = substr(old, 1, at - 1) ca substr(old, at + length(earlier[n]))
    printf "%s", old
}
