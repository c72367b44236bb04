import ChunkStore
import FeatureSettings
import Support
import Synchronization

import class FoundationEssentials.FileManager

/// Fetches the trees and blobs of a partial clone on demand, each once. Objects already fetched are kept if
/// the connection fails (git help partial-clone).
final class GitContents: Sendable {
    /// The part of a commit that is needed.
    enum Part: Hashable, Sendable {
        /// All files. `git archive` needs them even for a single directory.
        case all
        case files([String])
    }

    private struct Need: Hashable {
        let commits: [GitObjectID]
        let part: Part
    }

    /// The number of files in one fetch. Small fetches lose little if the connection fails, and large ones
    /// compress better.
    private static let (filesInStep, filesInStepOfAll) = (4000, 30_000)
    private static let timeout = Duration.seconds(12 * 3600)
    private static let silence = Duration.seconds(180)

    let remote: GitRemote
    private let repository: GitRepository
    private let inFlight = SingleFlight<Need, Result<Void, GitFailure>>()
    /// Serializes the fetches that clients wait for, because a commit shares most of its files with the
    /// previous one.
    private let fetchLock = AsyncMutex()
    private let provided = Mutex<Set<Need>>([])
    private let isWithheld = Atomic(false)

    init(of remote: GitRemote, in repository: GitRepository) {
        (self.remote, self.repository) = (remote, repository)
    }

    private var folder: String { repository.folder }
    private var program: GitProgram { repository.program }

    /// Whether this is a partial clone.
    var isPartial: Bool {
        guard let config = FileManager.default.contents(atPath: folder + "/config") else { return false }
        return String(decoding: config, as: UTF8.self).contains("promisor = true")
    }

    /// False once a partial clone of the repository has turned out not to work.
    var allowsPartialClone: Bool { !isWithheld.load(ordering: .relaxed) }

    func disablePartialClone() { isWithheld.store(true, ordering: .relaxed) }

    /// Whether nothing is being fetched.
    var isIdle: Bool { inFlight.count == 0 }

    func forget() { provided.withLock { $0 = [] } }

    /// Waits until a part of the commits is in the clone. The fetch continues after the timeout.
    /// - Parameters:
    ///   - pace: the throttle for the fetch.
    ///   - isUrgent: whether a client is waiting.
    func provide(
        _ part: Part, of commits: [GitObjectID], pace: GitThrottle?, isUrgent: Bool = true,
        within timeout: Duration
    ) async throws(GitFailure) {
        let need = Need(commits: commits, part: part)
        if provided.withLock({ $0.contains(need) }) { return }
        let result: Result<Void, GitFailure>
        do {
            (result, _) = try await inFlight.run(need, within: timeout) { [self] in
                guard isUrgent else { return await fetch(need, pace) }
                return await fetchLock.locked { await fetch(need, pace) }
            }
        } catch {
            throw .slow("timed out waiting for files from \(remote); the fetch continues, so try again later")
        }
        try result.get()
    }

    private func fetch(_ need: Need, _ pace: GitThrottle?) async -> Result<Void, GitFailure> {
        let result = await program.contacting(remote) { [self] () throws(GitFailure) in
            guard isPartial else { return }
            try fetchFolders(of: need.commits, pace)
            try fetchFiles(of: need, pace)
        }
        guard case .success = result else { return result }
        provided.withLock { provided in
            if provided.count >= 1000 { provided = [] }
            provided.insert(need)
        }
        return .success(())
    }

    private func fetchFolders(of commits: [GitObjectID], _ pace: GitThrottle?) throws(GitFailure) {
        let tops = try lines(.listRootTrees(of: commits)).compactMap { GitObjectID($0) }
        let missing = try missing(commits).intersection(tops)
        if !missing.isEmpty { try fetch(missing.sorted(), pace) }
    }

    private func fetchFiles(of need: Need, _ pace: GitThrottle?) throws(GitFailure) {
        var missing = try missing(need.commits)
        if missing.isEmpty { return }
        if case .files(let paths) = need.part {
            var wanted: Set<GitObjectID> = []
            for commit in need.commits {
                let entries = try repository.entries(.listTree(commit, paths: paths, isRecursive: false))
                wanted.formUnion(entries.map(\.blob))
            }
            missing.formIntersection(wanted)
        }
        let step = need.commits.count > 1 ? Self.filesInStepOfAll : Self.filesInStep
        for batch in missing.sorted().batches(of: step) { try fetch(Array(batch), pace) }
    }

    /// Returns the commits' objects that the clone lacks. Objects below a missing tree cannot be listed.
    private func missing(_ commits: [GitObjectID]) throws(GitFailure) -> Set<GitObjectID> {
        Set(try lines(.listMissingObjects(of: commits)).compactMap { GitObjectID($0.dropFirst()) })
    }

    private func lines(_ command: GitCommand) throws(GitFailure) -> [ArraySlice<UInt8>] {
        try repository.output(of: command).split(separator: UInt8(ascii: "\n"))
    }

    /// Fetches objects by ID: trees with all their subtrees, and blobs.
    private func fetch(_ objects: [GitObjectID], _ pace: GitThrottle?) throws(GitFailure) {
        let (_, ending) = try program.run(
            .fetch(objects: objects, from: remote), in: folder, within: Self.timeout, silence: Self.silence,
            pace: pace)
        guard ending.status != 0 else { return }
        // The server supports filters, but refuses to send the omitted objects later.
        if GitFailure.reportsOmittedObjects(ending.errors) {
            disablePartialClone()
            throw .damaged("the server does not support fetching individual files")
        }
        throw GitFailure.ofRemote(ending.errors, remote)
    }
}
