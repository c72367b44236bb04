# Prints the config.toml of containerd with config_path set. Exits with 2 if the file needs no change, and with 3
# if it has settings that conflict.
BEGIN { setting = "  config_path = \"/etc/containerd/certs.d\"" }
{ line[NR] = $0; sub(/#.*/, ""); gsub(/[ \t\r"\047]/, "") }
/^version=/ && !table { version = substr($0, 9) + 0 }
/^disabled_plugins=.*[[,.]cri[],]/ { isDone = 1 }
/^\[/ { table = NR }
/^\[plugins.*[.]cri([.]v1[.]images)?[.]registry\]$/ { registry = NR }
/^\[plugins.*[.]registry[.](mirrors[.]|configs[.].*[.]tls\])/ { hasConflict = 1 }
/^config_path=/ && table == registry {
    if ($0 ~ /[=:]\/etc\/containerd\/certs[.]d\/?(:|$)/) isDone = 1
    else if ($0 == "config_path=") empty = NR
    else hasConflict = 1
}
END {
    if (isDone) exit 2
    if (hasConflict) exit 3
    for (i = 1; i <= NR; i++) {
        if (i != empty) print line[i]
        if (i == registry) print setting
    }
    plugin = version >= 3 ? "io.containerd.cri.v1.images" : version == 2 ? "io.containerd.grpc.v1.cri" : "cri"
    if (!registry) printf "\n[plugins.\"%s\".registry]\n%s\n", plugin, setting
}
