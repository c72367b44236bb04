import ChunkStore
import FleetModel
import FleetPlan
import NodeConfig
import OCI
import Prefetch
import PullThrough
import Support

/// One attempt of a `StockPlan`. It fetches item by item, so that one that is gone does not keep the others from arriving.
struct StockDownload {
    typealias Report = @Sendable (StockPlan.Progress) -> Void

    /// After this many outages in a row, the attempt skips a source's other items.
    private static let outageLimit = 3

    private let content: RevisionContent
    private let attempt: StockPlan.Attempt
    private let report: Report
    private var result = StockPlan.Result()
    private var fetchedBytes: Int64 = 0
    /// By the name of a registry, or by the host of a module.
    private var outages: [Substring: (count: Int, reason: String)] = [:]
    /// The space for pinned content, once it is measured.
    private var freeBytes: Int64?

    init(_ content: RevisionContent, for attempt: StockPlan.Attempt, report: @escaping Report) {
        self.content = content
        self.attempt = attempt
        self.report = report
    }

    private var prefetcher: Prefetcher { content.prefetcher }

    /// The result is meaningless if the task was cancelled.
    mutating func run() async -> StockPlan.Result {
        let missing = await content.missingItems()
        var waiting = missing.map { RolloutStock.Item($0.name) }[...]
        for item in missing where !Task.isCancelled {
            let progress = StockPlan.Progress(
                failed: result.missing, waiting: waiting, fetchedBytes: fetchedBytes)
            await recordFailure(of: item) { try await $0.fetch(item, from: progress) }
            waiting.removeFirst()
        }
        if !missing.isEmpty {
            report(StockPlan.Progress(failed: result.missing, waiting: [], fetchedBytes: fetchedBytes))
        }

        let failed = Set(result.missing.map(\.name))
        var images: [ImageReference] = []
        for item in content.items where !Task.isCancelled {
            guard case .image(let image, let name) = item, !failed.contains(name)
            else { continue }
            images.append(image)
            await recordFailure(of: item, skipsOutages: false) {
                try await $0.prefetcher.widened(for: image).fetchAttestations(of: [image])
            }
        }
        if attempt.fetchesAttachments { await fetchOptionalParts(of: images) }
        return result
    }

    private mutating func recordFailure(
        of item: RevisionContent.Item, skipsOutages: Bool = true, _ work: (inout Self) async throws -> Void
    ) async {
        let source = item.name.prefix { $0 != "/" }
        if skipsOutages, let outage = outages[source], outage.count >= Self.outageLimit {
            return result.missing.append(RolloutStock.Item(item.name, reason: outage.reason))
        }
        do {
            try await work(&self)
            outages[source] = nil
        } catch {
            let kind = (error as? ContentFailure)?.kind ?? .unavailable
            result.missing.append(RolloutStock.Item(item.name, reason: "\(error)"))
            if kind == .noSpace { result.lackedSpace = true }
            guard kind == .unavailable else { return }
            result.hadOutage = true
            outages[source] = ((outages[source]?.count ?? 0) + 1, "\(error)")
        }
    }

    private mutating func fetch(_ item: RevisionContent.Item, from progress: StockPlan.Progress)
        async throws
    {
        report(progress)
        let parts = try await content.missingParts(of: item, fetchesManifests: true)
        if attempt.measuresSpace { try await reserve(parts.neededBytes) }
        try await content.revalidating.fetch(parts.missing) { [report] bytes in
            var current = progress
            current.fetchedBytes += bytes
            report(current)
        }
        fetchedBytes += parts.missingBytes
        if let part = try await content.missingParts(of: item, fetchesManifests: true).missing.first {
            throw Prefetcher.notStored(part, prefetcher.store)
        }
    }

    /// Keeps every retry from downloading layers that the store then drops.
    private mutating func reserve(_ bytes: Int64) async throws {
        let store = prefetcher.store
        if freeBytes == nil { freeBytes = try await store.sizeLimit() - store.pinnedBytes() }
        let free = max(0, freeBytes ?? 0)
        guard bytes <= free else {
            throw ContentFailure(
                .noSpace,
                "needs \(ByteSize.rounded(bytes)), but the store has \(ByteSize.rounded(free)) beside its pinned "
                    + "content; raise store.capacity or free disk space")
        }
        freeBytes = free - bytes
    }

    /// A registry need not have attachments or foreign layers, so their absence is no failure.
    private mutating func fetchOptionalParts(of images: [ImageReference]) async {
        result.lacksAttachments = await !prefetcher.fetchAttachments(of: images, width: 4).isEmpty
        for image in images {
            guard let foreign = try? await prefetcher.examine([image], []).foreign, !foreign.isEmpty else {
                continue
            }
            try? await prefetcher.fetch(foreign)
        }
    }
}
