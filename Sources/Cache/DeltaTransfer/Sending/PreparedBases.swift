import LayerDelta
import Support
import Synchronization

/// Expands the likely base of a delta while its target is still downloading.
final class PreparedBases: Sendable {
    private struct Entry {
        let base: BaseLayer
        var expiry: ContinuousClock.Instant
        let expansion: Task<Void, Never>
    }

    /// Bounds the temporary files of the deltas that have not started.
    private static let limit = 2
    /// A base is released this long after the last request for its target.
    private static let lifetime = Duration.seconds(20)

    private let context: DeltaContext
    /// By target.
    private let entries = Mutex<[Digest: Entry]>([:])

    init(_ context: DeltaContext) { self.context = context }

    /// Starts to expand the first base, which the requester must be allowed to read, if it is stored.
    func prepare(for request: DeltaRequest) async {
        let target = request.target.digest
        let hasRoom = entries.withLock { entries in
            entries[target]?.expiry = context.clock.now + Self.lifetime
            return entries[target] == nil && entries.count < Self.limit
        }
        guard hasRoom, let name = request.bases.first, let base = try? await context.open(name.digest),
            let resources = try? await context.resources(for: name.digest)
        else { return }
        entries.withLock { entries in
            guard entries[target] == nil, entries.count < Self.limit else { return }
            entries[target] = Entry(
                base: base, expiry: context.clock.now + Self.lifetime,
                expansion: Task.detached { await base.prepare(request.format, resources) })
            Task.detached { await self.expire(target) }
        }
    }

    /// Opens the bases that are still stored.
    func take(_ names: [LayerName], for request: DeltaRequest) async throws -> [BaseLayer] {
        let prepared = entries.withLock { $0.removeValue(forKey: request.target.digest) }
        // The encoder continues the expansion at its own priority.
        prepared?.expansion.cancel()
        var layers: [BaseLayer] = []
        for name in names {
            if let base = prepared?.base, base.digest == name.digest {
                context.logger.debug("\(request.target): its base was expanded during the download")
                layers.append(base)
            } else if let base = try await context.open(name.digest) {
                layers.append(base)
            }
        }
        return layers
    }

    private func expire(_ target: Digest) async {
        await PeriodicTask.run(after: Self.lifetime, clock: context.clock) {
            let now = context.clock.now
            guard let expiry = entries.withLock({ $0[target]?.expiry }), now < expiry else { return nil }
            return expiry - now
        }
        entries.withLock { $0.removeValue(forKey: target) }?.expansion.cancel()
    }
}
