# Merges standard input into a registries.yaml. Exits with 3 and a reason on a conflict, or 1 on unsupported syntax.
function indent(line) { match(line, /^ */); return RLENGTH }
function name(line) { gsub(/^ *["\047]?|["\047]? *:( .*)?$/, "", line); return line }
function item(line) { gsub(/^ *- *["\047]?|["\047]? *( #.*)?$/, "", line); return line }
function is_blank(line) { return line ~ /^ *(#.*)?$/ }
# Returns the line number of a key directly nested under line "from", or 0 if absent.
function find(key, from,    i, deep) {
    for (i = from + 1; i <= count; i++) {
        if (is_blank(old[i])) continue
        if (deep == "") deep = indent(old[i])
        if (deep <= (from ? indent(old[from]) : -1) || indent(old[i]) < deep) return 0
        if (indent(old[i]) == deep && old[i] !~ /^ *- / && name(old[i]) == key) return i
    }
    return 0
}
# Returns the indentation of the children of a line.
function below(at,    i) {
    for (i = at + 1; i <= count && is_blank(old[i]); i++) continue
    return i <= count && indent(old[i]) > indent(old[at]) ? indent(old[i]) : indent(old[at]) + 2
}
# Inserts text after line "at", indented by "deep" spaces.
function add(at, deep, text) {
    while (deep-- > 0) text = " " text
    more[at] = more[at] text "\n"
}
function refuse(reason) { print reason; exit 3 }
function is_block(at) { return old[at] ~ /: *(#.*)?$/ }
# A named entry replaces the entry "*" for its registry, so it inherits the endpoints of that one.
function inherit(    at, j) {
    if ((at = find("configs", 0)) && find("*", at)) refuse("adding the node would disable the \"*\" entry under configs")
    if (!(at = find("mirrors", 0)) || !(at = find("*", at)) || old[at] ~ /: *[{] *[}] *$/) return
    if (find("rewrite", at)) refuse("adding the node would disable the rewrite rules of the \"*\" entry under mirrors")
    j = find("endpoint", at)
    if (!is_block(at) || find("<<", at) || j && !is_block(j))
        refuse("adding the node would disable the \"*\" entry under mirrors, which can be copied only if it is in YAML block style")
    for (inherited = 0; j && ++j <= count && (is_blank(old[j]) || old[j] ~ /^ *- /); )
        if (!is_blank(old[j]) && !(item(old[j]) in own)) fallback[++inherited] = substr(old[j], indent(old[j]) + 1)
}
# Whether the first endpoint for a registry is neither a node nor the registry. It may have other images than the registry.
function has_own_mirror(registry,    at, j, url) {
    if (!(at = find("mirrors", 0)) || !(j = find(registry, at)) && !(j = find("*", at)) || !(j = find("endpoint", j))) return 0
    if (!is_block(j)) return 0
    for (j++; j <= count && is_blank(old[j]); j++) continue
    if (old[j] !~ /^ *- / || (url = item(old[j])) in own) return 0
    sub(/^[a-z]+:\/\//, "", url); sub(/\/(v2\/?)?$/, "", url)
    return url !~ /:489[08]$/ && !(("https://" url) in own) && url != registry && !(registry == "docker.io" && url == "registry-1.docker.io")
}
FILENAME == "-" { if (!is_blank($0)) own[item(wanted[++n] = $0)] = 1; next }
{ sub(/\r$/, ""); old[++count] = $0; if (/\t/) exit (bad = 1) }
END {
    if (bad) exit 1
    # Nothing can be appended to JSON.
    for (i = 1; i <= count; i++) if (old[i] ~ /^ *[{]/) exit 1
    for (i = 1; i <= n; i++) {
        deep = indent(wanted[i]); line = substr(wanted[i], deep + 1)
        if (deep <= 2) {
            # The entry for a node's own address has no other endpoint.
            isSkipped = deep == 2 && isMirror && item(wanted[i + 2]) != "http://" name(line) && has_own_mirror(name(line))
            if (isSkipped) print "note: " name(line) " is not pulled through the node: " path " has a mirror of its own for it. " hint | "cat >&2"
        }
        if (isSkipped) continue
        if (deep == 0) {
            isMirror = name(line) == "mirrors"
            section = find(name(line), 0); entry = endpoints = 0
            if (!section) { tail = tail line "\n"; isNew = 1; continue }
            if (!is_block(section)) exit 1
            isNew = 0; base = below(section); continue
        }
        if (isMirror && deep == 2 && (isNew || !find(name(line), section))) inherit()
        if (isNew) { tail = tail wanted[i] "\n"; continue }
        if (deep == 2) {
            entry = find(key = name(line), section); endpoints = 0
            if (!entry) { add(section, base, line); continue }
            if (isMirror) {
                if (find("rewrite", entry)) refuse("the rewrite rules of " key " would apply to the node too")
                endpoints = find("endpoint", entry)
                if (!endpoints || !is_block(endpoints)) exit 1
            } else if (!find("tls", entry)) exit 1
            continue
        }
        if (!entry) {
            add(section, base + deep - 2, line)
            # After the last node, and before the registry itself.
            if (isMirror && line ~ /^- / && item(line) != "http://" key &&
                (wanted[i + 1] !~ /^ *- / || item(wanted[i + 1]) == "http://" key))
                for (j = 1; j <= inherited; j++) add(section, base + deep - 2, fallback[j])
            continue
        }
        if (!endpoints || line !~ /^- /) continue
        isThere = 0
        for (j = endpoints + 1; j <= count && (is_blank(old[j]) || old[j] ~ /^ *- /); j++)
            if (item(old[j]) == item(line)) isThere = 1
        for (j = endpoints + 1; j <= count && is_blank(old[j]); j++) continue
        if (!isThere) add(endpoints, old[j] ~ /^ *- / ? indent(old[j]) : indent(old[endpoints]) + 2, line)
    }
    for (i = 1; i <= count; i++) printf "%s\n%s", old[i], more[i]
    printf "%s", tail
}
