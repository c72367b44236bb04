import Access
import Fleet
import Support
import Synchronization

/// The content that each enrolled site may pull because a rollout targets it.
final class RolloutGrants: Sendable {
    private let cache = Mutex<[String: (serial: UInt64, resources: RolloutResources)]>([:])

    /// Connects the environment's current access rules. Call it after each reload, which may also change aliases.
    static func connect(_ library: RolloutLibrary, to environment: Watched<FleetEnvironment>) {
        let grants = RolloutGrants()
        environment.value.access.connect(rollouts: { [weak environment] name in
            guard let current = environment?.value, let site = current.inventory().sites[name]?.identity
            else { return [] }
            return library.rollouts.filter { $0.targets(site) }.map { grants.resources(of: $0, current) }
        })
    }

    private func resources(of rollout: Rollout, _ environment: FleetEnvironment) -> RolloutResources {
        if let known = cache.withLock({ $0[rollout.name] }), known.serial == rollout.serial {
            return known.resources
        }
        let resources = (try? rollout.namedContent.resources(environment.prefetcher)) ?? [:]
        cache.withLock { $0[rollout.name] = (rollout.serial, resources) }
        return resources
    }
}
