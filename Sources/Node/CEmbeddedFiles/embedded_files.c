#include "embedded_files.h"

#include <string.h>

#pragma clang diagnostic ignored "-Wc23-extensions"

// Pairs of a name and a NUL-terminated content.
static const char *const files[][2] = {
    {"addresses.sh", (const char[]){
#embed "scripts/addresses.sh"
    , 0}},
    {"ask-node.sh", (const char[]){
#embed "scripts/ask-node.sh"
    , 0}},
    {"check.sh", (const char[]){
#embed "scripts/check.sh"
    , 0}},
    {"containers.sh", (const char[]){
#embed "scripts/containers.sh"
    , 0}},
    {"detect.sh", (const char[]){
#embed "scripts/detect.sh"
    , 0}},
    {"docker-proxy.sh", (const char[]){
#embed "scripts/docker-proxy.sh"
    , 0}},
    {"docker.sh", (const char[]){
#embed "scripts/docker.sh"
    , 0}},
    {"dockerd.sh", (const char[]){
#embed "scripts/dockerd.sh"
    , 0}},
    {"etc-hosts.sh", (const char[]){
#embed "scripts/etc-hosts.sh"
    , 0}},
    {"files.sh", (const char[]){
#embed "scripts/files.sh"
    , 0}},
    {"find-nodes.sh", (const char[]){
#embed "scripts/find-nodes.sh"
    , 0}},
    {"go.sh", (const char[]){
#embed "scripts/go.sh"
    , 0}},
    {"hosts.sh", (const char[]){
#embed "scripts/hosts.sh"
    , 0}},
    {"is-generated.awk", (const char[]){
#embed "scripts/is-generated.awk"
    , 0}},
    {"json-list.awk", (const char[]){
#embed "scripts/json-list.awk"
    , 0}},
    {"json-proxy.awk", (const char[]){
#embed "scripts/json-proxy.awk"
    , 0}},
    {"json.awk", (const char[]){
#embed "scripts/json.awk"
    , 0}},
    {"k3s.sh", (const char[]){
#embed "scripts/k3s.sh"
    , 0}},
    {"merge-json.awk", (const char[]){
#embed "scripts/merge-json.awk"
    , 0}},
    {"merge-registries.awk", (const char[]){
#embed "scripts/merge-registries.awk"
    , 0}},
    {"merge-yaml.awk", (const char[]){
#embed "scripts/merge-yaml.awk"
    , 0}},
    {"no-proxy.awk", (const char[]){
#embed "scripts/no-proxy.awk"
    , 0}},
    {"preflight.sh", (const char[]){
#embed "scripts/preflight.sh"
    , 0}},
    {"prologue.sh", (const char[]){
#embed "scripts/prologue.sh"
    , 0}},
    {"proxy-variable.awk", (const char[]){
#embed "scripts/proxy-variable.awk"
    , 0}},
    {"records.sh", (const char[]){
#embed "scripts/records.sh"
    , 0}},
    {"refresh-data.awk", (const char[]){
#embed "scripts/refresh-data.awk"
    , 0}},
    {"refresh.sh", (const char[]){
#embed "scripts/refresh.sh"
    , 0}},
    {"relay-connection.sh", (const char[]){
#embed "scripts/relay-connection.sh"
    , 0}},
    {"relay.sh", (const char[]){
#embed "scripts/relay.sh"
    , 0}},
    {"result.sh", (const char[]){
#embed "scripts/result.sh"
    , 0}},
    {"set-config-path.awk", (const char[]){
#embed "scripts/set-config-path.awk"
    , 0}},
    {"setup.sh", (const char[]){
#embed "scripts/setup.sh"
    , 0}},
    {"signatures.awk", (const char[]){
#embed "scripts/signatures.awk"
    , 0}},
    {"site-containerd.sh", (const char[]){
#embed "scripts/site-containerd.sh"
    , 0}},
    {"site-docker.sh", (const char[]){
#embed "scripts/site-docker.sh"
    , 0}},
    {"site-go.sh", (const char[]){
#embed "scripts/site-go.sh"
    , 0}},
    {"system-ca.sh", (const char[]){
#embed "scripts/system-ca.sh"
    , 0}},
    {"uninstall.sh", (const char[]){
#embed "scripts/uninstall.sh"
    , 0}},
    {"without-public-proxies.awk", (const char[]){
#embed "scripts/without-public-proxies.awk"
    , 0}},
    {"unserved-modules.awk", (const char[]){
#embed "scripts/unserved-modules.awk"
    , 0}},
    {"upgrade-tls.awk", (const char[]){
#embed "scripts/upgrade-tls.awk"
    , 0}},
    {"users.sh", (const char[]){
#embed "scripts/users.sh"
    , 0}},
};

const char *edgenode_client_script(const char *name) {
    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        if (strcmp(files[i][0], name) == 0) return files[i][1];
    return NULL;
}

const char *edgenode_page_style(void) {
    static const char style[] = {
#embed "page.css"
    , 0};
    return style;
}
