/// Who asks for a delta.
package enum DeltaRequester: Equatable, Sendable {
    /// This node, a cluster member, or a client with a login.
    case authenticated
    case anonymous(address: String?)
}

/// Decides which deltas are computed next. Anonymous clients take turns at one encoder, and cannot fill the queue.
struct EncoderQueue: Sendable {
    private struct Entry {
        enum State { case admitted, waiting, running }

        let key: String
        var requester: DeltaRequester
        var state = State.admitted

        var isAnonymous: Bool { requester != .authenticated }
    }

    /// Bounds the memory of all deltas that are being computed.
    private static let encoders = 2
    private static let (limit, anonymousLimit, addressLimit) = (64, 40, 16)

    private var entries: [Entry] = []

    /// Reserves a place for a delta, unless it has one. Returns false if the requester's share is used up.
    mutating func admit(_ key: String, for requester: DeltaRequester) -> Bool {
        if let index = entries.firstIndex(where: { $0.key == key }) {
            // Otherwise an anonymous client could delay a delta by asking for it first.
            if requester == .authenticated { entries[index].requester = requester }
            schedule()
            return true
        }
        let hasShare =
            entries.count(where: \.isAnonymous) < Self.anonymousLimit
            && entries.count(where: { $0.requester == requester }) < Self.addressLimit
        guard entries.count < Self.limit, requester == .authenticated || hasShare else { return false }
        entries.append(Entry(key: key, requester: requester))
        return true
    }

    /// Asks for an encoder for an admitted delta.
    mutating func enqueue(_ key: String) {
        if let index = entries.firstIndex(where: { $0.key == key }) { entries[index].state = .waiting }
        schedule()
    }

    func isRunning(_ key: String) -> Bool { entries.contains { $0.key == key && $0.state == .running } }

    mutating func remove(_ key: String) {
        guard let index = entries.firstIndex(where: { $0.key == key }) else { return }
        let done = entries.remove(at: index)
        if done.isAnonymous, done.state == .running {
            entries =
                entries.filter { $0.requester != done.requester }
                + entries.filter { $0.requester == done.requester }
        }
        schedule()
    }

    private mutating func schedule() {
        var running = entries.filter { $0.state == .running }
        for (index, entry) in entries.enumerated()
        where entry.state == .waiting && running.count < Self.encoders {
            if entry.isAnonymous, running.contains(where: \.isAnonymous) { continue }
            entries[index].state = .running
            running.append(entry)
        }
    }
}
