import ChunkStore
import HTTPFront
import Support

/// Detects clients that request a file again soon after receiving it. Their own verification may have failed,
/// and the file may have been corrupted since the store last verified it.
final class RepeatedPulls: Sendable {
    /// The interval within which a request counts as repeated, in milliseconds.
    private static let soon: Int64 = 600_000
    /// The minimum time between two verifications of a blob for this reason, in milliseconds. Many machines
    /// behind one address pull the same blob repeatedly, and verification takes one second per GB.
    private static let rest: Int64 = 600_000

    private let asked = RecentTimes()
    private let suspected = RecentTimes()

    /// Records a client's request.
    /// - Returns: whether the client made the same request recently.
    func note(_ name: ReferenceName, by client: String, at now: Int64) -> Bool {
        var hasher = Hasher()
        hasher.combine(client)
        hasher.combine(name)
        let key = hasher.finalize()
        defer { asked.note(key, at: now) }
        return asked.has(key, within: Self.soon, of: now)
    }

    /// Returns whether a blob may be verified again. If so, starts a new minimum interval.
    func mayCompare(_ digest: Digest, at now: Int64) -> Bool {
        let key = digest.hashValue
        guard suspected.isFree(key, for: Self.rest, at: now) else { return false }
        suspected.note(key, at: now)
        return true
    }
}

extension FetchCoordinator {
    /// Like `ChunkStore.hotReference`, but omits a file that must be verified first because this client is
    /// requesting it again.
    public func hotReference(_ name: ReferenceName, for request: Request) -> (Reference, StoredObject?)? {
        let found = store.hotReference(name)
        if case .bytes? = found?.1?.body { return found }
        // Repeated range requests are normal.
        guard request.method == .get, !request.wantsParts, let client = request.client
        else { return found }
        let now = clock.milliseconds()
        // The file need not be open: other files may have displaced it since.
        guard repeatedPulls.note(name, by: client, at: now), let found,
            repeatedPulls.mayCompare(found.0.digest, at: now)
        else { return found }
        store.markSuspect(found.0.digest)
        return (found.0, nil)
    }
}
