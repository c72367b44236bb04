import ChunkStore
import Logging
import Support

/// Publishes to gossip the blobs and names that this node can serve to peers. It follows the store's events,
/// and scans the store's names once for content from earlier runs. Content that no peer may fetch is omitted.
package final class PeerInventory: Sendable {
    /// An inventory item, from which gossip derives an ID.
    package enum Item: Hashable, Sendable {
        case blob(Digest)
        case reference(ReferenceName)
    }

    /// Receives additions to and removals from the inventory. Must not block.
    package typealias Hold = @Sendable (_ add: [Item], _ remove: [Item]) -> Void

    private static let page = 1000

    private let store: ChunkStore
    private let names: SharedNames
    private let logger: Logger
    private let hold: Hold

    package init(
        store: ChunkStore, names: SharedNames, logger: Logger, hold: @escaping Hold
    ) {
        self.store = store
        self.names = names
        self.logger = logger
        self.hold = hold
    }

    /// Observes the store for the lifetime of this object, and announces the existing content. Returns when
    /// the scan is complete or the task is canceled. Call it once.
    package func run() async {
        store.observe { [weak self] event in self?.note(event) }
        for prefix in names.prefixes {
            var last = prefix
            while !Task.isCancelled {
                do {
                    let page = try await store.references(prefix: prefix, after: last, limit: Self.page)
                    guard let end = page.last else { break }
                    hold(page.flatMap { items(of: $0) }, [])
                    last = end.name.text
                } catch {
                    logger.error("failed to list the cached content to announce it to peers: \(error)")
                    return
                }
            }
        }
    }

    private func note(_ event: StoreEvent) {
        let (add, remove): ([Item], [Item]) =
            switch event {
            case .named(let references): (references.flatMap { items(of: $0) }, [])
            case .unnamed(let names): ([], names.compactMap { item($0, self.names.kind(of: $0)) })
            case .evicted(let digest, _), .removed(let digest, _, _): ([], [.blob(digest)])
            case .published, .damaged, .deduplicated, .rehydrated, .irreproducible, .packRewritten, .alarm:
                ([], [])
            }
        if !add.isEmpty || !remove.isEmpty { hold(add, remove) }
    }

    /// Returns the items by which peers may request a reference's content.
    private func items(of reference: Reference) -> [Item] {
        let kind = names.kind(of: reference.name)
        guard kind != .own, reference.verified != .unverified else { return [] }
        guard let named = item(reference.name, kind) else { return [.blob(reference.digest)] }
        return [.blob(reference.digest), named]
    }

    /// Returns the item for a name. Returns nil for unshared names, and for links, whose content is requested
    /// by digest.
    private func item(_ name: ReferenceName, _ kind: SharedName) -> Item? {
        kind == .own || kind == .link ? nil : .reference(name)
    }
}
