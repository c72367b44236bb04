/// Who asks for a delta.
package enum DeltaRequester: Equatable, Sendable {
    /// This node, a cluster member, or a client with a login.
    case authenticated
    case anonymous(address: String?)
}

/// Decides which deltas are computed next: in the order of their arrival, with a head start for those that a client may
/// be waiting for. Anonymous clients take turns at one encoder, and cannot fill the queue.
struct EncoderQueue: Sendable {
    /// A request for a delta.
    struct Demand: Sendable {
        var requester = DeltaRequester.authenticated
        /// Whether a client may be waiting.
        var isUrgent = false
        /// When the requester counts as gone unless it asks again; nil for this node, which stays.
        var expiry: ContinuousClock.Instant?
    }

    private struct Entry {
        let key: String
        /// Small deltas have encoders of their own.
        let isSmall: Bool
        var requester: DeltaRequester
        var arrival: Int
        var isUrgent = false
        var isLocal = false
        var isRunning = false
        var expiry: ContinuousClock.Instant?

        var isAnonymous: Bool { requester != .authenticated }
        /// The head start is limited, so that urgent deltas cannot starve the others.
        var rank: Int { isUrgent ? arrival - EncoderQueue.limit : arrival }

        func isRequested(at now: ContinuousClock.Instant) -> Bool { expiry.map { now < $0 } ?? false }
    }

    /// The places that any delta may take. An entry has about 1 kB, and neither a file nor a task.
    static let limit = 4096
    /// Further places for urgent deltas.
    static let urgentReserve = 256
    private static let anonymousLimit = 40
    private static let addressLimit = 16

    /// For each size class. It bounds the memory of all deltas that are being computed.
    private let encoders: Int
    private var entries: [Entry] = []
    private var arrivals = 0

    init(encoders: Int = 2) { self.encoders = encoders }

    /// Gives a delta a place, or renews the one that it has.
    /// - Returns: false if the queue or the requester's share of it is full.
    mutating func admit(_ key: String, isSmall: Bool, _ demand: Demand) -> Bool {
        let known = entries.firstIndex { $0.key == key }
        if known == nil {
            guard hasRoom(for: demand) else { return false }
            arrivals += 1
            entries.append(Entry(key: key, isSmall: isSmall, requester: demand.requester, arrival: arrivals))
        }
        let index = known ?? entries.count - 1
        // Otherwise an anonymous client could delay a delta by asking for it first.
        if demand.requester == .authenticated { entries[index].requester = .authenticated }
        if demand.isUrgent { entries[index].isUrgent = true }
        if let expiry = demand.expiry {
            entries[index].expiry = max(expiry, entries[index].expiry ?? expiry)
        } else {
            entries[index].isLocal = true
        }
        return true
    }

    /// Whether another node still waits for a delta.
    func isRequested(_ key: String, at now: ContinuousClock.Instant) -> Bool {
        entries.first { $0.key == key }?.isRequested(at: now) ?? false
    }

    /// Removes a delta whose encoder has ended.
    mutating func finish(_ key: String) {
        guard let index = entries.firstIndex(where: { $0.key == key }) else { return }
        let done = entries.remove(at: index)
        guard done.isAnonymous else { return }
        for index in entries.indices where entries[index].requester == done.requester {
            arrivals += 1
            entries[index].arrival = arrivals
        }
    }

    /// Removes the waiting deltas whose requesters are gone, and returns their keys.
    mutating func dropAbandoned(at now: ContinuousClock.Instant) -> [String] {
        func isAbandoned(_ entry: Entry) -> Bool {
            !entry.isRunning && !entry.isLocal && !entry.isRequested(at: now)
        }
        let keys = entries.filter(isAbandoned).map(\.key)
        if !keys.isEmpty { entries.removeAll(where: isAbandoned) }
        return keys
    }

    /// Assigns a free encoder to the next delta, and returns its key.
    mutating func startNext() -> String? {
        for isSmall in [true, false] {
            let running = entries.filter { $0.isRunning && $0.isSmall == isSmall }
            guard running.count < encoders else { continue }
            let takesAnonymous = !running.contains(where: \.isAnonymous)
            let waiting = entries.indices.filter { index in
                let entry = entries[index]
                return !entry.isRunning && entry.isSmall == isSmall && (takesAnonymous || !entry.isAnonymous)
            }
            guard let next = waiting.min(by: { entries[$0].rank < entries[$1].rank }) else { continue }
            entries[next].isRunning = true
            return entries[next].key
        }
        return nil
    }

    private func hasRoom(for demand: Demand) -> Bool {
        // This node's own work is bounded by the tasks that wait for it.
        guard demand.expiry != nil else { return true }
        guard entries.count < Self.limit + (demand.isUrgent ? Self.urgentReserve : 0) else { return false }
        return demand.requester == .authenticated
            || entries.count(where: \.isAnonymous) < Self.anonymousLimit
                && entries.count(where: { $0.requester == demand.requester }) < Self.addressLimit
    }
}
