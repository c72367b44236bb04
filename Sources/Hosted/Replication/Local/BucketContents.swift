import HostedLog
import Support

/// What this node knows about the hosted content in its bucket. The bucket should have every hosted blob that is not listed here.
struct BucketContents: Sendable {
    /// Whether the bucket's log has been read since the start. Until then, nothing is known.
    var isRead = false
    /// The position in this node's log up to which `unsaved` is complete.
    var position: UInt64 = 0
    /// The hashes of the records that were read from the bucket since `position` last moved.
    var received: Set<Int> = []
    /// The blobs that the bucket should have, but that are missing or corrupt there.
    var lost: Set<Digest>
    /// The names whose records the bucket lacks, with the blobs that each needs.
    fileprivate(set) var unsaved: [HostedKey: [HostedBlob]] = [:]
    fileprivate var unsavedBlobs = CountedSet<Digest>()

    init(lost: Set<Digest> = []) { self.lost = lost }

    func has(_ digest: Digest) -> Bool { isRead && !unsavedBlobs.contains(digest) && !lost.contains(digest) }
}

extension LocalReplica.Memory {
    /// - Parameter blobs: nil if the name's record is in the bucket.
    mutating func setUnsaved(_ key: HostedKey, _ blobs: [HostedBlob]?) {
        guard bucket != nil else { return }
        let (old, new) = (bucket?.unsaved[key] ?? [], blobs ?? [])
        bucket?.unsaved[key] = blobs
        for blob in old { bucket?.unsavedBlobs.remove(blob.digest) }
        for blob in new { bucket?.unsavedBlobs.insert(blob.digest) }
        for blob in old + new { recount(blob.digest) }
    }

    /// Whether the local copy of a hosted blob may be evicted. Manifests are kept, because their references are the index
    /// of repositories and referrers.
    func isEvictable(_ digest: Digest) -> Bool {
        bucket?.has(digest) == true && !state.isManifest(digest)
    }

    /// Compares the records that have changed since the last call with those that the bucket has.
    mutating func findUnsaved(also keys: [HostedKey] = []) {
        guard let (position, received) = bucket.map({ ($0.position, $0.received) }) else { return }
        for key in state.keys(changedAfter: position) + keys {
            guard let record = state.record(key) else { continue }
            setUnsaved(key, received.contains(record.hashValue) ? nil : state.ownBlobs(of: record))
        }
        bucket?.position = state.position
        bucket?.received = []
    }
}

extension LogState {
    /// Returns the blobs that must be in the bucket before a record is, without those of the manifests that it lists.
    func ownBlobs(of record: HostedRecord) -> [HostedBlob] {
        switch record.key {
        case .manifest(let repository, let digest):
            guard let manifest = manifest(digest, in: repository) else { return [] }
            return [HostedBlob(digest, size: manifest.size)]
                + manifest.blobs.filter { !isDeleted(blob: $0.digest, in: repository) }
        case .module: return record.value?.module?.files ?? []
        case .tag, .blob, .protection: return []
        }
    }
}
