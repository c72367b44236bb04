import Support

import struct FoundationEssentials.Date

/// An image or module version, and whether the site can serve it without its upstreams.
package struct OfflineItem: Sendable, Codable, Equatable {
    package enum State: String, Sendable, Codable, CaseIterable {
        /// It can be pulled offline, also after the loss of any one node.
        case safe
        /// It can be pulled offline.
        case available
        /// The site has some of its content, but not all that a client needs.
        case incomplete
        case unavailable
        /// A node that has not reported its content may have what the others lack.
        case unknown

        package var isPullable: Bool { self == .safe || self == .available }
    }

    package var kind: ContentItem.Kind
    /// As in `ContentItem`.
    package var name: String
    package var state: State
    /// Why it is not safe.
    package var reason: String?
    /// The command that fetches what is missing.
    package var remedy: String?
    /// The platforms for which an image can be pulled.
    package var platforms: [String] = []
    /// Nil if no client is known to have requested it under this name.
    package var lastUsed: Date?
    package var isInUse = false
    package var isPrivate = false

    private enum CodingKeys: String, CodingKey {
        case kind, name, state, reason, remedy, platforms
        case lastUsed = "last_used"
        case isInUse = "in_use"
        case isPrivate = "private"
    }

    package init(_ kind: ContentItem.Kind, _ name: String, _ state: State, reason: String? = nil) {
        self.kind = kind
        self.name = name
        self.state = state
        self.reason = reason
    }

    /// The reason and the remedy.
    package var explanation: String {
        [reason, remedy.map { "run: \($0)" }].compactMap(\.self).joined(separator: "; ")
    }
}

extension [OfflineItem] {
    /// For example `40 safe, 1 available, 1 incomplete`.
    package var stateSummary: String {
        OfflineItem.State.allCases.map { state in (state, count { $0.state == state }) }.filter { $0.1 > 0 }
            .map { "\($0.1) \($0.0.rawValue)" }.joined(separator: ", ")
    }
}

/// Images and modules of the site, with the members whose content is not included.
package struct OfflineListing: Sendable, Codable, Equatable {
    package var contents: [OfflineItem]
    package var unknown: [NodeStatus.Survival.Unknown]
    /// The dead members of the zone.
    package var down: [String]

    package init(contents: [OfflineItem], unknown: [NodeStatus.Survival.Unknown], down: [String]) {
        self.contents = contents
        self.unknown = unknown
        self.down = down
    }

    /// Returns the part that matches a query and that the caller may see. Sizes and pins belong to one node, so the
    /// query's conditions on them do not apply.
    package func selection(_ query: ContentQuery, for viewer: StatusViewer) async -> OfflineListing {
        let filter = ContentFilter(query, pins: [])
        var selected = self
        selected.contents = []
        for item in contents where query.kind == nil || query.kind == item.kind {
            guard
                filter.matches(item.name, item.isPrivate ? .private : .public, item.lastUsed ?? .distantPast),
                await viewer.sees(item)
            else { continue }
            selected.contents.append(item)
        }
        if query.order == .used {
            selected.contents.sort { $0.lastUsed ?? .distantPast > $1.lastUsed ?? .distantPast }
        }
        if let limit = query.limit { selected.contents = Array(selected.contents.prefix(limit)) }
        return selected
    }
}
