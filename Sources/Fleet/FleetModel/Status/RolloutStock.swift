/// What a head office node has of the revisions of one rollout (docs/fleet/reference/rollouts.md, "Stocking").
package struct RolloutStock: Codable, Sendable, Equatable {
    /// Ordered from the most to the least urgent.
    package enum State: String, Codable, Sendable, CaseIterable {
        /// The last attempt has failed, and will be repeated.
        case incomplete
        case fetching
        /// The node does not know yet what it has.
        case checking
        case complete
    }

    /// An image or a module version that the node lacks in whole or in part.
    package struct Item: Codable, Sendable, Equatable {
        package var name: String
        /// Why it could not be fetched. Nil until an attempt has failed.
        package var reason: String?

        package init(_ name: String, reason: String? = nil) {
            self.name = name
            self.reason = reason
        }
    }

    package struct Revision: Codable, Sendable, Equatable {
        /// The most items that are listed.
        package static let itemLimit = 20

        package var revision: Int
        package var state = State.checking
        /// The first missing items. Nil if none is known, and for callers that may not read all names.
        package var missing: [Item]?
        /// Nil while the state is `checking`.
        package var missingCount: Int?
        /// The bytes that the running attempt has fetched.
        package var fetchedBytes: Int64?

        /// Creates the entry of a revision that has not been checked.
        package init(_ revision: Int) { self.revision = revision }

        package init(_ revision: Int, _ state: State, missing: [Item]) {
            self.revision = revision
            self.state = state
            self.missing = missing.isEmpty ? nil : Array(missing.prefix(Self.itemLimit))
            missingCount = missing.count
        }
    }

    /// The most urgent state of any revision.
    package var state: State
    /// The platforms for which the images are fetched, besides those that a compose file names.
    package var platforms: [String]
    /// The newest revision, and then those that sites install or that a rollback can restore.
    package var revisions: [Revision]

    package init(platforms: [String], revisions: [Revision]) {
        self.platforms = platforms
        self.revisions = revisions
        state = State.allCases.first { state in revisions.contains { $0.state == state } } ?? .checking
    }

    var hidingContent: RolloutStock {
        var view = self
        for index in revisions.indices { view.revisions[index].missing = nil }
        return view
    }
}

extension RolloutStock.Revision {
    /// One sentence without a full stop.
    package var summary: String {
        let count = missingCount ?? 0
        let items = count == 1 ? "1 image or module" : "\(count) images or modules"
        switch state {
        case .complete: return "the head office has revision \(revision)"
        case .checking: return "the head office is checking whether it has revision \(revision)"
        case .incomplete: return "the head office lacks \(items) of revision \(revision), and keeps trying"
        case .fetching:
            let rest = count == 0 ? "the attachments" : items
            return "the head office is fetching \(rest) of revision \(revision)"
        }
    }

    /// One line for each missing item, with its reason.
    package var details: [String] {
        guard let missing else { return [] }
        let lines = missing.map { item in item.reason.map { "\(item.name): \($0)" } ?? item.name }
        let unlisted = (missingCount ?? 0) - missing.count
        return unlisted > 0 ? lines + ["and \(unlisted) more"] : lines
    }
}
