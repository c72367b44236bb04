import FeatureSettings
import Glibc
import GoModule
import Logging
import Support
import Synchronization

import class FoundationEssentials.FileManager

/// The node's bare clone of one repository, with all branches and tags and their history. All versions of all
/// modules in the repository share it. `contents` fetches the files.
///
/// The history of every ref in `refs` is complete, because the refs are saved only after it has been fetched.
final class GitClone: Sendable {
    /// The refs that the server listed, and the time of the request.
    struct Listing: Sendable {
        let refs: GitRefs
        let asked: ContinuousClock.Instant
    }

    /// The timeouts for git. A fetch may take long on a slow link, as long as it makes progress.
    private enum Timeouts {
        static let listing = Duration.seconds(60)
        static let fetch = Duration.seconds(12 * 3600)
        static let silence = Duration.seconds(180)
    }

    let remote: GitRemote
    let folder: String
    let repository: GitRepository
    let contents: GitContents
    private let program: GitProgram
    private let logger: Logger
    private let listing = Mutex<Listing?>(nil)
    private let updates = SingleFlight<Int, Result<Listing, GitFailure>>()
    /// The refs whose files have all been fetched or are being fetched, and after a failure the time to try again.
    private let completed = Mutex<(refs: GitRefs, retry: ContinuousClock.Instant?)?>(nil)
    /// The number of consecutive interrupted fetches.
    private let breaks = Atomic(0)
    /// The number of requests that are reading the clone.
    private let readers = Mutex(0)

    init(_ remote: GitRemote, folder: String, program: GitProgram, logger: Logger) {
        (self.remote, self.folder, self.program, self.logger) = (remote, folder, program, logger)
        let repository = GitRepository(folder: folder, program: program)
        self.repository = repository
        contents = GitContents(of: remote, in: repository)
    }

    private var refsFile: String { folder + "/edgenode-refs" }

    /// Runs `work` while the clone is protected from removal.
    func reading<Result: Sendable>(
        _ work: @Sendable () async throws(GitFailure) -> Result
    ) async throws(GitFailure) -> Result {
        readers.withLock { $0 += 1 }
        defer { readers.withLock { $0 -= 1 } }
        return try await work()
    }

    /// Removes the clone, unless it is being read or fetched.
    /// - Returns: whether the clone was removed.
    func remove() -> Bool {
        let isFree = readers.withLock { $0 == 0 } && updates.count == 0 && contents.isIdle
        guard isFree else { return false }
        forget()
        return true
    }

    /// Deletes the clone, for example because it is corrupt. The next request fetches it again.
    func forget() {
        listing.withLock { $0 = nil }
        contents.forget()
        // Rename it first, because a partly deleted directory is not a valid repository.
        let waste = folder + ".waste"
        try? FileManager.default.removeItem(atPath: waste)
        if rename(folder, waste) == 0 { try? FileManager.default.removeItem(atPath: waste) }
    }

    // MARK: branches and tags

    /// Returns the last listed refs, whose history is in the clone, or nil if there are none.
    func known() async -> GitRefs? {
        if let listing = listing.withLock({ $0 }) { return listing.refs }
        return try? await program.onThread(.clone) { [self] () throws(GitFailure) in savedRefs() }
    }

    private func savedRefs() -> GitRefs? {
        FileManager.default.contents(atPath: refsFile).map { GitRefs(parsing: Array($0)) }
    }

    /// Returns the server's current refs, after fetching their history.
    /// - Parameters:
    ///   - moment: the earliest acceptable time of the request to the server.
    ///   - timeout: how long to wait. A running fetch continues after the timeout.
    func refs(
        asOf moment: ContinuousClock.Instant, pace: GitThrottle?, within timeout: Duration
    ) async throws(GitFailure) -> GitRefs {
        let deadline = ContinuousClock.now + timeout
        while true {
            if let listing = listing.withLock({ $0 }), listing.asked >= moment { return listing.refs }
            let result: Result<Listing, GitFailure>
            do {
                (result, _) = try await updates.run(0, within: max(deadline - .now, .zero)) { [self] in
                    await program.contacting(remote) { () throws(GitFailure) in try self.update(pace) }
                }
            } catch {
                throw .slow("\(remote) is still being fetched")
            }
            // An update that was already running may have queried the server too early. If so, query it
            // again.
            let answer = try result.get()
            if answer.asked >= moment { return answer.refs }
        }
    }

    private func update(_ pace: GitThrottle?) throws(GitFailure) -> Listing {
        let asked = ContinuousClock.now
        let (output, ending) = try program.run(.listRefs(of: remote), in: nil, within: Timeouts.listing)
        guard ending.status == 0 else { throw GitFailure.ofRemote(ending.errors, remote) }
        let refs = GitRefs(parsing: output)
        if refs != savedRefs() { try fetch(refs, pace) }
        utimensat(AT_FDCWD, refsFile, nil, 0)
        let new = Listing(refs: refs, asked: asked)
        listing.withLock { $0 = new }
        return new
    }

