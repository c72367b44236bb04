import Support

extension Request {
    /// The URL at which this client reached the node, such as `http://edge:4890`. Nil if the Host header is
    /// missing or contains unusual characters.
    package var ownAddress: String? {
        guard let host = headers["Host"], !host.isEmpty,
            host.utf8.allSatisfy({ ASCII.isAlphanumeric($0) || "-._:[]".utf8.contains($0) })
        else { return nil }
        return "\(isSecure || headers["X-Forwarded-Proto"] == "https" ? "https" : "http")://\(host)"
    }
}
