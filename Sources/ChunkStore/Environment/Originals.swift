import Support
import Synchronization

/// Tells the store which blobs are originals: content that was pushed to this node and cannot be fetched again.
/// The methods are called on the store's threads, including inside transactions, and must not call the store.
package protocol OriginalContent: Sendable {
    func isOriginal(_ digest: Digest) -> Bool
    /// Whether the blob is an original of which no other node is known to have a replica.
    func isSoleCopy(_ digest: Digest) -> Bool
    /// Called when a write does not fit although nothing is evictable. Gives up deleted content that is still kept.
    /// - Returns: false if there is none.
    func releaseDeleted(bytes: Int64) -> Bool
    func remoteCopy(of digest: Digest) -> RemoteCopy
    /// Returns whether the remote copy of a blob is intact now. Eviction waits for it.
    func checkRemoteCopy(of digest: Digest) async -> Bool
    /// Whether a name links a hosted repository to a blob that none of its manifests or uploads needs.
    func isUnusedLink(_ reference: Reference) -> Bool
}

/// The copy in remote storage on which the eviction of a pushed blob depends.
package enum RemoteCopy: Sendable {
    case notNeeded, unchecked, unavailable
}

extension OriginalContent {
    package func remoteCopy(of digest: Digest) -> RemoteCopy { .notNeeded }
    package func checkRemoteCopy(of digest: Digest) async -> Bool { false }
    package func isUnusedLink(_ reference: Reference) -> Bool { false }
}

/// The store's view of its originals. If a store has a hosted log, or is about to get one, every blob counts as an
/// original until that log has been read, so nothing can be evicted in the meantime.
final class Originals: OriginalContent {
    private let source = Mutex<(any OriginalContent)?>(nil)
    private let areExpected: Bool

    init(areExpected: Bool) { self.areExpected = areExpected }

    /// False while every blob counts as an original.
    var areKnown: Bool { !areExpected || source.withLock { $0 != nil } }

    func releaseDeleted(bytes: Int64) -> Bool {
        source.withLock { $0 }?.releaseDeleted(bytes: bytes) ?? false
    }

    func attach(_ content: any OriginalContent) { source.withLock { $0 = content } }

    func isOriginal(_ digest: Digest) -> Bool { source.withLock { $0 }?.isOriginal(digest) ?? areExpected }

    func isSoleCopy(_ digest: Digest) -> Bool { source.withLock { $0 }?.isSoleCopy(digest) ?? areExpected }

    func remoteCopy(of digest: Digest) -> RemoteCopy {
        source.withLock { $0 }?.remoteCopy(of: digest) ?? .notNeeded
    }

    func isUnusedLink(_ reference: Reference) -> Bool {
        source.withLock { $0 }?.isUnusedLink(reference) ?? false
    }

    /// Also returns true if the blob needs no remote copy.
    func checkRemoteCopy(of digest: Digest) async -> Bool {
        guard let content = source.withLock({ $0 }), content.remoteCopy(of: digest) != .notNeeded else {
            return true
        }
        return await content.checkRemoteCopy(of: digest)
    }
}