    private func fetch(_ refs: GitRefs, _ pace: GitThrottle?) throws(GitFailure) {
        try prepare(isSHA256: refs.isSHA256)
        // A full clone stays a full clone.
        let commitsOnly = (savedRefs() == nil || contents.isPartial) && contents.allowsPartialClone
        let start = ContinuousClock.now
        var wanted: [GitCommand.Refspec] = [.branchesAndTags]
        if let head = refs.head, !refs.commits.contains(where: { $0.value == head && $0.key != "HEAD" }) {
            wanted.append(.head)
        }
        for step in refs.commits.isEmpty ? [] : steps(refs) + [wanted] {
            let (_, ending) = try program.run(
                .fetch(step, from: remote, commitsOnly: commitsOnly), in: folder, within: Timeouts.fetch,
                silence: Timeouts.silence, pace: pace)
            if ending.status == 0 { continue }
            // The filter also drops a tree that a tag points at, and then git rejects the whole fetch.
            if commitsOnly, GitFailure.reportsOmittedObjects(ending.errors) {
                logger.info("partial clone of \(remote) is not possible; fetching the full repository")
                contents.disablePartialClone()
                forget()
                return try fetch(refs, pace)
            }
            removeRemains()
            breaks.add(1, ordering: .relaxed)
            throw GitFailure.ofRemote(ending.errors, remote)
        }
        breaks.store(0, ordering: .relaxed)
        try GitRepository.write(refs.text, to: refsFile)
        logger.info(
            "fetched \(remote) in \(Int(((ContinuousClock.now - start) / .milliseconds(1)).rounded())) ms")
    }

    /// Splits the fetch into steps after an interruption: old releases first, in smaller steps after each
    /// failure. Git keeps the objects of a completed step, but nothing of an interrupted one.
    private func steps(_ refs: GitRefs) -> [[GitCommand.Refspec]] {
        let count = 4 << min(breaks.load(ordering: .relaxed), 6)
        guard count > 4 else { return [] }
        let releases = refs.tags().compactMap { tag in
            (try? ModuleVersion(tag.name.drop { $0 != "v" })).map { (version: $0, name: tag.name) }
        }.sorted { $0.version < $1.version }.map { GitCommand.Refspec.tag($0.name) }
        return releases.batches(of: releases.count / count + 1).map { Array($0) }
    }

    /// Creates the clone if it does not exist, and cleans up a clone that an interrupted command left behind.
    private func prepare(isSHA256: Bool) throws(GitFailure) {
        if access(folder + "/HEAD", F_OK) != 0 || access(folder + "/objects", F_OK) != 0 {
            forget()
            return try repository.create(isSHA256: isSHA256)
        }
        if listing.withLock({ $0 == nil }) { removeRemains() }
        try repository.disableExportAttributes()
    }

    /// Removes the lock files and partial packs of a killed git process. Nothing else changes refs at this
    /// point.
    private func removeRemains() {
        let files = (try? FileManager.default.subpathsOfDirectory(atPath: folder)) ?? []
        let isIdle = contents.isIdle
        for file in files where file.hasSuffix(".lock") || isIdle && file.contains("/tmp_") {
            unlink(folder + "/" + file)
        }
    }

    /// Starts prefetching the files of all refs, so that they are available while the server is unreachable.
    func complete(_ refs: GitRefs) {
        let isDue = completed.withLock { last in
            guard last?.refs != refs || last?.retry.map({ $0 <= .now }) == true else { return false }
            last = (refs, nil)
            return true
        }
        guard isDue else { return }
        Task { [self] in
            do throws(GitFailure) {
                try await contents.provide(
                    .all, of: Set(refs.commits.values).sorted(), pace: nil, isUrgent: false,
                    within: Timeouts.fetch)
            } catch {
                completed.withLock { $0?.retry = .now + .seconds(300) }
            }
        }
    }

    // MARK: reading

    /// Runs a command that reads the clone.
    /// - Parameter mayLack: whether the command may name an object that the repository never had, which is
    ///   not corruption.
    /// - Returns: the command's output, or nil if it exited with a nonzero status for a reason other than
    ///   corruption.
    func read(_ command: GitCommand, mayLack: Bool = false) async throws(GitFailure) -> [UInt8]? {
        try await program.onThread(.clone) { [self] () throws(GitFailure) in
            let (output, ending) = try program.run(command, in: folder, within: GitRepository.readTimeout)
            if ending.status == 0 { return output }
            let failure = GitFailure.ofClone(ending.errors)
            if case .damaged = failure, !mayLack { throw failure }
            return nil
        }
    }

    func onThread<Result: Sendable>(
        _ work: @escaping @Sendable () throws(GitFailure) -> Result
    ) async throws(GitFailure) -> Result {
        try await program.onThread(.clone, work)
    }
}
