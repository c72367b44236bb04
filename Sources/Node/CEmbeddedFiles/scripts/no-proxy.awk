# Prints the entries of the NO_PROXY list in $LIST that match none of the registries in $REGISTRIES, by Go's rules.
function port_of(name) { return match(name, /:[0-9]+$/) && name ~ /^(\[.*\]|[^:]*):[0-9]+$/ ? substr(name, RSTART + 1) : "" }
function host_of(name) {
    if (port_of(name) != "") sub(/:[0-9]+$/, "", name)
    gsub(/\[|\]/, "", name)
    return name
}
function network_of(address, bits,    part) {
    split(address, part, ".")
    return int((((part[1] * 256 + part[2]) * 256 + part[3]) * 256 + part[4]) / 2 ^ (32 - bits))
}
function matches(entry, registry,    host, port, part) {
    host = host_of(registry)
    port = port_of(registry) == "" ? "443" : port_of(registry)
    if (entry == "*") return 1
    if (split(entry, part, "/") == 2) {
        # Any IPv6 network is assumed to contain any IPv6 address.
        if (entry ~ /:/) return host ~ /:/
        return host ~ /^[0-9.]+$/ && network_of(host, part[2]) == network_of(part[1], part[2])
    }
    if (port_of(entry) != "" && port_of(entry) != port) return 0
    entry = host_of(entry)
    if (entry == host) return 1
    sub(/^[*]?[.]?/, "", entry)
    return length(host) > length(entry) && substr(host, length(host) - length(entry)) == "." entry
}
BEGIN {
    count = split(tolower(ENVIRON["LIST"]), entries, /[ ,]+/)
    split(ENVIRON["REGISTRIES"], registries, " ")
    for (i = 1; i <= count; i++) {
        # The result goes into shell and JSON files unquoted.
        name = entries[i]
        gsub(/\[|\]/, "", name)
        keep = name ~ /^[a-z0-9*.:_\/-]+$/ && !seen[entries[i]]++
        for (j in registries) if (matches(entries[i], registries[j])) keep = 0
        if (keep) kept = kept (kept == "" ? "" : ",") entries[i]
    }
    print kept
}
