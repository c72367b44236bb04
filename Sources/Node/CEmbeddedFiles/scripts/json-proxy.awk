# Sets dockerd's HTTPS proxy in daemon.json to the variables "proxy" and "no_proxy".
function insert(after, text,    rest) {
    rest = substr(old, after + 1)
    old = substr(old, 1, after) text (rest ~ /^[ \t\r\n]*[}]/ ? "" : ",") rest
}
function set(key, value,    pair) {
    pair = "\"" key "\": \"" value "\""
    if (sub("\"" key "\"[ \t\r\n]*:[ \t\r\n]*\"[^\"]*\"", pair, old)) return
    match(old, /"proxies"[ \t\r\n]*:[ \t\r\n]*[{]/)
    insert(RSTART + RLENGTH - 1, pair)
}
{ old = old $0 "\n" }
END {
    if (old !~ /"proxies"[ \t\r\n]*:/) insert(index(old, "{"), "\n  \"proxies\": {}")
    set("no-proxy", no_proxy)
    set("https-proxy", proxy)
    printf "%s", old
}
