import ChunkStore
import HostedLog
import HostingProblems
import Logging
import Problems
import Replication
import Routing
import StatusReport
import Synchronization

/// Notices that hosted images, which are never evicted, have filled the store, and says which retention rule to add.
package final class HostedSpace: Sendable {
    private struct State {
        /// The size of the images when a push was refused, and the store's limit at the first check after that.
        var refusal: (bytes: Int64, limit: Int64?)?
        /// The size of the originals on this disk, which is slow to compute.
        var originals: (bytes: Int64, expiry: ContinuousClock.Instant)?
    }

    /// The share of the store from which images count as filling it. Deltas need the rest.
    private static let threshold = 0.9
    private static let suggestedTags = 10

    private let content: ReplicatedContent
    private let state = Mutex(State())

    init(_ content: ReplicatedContent, logger: Logger) {
        self.content = content
        logger.problems.watch(.check(NodeStatus.Check.hostedSpace)) { [weak self] in
            guard let self, await check() != nil, let problem else { return [] }
            return [problem]
        }
    }

    /// The size of each registry's images, without deleted ones. Images in a bucket can be evicted.
    private var sizes: [(registry: HostedRegistry, bytes: Int64)] {
        guard content.bucket == nil else { return [] }
        let registries = content.tables.registries
        return content.hosted.read { log in
            registries.map { ($0, log.uses.bytes(ofRegistry: $0.host.text)) }
        }
    }

    private var bytes: Int64 { sizes.reduce(0) { $0 + $1.bytes } }

    /// Records that a push found no space. Returns the cause and its remedy, or nil if images are not the cause.
    func pushWasRefused() -> String? {
        let bytes = bytes
        guard bytes > content.store.usedBytes / 4 else { return nil }
        state.withLock { $0.refusal = (bytes, nil) }
        return problem?.description
    }

    /// Returns a check while images nearly fill the store, and after a refused push until something has changed.
    package func check() async -> NodeStatus.Check? {
        let bytes = bytes
        guard bytes > 0, let limit = try? await content.store.sizeLimit() else { return nil }
        let isRefusing = state.withLock { state in
            guard let refusal = state.refusal else { return false }
            let before = refusal.limit ?? limit
            state.refusal = refusal.bytes == bytes && limit <= before + before / 10 ? (bytes, before) : nil
            return state.refusal != nil
        }
        let isFull =
            if isRefusing { true } else { await exceeds(Int64(Self.threshold * Double(limit)), bytes) }
        guard isFull else { return nil }
        return NodeStatus.Check(
            name: NodeStatus.Check.hostedSpace,
            summary: "images take \(bytes >> 20) MiB of \(limit >> 20) MiB")
    }

    /// The size of the images overstates their share of this disk if they are deduplicated or on other nodes.
    private func exceeds(_ size: Int64, _ bytes: Int64) async -> Bool {
        guard bytes > size, content.store.usedBytes > size else { return false }
        if let known = state.withLock({ $0.originals }), known.expiry > .now { return known.bytes > size }
        let start = ContinuousClock.now
        guard let stored = try? await content.store.originalBytes() else { return true }
        let expiry = ContinuousClock.now + start.duration(to: .now) * 100
        state.withLock { $0.originals = (stored, expiry) }
        return stored > size
    }

    /// The problem of a full store, with the remedy for the largest registry.
    private var problem: Problem? {
        guard let registry = sizes.max(by: { $0.bytes < $1.bytes })?.registry else { return nil }
        let name = registry.host.text
        let tagCounts = content.hosted.read { log in
            log.uses.groups.filter { $0.registry == name[...] }.map { log.tags(in: $0.description).count }
        }
        let mostTags = tagCounts.max() ?? 0
        let keepsOldTags = mostTags > 3
        if keepsOldTags, registry.retention.rules.isEmpty {
            let suggestion = min(Self.suggestedTags, mostTags / 2)
            return Problem(.hostedSpaceWithoutRetention, subject: name, ["tags": "\(suggestion)"])
        }
        if !keepsOldTags, registry.retention.expireUntagged == nil {
            return Problem(.hostedSpaceWithoutExpiry, subject: name)
        }
        return Problem(.hostedSpaceDespiteRetention, subject: name)
    }
}
