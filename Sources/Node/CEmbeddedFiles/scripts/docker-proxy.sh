# shellcheck shell=sh
# The HTTPS proxy through which dockerd pulls from a site's nodes, and the CA that it trusts there
# (docs/clients.md).
. ./files.sh

proxy_file=/etc/docker/edgenode-proxy.env
# Both are empty unless a script has given dockerd a proxy.
docker_proxy=$(sed -n 's/^HTTPS_PROXY=//p' "$root$proxy_file" 2>/dev/null)
docker_no_proxy=$(sed -n 's/^NO_PROXY=//p' "$root$proxy_file" 2>/dev/null)
# How dockerd learns of the proxy: systemd, json, init or manual.
proxy_method=''

# without_registries LIST REGISTRIES: prints the entries of a NO_PROXY list that match none of the registries.
without_registries() { LIST=$1 REGISTRIES=$2 awk "$(cat no-proxy.awk)"; }
# trust_registry_ca REGISTRY PEM: makes dockerd accept the nodes' certificate for one registry.
trust_registry_ca() {
    [ "$docker_proxy" ] && [ "$2" ] && [ "$1" != docker.io ] || return 0
    [ "$(without_registries "$docker_no_proxy" "$1")" = "$docker_no_proxy" ] ||
        refuse "docker bypasses the nodes for $1, because its NO_PROXY matches that name. Run the client script again"
    put "/etc/docker/certs.d/$1/edgenode.crt" "$2"
}
# Prints the text of daemon.json with the proxy, if dockerd must read it there. That file overrides the environment.
with_proxy() {
    case ${proxy_method:-$(sed -n 's/^# Method: //p' "$root$proxy_file" 2>/dev/null)}$1 in
    json* | *'"proxies"'*) printf '%s\n' "$1" | awk -v proxy="$docker_proxy" -v no_proxy="$docker_no_proxy" "$(cat json-proxy.awk)" ;;
    *) printf '%s\n' "$1" ;;
    esac
}
