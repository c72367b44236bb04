import CPSL

/// Finds the registrable domain of a host name, such as `docker.io` for `auth.docker.io`, using the Public
/// Suffix List (https://publicsuffix.org). All names under a registrable domain have the same owner.
package enum RegistrableDomain {
    /// Returns the registrable domain, or nil for addresses, single-label names and public suffixes.
    package static func of(_ host: String) -> String? {
        let name = host.lowercased()
        guard NetworkAddress(name) == nil, let found = psl_registrable_domain(psl_builtin(), name) else {
            return nil
        }
        return String(cString: found)
    }

    /// Returns whether two hosts are equal or share a registrable domain, and thus have the same owner.
    package static func isShared(_ a: String, _ b: String) -> Bool {
        if a.lowercased() == b.lowercased() { return true }
        guard let domain = of(a) else { return false }
        return domain == of(b)
    }

    /// Returns whether a host name can exist only in a private network: it has a single label, or its
    /// top-level domain is not a public suffix (`registry.lan`, `gitlab.corp`).
    package static func isInternal(_ host: String) -> Bool {
        let name = host.lowercased()
        guard !name.isEmpty, NetworkAddress(name) == nil, name != "localhost", !name.hasSuffix(".localhost")
        else { return false }
        if name.hasSuffix(".home.arpa") { return true }
        let last = name.split(separator: ".").last.map(String.init) ?? name
        return last == name
            || psl_is_public_suffix2(psl_builtin(), last, PSL_TYPE_ANY | PSL_TYPE_NO_STAR_RULE) == 0
    }
}
