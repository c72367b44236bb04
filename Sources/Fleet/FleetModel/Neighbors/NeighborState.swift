import NodeTrust
import Support

/// What a node tells the other nodes of its site about its rollouts (Sources/Fleet/wire-formats.md, "Nodes of a site").
package struct NeighborState: Codable, Sendable, Equatable {
    package struct Entry: Codable, Sendable, Equatable {
        /// That of the node's signed list.
        package var serial: UInt64
        /// Whether the node is to install that list.
        package var isTargeted: Bool
        /// Nil unless the node is targeted and has an active revision.
        package var standing: ReleaseRecord?
        /// By the number of a revision: how its program has fared. Nil if none was started.
        package var runs: [Int: RunStatus.State]?

        package init(serial: UInt64, isTargeted: Bool) {
            self.serial = serial
            self.isTargeted = isTargeted
        }
    }

    /// The parts of an enrolled site's profile that decide how its nodes install a list.
    package struct Profile: Codable, Sendable, Equatable {
        package var labels: [String]
        package var timeZone: String?
        package var nodes: [SiteRecord.Node]
        /// The digest of the site's settings, in hexadecimal. Nil if they are unknown.
        package var settings: String?

        package init(_ site: SiteRecord, settings: UInt64?) {
            labels = site.labels
            timeZone = site.timeZone
            nodes = site.nodes
            self.settings = settings.map { String($0, radix: 16) }
        }
    }

    package static let byteLimit = 512 << 10
    /// Removed rollouts count too.
    package static let rolloutLimit = 4 * Rollout.countLimit

    /// True if an uplink accepts the node's own reports, false if none is reachable, and otherwise nil.
    package var isConnected: Bool?
    /// Nil unless the node is enrolled.
    package var profile: Profile?
    package var rollouts: [String: Entry] = [:]

    package init() {}

    package init(parsing bytes: [UInt8]) throws {
        self = try JSONLimits().decode(Self.self, from: bytes)
        guard rollouts.count <= Self.rolloutLimit else { throw WireError.malformed("too many rollouts") }
        for (name, entry) in rollouts {
            guard (1...63).contains(name.utf8.count), name.utf8.allSatisfy(SiteIdentity.isNameByte),
                entry.standing?.isValid != false
            else { throw WireError.malformed("a rollout has an invalid name or order") }
        }
    }
}
