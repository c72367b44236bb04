import Support

/// The state of one rollout at one of the site's nodes, as that node tells a client node (Sources/Fleet/wire-formats.md).
package struct SiteRelease: Codable, Sendable, Equatable {
    /// A revision with what its program needs.
    package struct Revision: Codable, Sendable, Equatable {
        package var id: UInt64
        package var number: Int
        package var images: [Rollout.Image]
        /// The fingerprint of the content.
        package var content: String?
        /// The hours in which the program may start; nil for any time.
        package var window: String?
        /// The `retry` of the rollout's newest list.
        package var retry: UInt64?

        /// - Parameter order: that of the decision that has made the revision active. An operator's has no window.
        package init(_ rollout: Rollout, order: Order? = nil, retry: UInt64? = nil) {
            id = rollout.id
            number = rollout.revision
            images = rollout.content.images
            content = rollout.content.fingerprint
            window = order?.time ?? 0 == 0 ? rollout.delivery.window : nil
            self.retry = retry
        }
    }

    /// Orders the decisions of all nodes of a site. A newer revision follows an older one, and an operator's rollback at
    /// the site follows the revision that it rejects.
    package struct Order: Codable, Sendable, Hashable, Comparable {
        /// The `id` of the newest revision that the decision takes into account.
        package var newest: UInt64
        /// When an operator made the decision, in seconds since 1970; 0 if the node followed the head office.
        package var time: Int64

        package init(newest: UInt64, time: Int64 = 0) {
            self.newest = newest
            self.time = time
        }

        package static func < (a: Self, b: Self) -> Bool { (a.newest, a.time) < (b.newest, b.time) }
    }

    /// Which revision is active.
    package struct Decision: Codable, Sendable, Equatable {
        package var order: Order
        /// Nil if the rollout was removed.
        package var active: Revision?
        /// Decides the tags that other rollouts share. Nil from release 0.6.0.
        package var rank: TagPrecedence.Rank?
        /// True on a client node that no longer gets the rollout's decisions, so that this one moves no tags.
        package var hasLapsed: Bool?

        package init(_ order: Order, active: Revision?, rank: TagPrecedence.Rank? = nil) {
            self.order = order
            self.active = active
            self.rank = rank
        }

        /// An operator can end a rollback before the node has the newest revision, which then follows in the same order.
        package func follows(_ other: Decision) -> Bool {
            guard order == other.order else { return order > other.order }
            return active?.id ?? 0 > other.active?.id ?? 0
        }
    }

    package static let byteLimit = 1 << 20
    /// Release 0.6.0 says what `untargeted` and `rolledBack` say only with these obstacles.
    package static let untargetedObstacle = "for a revision that targets the site"
    package static let rolledBackObstacle = "for another revision, because the newest one was rolled back on "
    /// For `untargeted`, if the list's serial is not known.
    package static let anySerial: UInt64 = 1 << 53

    /// Nil until the node has a revision that the client node can pull.
    package var decision: Decision?
    /// In place of `decision`, while the node has not checked that the revision can be pulled.
    package var unchecked: Decision?
    /// Why the newest revision is not the active one, as words that follow "waiting". It names no content.
    package var obstacle: String?
    /// True if the client node may not pull the content.
    package var denied: Bool?
    /// The serial of the node's list, if that does not target the site.
    package var untargeted: UInt64?
    /// True if the site has rolled the newest revision back.
    package var rolledBack: Bool?
    /// True if the node has signed the rollout, which does not move its tags.
    package var signer: Bool?

    /// The node's record, whether or not its revision can be pulled yet.
    package var latestDecision: Decision? { decision ?? unchecked }

    package init(decision: Decision? = nil, obstacle: String? = nil) {
        self.decision = decision
        self.obstacle = obstacle
    }

    package init(parsing bytes: [UInt8]) throws {
        self = try JSONLimits(lists: ["images": Rollout.imageLimit]).decode(Self.self, from: bytes)
        obstacle = obstacle?.shortened(toBytes: RolloutProgress.detailLimit)
        if obstacle == Self.untargetedObstacle, decision == nil { untargeted = untargeted ?? Self.anySerial }
        if obstacle?.hasPrefix(Self.rolledBackObstacle) == true { rolledBack = true }
        guard let active = latestDecision?.active else { return }
        guard (1...1 << 31).contains(active.number), max(active.id, active.retry ?? 0) <= 1 << 53,
            active.content?.utf8.count ?? 0 <= 64,
            active.images.allSatisfy({ $0.reference != nil })
        else { throw WireError.malformed("the active revision is invalid") }
    }

    /// Returns the number by which a reply offers an encoded release.
    package static func version(of encoded: [UInt8]) -> UInt64 {
        SHA256.hash(encoded).prefix(6).reduce(0) { $0 << 8 | UInt64($1) }
    }
}
