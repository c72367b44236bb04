# Prints a configuration file of containerd with config_path set. It only edits; containerd judges the result.
BEGIN { setting = "  config_path = \"/etc/containerd/certs.d\""; plugin = "cri" }
{ line[NR] = $0; sub(/#.*/, ""); gsub(/[ \t\r"\047]/, "") }
/^version=2/ || /^\[plugins[.]io[.]containerd[.]grpc[.]v1[.]cri/ && plugin == "cri" { plugin = "io.containerd.grpc.v1.cri" }
/^version=[3-9]/ || /^\[plugins[.]io[.]containerd[.]cri[.]v1/ { plugin = "io.containerd.cri.v1.images" }
/^\[/ { table = NR }
/^\[plugins.*[.]cri([.]v1[.]images)?[.]registry\]$/ { registry = NR }
/^config_path=/ && registry && table == registry { earlier = NR }
END {
    for (i = 1; i <= NR; i++) {
        if (i != earlier) print line[i]
        if (i == registry) print setting
    }
    if (!registry) printf "\n[plugins.\"%s\".registry]\n%s\n", plugin, setting
}
