import Problems
import StatusModel
import Support

extension NodeStatus {
    /// How many of the images and modules in use the site can serve without its upstreams
    /// (docs/reference/copies.md, "Offline states").
    package struct Offline: Sendable, Codable, Equatable {
        package struct Counts: Sendable, Codable, Equatable {
            package var used = 0
            /// Those that can be pulled offline, including the safe ones.
            package var available = 0
            /// Those that can also be pulled after the loss of any one node.
            package var safe = 0
            /// Those that only an unknown node could make available.
            package var unknown = 0

            package init() {}

            /// Rounded down, so that only the whole is 100.
            fileprivate var safePercent: Int { Int(Double(safe) * 100 / Double(max(used, 1))) }
        }

        /// Content is in use for this long after a client has last requested it.
        package static let daysInUse = 7

        package var days = daysInUse
        /// The number of live nodes of the site, or 0 if a client node does not know it.
        package var nodes: Int
        /// Both are nil while the node is still counting.
        package var images: Counts?
        package var modules: Counts?
        package var unknown: [Survival.Unknown] = []
        /// The dead members of the zone. Content that only they have is not counted.
        package var down: [String] = []

        package init(nodes: Int) { self.nodes = nodes }

        package static func unknown(because reason: String, nodes: Int = 0) -> Offline {
            var figure = Offline(nodes: nodes)
            figure.unknown = [.init(node: "the site", reason: reason)]
            return figure
        }

        private var kindsInUse: [(noun: String, counts: Counts)] {
            [("image", images), ("module", modules)].compactMap { noun, counts in
                counts.flatMap { $0.used > 0 ? (noun, $0) : nil }
            }
        }

        /// The counts and the nodes that they lack, as sentences.
        package var summary: String {
            let kinds = kindsInUse
            var sentences: [String] = []
            if !kinds.isEmpty {
                func list(_ count: (Counts) -> Int) -> String {
                    (unknown.isEmpty ? "" : "at least ")
                        + kinds.map { "\(count($0.counts))" }.joined(separator: " and ")
                }
                let used = kinds.map { pluralize($0.counts.used, $0.noun) }.joined(separator: " and ")
                sentences.append(
                    "Of the \(used) used in the last \(days) days, \(list(\.available)) can be pulled offline"
                        + (nodes > 1 ? "; \(list(\.safe)) also after losing any one node." : "."))
            } else if unknown.isEmpty {
                sentences.append("No image or module was used in the last \(days) days.")
            }
            if !unknown.isEmpty { sentences.append("Unknown for \(unknown.words).") }
            if !down.isEmpty { sentences.append("Not counted: \(down.abbreviatedList(limit: 3)) (down).") }
            return sentences.joined(separator: " ")
        }

        /// The share that is safe, and why the zone has no second copy of the rest.
        package func copiesSummary(_ survival: Survival) -> String {
            let kinds = kindsInUse
            guard !kinds.isEmpty else {
                return unknown.isEmpty ? "nothing is in use yet" : "unknown for \(unknown.words)"
            }
            let shares = kinds.map { "\($0.counts.safePercent) % of these \($0.noun)s" }
            var text = shares.joined(separator: " and ") + " survive an outage and the loss of one node"
            if !unknown.isEmpty { text = "unknown for \(unknown.words); at least " + text }
            if kinds.contains(where: { $0.counts.safe < $0.counts.available }), !survival.atRisk.isEmpty {
                text += "; the rest: " + survival.atRisk.map(\.words).joined(separator: ", ")
            }
            return text
        }
    }

    /// The traffic of the site's nodes since each of them started.
    package struct SiteTraffic: Sendable, Codable, Equatable {
        /// The number of nodes that are counted.
        package var nodes: Int
        package var servedBytes: Int64
        package var linkBytes: Int64
        package var savedBytes: Int64
        package var unknown: [Survival.Unknown]

        package init(
            nodes: Int, linkBytes: Int64, toClients: Int64, toOtherZones: Int64, unknown: [Survival.Unknown]
        ) {
            let usage = WANUsage(linkBytes: linkBytes, toClients: toClients, toOtherZones: toOtherZones)
            self.nodes = nodes
            self.linkBytes = linkBytes
            servedBytes = usage.servedBytes
            savedBytes = usage.mostSavedBytes
            self.unknown = unknown
        }

        package func summary(size: (Int64) -> String) -> String {
            (unknown.isEmpty ? "" : "unknown for \(unknown.words); otherwise ")
                + "\(size(savedBytes)) of \(size(servedBytes)) served by \(pluralize(nodes, "node"))"
        }
    }

    /// Names the dead members. Nil if there are none.
    package var deadMembersSummary: String? {
        let members = (peers ?? []).filter { $0.state != "left" }
        let dead = members.filter { $0.state == "dead" }.map { $0.name ?? $0.address }.sorted()
        guard !dead.isEmpty else { return nil }
        let up = members.count + 1 - dead.count
        return
            "\(up) of \(members.count + 1) \(up == 1 ? "is" : "are") up; down: \(dead.abbreviatedList(limit: 5))"
    }
}

extension [NodeStatus.Survival.Unknown] {
    /// For example `edge3 (older release)`.
    package var words: String { map { "\($0.node) (\($0.reason))" }.abbreviatedList(limit: 3) }
}
