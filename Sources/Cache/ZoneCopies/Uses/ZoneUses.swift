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

    /// Sends this node's pulls to its neighbors until the task is canceled. An idle node sends nothing, except to a
    /// member that has missed some.
    /// - Parameter activity: changes whenever a client is served.
    func run(activity: @Sendable () -> Int) async {
        var known: Int?
        var failures = 0
        var pause = Self.interval
        // The pulls that are still in use, on the clock of the store, and the runs of members that have all of them.
        var recent: [UInt64: ContentUse] = [:]
        var informed: [NodeID: Incarnation] = [:]
        while (try? await view.clock.sleep(for: pause)) != nil {
            pause = Self.interval
            var new: [UInt64: ContentUse] = [:]
            let neighbors = view.neighbors.filter { $0.locality == .local }.map(\.member)
            // A node that has never had a neighbor keeps no list.
            if known != nil || !neighbors.isEmpty, exchange(&known, with: activity()) != known {
                let start = view.clock.now
                for (digest, use) in (try? await view.store.takePulls()) ?? [:] {
                    new[view.item(of: digest)] = use.shifted(by: view.store.now)
                }
                pause = min(max(pause, (view.clock.now - start) * Self.restFactor), .seconds(60))
            }
            if !new.isEmpty {
                view.noteUses()
                let now = view.store.now
                recent = recent.filter { ValueRule.isInUse($0.value, at: now) }
                for (item, use) in new where recent[item] != nil || recent.count < Self.memberLimit {
                    recent[item] = use
                }
            }
            // After repeated failures, only every 32nd round repeats the whole list.
            let isRepeated = failures < 4 || failures % 32 == 0
            let results = try? await neighbors.concurrentMap(atOnce: 8) { [informed, new, recent] member in
                let isInformed = informed[member.node] == member.incarnation
                let isWhole = !isInformed && isRepeated
                let isSent = await self.send(isWhole ? recent.merging(new) { $1 } : new, to: member.node)
                return isSent && (isInformed || isWhole)
            }
            informed = [:]
            for (member, isSent) in zip(neighbors, results ?? []) where isSent {
                informed[member.node] = member.incarnation
            }
            // A member may not count this node as local yet, or ever.
            failures = informed.count < neighbors.count ? failures + 1 : 0
        }
    }

    /// - Returns: false if the member may have missed some of the uses.
    private func send(_ uses: [UInt64: ContentUse], to node: NodeID) async -> Bool {
        guard !uses.isEmpty else { return true }
        let now = view.store.now
        let entries = uses.map { ProfileRequest.Use(item: $0.key, use: $0.value.shifted(by: -now)) }
        for batch in entries.batches(of: ProfileRequest.useLimit) {
            let request = ProfileRequest.uses(Array(batch)).encoded
            switch await view.network.call(.storeProfile, request, at: node, within: .small(.seconds(3))) {
            case .ok?: continue
            case .unsupported?: return true
            default: return false
            }
        }
        return true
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
