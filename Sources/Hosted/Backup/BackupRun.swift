import Support

/// Adds a snapshot of a node to a backup.
package struct BackupRun {
    package struct Summary: Sendable {
        package var snapshot = 0
        package var names = 0
        package var queuedPushes = 0
        package var blobs = 0
        package var copiedBlobs = 0
        package var copiedBytes: Int64 = 0
        /// One line for each name that could not be saved.
        package var incomplete: [String] = []
    }

    private static let attemptLimit = 4

    private let node: any BackupNode
    private let repository: BackupRepository
    private let progress: (_ done: Int, _ total: Int) -> Void
    /// The blobs whose files this run has verified or written.
    private var saved: Set<Digest> = []
    /// The sizes of the backup's blobs, if those are trusted instead of being read.
    private var listed: [String: Int64]?
    private var summary = Summary()

    package init(
        of node: any BackupNode, to repository: BackupRepository,
        progress: @escaping (_ done: Int, _ total: Int) -> Void
    ) {
        (self.node, self.repository, self.progress) = (node, repository, progress)
    }

    /// - Parameter time: in seconds since 1970.
    /// - Parameter files: reads the files of the data directory that belong to a backup.
    /// - Parameter verifiesAll: reads the blobs that the backup has already, even from a bucket.
    package mutating func run(at time: Int64, verifiesAll: Bool, files: () throws -> [String: [UInt8]])
        async throws -> Summary
    {
        listed = verifiesAll ? nil : try await repository.storage.blobSizes()
        var (attempt, lastMissing) = (1, Set<Digest>())
        while true {
            let (contents, lease) = try await node.contents()
            defer { lease.release() }
            let (index, files) = (ContentIndex(contents), try files())
            let blobs = index.blobs
            let failures = try await copy(blobs)
            let missing = Set(failures.keys)
            let incomplete = index.names(needing: missing)
            // The lease does not cover peers. If one has deleted a blob meanwhile, the next snapshot does not need it.
            if !incomplete.isEmpty, missing != lastMissing, attempt < Self.attemptLimit {
                (attempt, lastMissing) = (attempt + 1, missing)
                continue
            }
            summary.snapshot = try await repository.addSnapshot(
                contents, files: files, missing: Array(missing), time: time)
            (summary.names, summary.queuedPushes) = (index.names.count, index.queuedPushes.count)
            summary.blobs = blobs.count - missing.count
            summary.incomplete = incomplete.map { "\($0.name): \($0.blob) \(failures[$0.blob] ?? "")" }
            return summary
        }
    }

    private func isSaved(_ digest: Digest, size: Int64) async throws -> Bool {
        if saved.contains(digest) { return true }
        if let listed { return listed[BackupRepository.name(of: digest)] == size }
        return try await repository.defect(of: digest) == nil
    }

    /// - Returns: the reason for each blob that could not be saved.
    private mutating func copy(_ blobs: [Digest: Int64]) async throws -> [Digest: String] {
        var failures: [Digest: String] = [:]
        for (done, (digest, size)) in blobs.sorted(by: { $0.key < $1.key }).enumerated() {
            progress(done, blobs.count)
            if try await isSaved(digest, size: size) {
                saved.insert(digest)
                continue
            }
            do {
                guard try await repository.add(digest, from: try await node.read(digest)) else {
                    // Once the node has noticed the damage, the next attempt fetches the blob from a peer.
                    _ = try await node.missing(among: [digest])
                    failures[digest] =
                        "could not be read from the node's store or bucket; run edgenode verify"
                    continue
                }
                saved.insert(digest)
                summary.copiedBlobs += 1
                summary.copiedBytes += size
            } catch let failure as CommandFailure where failure.status == .incomplete {
                failures[digest] = failure.message
            }
        }
        return failures
    }
}
