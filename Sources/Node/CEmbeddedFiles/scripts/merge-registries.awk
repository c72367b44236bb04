# Prints the wanted drop-in file, with the settings of the tables that it overrides.
function tell(message) { print message | "cat >&2" }
function unreadable() {
    if (kind == "user") return
    tell(FILENAME ":" FNR ": this TOML syntax is not supported; write it as [[registry]] tables")
    exit (failed = 1)
}
function string(value) {
    if (value !~ /^("[^"\\]*"|\047[^\047]*\047)$/) unreadable()
    value = substr(value, 2, length(value) - 2); sub(/\/+$/, "", value)
    return value
}
function new_table(    name) {
    from[++tables] = name = file; sub(/.*\//, "", name)
    isUsers[tables] = kind == "user"
    isLater[tables] = kind == "user" || file ~ /[.]d\/[^\/]*$/ && name > own
    return tables
}
# The lists of format version 1.
function read_list(value,    name) {
    for (; match(value, /"[^"]*"|\047[^\047]*\047/); value = substr(value, RSTART + RLENGTH)) {
        name = string(substr(value, RSTART, RLENGTH))
        if (!((file, name) in listed)) location[listed[file, name] = new_table()] = name
        if (section == "[registries.block]") blocked[listed[file, name]] = 1
        else insecure[listed[file, name]] = "true"
    }
}
function read_statement(line,    at, key, value) {
    if (line ~ /^\[/) {
        section = tolower(line); gsub(/[ \t"\047]/, "", section)
        if (section == "[[registry]]") new_table()
        else if (section == "[[registry.mirror]]") mirrors[tables] = mirrors[tables] "\n\n" section
        else if (section ~ /^\[+registry/) unreadable()
        return
    }
    if (!(at = index(line, "="))) return unreadable()
    key = tolower(substr(line, 1, at - 1)); gsub(/[ \t"\047]/, "", key)
    value = substr(line, at + 1); sub(/^[ \t]*/, "", value)
    if (section == "[[registry.mirror]]" && key == "location" && !(tables in firstMirror)) firstMirror[tables] = string(value)
    if (section == "[[registry.mirror]]") mirrors[tables] = mirrors[tables] "\n" line
    else if (section ~ /^\[registries[.](block|insecure)\]$/) read_list(value)
    else if (section == "[registries]" || section == "" && key ~ /^registr(y|ies)/) unreadable()
    else if (section != "[[registry]]") return
    else if (key == "prefix") prefix[tables] = string(value)
    else if (key == "location") location[tables] = string(value)
    else if (key == "blocked") blocked[tables] = value == "true"
    else if (key == "insecure") insecure[tables] = value
    else if (key == "mirror") unreadable()
    else rest[tables] = rest[tables] "\n" line
}
# Whether a mirror is on one of edgenode's ports, or is a mirror of the wanted table.
function is_node(mirror, table) { sub(/\/.*/, "", mirror); return mirror ~ /:489[08]$/ || index(table, "mirror]]\nlocation = \"" mirror "/") }
# The table that applies to a registry, or 0 if no table applies.
function table_of(name, ofUsers,    t, p, host, best) {
    host = name; sub(/:[0-9]+$/, "", host)
    for (t = 1; t <= tables; t++) {
        p = prefix[t] != "" ? prefix[t] : (prefix[t] = location[t])
        if (isUsers[t] != ofUsers || best && length(p) < length(prefix[best])) continue
        if (p == name || p == host ||
            p ~ /^[*][.]/ && length(host) >= length(p) && substr(host, length(host) - length(p) + 2) == substr(p, 2))
            best = t
    }
    return best + 0
}
# On standard input, the users' files follow the wanted one.
kind != "system" && /^#file( |$)/ { kind = "user"; file = substr($0, 7); section = statement = ""; depth = 0; next }
kind == "wanted" { wanted = wanted (FNR > 1 ? "\n" : "") $0; next }
FNR == 1 { file = FILENAME; section = statement = ""; depth = 0 }
{
    sub(/\r$/, ""); quote = ""
    for (i = 1; i <= length($0); i++) {
        c = substr($0, i, 1)
        if (quote != "") { if (c == quote) quote = ""; else if (c == "\\" && quote == "\"") i++ }
        else if (c == "#") break
        else if (c == "\"" || c == "\047") quote = c
        else depth += (c == "[" || c == "{") - (c == "]" || c == "}")
    }
    if (quote != "") unreadable()
    statement = statement " " substr($0, 1, i - 1)
    if (depth > 0) next
    sub(/^[ \t]+/, "", statement); sub(/[ \t]+$/, "", statement)
    if (statement != "") read_statement(statement)
    statement = ""
}
END {
    if (failed) exit 1
    count = split(wanted, block, /\n\n\[\[registry\]\]\n/)
    printf "%s", block[1]
    for (b = 2; b <= count; b++) {
        split(block[b], word, "\""); name = word[2]
        t = table_of(name, 0); u = table_of(name, 1)
        skipped = "note: " name " is not pulled through the node: "
        if (blocked[t]) { tell(skipped "it is blocked in " from[t]); continue }
        if (location[t] != "" && location[t] != prefix[t]) { tell(skipped from[t] " redirects it to another location"); continue }
        if (isLater[t] && prefix[t] == name) { tell(skipped from[t] " takes precedence and has a [[registry]] table for it; add the mirror there"); continue }
        # The machine's own mirror may have other images than the registry. check.sh reads the comment.
        if ((t in firstMirror) && !is_node(firstMirror[t], block[b])) {
            reason = name " is not pulled through the node: " from[t] " has a mirror of its own for it"
            tell("note: " reason ". " hint)
            printf "\n\n# %s", reason
            continue
        }
        # With a relay, no user may take the machine off the node.
        if (u && prefix[u] != name && !relay) { tell(skipped "that would disable a table in " from[u]); continue }
        if (u && prefix[u] != name) tell("note: the table for " prefix[u] " in " from[u] " no longer applies to " name)
        else if (u) tell("note: " from[u] " has its own table for " name "; add the mirror there")
        at = index(block[b] "\n\n", "\n\n"); head = substr(block[b], 1, at - 1)
        if (insecure[t] != "") { sub(/\ninsecure = true/, "", head); head = head "\ninsecure = " insecure[t] }
        if (t) tell("note: the settings of " name " were copied from " from[t] "; the copy takes precedence")
        printf "\n\n[[registry]]\n%s%s%s%s", head, rest[t], substr(block[b], at), mirrors[t]
    }
}
