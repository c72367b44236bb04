extension NodeStatus {
    /// How much of the site's content survives an outage together with the loss of any one node. The site is this
    /// node and the live members of its zone that are on its LAN (Sources/Cache/copies.md).
    package struct Survival: Sendable, Codable, Equatable {
        package struct Amount: Sendable, Codable, Hashable {
            /// The size of the distinct content, before deduplication.
            package var bytes: Int64
            package var names: Int64

            package init(bytes: Int64 = 0, names: Int64 = 0) { (self.bytes, self.names) = (bytes, names) }

            package static func += (sum: inout Amount, other: Amount) {
                (sum.bytes, sum.names) = (sum.bytes &+ other.bytes, sum.names &+ other.names)
            }
        }

        /// Why content does not survive.
        package enum Reason: String, CaseIterable, Sendable {
            case copying
            case noRoom = "no_room"
            case noLocalMember = "no_local_member"
            case notTrusted = "not_trusted"
            case `private`
            case copyingOff = "copying_off"
            case olderRelease = "older_release"
            case hosted
            case prefetched

            var words: String {
                switch self {
                case .copying: "still being copied"
                case .noRoom: "no room for a copy"
                case .noLocalMember: "no other node on this LAN"
                case .notTrusted: "not trusted by the other nodes"
                case .private: "private and not shared"
                case .copyingOff: "cluster.copies is 1"
                case .olderRelease: "the other nodes run an older release"
                case .hosted: "hosted, with one replica here"
                case .prefetched: "prefetched with one replica"
                }
            }
        }

        package struct Gap: Sendable, Codable, Equatable {
            /// A `Reason`, or one that a later release has added.
            package var reason: String
            package var bytes: Int64
            package var names: Int64

            package init(_ reason: Reason, _ amount: Amount) {
                (self.reason, bytes, names) = (reason.rawValue, amount.bytes, amount.names)
            }

            package var words: String { Reason(rawValue: reason)?.words ?? reason }
        }

        /// A node whose content is not counted.
        package struct Unknown: Sendable, Codable, Equatable {
            package var node: String
            package var reason: String

            package init(node: String, reason: String) { (self.node, self.reason) = (node, reason) }
        }

        /// The number of nodes of the site, including this one.
        package var nodes: Int
        /// The content of the nodes that are counted. Both are nil if there is none.
        package var total: Amount?
        package var surviving: Amount?
        package var atRisk: [Gap] = []
        package var unknown: [Unknown] = []

        package init(nodes: Int) { self.nodes = nodes }

        package var isKnown: Bool { unknown.isEmpty && total != nil }
    }
}
