# shellcheck shell=sh
# Keeps the settings of the private modules that the node does not serve.
# This runs in the shell of the user, so every name has a prefix and is unset at the end.
edgenode_get() { GOTOOLCHAIN=local go env "$1" 2>/dev/null || printf '%s\n' "$2"; }
edgenode_set() {
    if [ "$edgenode_form" = shell ]; then export "$1=$2"; else go env -w "$1=$2"; fi
}
edgenode_own() { edgenode_get "$@" | served=$edgenode_served awk -F, "$(cat unserved-modules.awk)"; }
# go ignores NO_PROXY in its own environment file.
edgenode_bypass() {
    [ "${HTTPS_PROXY-}${https_proxy-}${HTTP_PROXY-}${http_proxy-}" ] || return 0
    case ,${NO_PROXY:-${no_proxy-}}, in *,"$1",* | ,\*,) return 0 ;; esac
    case $1 in localhost | 127.* | ::1) return 0 ;; esac
    if [ "$edgenode_form" = shell ]; then
        NO_PROXY=${NO_PROXY:-${no_proxy-}} && export NO_PROXY="${NO_PROXY:+$NO_PROXY,}$1"
    else
        echo "note: add $1 to NO_PROXY, or go reaches the node through your proxy" >&2
    fi
}
# edgenode_warn NAME CURRENT DEFAULT NEW
edgenode_warn() {
    case $(edgenode_get "$@") in "" | "$3" | "$4" | "$4|"*) ;; *) echo "note: this replaces your existing $1" >&2 ;; esac
}
# edgenode_save FORM SERVED: runs before the variables are replaced.
edgenode_save() {
    edgenode_form=$1 edgenode_served=$2
    edgenode_private=$(edgenode_own GOPRIVATE "${GOPRIVATE-}")
    edgenode_direct=$(edgenode_own GONOPROXY "${GONOPROXY:-${GOPRIVATE-}}")
    edgenode_unchecked=$(edgenode_own GONOSUMDB "${GONOSUMDB:-${GOPRIVATE-}}")
}
# edgenode_restore NOTE: runs last.
edgenode_restore() {
    [ -z "$edgenode_private" ] || edgenode_set GOPRIVATE "$edgenode_private"
    [ -z "$edgenode_unchecked" ] || edgenode_set GONOSUMDB "${edgenode_served:+$edgenode_served,}$edgenode_unchecked"
    [ -z "$edgenode_direct" ] || edgenode_set GONOPROXY "$edgenode_direct"
    [ -z "$edgenode_direct" ] || printf '%s\n' "note: $1$edgenode_direct" >&2
    unset -f edgenode_get edgenode_set edgenode_own edgenode_warn edgenode_bypass edgenode_save
    unset edgenode_form edgenode_served edgenode_private edgenode_direct edgenode_unchecked
}
