import ChunkStore
import HostedLog
import HostingProblems
import Logging
import Problems
import PullThrough
import Support
import Synchronization

/// This node's hosted content: the log on disk, its state in memory, and the references that follow from it.
///
/// The log is the authority. A change is first appended to it, then applied to the state, and last projected onto the
/// store's index, so the references can always be rebuilt.
package final class LocalReplica: Sendable {
    struct Memory: Sendable {
        var state: LogState
        var tables = HostedTables()
        var holdings = HoldingsJournal(epoch: .random(in: 1 ... .max))
        /// Nil without a bucket.
        var bucket: BucketContents?
        var trash = Trash()
        /// The number of pushes that are writing bytes whose digest is not reserved yet.
        var activePushes = 0
        var tagLists = TagLists()
        var versionLists = VersionLists()
        /// The blobs that are about to become hosted content, with the number of operations that need each.
        var reserved = CountedSet<Digest>()
        /// The unlisted blobs that a client was told it need not upload, and until when they are not collected.
        var promised: [Digest: ContinuousClock.Instant] = [:]
        /// Entries that were applied although the disk refused them, and the reason.
        var unsaved: [LogEntry] = []
        var saveFailure: String?
        /// The peers whose cursors have moved since the last append.
        var movedCursors: Set<String> = []
        /// The names and blobs whose references must be projected again.
        var staleKeys: Set<HostedKey> = []
        var staleBlobs: Set<Digest> = []
        var isAllStale = false
        /// The manifests that were not stored when their names were projected.
        var awaitedManifests: Set<Digest> = []
        /// The blobs whose use or presence changed since replicas were last counted; nil if there are too many.
        var uncounted: Set<Digest>? = []

        mutating func recount(_ digest: Digest) {
            uncounted?.insert(digest)
            if uncounted?.count ?? 0 > 20_000 { uncounted = nil }
        }
    }

    private static let logSource = ProblemSource.node("hosted log")

    package let store: ChunkStore
    let clock: StoreClock
    let logger: Logger
    let memory: Mutex<Memory>
    /// Held from the planning of a change until it is projected.
    let writing = AsyncMutex()
    /// Whether the store had no log when it was opened.
    let isMigrating: Bool
    private let log: HostedLogFile
    let audit: any AuditLog
    private let moduleObserver = Mutex<(@Sendable () -> Void)?>(nil)
    private let run = UInt64.random(in: 1 ... .max)

    /// Reads the log. Call `configure` before anything else.
    init(_ store: ChunkStore, clock: StoreClock, audit: any AuditLog, logger: Logger) async throws {
        let (log, opened, exists, damage) = try await HostedLogFile.open(in: store.environment)
        var state = opened
        if let damage {
            Self.report(damage, to: logger)
            // The lost entries may be ones that a peer can send again.
            for peer in state.cursors.keys { state.apply(.cursor(peer: peer, LogCursor())) }
        }
        (self.store, self.clock, self.audit, self.logger) = (store, clock, audit, logger)
        (self.log, isMigrating) = (log, !exists)
        // Expired deletions are included for a while, so that their blobs are removed even after a long shutdown.
        let trash = state.trash(deletedAfter: store.environment.clock.milliseconds() - 4 * Trash.lifetime)
        memory = Mutex(Memory(state: state, trash: trash))
        if damage != nil { await compact(readByAll: 0) }
        store.observe { [weak self] event in self?.note(event) }
    }

    private static func report(_ damage: HostedLogFile.Damage, to logger: Logger) {
        switch damage {
        case .corrupt(let bytes):
            logger.problems.record(Problem(.hostedLogCorrupt, ["bytes": "\(bytes)"]))
        case .truncated(let records):
            logger.problems.record(Problem(.hostedLogTruncated, ["records": "\(records)"]))
        case .interruptedWrite(let bytes):
            logger.warning(
                "discarded \(bytes) unreadable bytes at the end of the log of hosted content. A crash or a full disk during a write causes this; otherwise check the disk"
            )
        }
    }

    package var tables: HostedTables { memory.withLock { $0.tables } }

    /// Runs `body` with the current state, under a lock. It must not call the store.
    package func read<Value: Sendable>(_ body: (LogState) throws -> Value) rethrows -> Value {
        try memory.withLock { try body($0.state) }
    }

    /// Returns the tags of a repository in the specification's order.
    package func sortedTags(of repository: String) -> [String] {
        memory.withLock { $0.tagLists.sorted(repository, in: $0.state) }
    }

    /// Returns the published versions of a module, whether or not this node stores their files.
    package func versions(ofModule path: String) -> [HostedGroup] {
        memory.withLock { $0.versionLists.versions(of: path, in: $0.state) }.map(HostedGroup.module)
    }

    /// Whether a module with such a path is published. `matches` runs under a lock.
    package func hasModule(where matches: (String) -> Bool) -> Bool {
        memory.withLock { $0.versionLists.hasModule(in: $0.state, where: matches) }
    }

    /// Calls `observer` after a version of a module was published or deleted.
    package func observeModules(_ observer: @escaping @Sendable () -> Void) {
        moduleObserver.withLock { $0 = observer }
    }

    /// Whether this node stores a hosted blob.
    package func holds(_ digest: Digest) -> Bool { memory.withLock { $0.holdings.contains(digest) } }

    func isOriginal(_ digest: Digest) -> Bool {
        memory.withLock {
            $0.keptSize(of: digest) != nil && !$0.isEvictable(digest)
                || $0.state.uploads.contains(digest)
                || $0.reserved.contains(digest)
        }
    }

    /// Keeps blobs from being evicted while `body` runs, whether they are stored already or not yet.
    package func reserving<Value>(_ digests: [Digest], _ body: () async throws -> Value) async rethrows
        -> Value
    {
        memory.withLock { for digest in digests { $0.reserved.insert(digest) } }
        defer { memory.withLock { for digest in digests { $0.reserved.remove(digest) } } }
        return try await body()
    }

    // MARK: changing

    /// Makes a client's changes durable, and then visible.
    /// - Parameter plan: checks the operation against the current state, and returns its changes.
    @discardableResult
    func commit(witnesses: Int = 1, _ plan: (LogState) throws -> [HostedChange]) async throws
        -> [HostedChange]
    {
        try await writing.locked {
            let author = newAuthor(witnesses: witnesses)
            let (changes, entries) = try read { state in
                let changes = try plan(state)
                return (changes, state.entries(for: state.records(for: changes, by: author), run: run))
            }
            guard !entries.isEmpty else { return changes }
            try await save(entries)
            await project(apply(entries))
            return changes
        }
    }

    private func newAuthor(witnesses: Int = 1) -> Author {
        var author = Author(writer: log.writer, time: clock.milliseconds(), witnesses: witnesses)
        (author.run, author.unique) = (run, UInt64.random(in: 1 ... .max))
        return author
    }

    /// Merges records from elsewhere. They take effect even if the disk refuses them, so that a full node does not
    /// serve outdated tags.
    /// - Parameter cursor: how far the log of the peer that sent them has now been read.
    func merge(_ records: [HostedRecord], cursor: (peer: String, LogCursor)? = nil, projects: Bool = true)
        async
    {
        if !records.isEmpty {
            await writing.locked {
                let records = reinstatingProtected(in: records, by: newAuthor())
                let entries = read { $0.entries(for: records, run: run) }
                guard !entries.isEmpty else { return }
                do { try await save(entries) } catch { noteUnsaved(entries, error) }
                let keys = apply(entries)
                if projects { await project(keys) }
            }
        }
        guard let (peer, cursor) = cursor else { return }
        memory.withLock { memory in
            guard memory.state.cursors[peer] != cursor else { return }
            memory.state.apply(.cursor(peer: peer, cursor))
            memory.movedCursors.insert(peer)
        }
    }

    /// Records that blobs wait for their manifest, or no longer do.
    /// - Parameter isDurable: if false, a restart may undo the change.
    func record(uploads entries: [LogEntry], isDurable: Bool) async throws {
        guard !entries.isEmpty else { return }
        try await writing.locked {
            if isDurable { try await save(entries) }
            _ = apply(entries)
        }
    }

    /// Writes the entries that the disk refused earlier.
    func flush() async throws {
        guard memory.withLock({ !$0.unsaved.isEmpty }) else { return }
        try await writing.locked { try await save([]) }
    }

    private func save(_ entries: [LogEntry]) async throws {
        // A cursor follows the records that it covers.
        let all = memory.withLock { memory in
            defer { memory.movedCursors = [] }
            return memory.unsaved + entries
                + memory.movedCursors.compactMap { peer in
                    memory.state.cursors[peer].map { .cursor(peer: peer, $0) }
                }
        }
        try await log.append(all)
        let hadFailed = memory.withLock { memory in
            memory.unsaved = []
            return memory.saveFailure.take() != nil
        }
        if hadFailed { logger.problems.set([], for: Self.logSource) }
    }

    private func noteUnsaved(_ entries: [LogEntry], _ error: any Error) {
        let isFirst = memory.withLock { memory in
            memory.unsaved += entries
            defer { memory.saveFailure = "\(error)" }
            return memory.saveFailure == nil
        }
        guard isFirst else { return }
        logger.problems.set(Problem(.hostedLogUnwritable, ["reason": "\(error)"]), for: Self.logSource)
    }

    private func apply(_ entries: [LogEntry]) -> [HostedKey] {
        let now = ageTime
        let (keys, conflicts) = memory.withLock { memory -> ([HostedKey], [(HostedRecord, HostedVersion)]) in
            var (keys, conflicts) = ([HostedKey](), [(HostedRecord, HostedVersion)]())
            for entry in entries {
                if case .record(let record, _) = entry, !record.losers.isEmpty {
                    let known = memory.state.record(record.key)?.losers ?? []
                    conflicts += record.losers.filter { !known.contains($0) }.map { (record, $0) }
                }
                if case .upload(_, let blob, _) = entry { memory.holdings.set(blob.digest, isStored: true) }
                if case .record(let record, _) = entry, !memory.promised.isEmpty {
                    for blob in record.value?.manifest?.blobs ?? [] { memory.promised[blob.digest] = nil }
                }
                keys += memory.applyKeepingDeleted(entry, now: now)
            }
            memory.tagLists.update(keys, from: memory.state)
            memory.versionLists.update(keys, from: memory.state)
            return (keys, conflicts)
        }
        let hasModule = keys.contains { if case .module = $0 { true } else { false } }
        if hasModule { moduleObserver.withLock { $0 }?() }
        for (record, loser) in conflicts { report(loser, of: record) }
        return keys
    }

    private func report(_ loser: HostedVersion, of record: HostedRecord) {
        func text(_ value: HostedValue?) -> String {
            value?.target?.description ?? value?.module?.sum ?? "nothing"
        }
        let (kept, lost) = (text(record.value), text(loser.value))
        if case .module = record.key {
            logger.problems.record(
                Problem(.versionConflict, subject: "\(record.key)", ["kept": kept, "lost": lost]))
        } else {
            logger.problems.record(
                Problem(.tagConflict, subject: "\(record.key)", ["kept": kept, "lost": lost]))
        }
        audit.record(
            AuditEvent(
                .policy, "\(record.key)", reason: "pushed to two nodes: \(lost) was superseded", digest: kept)
        )
    }

    // MARK: upkeep

    var needsCompaction: Bool { log.needsCompaction }

    /// Rewrites the log without superseded entries and without deletions that are older than 90 days.
    /// - Parameter readByAll: the position up to which all peers have read the log.
    func compact(readByAll: UInt64) async {
        await writing.locked {
            let oldest = clock.milliseconds() - ReplicationList.memory.components.seconds * 1000
            let state = memory.withLock { memory in
                memory.state.compact(forgettingBefore: oldest, readByAll: readByAll)
                return memory.state
            }
            do { try await log.rewrite(as: state) } catch {
                logger.warning("failed to compact the log of hosted content: \(error)")
            }
        }
    }

    private func note(_ event: StoreEvent) {
        memory.withLock { memory in
            func arrived(_ digest: Digest) {
                guard !memory.holdings.contains(digest), memory.state.uses.size(of: digest) != nil else {
                    return
                }
                memory.staleBlobs.insert(digest)
            }
            switch event {
            case .published(let digest, _): arrived(digest)
            case .named(let references): for reference in references { arrived(reference.digest) }
            case .removed(let digest, _, _), .evicted(let digest, _):
                memory.holdings.set(digest, isStored: false)
                guard memory.state.uses.size(of: digest) != nil else { return }
                memory.staleBlobs.insert(digest)
                memory.recount(digest)
            // The index may have been rebuilt.
            case .alarm: memory.isAllStale = true
            default: break
            }
        }
    }
}
