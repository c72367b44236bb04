import FleetModel
import OCI
import Prefetch

extension Prefetcher {
    /// Returns a prefetcher that also wants the platforms that a revision names for its images.
    package func including(platformsOf content: Rollout.Content) -> Prefetcher {
        var prefetcher = self
        for image in content.images {
            guard let platforms = image.platforms, let digest = image.reference?.digest else { continue }
            prefetcher.namedPlatforms[digest, default: []] += platforms.compactMap(Platform.init(parsing:))
        }
        return prefetcher
    }
}
