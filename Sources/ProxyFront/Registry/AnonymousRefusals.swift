import ChunkStore
import Logging
import OCI
import OCIClient
import Problems
import PullThrough
import RegistryCore
import Support
import Synchronization
import Upstream

/// Tells a registry that refuses everybody from a repository that was deleted or made private. Both respond with 401 or
/// 403, so it asks the registry for other content that was public (docs/reference/registries.md, "Refusals").
final class AnonymousRefusals: Sendable {
    /// Content that the registry has served to everybody.
    private struct Sample {
        let repository: Repository
        var references: [ManifestReference]
    }

    private struct Incident {
        /// When all samples were last refused.
        var surveyed: ContinuousClock.Instant
        var lastRefusal: ContinuousClock.Instant
    }

    /// How long a client waits for the samples. A registry that does not answer them is having an outage.
    private static let timeout = Duration.seconds(3)
    private static let sampleLimit = 16
    /// For this long after all samples were refused, a single one confirms the incident.
    private static let surveyInterval = Duration.seconds(30)
    /// How long the problem is shown after the last refusal, unless the registry recovers.
    private static let problemLifetime = Duration.seconds(600)

    private let source: any RegistrySource
    private let coordinator: FetchCoordinator
    private let isEnabled: Bool
    private let logger: Logger
    private let checks = SingleFlight<Repository, Bool>()
    private let incidents = Mutex<[RegistryHost: Incident]>([:])

    init(source: any RegistrySource, coordinator: FetchCoordinator, isEnabled: Bool, logger: Logger) {
        self.source = source
        self.coordinator = coordinator
        self.isEnabled = isEnabled
        self.logger = logger
        logger.problems.watch(Self.problemSource) { [weak self] in self?.problems ?? [] }
    }

    private static let problemSource = ProblemSource.node("anonymous refusals")

    private var problems: [Problem] {
        incidents.withLock {
            $0.filter { .now - $0.value.lastRefusal < Self.problemLifetime }.keys.map(\.text)
        }
        .sorted().map { Problem(.registryRefusesAnonymous, subject: $0) }
    }

    /// Records that the registry has served an anonymous request.
    func served(by registry: RegistryHost) {
        guard incidents.withLock({ $0.removeValue(forKey: registry) }) != nil else { return }
        logger.problems.set(problems, for: Self.problemSource)
    }

    /// Returns whether the registry's refusal of a repository is no reason to withhold its public content. Sends no
    /// request unless the zone has such content.
    /// - Parameter cached: the node's entry for the refused name.
    func concernEverybody(_ repository: Repository, whileCached cached: Reference?) async -> Bool {
        guard isEnabled, await wasPublic(repository, cached) else { return false }
        do {
            return try await checks.run(repository, within: Self.timeout) { await self.check(repository) }.0
        } catch {
            return !Task.isCancelled
        }
    }

    private func wasPublic(_ repository: Repository, _ cached: Reference?) async -> Bool {
        if let cached { return cached.access == .public && !cached.isImported }
        let own =
            (try? await CachedTagNames.public.entries(repository.description, in: coordinator.store)) ?? []
        guard own.isEmpty else { return own.contains { !$0.reference.isImported } }
        // A repository whose images are pulled by digest has no tags.
        let links = try? await coordinator.store.references(
            prefix: "\(Repository.prefix)\(repository)@", after: "", limit: 16)
        if links?.contains(where: { $0.access == .public && $0.origin != .imported }) == true { return true }
        return await !CachedTagNames.public.ofNeighbors(repository.description, coordinator.peers).isEmpty
    }

    private func check(_ repository: Repository) async -> Bool {
        let registry = repository.registry
        let surveyed = incidents.withLock { $0[registry]?.surveyed }.flatMap {
            .now - $0 < Self.surveyInterval ? $0 : nil
        }
        let samples = await samples(otherThan: repository)
        // One sample usually settles the question, so the others are requested only if it is refused too.
        var isServed = await serves(anyOf: samples.prefix(1))
        if !isServed, surveyed == nil { isServed = await serves(anyOf: samples.dropFirst()) }
        guard !isServed else {
            served(by: registry)
            return false
        }
        incidents.withLock { $0[registry] = Incident(surveyed: surveyed ?? .now, lastRefusal: .now) }
        logger.problems.set(problems, for: Self.problemSource)
        return true
    }

    /// Returns this node's samples of the repository's registry, followed by those of its neighbors.
    private func samples(otherThan refused: Repository) async -> [Sample] {
        let registry = refused.registry.text
        let own = (try? await CachedTagNames.samples.entries(registry, in: coordinator.store)) ?? []
        var samples: [Sample] = []
        for line in await own.map(\.text) + CachedTagNames.samples.ofNeighbors(registry, coordinator.peers) {
            let name = Repository.prefix + line
            guard let key = RepositoryKey(name), let repository = key.value,
                repository.registry == refused.registry,
                repository != refused
            else { continue }
            let rest = String(name.dropFirst(key.repository.count + 1))
            let reference: ManifestReference? =
                key.isTag
                ? (try? Tag(rest)).map { .tag($0) } : (try? Digest(parsing: rest)).map { .digest($0) }
            guard let reference else { continue }
            if let index = samples.firstIndex(where: { $0.repository == repository }) {
                if samples[index].references.count < 2 { samples[index].references.append(reference) }
            } else if samples.count < Self.sampleLimit {
                samples.append(Sample(repository: repository, references: [reference]))
            }
        }
        return samples
    }

    private func serves(anyOf samples: ArraySlice<Sample>) async -> Bool {
        await withTaskGroup(of: Bool.self) { group in
            for sample in samples { group.addTask { await self.serves(sample) } }
            defer { group.cancelAll() }
            return await group.contains(true)
        }
    }

    /// Sends only HEAD requests, which do not count against rate limits.
    private func serves(_ sample: Sample) async -> Bool {
        for reference in sample.references {
            do throws(UpstreamFailure) {
                return try await source.head(reference, of: sample.repository, accept: [], as: .anonymous)
                    .isOfManifest
            } catch {
                guard error.isNotFound else { return false }
            }
            // A link may be that of a blob.
            if case .digest(let digest) = reference,
                (try? await source.headBlob(digest, of: sample.repository, as: .anonymous)) != nil
            {
                return true
            }
        }
        return false
    }
}
