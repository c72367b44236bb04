import ChunkStore
import ContentAdmin
import HTTPFront
import Holds
import NodeHealth
import Prefetch
import Problems
import StatusReport
import Support

/// Administers a store that this process has open.
package struct LocalAdministration: StoreAdministration {
    package let store: ChunkStore
    private let host: (any HostedContentAdmin)?
    private let managedPins: ManagedPins
    private var table: HoldTable { HoldTable(managedPins, host) }

    package init(_ store: ChunkStore, host: (any HostedContentAdmin)?, pins: ManagedPins) {
        self.store = store
        self.host = host
        managedPins = pins
    }

    package func pin(_ pattern: String) async throws { try await table.pin(pattern) }

    package func unpin(_ pattern: String) async throws -> Bool { try await table.unpin(pattern) }

    package func pins() async throws -> [String] { try await table.pins() }

    package func holds() async throws -> [Hold]? { try await table.holds() }

    package func attribute(_ patterns: Set<String>, to owner: HoldOwner) async throws {
        try await managedPins.attribute(patterns, to: owner)
    }

    package func missing(_ contents: [String]) async throws -> [String] {
        var missing: [String] = []
        for content in contents {
            if content.contains("*") {
                if try await !holdsAny(content) { missing.append(content) }
                continue
            }
            var digest = try? Digest(parsing: content)
            if digest == nil, let name = try? ReferenceName(content) {
                digest = try await store.peekReference(name)?.digest
            }
            if let digest, try await store.holding(digest) != nil { continue }
            missing.append(content)
        }
        return missing
    }

    /// Returns whether any reference name matches the glob. Returns true without checking if the glob could
    /// match any kind of name.
    private func holdsAny(_ pattern: String) async throws -> Bool {
        let glob = TextPattern(pattern)
        let prefix = String(pattern.prefix { $0 != "*" && $0 != "?" })
        guard prefix.contains("/") else { return true }
        let looked = try await store.references(prefix: prefix) { reference in
            glob.matches(reference.name.text) ? nil : reference.name.text + "\u{0}"
        }
        return looked.last.map { glob.matches($0.name.text) } ?? false
    }

    package func verify(
        _ progress: @escaping @Sendable (WorkProgress) -> Void
    ) async throws -> VerifySummary {
        let queued = await host?.prepareVerification() ?? [:]
        let report = try await store.verify { state in
            progress(
                WorkProgress(
                    done: Int(clamping: state.blobs), total: Int(clamping: state.totalBlobs),
                    bytes: state.bytes))
        }
        var summary = VerifySummary(
            objects: Int(clamping: report.blobs), bytes: report.bytes,
            damaged: report.damagedIndex.map { ["the index: \($0)"] } ?? [], isComplete: report.isComplete)
        summary.bucket = await host?.verifyBucket(isStoreVerified: report.isComplete, progress)
        var originals = 0
        for damage in report.damaged {
            let quarantined = store.quarantinedNames(of: damage.digest)
            let events =
                await host?.events(
                    ofCorrupt: damage.digest, reason: damage.what,
                    names: queued[damage.digest] ?? quarantined ?? []) ?? []
            if !events.isEmpty || quarantined != nil { originals += 1 }
            let explanation = events.map(\.description).joined(separator: ". ")
            summary.damaged.append(events.isEmpty ? "\(damage.digest): \(damage.what)" : explanation)
        }
        summary.damagedOriginals = originals
        let health = try await host?.healthAfterVerification()
        summary.hosted = health?.status
        summary.knowsPeers = health?.knowsPeers
        return summary
    }

    package func checkIndex() async throws -> [String] { [try await store.checkIndex()].compactMap(\.self) }

    package func collect(purges: Bool) async throws -> CollectSummary {
        let before = store.usedBytes
        let retention = try await host?.collect(purges: purges)
        let freed = max(0, before - store.usedBytes) + (try await store.collectGarbage())
        let totals = try await store.totals()
        var summary = CollectSummary(freedBytes: freed, storeBytes: totals.usedBytes, objects: totals.objects)
        summary.retention = retention
        summary.bucketWarning = host?.bucketWarning
        return summary
    }
}
