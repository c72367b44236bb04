import FleetModel
import FleetPlan
import Logging
import Support

/// Keeps the `ClientRollouts` of a client node, and saves their decisions.
final class ReleaseFollower: Sendable {
    /// The file `fleet/releases.json` (Sources/Gossip/wire-formats.md).
    private struct Saved: Codable {
        /// The decisions of another site would keep the node from following its present one.
        var enrollment: String?
        var decisions: [String: SiteRelease.Decision]
    }

    let rollouts: Watched<ClientRollouts>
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
        var decisions: [String: SiteRelease.Decision] = [:]
        do {
            if let saved = try file.read(Saved.self), saved.enrollment == enrollment {
                decisions = saved.decisions
            }
        } catch {
            logger.error("failed to read \(path); the site's nodes will name the active revisions: \(error)")
        }
        rollouts = Watched(ClientRollouts(decisions: decisions))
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
            do { try await file.save(json: Saved(enrollment: enrollment, decisions: after.decisions)) } catch
            {
                logger.error("failed to save the active revision of \(name): \(error)")
            }
        }
    }
}
