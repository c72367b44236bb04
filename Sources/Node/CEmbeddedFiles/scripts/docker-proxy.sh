# shellcheck shell=sh
# The HTTPS proxy through which dockerd pulls from a site's nodes, and the CA that it trusts there
# (docs/fleet/client-nodes.md).
. ./files.sh

proxy_file=/etc/docker/edgenode-proxy.env builder_cas=/etc/docker/edgenode-ca
# Both are empty unless a script has given dockerd a proxy.
docker_proxy=$(sed -n 's/^HTTPS_PROXY=//p' "$root$proxy_file" 2>/dev/null)
docker_no_proxy=$(sed -n 's/^NO_PROXY=//p' "$root$proxy_file" 2>/dev/null)
# How dockerd learns of the proxy: systemd, json, init or manual.
proxy_method=''

# without_registries LIST REGISTRIES: prints the entries of a NO_PROXY list that match none of the registries.
without_registries() { LIST=$1 REGISTRIES=$2 awk "$(cat no-proxy.awk)"; }
# Prints the registries that have a client certificate or are insecure. Neither would apply behind a node.
direct_registries() {
    for path in "$root"/etc/docker/certs.d/*/*.cert; do [ ! -f "$path" ] || basename "${path%/*}"; done
    docker_list insecure-registries | sed 's,^https*://,,; /\//d'
}
is_direct() { direct_registries | grep -qFx "$1"; }
direct_reason() { echo "docker pulls $1 without the nodes, because it has a client certificate for it or lists it in insecure-registries"; }
# trust_registry_ca REGISTRY PEM: makes dockerd accept the nodes' certificate for one registry.
trust_registry_ca() {
    [ "$docker_proxy" ] && [ "$2" ] && [ "$1" != docker.io ] || return 0
    if is_direct "$1"; then
        rm -f "$root/etc/docker/certs.d/$1/edgenode.crt"
        say "note: $(direct_reason "$1")"
        return
    fi
    [ "$(without_registries "$docker_no_proxy" "$1")" = "$docker_no_proxy" ] ||
        refuse "docker bypasses the nodes for $1, because its NO_PROXY matches that name. Run the client script again"
    put "/etc/docker/certs.d/$1/edgenode.crt" "$2"
}
# trust_for_builds PEM: installs the CA if dockerd's SSL_CERT_DIR expects it.
trust_for_builds() {
    [ "$docker_proxy" ] && [ "$1" ] && grep -qs '^SSL_CERT_DIR=' "$root$proxy_file" || return 0
    put "$builder_cas/registries.crt" "$1"
}
# Prints the text of daemon.json with the proxy, if dockerd must read it there. That file overrides the environment.
with_proxy() {
    case ${proxy_method:-$(sed -n 's/^# Method: //p' "$root$proxy_file" 2>/dev/null)}$1 in
    json* | *'"proxies"'*) printf '%s\n' "$1" | awk -v proxy="$docker_proxy" -v no_proxy="$docker_no_proxy" "$(cat json-proxy.awk)" ;;
    *) printf '%s\n' "$1" ;;
    esac
}
