import DeltaTransfer
import FleetModel
import FleetSite
import Logging
import Support

/// Computes the deltas from the released revision of each rollout to its newest one, before the sites ask for them.
struct RolloutDeltas {
    private var tasks: [String: Task<Void, Never>] = [:]

    /// Replaces the work on an earlier revision.
    mutating func start(
        _ next: Rollout, after released: Rollout, _ environment: FleetEnvironment, logger: Logger
    ) {
        let task = Task.detached {
            do { try await Self.compute(next.content, after: released.content, environment) } catch {
                logger.debug("the deltas of rollout \(next.name) will be computed on request: \(error)")
            }
        }
        tasks.updateValue(task, forKey: next.name)?.cancel()
    }

    /// A delta that is being computed is still completed, because sites may be reading it.
    mutating func cancel(_ name: String) { tasks.removeValue(forKey: name)?.cancel() }

    mutating func cancelAll() { for name in tasks.keys { cancel(name) } }

    private static func compute(
        _ content: Rollout.Content, after old: Rollout.Content, _ environment: FleetEnvironment
    ) async throws {
        guard content.imageReferences != old.imageReferences else { return }
        let prefetcher = environment.prefetcher
        let present = Set(try await TransferEstimate.blobs(of: old, prefetcher, fetching: false).keys)
        let added = try await TransferEstimate.blobs(of: content, prefetcher, fetching: false).values.filter {
            !present.contains($0.descriptor.digest) && environment.node.deltas.isWorthDelta($0.descriptor)
        }
        guard !present.isEmpty, !added.isEmpty else { return }
        _ = try await TransferEstimate.blobs(of: content, prefetcher, fetching: true)
        for blob in added {
            try Task.checkCancellation()
            await environment.node.deltas.precompute(
                blob.descriptor, of: blob.manifest, in: blob.repository, destination: present)
        }
    }
}
