import Support

extension Digest {
    /// The first eight bytes of the hash, by which nodes tell each other what they store. A collision can only distort
    /// the count of replicas: before a push is acknowledged, the full digests are checked.
    package var shortID: UInt64 { bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }
}

/// How far a node has read a peer's `HoldingsJournal`.
package struct HoldingsCursor: Hashable, Sendable {
    package var epoch: UInt64 = 0
    package var position = 0

    package init() {}
}

/// A part of a `HoldingsJournal`.
package struct HoldingsPage: Hashable, Sendable {
    package struct Change: Hashable, Sendable {
        let id: UInt64
        let isStored: Bool
    }

    package static let limit = 50_000

    var start = HoldingsCursor()
    var changes: [Change] = []
    package internal(set) var hasMore = false

    package init() {}
}

/// The hosted blobs that this node stores, as a sequence of changes that peers read incrementally. It is kept in
/// memory, and starts a new epoch with each run and whenever most of its changes are outdated.
package struct HoldingsJournal: Sendable {
    private var epoch: UInt64
    private var stored: Set<UInt64> = []
    private var changes: [HoldingsPage.Change] = []

    /// - Parameter epoch: a random number.
    package init(epoch: UInt64) { self.epoch = epoch }

    package func contains(_ digest: Digest) -> Bool { stored.contains(digest.shortID) }

    /// - Returns: whether this is a change.
    @discardableResult
    package mutating func set(_ digest: Digest, isStored: Bool) -> Bool {
        let id = digest.shortID
        guard isStored ? stored.insert(id).inserted : stored.remove(id) != nil else { return false }
        changes.append(HoldingsPage.Change(id: id, isStored: isStored))
        if changes.count > 4 * stored.count + 10_000 {
            epoch &+= 1
            changes = stored.sorted().map { HoldingsPage.Change(id: $0, isStored: true) }
        }
        return true
    }

    package func page(after cursor: HoldingsCursor) -> HoldingsPage {
        var page = HoldingsPage()
        page.start.epoch = epoch
        page.start.position = cursor.epoch == epoch ? min(cursor.position, changes.count) : 0
        page.changes = Array(changes[page.start.position...].prefix(HoldingsPage.limit))
        page.hasMore = page.start.position + page.changes.count < changes.count
        return page
    }
}

/// The hosted blobs that a peer stores, as far as this node knows.
package struct PeerHoldings: Sendable {
    package private(set) var cursor = HoldingsCursor()
    private var stored: Set<UInt64> = []

    package init(_ digests: some Sequence<Digest> = []) { stored = Set(digests.map(\.shortID)) }

    package func contains(_ digest: Digest) -> Bool { stored.contains(digest.shortID) }

    /// Applies a page. One that is outdated or leaves a gap is ignored.
    /// - Returns: whether the peer may have lost a blob.
    package mutating func apply(_ page: HoldingsPage) -> Bool {
        var hasLost = false
        if page.start.epoch != cursor.epoch {
            guard page.start.position == 0 else { return false }
            (stored, cursor, hasLost) = ([], page.start, true)
        }
        guard page.start.position <= cursor.position else { return false }
        for change in page.changes.dropFirst(cursor.position - page.start.position) {
            if change.isStored { stored.insert(change.id) } else { stored.remove(change.id) }
            hasLost = hasLost || !change.isStored
            cursor.position += 1
        }
        return hasLost
    }
}
