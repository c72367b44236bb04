# Adapts the drop-in file in $WANTED to the signature settings on standard input, in which a line "#file PATH" precedes each
# file (containers-policy.json(5), containers-registries.d(5)). Behind a mirror, the clients look for signatures under the
# mirror's name. Prints the file without the registries for which that fails, a line "#signatures", and the entries that
# registries.d needs for the mirrors. The scopes are kept in sets: one for each policy, "lookaside" and "attachments".
function read_policy(rest,    word) {
    policies[policy] = file
    for (; match(rest, /"[^"]*"|[{}[]/); rest = substr(rest, RSTART + RLENGTH)) {
        word = substr(rest, RSTART, RLENGTH); gsub(/["\\]/, "", word)
        if (word == "{") { if (++depth == 3) section = last }
        else if (word == "}") depth--
        else if (word == "[" && depth == 1) sets[policy, scope = "default"] = ""
        else if (word == "[" && depth == 3) sets[policy, scope = section == "docker" ? last : "other transport"] = ""
        else if (last == "type") sets[policy, scope] = sets[policy, scope] " " word
        last = word
    }
}
function read_yaml(line,    count, words, i, word) {
    sub(/(^|[ \t])#.*/, "", line); gsub(/":/, ": ", line); gsub(/["\047{},\r]/, " ", line); gsub(/[ \t]+:/, ":", line)
    count = split(line, words)
    for (i = 1; i <= count; i++) {
        word = words[i]
        if (!sub(/:$/, "", word)) read_value(word)
        else if ((key = word) == "default-docker") scope = "default"
        else if (key !~ /^(docker|(lookaside|sigstore)(-staging)?|use-sigstore-attachments)$/) defined[isUsers, scope = key]
    }
}
# A user's directory replaces the system's, so it does not get the entries for the mirrors.
function read_value(value) {
    value = tolower(value) ~ /^(true|yes|on)$/ ? "true" : "false"
    if (key == "use-sigstore-attachments" && !isUsers) sets["attachments", scope] = value
    else if (key ~ /^(lookaside|sigstore)$/ || key == "use-sigstore-attachments" && value == "true") sets["lookaside", scope] = file
}
function is_within(scope, name) { return index(scope "/", name "/") == 1 }
# The most specific scope of a set that applies to a name, or "default".
function scope_of(set, name) {
    do { if ((set, name) in sets) return name } while (sub(/\/[^\/]*$/, "", name))
    sub(/:[0-9]+$/, "", name)
    while (sub(/^([*][.])?[^.*]+[.]/, "*.", name)) if ((set, name) in sets) return name
    return ((set, "") in sets) ? "" : "default"
}
function has_attachments(name) { return (("attachments", name = scope_of("attachments", name)) in sets) && sets["attachments", name] == "true" }
# Returns the file with a setting that keeps a registry from having a mirror, if there is one.
function obstacle(name,    entry, part, scope) {
    for (entry in sets) {
        split(entry, part, SUBSEP)
        scope = is_within(part[2], name) ? part[2] : name
        if (scope_of(part[1], scope) != part[2]) continue
        if (part[1] == "lookaside" && part[2] != "default") return sets[entry]
        if (part[1] in policies && (sets[entry] ~ /signedBy/ || sets[entry] ~ /sigstoreSigned/ && !has_attachments(scope))) return policies[part[1]]
    }
}
function mirror_entries(name, mirror,    entry, part, scope, text) {
    for (entry in sets) {
        split(entry, part, SUBSEP)
        scope = is_within(part[2], name) ? part[2] : name
        if (part[1] != "attachments" || part[2] == "default" || scope_of(part[1], scope) != part[2]) continue
        scope = mirror substr(scope, length(name) + 1)
        # The clients reject all pulls if two files define a scope.
        if (!((0, scope) in defined)) text = text "\n  \"" scope "\": {use-sigstore-attachments: " sets[entry] "}"
    }
    return text
}
# The users' files come last, after a line without a path.
/^#file( |$)/ { file = substr($0, 7); isUsers = isUsers || file == ""; policy++; depth = 0; key = ""; next }
file ~ /[.]json$/ { read_policy($0) }
file ~ /[.]yaml$/ { read_yaml($0) }
END {
    count = split(ENVIRON["WANTED"], block, /\n\n\[\[registry\]\]\n/)
    for (b = 2; b <= count; b++) {
        # The strings are the prefix, the location, and the location of each mirror.
        strings = split(block[b], string, "\"")
        if (strings > 6 && (file = obstacle(string[2])) != "") {
            reason = string[2] " is not pulled through the node: its signature settings in " file " cannot apply to a mirror"
            print "note: " reason | "cat >&2"
            block[1] = block[1] "\n# " reason
            continue
        }
        tables = tables "\n\n[[registry]]\n" block[b]
        for (i = 6; i < strings; i += 2) entries = entries mirror_entries(string[2], string[i])
    }
    printf "%s%s\n#signatures%s", block[1], tables, entries
}
