# Prints the value that dockerd uses for the proxy variable "name", given unit files, environment files and daemon.json
# in the order of increasing precedence.
BEGIN { key = tolower(name); sub(/_/, "-", key) }
/^[ \t]*[#;]/ { next }
match($0, "\"" key "\"[ \t]*:[ \t]*\"[^\"]*") {
    json = substr($0, RSTART, RLENGTH)
    sub(/.*"/, "", json)
    gsub(/\\/, "", json)
    next
}
{
    sub(/^[ \t]*Environment=/, "")
    gsub(/["']/, "")
    gsub(/, +/, ",")
    for (i = 1; i <= NF; i++) if (at = index($i, "=")) value[substr($i, 1, at - 1)] = substr($i, at + 1)
}
END { print json != "" ? json : value[name] != "" ? value[name] : value[tolower(name)] }
