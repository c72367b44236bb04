import FleetModel
import FleetProblems
import Gossip
import Logging
import Problems
import Support

import class FoundationEssentials.FileManager

/// The newest signed list of each rollout that this node has accepted or created. Lists of removed rollouts stay, so
/// that an earlier list cannot be replayed.
package final class RolloutLibrary: Sendable {
    package struct Refusal: Error, CustomStringConvertible {
        package let description: String
        /// The list's signer, if the reason is that this node does not trust it.
        var untrustedSigner: NodeID?
    }

    package static let suffix = ".rollout"

    package let lists: Watched<[String: SignedRollout]>
    private let directory: String
    private let archive: RevisionArchive
    private let keptRevisions: @Sendable (SignedRollout) -> Set<UInt64>
    private let lock = AsyncMutex()

    /// Blocks.
    /// - Parameter keptRevisions: returns the revisions whose lists must stay when another list replaces this one.
    init(
        directory: String, logger: Logger,
        keptRevisions: @escaping @Sendable (SignedRollout) -> Set<UInt64> = { _ in [] }
    ) {
        self.directory = directory
        self.keptRevisions = keptRevisions
        archive = RevisionArchive(directory: directory)
        var found: [String: SignedRollout] = [:]
        for file in (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        where file.hasSuffix(Self.suffix) {
            do {
                let signed = try SignedRollout(parsing: try StateFile("\(directory)/\(file)").read() ?? [])
                found[signed.rollout.name] = signed
            } catch {
                logger.problems.record(
                    Problem(.rolloutListCorrupt, subject: "\(directory)/\(file)", ["reason": "\(error)"]))
            }
        }
        lists = Watched(found)
        if !found.isEmpty { Self.createReserve(beside: directory) }
    }

    /// A node with a rollout must be able to roll it back on a full disk. Blocks.
    private static func createReserve(beside directory: String) {
        DiskReserve.create(in: String(directory[..<(directory.lastIndex(of: "/") ?? directory.endIndex)]))
    }

    package var rollouts: [Rollout] { lists.value.values.map(\.rollout) }

    /// Stores a list whose signer is trusted.
    /// - Returns: false if the library already has it.
    @discardableResult
    package func add(_ signed: SignedRollout, replacesSameSerial: Bool = false) async throws -> Bool {
        try await lock.locked {
            let (new, all) = (signed.rollout, lists.value)
            if let known = all[new.name]?.rollout, known.serial >= new.serial + (replacesSameSerial ? 1 : 0) {
                guard known != new else { return false }
                throw Refusal(
                    description: known.removed
                        ? "refused: the rollout was removed after revision \(new.revision) was signed"
                        : "refused: revision \(new.revision) is older than this node's revision \(known.revision)"
                )
            }
            let others = all.values.count { !$0.rollout.removed && $0.rollout.name != new.name }
            guard new.removed || others < Rollout.countLimit else {
                throw Refusal(
                    description: "a node has at most \(Rollout.countLimit) rollouts; remove one first")
            }
            if all.isEmpty {
                try await StateFile.onThread { [directory] in Self.createReserve(beside: directory) }
            }
            let path = "\(directory)/\(new.name)\(Self.suffix)"
            if let replaced = all[new.name] {
                let ids = new.removed ? [] : keptRevisions(replaced)
                try await StateFile.onThread { [archive] in archive.retire(replaced, at: path, keeping: ids) }
            }
            try await StateFile(path, usesReserve: true).save(signed.bytes)
            lists.update { $0[new.name] = signed }
            return true
        }
    }

    /// Returns the newest list or an earlier one that has a revision.
    func list(of name: String, withRevision id: UInt64) async -> SignedRollout? {
        guard let newest = lists.value[name] else { return nil }
        if newest.revision(withID: id) != nil { return newest }
        return try? await StateFile.onThread { [archive] in archive.list(of: name, withRevision: id) }
    }

    /// Keeps an earlier list whose signer is trusted.
    func keep(_ signed: SignedRollout, forRevision id: UInt64) async {
        try? await StateFile.onThread { [archive] in archive.add(signed, forRevision: id) }
    }
}
