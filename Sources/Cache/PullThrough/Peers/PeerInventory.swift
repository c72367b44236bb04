import ChunkStore
import Logging
import Support
import Synchronization

/// Publishes to gossip the blobs and names that this node can serve to peers. It follows the store's events,
/// and scans the store's names for content from earlier runs. Content that no peer may fetch is omitted.
package final class PeerInventory: Sendable {
    package typealias Item = InventoryItem

    /// Receives additions to and removals from the inventory. Must not block.
    package typealias Hold = @Sendable (_ add: [Item], _ remove: [Item]) -> Void

    /// Names are kept as their hash values, because a store can have a million of them.
    private struct State {
        /// Whether links and the targets of mutable names are announced.
        var isDetailed = false
        /// The fingerprint that was announced for each mutable name.
        var targets: [Int: UInt64] = [:]
        /// The names that have changed during a scan, whose pages may be outdated. Nil between scans.
        var changed: Set<Int>?
    }

    private static let page = 1000

    private let store: ChunkStore
    private let names: SharedNames
    private let hasNeighbors: Watched<Bool>
    private let logger: Logger
    private let hold: Hold
    private let state = Mutex(State())

    /// - Parameter hasNeighbors: whether the zone has another member. Until then, the items that only serve
    ///   to count copies are omitted, because they would cross the WAN for nothing.
    package init(
        store: ChunkStore, names: SharedNames, hasNeighbors: Watched<Bool> = Watched(true), logger: Logger,
        hold: @escaping Hold
    ) {
        self.store = store
        self.names = names
        self.hasNeighbors = hasNeighbors
        self.logger = logger
        self.hold = hold
    }

    /// Observes the store for the lifetime of this object, and announces the existing content. Returns when
    /// all items are announced or the task is canceled. Call it once.
    package func run() async {
        store.observe { [weak self] event in self?.note(event) }
        if !hasNeighbors.value { await scan(isDetailed: false) }
        guard (try? await hasNeighbors.wait { $0 }) != nil else { return }
        for digest in store.offeredPartials { announce(partial: digest) }
        await scan(isDetailed: true)
    }

    /// Announces or withdraws a parked download. Only neighbors use it.
    private func announce(partial digest: Digest) {
        // The offer is read under the lock, because the events of two threads may arrive in either order.
        state.withLock { _ in
            if store.offer(ofPartial: digest) == nil {
                hold([], [.partial(digest)])
            } else if hasNeighbors.value {
                hold([.partial(digest)], [])
            }
        }
    }

    private func scan(isDetailed: Bool) async {
        state.withLock { ($0.isDetailed, $0.changed) = (isDetailed, []) }
        defer { state.withLock { $0.changed = nil } }
        do {
            try await names.forEachPage(in: store, size: Self.page) { page in
                // The detailed scan that follows announces everything.
                guard isDetailed || !hasNeighbors.value else { throw CancellationError() }
                state.withLock { state in
                    announce(page.filter { state.changed?.contains($0.name.hashValue) != true }, &state)
                }
            }
        } catch is CancellationError {
            return
        } catch {
            logger.error("failed to list the cached content to announce it to peers: \(error)")
        }
    }

    private func note(_ event: StoreEvent) {
        switch event {
        case .named(let references):
            state.withLock { state in
                state.changed?.formUnion(references.lazy.map(\.name.hashValue))
                announce(references, &state)
            }
        case .unnamed(let removed):
            state.withLock { state in
                state.changed?.formUnion(removed.lazy.map(\.hashValue))
                let items = removed.filter { names.kind(of: $0) != .own }.flatMap { withdraw($0, &state) }
                if !items.isEmpty { hold([], items) }
            }
        case .evicted(let digest, _), .removed(let digest, _, _): hold([], [.blob(digest)])
        case .offerChanged(let digest): announce(partial: digest)
        case .published, .damaged, .deduplicated, .rehydrated, .irreproducible, .packRewritten, .alarm: break
        }
    }

    /// Announces the items of references, and withdraws those of their previous targets.
    private func announce(_ references: [Reference], _ state: inout State) {
        var (add, remove): ([Item], [Item]) = ([], [])
        for reference in references {
            let kind = names.kind(of: reference.name)
            guard let exact = Item(serving: reference, kind) else {
                if kind != .own { remove += withdraw(reference.name, &state) }
                continue
            }
            add.append(.blob(reference.digest))
            // Peers look up a link's content by its digest.
            if kind != .link || state.isDetailed { add.append(.reference(reference.name)) }
            guard state.isDetailed, case .target(let fingerprint) = exact else { continue }
            let previous = state.targets.updateValue(fingerprint, forKey: reference.name.hashValue)
            if let previous, previous != fingerprint { remove.append(.target(previous)) }
            add.append(exact)
        }
        if !add.isEmpty || !remove.isEmpty { hold(add, remove) }
    }

    /// Forgets a name, and returns the items that were announced for it.
    private func withdraw(_ name: ReferenceName, _ state: inout State) -> [Item] {
        guard let fingerprint = state.targets.removeValue(forKey: name.hashValue) else {
            return [.reference(name)]
        }
        return [.reference(name), .target(fingerprint)]
    }
}
