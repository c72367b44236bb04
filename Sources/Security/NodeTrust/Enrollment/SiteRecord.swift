import Support

/// A site as the head office's inventory defines it (docs/fleet/sites.md). Times are seconds since 1970.
package struct SiteRecord: Codable, Sendable, Equatable {
    package struct Node: Codable, Sendable, Equatable {
        /// The node's public key, as `edgenode key` prints it.
        package var key: String
        package var name: String
        package var enrolled: Int64
        /// Where the site's other nodes reach this one, as `host:port`.
        package var address: String?

        package init(key: String, name: String, enrolled: Int64, address: String? = nil) {
            (self.key, self.name, self.enrolled, self.address) = (key, name, enrolled, address)
        }

        package static func isAddress(_ text: String) -> Bool {
            guard let colon = text.lastIndex(of: ":"), colon != text.startIndex else { return false }
            return UInt16(text[colon...].dropFirst()) ?? 0 > 0 && text.utf8.count <= 260
                && text.utf8.allSatisfy { ASCII.isAlphanumeric($0) || ".-_:[]".utf8.contains($0) }
        }
    }

    /// Random, so that a site that reuses the name of a removed one inherits nothing from it.
    package var id: String
    package var name: String
    /// Each has the form `key=value`.
    package var labels: [String] = []
    /// An IANA name. Without one, each node uses its machine's time zone.
    package var timeZone: String?
    /// The DNS names and addresses that the site's certificates may have, besides the default ones.
    package var certificateNames: [String] = []
    /// Without those that were replaced.
    package var nodes: [Node] = []

    package init(id: String, name: String) { (self.id, self.name) = (id, name) }
}
