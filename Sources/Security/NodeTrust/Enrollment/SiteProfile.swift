import Gossip
import Support

/// What an enrolled node learns from the head office. The node derives its default settings from it.
package struct SiteProfile: Codable, Sendable, Equatable {
    /// The fields that only nodes with `NodeReport.sections` know. Each must be optional.
    package struct Additions: Codable, Sendable, Equatable {
        /// The site's settings, in the order of rising precedence. No layer is empty.
        package var settings: [SettingsLayer]?
        /// A `SealedReceipt` in base64url, which the node returns whenever it fetches its profile.
        package var receipt: String?

        package init() {}
    }

    package static let path = "/api/v1/sites/self"
    /// Where a node that has a regional parent sends its sealed requests, among them that for its profile.
    package static let relayPath = "/api/v1/fleet/relay"

    package var site: SiteRecord
    /// 32 bytes in base64url, from which the site's nodes derive their cluster secret and TLS keys.
    package var secret: String
    /// The base URLs of the head office.
    package var parents: [String]
    /// The keys whose rollouts the site accepts.
    package var signers: [String]
    /// The DNS names of the head office's hosted registries, as `host:port`.
    package var registryHosts: [String] = []
    /// The head office's hosted content, as patterns of access rules, such as `oci/site` and `go/corp.example`.
    package var hostedContent: [String] = []
    /// Nil if the head office has no record of the site's CA, or runs release 0.4.0.
    package var ca: SiteAuthority.Kind?
    /// Changes whenever the nodes need a new certificate from the head office. Nil if they issue their own.
    package var certificateVersion: String?
    /// Nil if the head office node runs release 0.4.0, which says nothing about the previous value.
    package var additions: Additions?
    /// The site's former nodes. Nil if the head office runs release 0.5.0 or earlier.
    package var removedNodes: [SiteRecord.Node]?
    /// Nil if the head office runs release 0.5.0 or earlier. The node then serves no client nodes.
    package var clientRevocations: ClientRevocations?
    /// The head office's voucher for this node. Nil if it runs release 0.6.0 or earlier.
    package var voucher: WireText<Voucher>?
    /// The keys of the site's former nodes, whose logins stay valid. Unlike `removedNodes`, it has none of an earlier site.
    package var formerKeys: [WireText<NodeID>]?

    package init(site: SiteRecord, secret: String, parents: [String], signers: [String]) {
        (self.site, self.secret, self.parents, self.signers) = (site, secret, parents, signers)
    }

    /// 16 bytes that change whenever the profile does.
    package var hash: [UInt8] {
        // `certificateVersion` implies `ca`, without which release 0.4.0 computes the same hash for a shared CA.
        var hashed = self
        hashed.ca = nil
        // A removal also changes `site`, and release 0.5.0 does not know this field.
        hashed.removedNodes = nil
        // A revocation also changes the receipt. A node may know more of them than a restored head office.
        hashed.clientRevocations = nil
        // Both follow from `site` and `signers`.
        hashed.voucher = nil
        hashed.formerKeys = nil
        return Array(SHA256.hash(JSONCoding.canonical(hashed)).prefix(16))
    }

    /// The hash between two nodes of which one does not know `additions`.
    package var baseHash: [UInt8] {
        var base = self
        base.additions = nil
        return base.hash
    }
}
