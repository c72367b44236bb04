# Validates the refresh data (Sources/Node/wire-formats.md), which a stolen node may have sent. Prints its known lines
# without duplicates, or else one line with the reason and fails.
function fail(reason) {
    if (!failure) failure = reason
    exit 1
}
function isHostName(name,    count, labels, i) {
    count = split(name, labels, ".")
    for (i = 1; i <= count; i++) if (labels[i] !~ /^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/ || length(labels[i]) > 63) return 0
    return count > 0 && length(name) <= 240
}
function isRegistry(name,    count, parts) {
    count = split(name, parts, ":")
    if (count > 2 || !isHostName(parts[1])) return 0
    return count == 1 || parts[2] ~ /^[1-9][0-9]*$/ && parts[2] + 0 < 65536
}
# A node must not direct the relay to this machine, or to a link-local or multicast address.
function isNodeAddress(address,    parts, i) {
    if (split(address, parts, ".") != 4) return 0
    for (i = 1; i <= 4; i++) if (parts[i] !~ /^(0|[1-9][0-9]?[0-9]?)$/ || parts[i] + 0 > 255) return 0
    return address !~ /^(0|127|169[.]254)[.]/ && parts[1] + 0 < 224
}
function isID(text) { return text ~ /^[0-9a-f]+$/ && length(text) == 16 }
# Other patterns are ignored. One such as "*" would turn off the checksum database for all modules.
function isModulePattern(pattern) {
    return pattern ~ "^([*][.][a-z0-9-]+[.])?[a-z0-9][a-z0-9.-]*(/[A-Za-z0-9._~*?+-]+)*$" && length(pattern) <= 200
}
function keep(isValid, limit) {
    if (!isValid) fail("an invalid " $1 " line")
    if ($1 !~ /-ca$/ && seen[$1, $NF]++) return
    if (++count[$1] > limit) fail("more than " limit " " $1 " lines")
    lines = lines $0 "\n"
}
NR == 1 { if ($0 != "edgenode-refresh 1") fail("an unknown format"); next }
isComplete || $0 !~ /^[a-z-]+( [!-~]+)*$/ { fail("an invalid line") }
$0 == "end" { isComplete = 1 }
$1 == "host" { keep(NF == 2 && isHostName($2), 1) }
$1 == "id" { keep(NF == 2 && isID($2), 1) }
$1 == "removed" { keep(NF == 2 && (isID($2) || isNodeAddress($2)), 32) }
$1 == "node" { keep(NF == 2 && isNodeAddress($2), 16) }
$1 == "registry" { keep(NF == 3 && $2 ~ /^https?$/ && isRegistry($3), 256) }
$1 == "needed" || $1 == "offline" { keep(NF == 2 && isRegistry($2), 16) }
# Other lists are ignored. A node with "push" would receive the machine's pushes.
$1 == "server-capabilities" && $2 ~ /^pull,resolve,push(,referrers)?$/ { keep(NF == 2, 1) }
$1 == "node-capabilities" && $2 ~ /^pull,resolve(,referrers)?$/ { keep(NF == 2, 1) }
$1 == "go" && isModulePattern($2) { keep(NF == 2, 256) }
$1 == "go-private" { keep(NF == 1, 1) }
$1 == "site-ca" || $1 == "registry-ca" { keep(NF == 2 && $2 ~ "^[A-Za-z0-9+/=]+$" && length($2) <= 76, 256) }
END {
    if (!failure && !isComplete) failure = "no end line"
    printf "%s", failure ? failure "\n" : lines
    exit failure != ""
}
