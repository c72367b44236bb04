import Upstream

/// Explains an outbound proxy's refusal to open a tunnel to the head office.
package enum ProxyRefusal {
    /// Returns the remedy if a failure's text says that the proxy refused the CONNECT request, and otherwise nil.
    package static func remedy(for failure: String, reaching origin: UpstreamOrigin) -> String? {
        // These are the words of `HTTPUpstreamClient` and of the library below it.
        guard
            ["the proxy refused to connect", "invalid proxy response"].contains(where: {
                failure.contains($0)
            })
        else { return nil }
        let remedy = "check that the proxy can reach \(origin.authority), and that it allows CONNECT to it"
        guard origin.port != 443 else { return remedy }
        return remedy
            + "; if it allows only port 443, set the head office up with `edgenode setup --port 443`, and join "
            + "with a new token"
    }
}
