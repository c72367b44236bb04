internal import ChunkStore
internal import Gossip
internal import PeerExchange
internal import Support
internal import Synchronization

/// Makes a pull through one node count on its local neighbors (Sources/Cache/copies.md).
final class ZoneUses: Sendable {
    /// The uses are on the clock of the store.
    private typealias Table = ExpiringCache<UInt64, ContentUse>

    /// The most uses that are kept of one member.
    private static let memberLimit = 1 << 15
    private static let lifetime = Duration.seconds(7 * 86_400)
    private static let interval = Duration.seconds(2)
    /// The node rests this many times as long as it took to record its pulls.
    private static let restFactor = 200

    private let view: ZoneView
    private let tables = Mutex<[NodeID: Table]>([:])

    init(view: ZoneView) {
        self.view = view
        view.setUsesHandler { [weak self] in self?.receive($0, from: $1) }
    }

    /// Sends this node's pulls to its neighbors until the task is canceled. An idle node sends nothing.
    /// - Parameter activity: changes whenever a client is served.
    func run(activity: @Sendable () -> Int) async {
        var known: Int?
        var pause = Self.interval
        while (try? await view.clock.sleep(for: pause)) != nil {
            pause = Self.interval
            let neighbors = view.neighbors.filter { $0.locality == .local }
            guard !neighbors.isEmpty, exchange(&known, with: activity()) != known else { continue }
            let start = view.clock.now
            guard let pulls = try? await view.store.takePulls(), !pulls.isEmpty else { continue }
            pause = min(max(pause, (view.clock.now - start) * Self.restFactor), .seconds(60))
            view.noteUses()
            let uses = pulls.map { ProfileRequest.Use(item: view.item(of: $0.key), use: $0.value) }
            _ = try? await neighbors.map(\.member.node).concurrentMap(atOnce: 8) { [view] node in
                for batch in uses.batches(of: ProfileRequest.useLimit) {
                    let request = ProfileRequest.uses(Array(batch)).encoded
                    _ = await view.network.call(.storeProfile, request, at: node, within: .small(.seconds(3)))
                }
            }
        }
    }

    /// Adds what the neighbors have reported about these blobs to the store's uses.
    func apply(to digests: [Digest]) async {
        guard tables.withLock({ !$0.isEmpty }) else { return }
        let now = view.clock.now
        let storeTime = view.store.now
        let items = digests.map(view.item(of:))
        var found: [Digest: ContentUse] = [:]
        tables.withLock { tables in
            for table in tables.values {
                for (digest, item) in zip(digests, items) {
                    guard let use = table.value(for: item, now: now)?.shifted(by: -storeTime) else {
                        continue
                    }
                    found[digest] = found[digest]?.merged(with: use) ?? use
                }
            }
        }
        // After a failure, the next scan tries again.
        try? await view.store.merge(uses: found)
    }

    private func receive(_ uses: [ProfileRequest.Use], from node: NodeID) {
        let now = view.clock.now
        let storeTime = view.store.now
        let members = Set(view.network.gossip.members.map(\.node))
        tables.withLock { tables in
            for gone in tables.keys.filter({ !members.contains($0) }) { tables[gone] = nil }
            for entry in uses {
                tables[node, default: Table(limit: Self.memberLimit)]
                    .set(entry.use.shifted(by: storeTime), for: entry.item, until: now + Self.lifetime)
            }
        }
        view.noteUses()
    }
}
