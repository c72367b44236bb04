import FleetModel
import FleetPlan
import Logging
import Support

/// Keeps the `ClientRollouts` of a client node, and saves their decisions.
final class ReleaseFollower: Sendable {
    /// The file `fleet/releases.json` (Sources/Fleet/wire-formats.md).
    private struct Saved: Codable {
        /// The decisions of another site would keep the node from following its present one.
        var enrollment: String?
        var decisions: [String: SiteRelease.Decision]
        var initial: [String]?
    }

    let rollouts: Watched<ClientRollouts>
    /// The start of the present report, and of the last one that has failed or whose releases are stored.
    private let reports = Watched<(begun: ContinuousClock.Instant?, ended: ContinuousClock.Instant?)>(
        (nil, nil))
    private let enrollment: String?
    private let file: StateFile
    private let lock = AsyncMutex()
    private let logger: Logger

    /// Blocks.
    /// - Parameter enrollment: the ID of the node's enrollment; nil if that is corrupt.
    init(directory: String, enrollment: String?, logger: Logger) {
        self.enrollment = enrollment
        self.logger = logger
        let path = "\(directory)/releases.json"
        file = StateFile(path, usesReserve: true)
        var known = ClientRollouts()
        do {
            if let saved = try file.read(Saved.self), saved.enrollment == enrollment {
                known = ClientRollouts(decisions: saved.decisions, initial: Set(saved.initial ?? []))
            }
        } catch {
            logger.error("failed to read \(path); the site's nodes will name the active revisions: \(error)")
            known = ClientRollouts(initial: [])
        }
        rollouts = Watched(known)
    }

    func beginReport(at time: ContinuousClock.Instant) { reports.update { $0.begun = time } }

    func endReport() { reports.update { $0.ended = $0.begun } }

    /// Returns when a report that has begun since `time` has ended, or after the timeout.
    func waitForReport(
        after time: ContinuousClock.Instant, within timeout: Duration, clock: any MonotonicClock
    )
        async
    {
        _ = try? await reports.wait(within: timeout, clock: clock) { $0.ended.map { $0 >= time } == true }
    }

    /// Takes the offers of a reply, and returns those to download.
    func takeOffers(_ offers: [String: UInt64]) async -> [String: UInt64] {
        await lock.locked {
            let isFirstReply = rollouts.value.initial == nil
            let wanted = rollouts.update { $0.takeOffers(offers) }
            if isFirstReply { await save() }
            return wanted
        }
    }

    /// Takes a release as one of the site's nodes has sent it.
    /// - Throws: an error if it is invalid.
    func record(_ encoded: [UInt8], of name: String) async throws {
        let release = try SiteRelease(parsing: encoded)
        await lock.locked {
            let before = rollouts.value
            rollouts.update { $0.record(release, version: SiteRelease.version(of: encoded), of: name) }
            let after = rollouts.value
            guard after.decisions != before.decisions else { return }
            if let active = after.activeRevision(of: name), active.id != before.activeRevision(of: name)?.id {
                logger.notice("rollout \(name), revision \(active.number): active at the site")
            }
            await save()
        }
    }

    /// Call it with the lock.
    private func save() async {
        let current = rollouts.value
        let saved = Saved(
            enrollment: enrollment, decisions: current.decisions, initial: current.initial?.sorted())
        do { try await file.save(json: saved) } catch {
            logger.error("failed to save the active revisions: \(error)")
        }
    }
}
