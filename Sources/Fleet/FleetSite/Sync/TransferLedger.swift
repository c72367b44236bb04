import Bandwidth
import FleetModel
import Logging
import Support

/// Counts this node's WAN traffic and whole layers for the newest revision of each rollout, across restarts.
final class TransferLedger: Sendable {
    struct Entry: Codable, Sendable {
        /// The revision's `Rollout.id`.
        var id: UInt64
        /// The size of the layers and files that the node lacked at the start.
        var plainBytes: Int64
        var wanBytes: Int64 = 0
        /// For each layer that crossed whole although a base existed: the reason, by reference name.
        var wholeLayers: [String: String]?
        /// The reasons of the last earlier revision that fetched anything.
        var earlierReasons: [String]?

        /// Nil if there are none.
        var groupedWholeLayers: [WholeLayers]? {
            wholeLayers.map { WholeLayers.grouping($0.values, after: earlierReasons ?? []) }
        }
    }

    /// The protocol overhead that a download may have, besides a quarter of its size.
    private static let overheadLimit: Int64 = 256 << 10

    private let entries: Watched<[String: Entry]>
    private let file: StateFile
    private let logger: Logger
    private let lock = AsyncMutex()
    /// The node's WAN counter when it was last read, and the number of running downloads.
    private let meter = Watched((reading: Int64(0), downloads: 0))

    /// Blocks. If the file is corrupt, the figures are unknown until the next revision.
    init(directory: String, logger: Logger) {
        file = StateFile("\(directory)/transfers.json")
        self.logger = logger
        entries = Watched((try? file.read([String: Entry].self)) ?? [:])
    }

    /// The most bytes that count for manifests and attachments, which bounds the error from the traffic of clients.
    static func imagePackLimit(of revision: Rollout) -> Int64 { Int64(revision.content.images.count) << 20 }

    func entry(for revision: Rollout) -> Entry? {
        entries.value[revision.name].flatMap { $0.id == revision.id ? $0 : nil }
    }

    /// Starts counting for a revision, unless an earlier attempt has.
    /// - Parameter surveyBytes: the node's WAN traffic while it fetched the revision's manifests.
    func begin(_ revision: Rollout, plainBytes: Int64, surveyBytes: Int64) async {
        guard entry(for: revision) == nil else { return }
        entries.update { all in
            var entry = Entry(id: revision.id, plainBytes: plainBytes)
            entry.wanBytes = min(surveyBytes, Self.imagePackLimit(of: revision))
            if let last = all[revision.name] {
                entry.earlierReasons =
                    last.plainBytes > 0 && last.wanBytes > 0 || last.wholeLayers != nil
                    ? last.groupedWholeLayers?.map(\.reason) : last.earlierReasons
            }
            all[revision.name] = entry
        }
        await save()
    }

    /// Ends the counting for a rollout that the node has released. The bases for a later rollout of that name are outside
    /// its history, so a parent's refusal of them repeats no earlier fault.
    func forget(_ name: String) async {
        guard entries.update({ $0.removeValue(forKey: name) }) != nil else { return }
        await save()
    }

    /// Records why layers of a revision crossed whole. A resumed layer keeps the reason of its first attempt.
    func record(wholeLayers reasons: [String: String], of revision: Rollout) async {
        guard !reasons.isEmpty, let known = entry(for: revision) else { return }
        let merged = (known.wholeLayers ?? [:]).merging(reasons) { first, _ in first }
        entries.update { $0[revision.name]?.wholeLayers = merged }
        await save()
    }

    /// Adds the node's WAN traffic during `download` to a revision. Concurrent downloads never count the same byte.
    /// - Parameter limit: the size of the download, which bounds the error from the traffic of clients.
    func measure(
        _ revision: Rollout, limit: Int64, on node: any FleetNode, _ download: () async throws -> Bool
    ) async -> Result<Bool, any Error> {
        func result() async -> Result<Bool, any Error> {
            do { return .success(try await download()) } catch { return .failure(error) }
        }
        guard let before = entry(for: revision) else { return await result() }
        let maximum = before.wanBytes + limit + limit / 4 + Self.overheadLimit
        @Sendable func counter() -> Int64 { Int64(node.link.total) }
        meter.update { $0 = ($0.downloads == 0 ? counter() : $0.reading, $0.downloads + 1) }
        let sampler = Task {
            await PeriodicTask.run(every: .seconds(5), starting: .afterInterval, clock: node.clock.monotonic)
            {
                await sample(revision.name, upTo: maximum, counter)
            }
            await sample(revision.name, upTo: maximum, counter)
            meter.update { $0.downloads -= 1 }
        }
        let outcome = await result()
        sampler.cancel()
        await sampler.value
        return outcome
    }

    private func sample(_ name: String, upTo limit: Int64, _ counter: () -> Int64) async {
        let room = limit - (entries.value[name]?.wanBytes ?? 0)
        let count = meter.update { meter in
            let count = min(counter() - meter.reading, room)
            meter.reading += count
            return count
        }
        guard count > 0 else { return }
        entries.update { all in all[name]?.wanBytes += count }
        await save()
    }

    private func save() async {
        do { try await lock.locked { try await file.save(json: entries.value) } } catch {
            logger.warning("failed to save the traffic of rollouts: \(error)")
        }
    }
}
