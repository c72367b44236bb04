import HostedLog
import Support

/// The part of one snapshot that is to be restored by name.
package struct RestoreSelection: Sendable {
    package let snapshot: Int
    package let contents: NodeContents
    let blobs: [Digest: Int64]
    /// The names that were asked for, each with its digest or checksum, sorted.
    package let names: [(name: String, target: String)]

    /// Looks up each name in the newest of the snapshots that has it completely, or else in the newest that has it.
    /// - Throws: `CommandFailure` if none has a name.
    package static func find(_ names: [String], in numbers: [Int], of repository: BackupRepository)
        async throws
        -> [RestoreSelection]
    {
        var (selections, pending) = ([RestoreSelection](), names)
        for acceptsIncomplete in [false, true] {
            for number in numbers.reversed() where !pending.isEmpty {
                let snapshot = try await repository.snapshot(number)
                var keys: [HostedKey] = []
                pending.removeAll { name in
                    let found = snapshot.index.keys(named: name)
                    // An older snapshot may replace a single name, but would move other tags of a repository back.
                    let isIncomplete =
                        found.count == 1
                        && snapshot.index.state.blobs(of: found[0]).contains {
                            snapshot.missing.contains($0.digest)
                        }
                    guard acceptsIncomplete || !isIncomplete else { return false }
                    keys += found
                    return !found.isEmpty
                }
                if !keys.isEmpty { selections.append(RestoreSelection(keys, of: snapshot)) }
            }
        }
        guard pending.isEmpty else {
            throw CommandFailure(
                .noInput,
                "the backup does not contain \(pending.joined(separator: ", ")); "
                    + "edgenode restore --dry-run \(repository.path) lists the names")
        }
        // Where selections overlap, the newest is pushed last.
        return selections.sorted { $0.snapshot < $1.snapshot }
    }

    private init(_ keys: [HostedKey], of snapshot: Snapshot) {
        let index = snapshot.index
        self.snapshot = snapshot.number
        contents = NodeContents(records: index.records(reachedFrom: keys))
        var blobs: [Digest: Int64] = [:]
        for blob in contents.records.flatMap({ index.state.blobs(of: $0.key) })
        where !snapshot.missing.contains(blob.digest) {
            blobs[blob.digest] = blob.size
        }
        self.blobs = blobs
        let listed = Set(index.names)
        names = Set(keys).filter { keys.count == 1 || listed.contains($0) }
            .map { (name: $0.description, target: index.target(of: $0) ?? "") }.sorted { $0.name < $1.name }
    }
}

/// Copies the content of snapshots into a node.
package struct RestoreRun {
    package struct Summary: Sendable {
        package var report = RestoreReport()
        /// The number of names that a whole restore added, and of those that the node already had.
        package var added = 0
        package var present = 0
        /// The names that a whole restore left alone, because they were deleted or changed after the snapshot.
        package var superseded: [String] = []
        package var copiedBlobs = 0
        package var copiedBytes: Int64 = 0
        /// One line for each file of the backup that is corrupt or unreadable.
        package var corruptFiles: [String] = []
    }

    /// The number of blobs that the node verifies in one call.
    private static let batchSize = 64

    private let node: any BackupNode
    private let repository: BackupRepository
    private let progress: (_ done: Int, _ total: Int) -> Void
    package private(set) var summary = Summary()

    package init(
        from repository: BackupRepository, to node: any BackupNode,
        progress: @escaping (_ done: Int, _ total: Int) -> Void
    ) {
        (self.node, self.repository, self.progress) = (node, repository, progress)
    }

    /// Pushes a selection, which overrides later deletions and moves mutable tags.
    package mutating func push(_ selection: RestoreSelection) async throws {
        let lease = try await node.reserve(Array(selection.blobs.keys))
        defer { lease.release() }
        _ = try await copy(selection.blobs)
        add(try await node.push(selection.contents))
    }

    /// Merges a whole snapshot into the node's state, in which later changes stay in effect.
    /// - Parameter local: the part of the snapshot's local state that is to be restored.
    /// - Parameter check: is told whether the node has hosted records, and may throw before anything is changed.
    package mutating func merge(
        _ snapshot: Snapshot, local: LocalState, check: (_ hasRecords: Bool) throws -> Void
    )
        async throws
    {
        let (current, currentLease) = try await node.contents()
        defer { currentLease.release() }
        try check(current.state.hasContent)
        let before = ContentIndex(current)
        let after = ContentIndex(
            NodeContents(records: current.records + snapshot.contents.records, local: local))
        let available = snapshot.index.blobs
        let blobs = after.blobs.filter { available[$0.key] != nil }
        let lease = try await node.reserve(Array(blobs.keys))
        defer { lease.release() }
        var failed = try await copy(blobs.filter { !snapshot.missing.contains($0.key) })
        failed.formUnion(try await node.missing(among: blobs.keys.filter { snapshot.missing.contains($0) }))
        add(try await node.merge(NodeContents(records: snapshot.contents.records, local: local)))
        summary.report.refused += after.names(needing: failed).map {
            "\($0.name): the backup has no intact copy of \($0.blob)"
        }
        for key in snapshot.index.names {
            let target = snapshot.index.target(of: key)
            if after.target(of: key) != target {
                summary.superseded.append(key.description)
            } else if before.target(of: key) == target {
                summary.present += 1
            } else {
                summary.added += 1
            }
        }
    }

    private mutating func add(_ report: RestoreReport) {
        summary.report.pushed += report.pushed
        summary.report.refused += report.refused
        summary.report.notes += report.notes
    }

    /// Stores the blobs that the node lacks or has in a corrupt form.
    /// - Returns: those whose files in the backup are unusable.
    private mutating func copy(_ blobs: [Digest: Int64]) async throws -> Set<Digest> {
        let digests = blobs.keys.sorted()
        var failed: Set<Digest> = []
        for start in stride(from: 0, to: digests.count, by: Self.batchSize) {
            progress(start, digests.count)
            for digest in try await node.missing(among: Array(digests[start...].prefix(Self.batchSize))) {
                do {
                    // Verifying first attributes every read error to the backup's file.
                    let file = try await repository.file(of: digest)
                    try await node.write(digest, from: file)
                    summary.copiedBlobs += 1
                    summary.copiedBytes += file.count
                } catch let failure as CommandFailure where failure.status == .badData {
                    failed.insert(digest)
                    summary.corruptFiles.append(failure.message)
                }
            }
        }
        return failed
    }
}

extension BackupRepository {
    /// Verifies the files that a snapshot needs, and returns one line for each that is corrupt or unreadable.
    package func corruptFiles(of snapshot: Snapshot) async throws -> [String] {
        try await corruptFiles(
            among: snapshot.index.blobs.keys.filter { !snapshot.missing.contains($0) } + snapshot.files.values
        )
    }

    package func corruptFiles(of selections: [RestoreSelection]) async throws -> [String] {
        try await corruptFiles(among: selections.flatMap(\.blobs.keys))
    }

    private func corruptFiles(among digests: [Digest]) async throws -> [String] {
        var messages: [String] = []
        for digest in digests.sorted() {
            if let message = try await defect(of: digest) { messages.append(message) }
        }
        return messages
    }
}
