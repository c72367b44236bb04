import ChunkStore
import OCI
import PullThrough
import RegistryCore
import Support

/// Carries out `NamePlan.earlierBuilds` for one request: replaces a tag's image while its missing parts cannot be fetched.
struct EarlierBuilds {
    let requested: RequestedManifest
    let tag: Tag
    let names: NamePuller
    let retries: DeliveryRetries
    let attempt: @Sendable (FailedDeliveries.Part) async -> Void

    private var coordinator: FetchCoordinator { requested.manifests.coordinator }
    private var repository: Repository { requested.admitted.repository }

    /// Returns what to serve for the tag, which has resolved to `found`.
    func choice(over found: ManifestEndpoint.Found) async -> ManifestEndpoint.Found {
        let failed = requested.manifests.failures
        let isUnusable =
            found.stale.map { $0.isUpstreamUnusable || requested.isUnreachable || requested.isSilent }
            ?? false
        // If the tag's new target is undelivered, `found` is an earlier build already.
        let isEarlier = found.stale != nil && failed.all(in: repository)[.target(tag)] != nil
        let parts =
            isEarlier
            ? [.target(tag)]
            : await failed.failures(
                of: found.content.reference.digest, in: repository, store: coordinator.store
            )
            .map(\.part)
        let job = DeliveryRetries.Job(
            image: "\(repository):\(tag)", repository: repository, parts: parts, attempt: attempt)

        var earlier = await image(replacing: found.content, isUnusable: isUnusable, job)
        if earlier != nil, !isUnusable, !isEarlier {
            await retries.attemptSoon(job)
            if sources(replacing: found.content, isUnusable: false, job).isEmpty { earlier = nil }
        }
        let failure = retries.remaining(of: job).first
        if failure == nil {
            retries.end(job.image)
        } else if earlier != nil || isEarlier && !found.content.reference.isImported {
            retries.begin(job)
        }
        guard let earlier else { return found }
        return (earlier, found.stale ?? names.staleness(of: earlier, outage: failure?.reason))
    }

    private func sources(replacing current: NamedContent, isUnusable: Bool, _ job: DeliveryRetries.Job)
        -> [NamePlan.EarlierBuild]
    {
        let failures = retries.remaining(of: job)
        guard
            let hindrance = NamePlan.Hindrance(
                isUnusable: isUnusable, isPaused: isUnusable && requested.isPaused,
                obstacles: failures.map(\.obstacle))
        else { return [] }
        let tag = current.reference
        var build = NamePlan.Build(
            origin: .peers, confirmedFor: .milliseconds(tag.checked.milliseconds - tag.learned.milliseconds))
        if case .upstream = tag.origin { build.origin = .upstream }
        if tag.isImported { build.origin = .imported }
        if let first = failures.map(\.first).min() {
            build.confirmedFor -= max(
                .zero, coordinator.monotonicClock.now - first - coordinator.age(of: tag))
        }
        return NamePlan.earlierBuilds(replacing: build, because: hindrance, for: requested.audience)
    }

    private func image(replacing current: NamedContent, isUnusable: Bool, _ job: DeliveryRetries.Job) async
        -> NamedContent?
    {
        for source in sources(replacing: current, isUnusable: isUnusable, job) {
            if let image = await requested.image(of: source, replacing: current.reference, of: tag) {
                return image
            }
        }
        return nil
    }
}
